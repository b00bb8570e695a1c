//! `ottla completion SHELL` prints a script that has the shell ask `ottla __complete WORD...` for the names that may
//! follow these words. `__cursor`, the word being typed and those behind it may come after them.

mod names;

use std::fmt::Display;
use std::process::ExitCode;

use ottla_command_line::mode::Mode;
use ottla_command_line::options::{Stop, end};

use crate::{platform, verbs};

/// First argument of the shells' queries.
pub(crate) const QUERY: &str = "__complete";

/// Argument before the word that is being typed.
const CURSOR: &str = "__cursor";

const SCRIPTS: [(&str, &str); 3] = [
    ("bash", include_str!("completion/ottla.bash")),
    ("zsh", include_str!("completion/ottla.zsh")),
    ("fish", include_str!("completion/ottla.fish")),
];

const USAGE: &str = "\
Prints a script for completion of verbs, options, and names of topics and groups.

Usage: ottla completion bash|zsh|fish

  bash   source <(ottla completion bash)             in ~/.bashrc
  zsh    source <(ottla completion zsh)              in ~/.zshrc, after compinit
  fish   ottla completion fish | source              in ~/.config/fish/config.fish";

/// Tools that do not use the parsers of the tools, with their options.
const OPTIONS: [(&str, &[&str]); 3] = [
    ("sql", &ottla_sql_prompt::OPTIONS),
    ("completion", &["bash", "zsh", "fish"]),
    ("run-class", &["--help"]),
];

/// Runs the verb.
pub(crate) fn run(arguments: &[String]) -> ExitCode {
    let shell = arguments.first().map(String::as_str);
    end(Err(match SCRIPTS.iter().find(|(name, _)| shell == Some(name)) {
        Some((_, script)) => Stop::printed(*script),
        None if matches!(shell, Some("-h" | "--help")) => Stop::printed(format!("{USAGE}\n")),
        None => Stop::with_usage(USAGE, "name a shell: bash, zsh or fish"),
    }))
}

/// Prints the names that may follow these words, one per line.
pub(crate) fn print_candidates(words: &[String]) -> ExitCode {
    Mode::Complete.choose();
    let cursor = words.iter().position(|word| word == CURSOR).unwrap_or(words.len());
    let (before, word) = (&words[..cursor], words.get(cursor + 1));
    let line = [before, words.get(cursor + 2..).unwrap_or_default()].concat();
    // A verb alone, without a cursor, asks for its options.
    if (word.is_some() || before.len() > 1)
        && let Some(names) = names::candidates(before, word.map_or("", String::as_str), &line)
    {
        return end(Err(Stop::printed(lines(&names))));
    }
    print_options(before)
}

fn lines(names: &[impl Display]) -> String {
    names.iter().map(|name| format!("{name}\n")).collect()
}

/// Prints the verbs, or the subcommands and options that may follow these words.
fn print_options(words: &[String]) -> ExitCode {
    let Some((name, rest)) = words.split_first() else {
        let names: Vec<&str> = verbs::names().chain(["help", "--help", "--version"]).collect();
        return end(Err(Stop::printed(lines(&names))));
    };
    if name == "help" {
        return print_options(rest);
    }
    let mut options = OPTIONS.iter().chain(platform::SERVER_OPTIONS);
    if let Some((_, names)) = options.find(|(verb, _)| verb == name) {
        return end(Err(Stop::printed(lines(names))));
    }
    match verbs::find(name) {
        // In this mode the parsers print names for any command line, and for `--help` alone those with subcommands.
        Some(verb) => (verb.run)(&[rest, &["--help".to_owned()]].concat()),
        None => ExitCode::SUCCESS,
    }
}
