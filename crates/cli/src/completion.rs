//! Shell completion. `ottla completion SHELL` prints a script that calls `ottla __complete WORD...`
//! to list the candidates that may follow those words. The words may be followed by `__cursor`, the
//! word being typed, and the rest of the line.

mod names;

use std::fmt::Display;
use std::process::ExitCode;

use ottla_tool_options::mode::Mode;
use ottla_tool_options::options::{EarlyExit, finish};
use ottla_tool_options::{output, profile};

use crate::{platform, subcommands};

/// The first argument of a completion query from the shell.
pub(crate) const QUERY: &str = "__complete";

/// The marker that precedes the word being typed.
const CURSOR: &str = "__cursor";

const SCRIPTS: [(&str, &str); 3] = [
    ("bash", include_str!("completion/ottla.bash")),
    ("zsh", include_str!("completion/ottla.zsh")),
    ("fish", include_str!("completion/ottla.fish")),
];

const USAGE: &str =
    "Prints a shell completion script for subcommands, options, and topic and group names.

Usage: ottla completion bash|zsh|fish

  bash   source <(ottla completion bash)             in ~/.bashrc
  zsh    source <(ottla completion zsh)              in ~/.zshrc, after compinit
  fish   ottla completion fish | source              in ~/.config/fish/config.fish";

/// Options for subcommands that do not use the shared parsers.
const OPTIONS: [(&str, &[&str]); 3] = [
    ("sql", &ottla_sql_prompt::OPTIONS),
    ("completion", &["bash", "zsh", "fish"]),
    ("run-class", &["--help"]),
];

/// Runs the subcommand.
pub(crate) fn run(arguments: &[String]) -> ExitCode {
    let shell = arguments.first().map(String::as_str);
    finish(Err(match SCRIPTS.iter().find(|(name, _)| shell == Some(name)) {
        Some((_, script)) => EarlyExit::with_output(*script),
        None if matches!(shell, Some("-h" | "--help")) => {
            EarlyExit::with_output(format!("{USAGE}\n"))
        }
        None => EarlyExit::with_usage(USAGE, "specify a shell: bash, zsh or fish"),
    }))
}

/// Prints the names that may follow these words, one per line.
pub(crate) fn print_candidates(words: &[String]) -> ExitCode {
    Mode::Complete.set_current();
    let cursor = words.iter().position(|word| word == CURSOR).unwrap_or(words.len());
    let before = &words[..cursor];
    let word = words.get(cursor + 1);
    let line = [before, words.get(cursor + 2..).unwrap_or_default()].concat();
    // A query with only a subcommand and no cursor lists that subcommand's options.
    if (word.is_some() || before.len() > 1)
        && let Some(names) = names::candidates(before, word.map_or("", String::as_str), &line)
    {
        return finish(Err(EarlyExit::with_output(lines(&names))));
    }
    print_options(before)
}

fn lines(names: &[impl Display]) -> String {
    names.iter().map(|name| format!("{name}\n")).collect()
}

/// Prints the subcommands and options that may follow these words.
fn print_options(words: &[String]) -> ExitCode {
    let Some((name, rest)) = words.split_first() else {
        let names: Vec<&str> =
            subcommands::names().chain(["help", "--help", "--version"]).collect();
        return finish(Err(EarlyExit::with_output(lines(&names))));
    };
    if name == "help" {
        return print_options(rest);
    }
    if subcommands::find(name).is_some_and(|subcommand| subcommand.uses_profile)
        && let Err(exit) = output::line(profile::OPTION)
    {
        return finish(Err(exit));
    }
    let mut options = OPTIONS.iter().chain(platform::SERVER_OPTIONS);
    if let Some((_, names)) = options.find(|(subcommand, _)| subcommand == name) {
        return finish(Err(EarlyExit::with_output(lines(names))));
    }
    match subcommands::find(name) {
        // In completion mode, the option parser prints its names for any command line, but parsers
        // with subcommands do so only for `--help`.
        Some(subcommand) => subcommand.execute(&[rest, &["--help".to_owned()]].concat()),
        None => ExitCode::SUCCESS,
    }
}
