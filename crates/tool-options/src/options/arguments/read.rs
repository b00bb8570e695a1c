//! Parses a command line in the style of argparse4j.

use super::{Action, Argument, Arguments, Command};
use crate::mode::Mode;
use crate::options::default_server::{default_server, has_default_server};
use crate::options::early_exit::EarlyExit;
use crate::options::{similar, usage};
use crate::profile::guard;

impl Command {
    /// Returns a usage error with exit code 1. Standard error gets the message and either the usage
    /// line or a pointer to `--help`.
    pub fn usage_error(&self, message: &str) -> EarlyExit {
        self.nested_usage_error(&[], message)
    }

    fn nested_usage_error(&self, parents: &[&Command], message: &str) -> EarlyExit {
        if self.mode == Mode::Ottla {
            return EarlyExit::usage_error(message);
        }
        let first = parents.first().copied().unwrap_or(self);
        if let Some(format) = first.error_formatter {
            return format(message);
        }
        let program = first.name;
        let error = usage::wrap(&format!("{program}: error: {message}\n"), 0, 0, self.mode);
        let err = format!("{}{error}", usage::usage(parents, self));
        EarlyExit { out: String::new(), err, code: 1 }
    }

    /// Parses a command line.
    pub fn parse(&self, arguments: &[String]) -> Result<Arguments, EarlyExit> {
        let mut parsed = Arguments::default();
        let read = self.read(&[], arguments, &mut parsed);
        match self.mode {
            // Completion must never run a tool.
            Mode::Complete => Err(read.err().unwrap_or_else(|| EarlyExit::with_output(""))),
            _ => read.map(|()| parsed),
        }
    }

    fn read(
        &self,
        parents: &[&Command],
        arguments: &[String],
        parsed: &mut Arguments,
    ) -> Result<(), EarlyExit> {
        let reject = |message: &str| self.nested_usage_error(parents, message);
        let mut specified: Vec<&Argument> = Vec::new();
        let mut index = 0;
        while let Some(argument) = arguments.get(index) {
            index += 1;
            if !looks_like_a_flag(argument) {
                self.add_default_server(arguments, &mut specified, parsed);
                // A subcommand's help takes precedence over all errors, and a missing argument at
                // this level takes precedence over the subcommand's errors.
                let below = self.parse_subcommand(parents, &arguments[index - 1..], parsed);
                let has_output = below.as_ref().is_err_and(|exit| !exit.out.is_empty());
                if !has_output && !self.subcommands.is_empty() {
                    self.check_required(&specified).map_err(|message| reject(&message))?;
                }
                return below;
            }
            let (flag, mut joined) = match argument.split_once('=') {
                Some((flag, value)) => (flag, Some(value.to_owned())),
                None => (argument.as_str(), None),
            };
            let found = match self.resolve(flag).map_err(|message| reject(&message))? {
                Some(found) => found,
                None => match self.parse_attached_value(argument) {
                    Some((found, value)) => {
                        joined = value;
                        found
                    }
                    None => return Err(self.unknown_flag_error(parents, argument)),
                },
            };
            let reject_value =
                |message: String| reject(&format!("argument {}: {message}", found.flags.join("/")));
            self.check_exclusive(&specified, found).map_err(reject_value)?;
            specified.push(found);
            match found.action {
                Action::Help => return Err(self.help_output(parents)),
                Action::Version => return Err(EarlyExit::version()),
                _ => {}
            }
            let taken = take(found, joined, &arguments[index..]).map_err(reject_value)?;
            index += taken.consumed;
            guard::check_option(found.name(), &taken.values.join(","))?;
            parsed.insert(found, taken.values);
        }
        if !self.subcommands.is_empty() {
            let names: Vec<&str> = self.subcommands.iter().map(|command| command.name).collect();
            return Err(match self.mode {
                Mode::Ottla => reject(&format!("a command is required: {}", names.join(", "))),
                _ => reject("too few arguments"),
            });
        }
        self.add_default_server(arguments, &mut specified, parsed);
        self.check_required(&specified).map_err(|message| reject(&message))
    }

    /// Adds a default `--bootstrap-server` if the tool has that option and no servers were given.
    fn add_default_server<'a>(
        &'a self,
        arguments: &[String],
        specified: &mut Vec<&'a Argument>,
        parsed: &mut Arguments,
    ) {
        let is_specified = specified.iter().any(|item| item.name().starts_with("bootstrap-"));
        let known = self.arguments.iter().find(|known| known.name() == "bootstrap-server");
        if let Some(known) = known.filter(|_| has_default_server(self.mode) && !is_specified) {
            parsed.insert(known, vec![default_server(arguments)]);
            specified.push(known);
        }
    }

    fn unknown_flag_error(&self, parents: &[&Command], flag: &str) -> EarlyExit {
        let message = format!("unrecognized arguments: '{flag}'");
        let word = flag.trim_start_matches('-');
        if word.chars().count() < 2 {
            return self.nested_usage_error(parents, &message);
        }
        let flags = self.arguments.iter().flat_map(|argument| argument.flags.iter().copied());
        self.error_with_suggestion(parents, &message, word, flags)
    }

    /// Rejects `word` and suggests the most similar of `names`.
    fn error_with_suggestion(
        &self,
        parents: &[&Command],
        message: &str,
        word: &str,
        names: impl Iterator<Item = &'static str>,
    ) -> EarlyExit {
        if self.mode == Mode::Ottla {
            let suggested = similar::most_similar(word, names);
            let suggested = suggested
                .map(|suggested| format!(", did you mean {suggested}?"))
                .unwrap_or_default();
            return EarlyExit::usage_error(format!("{message}{suggested}"));
        }
        let mut exit = self.nested_usage_error(parents, message);
        // Apache tools that format their own errors make no suggestions.
        if parents.first().copied().unwrap_or(self).error_formatter.is_none() {
            exit.err.push_str(&similar::suggestion(word, names));
        }
        exit
    }

    fn parse_subcommand(
        &self,
        parents: &[&Command],
        arguments: &[String],
        parsed: &mut Arguments,
    ) -> Result<(), EarlyExit> {
        let word = &arguments[0];
        if self.subcommands.is_empty() {
            let rest = arguments.join(" ");
            let message = format!("unrecognized arguments: '{rest}'");
            return Err(self.nested_usage_error(parents, &message));
        }
        let names = self.subcommands.iter().map(|command| command.name);
        let message = match unambiguous(names.clone(), word) {
            Ok(Some(name)) => {
                parsed.subcommand = Some(name);
                let command = self
                    .subcommands
                    .iter()
                    .find(|command| command.name == name)
                    .expect("the name came from the subcommand list");
                return command.read(&[parents, &[self]].concat(), &arguments[1..], parsed);
            }
            Ok(None) => {
                let quoted: Vec<String> = names.clone().map(|name| format!("'{name}'")).collect();
                let message =
                    format!("invalid choice: '{word}' (choose from {})", quoted.join(", "));
                return Err(self.error_with_suggestion(parents, &message, word, names));
            }
            Err(names) => format!("ambiguous command: {word} could match {names}"),
        };
        Err(self.nested_usage_error(parents, &message))
    }

    fn help_output(&self, parents: &[&Command]) -> EarlyExit {
        match self.mode {
            Mode::Apache => {
                let code = parents.first().copied().unwrap_or(self).help_code;
                EarlyExit { out: usage::help(parents, self), err: String::new(), code }
            }
            Mode::Ottla => EarlyExit::with_output(usage::help(parents, self)),
            Mode::Complete => {
                let subcommands = self.subcommands.iter().map(|command| command.name);
                let flags =
                    self.arguments.iter().flat_map(|argument| argument.flags.iter().copied());
                EarlyExit::with_output(
                    subcommands.chain(flags).map(|name| format!("{name}\n")).collect::<String>(),
                )
            }
        }
    }

    fn resolve(&self, flag: &str) -> Result<Option<&Argument>, String> {
        let flags = self.arguments.iter().flat_map(|argument| argument.flags.iter().copied());
        match unambiguous(flags, flag) {
            Ok(found) => Ok(found.and_then(|flag| {
                self.arguments.iter().find(|argument| argument.flags.contains(&flag))
            })),
            Err(names) => Err(format!("ambiguous option: {flag} could match {names}")),
        }
    }

    /// Parses a short flag with an attached value, such as `-cFILE`.
    fn parse_attached_value(&self, argument: &str) -> Option<(&Argument, Option<String>)> {
        let flag = argument.get(..2).filter(|flag| *flag != "--")?;
        let mut arguments = self.arguments.iter();
        let found = arguments.find(|known| known.flags.contains(&flag) && known.takes_value())?;
        Some((found, Some(argument[2..].to_owned())))
    }

    fn check_exclusive(&self, specified: &[&Argument], next: &Argument) -> Result<(), String> {
        let other = specified.iter().find(|other| {
            next.group.is_some() && other.group == next.group && other.flags != next.flags
        });
        match other {
            None => Ok(()),
            Some(other) => Err(format!("not allowed with argument {}", other.flags.join("/"))),
        }
    }

    fn check_required(&self, specified: &[&Argument]) -> Result<(), String> {
        let has = |argument: &Argument| specified.iter().any(|item| item.flags == argument.flags);
        let missing = |known: &&Argument| known.is_required && !has(known);
        // If several arguments are missing, argparse4j reports the last one. The Apache tools
        // declare the arguments in additional help sections before all others.
        let in_section = |has_section| {
            self.arguments
                .iter()
                .rev()
                .filter(move |known: &&Argument| known.section.is_some() == has_section)
        };
        let mut ungrouped =
            in_section(false).chain(in_section(true)).filter(|known| !known.is_one_of);
        if let Some(missing) = ungrouped.find(missing) {
            return Err(format!("argument {} is required", missing.flags.join("/")));
        }
        if let Some(missing) = self.arguments.iter().filter(|known| known.is_one_of).find(missing) {
            return Err(format!("one of the arguments {} is required", missing.flags.join("/")));
        }
        let mut groups = self.groups.iter().enumerate().rev();
        let is_missing =
            |index: usize| !specified.iter().any(|argument| argument.group == Some(index));
        let Some((index, _)) =
            groups.find(|(index, group)| group.is_required && is_missing(*index))
        else {
            return Ok(());
        };
        let members = self.arguments.iter().filter(|known| known.group == Some(index));
        let names: Vec<String> = members.map(|known| known.flags.join("/")).collect();
        Err(format!("one of the arguments {} is required", names.join(" ")))
    }
}

struct ParsedValues {
    values: Vec<String>,
    consumed: usize,
}

fn take(
    argument: &Argument,
    joined: Option<String>,
    rest: &[String],
) -> Result<ParsedValues, String> {
    let expected = match argument.action {
        Action::Store | Action::Append => 1,
        Action::StoreMany => usize::MAX,
        _ => {
            return match joined {
                None => Ok(ParsedValues { values: vec!["true".to_owned()], consumed: 0 }),
                Some(value) => Err(format!("ignore implicit argument '{value}'")),
            };
        }
    };
    let (values, consumed) = match joined {
        Some(value) => (vec![value], 0),
        None => {
            let following = rest.iter().take_while(|next| !looks_like_a_flag(next)).take(expected);
            let values: Vec<String> = following.cloned().collect();
            let consumed = values.len();
            (values, consumed)
        }
    };
    if values.is_empty() {
        let many = argument.action == Action::StoreMany;
        let expected = if many { "expected 1 argument(s)" } else { "expected one argument" };
        return Err(expected.to_owned());
    }
    values.iter().try_for_each(|value| argument.check(value))?;
    Ok(ParsedValues { values, consumed })
}

/// Returns true if `argument` looks like a flag. Negative numbers are values.
fn looks_like_a_flag(argument: &str) -> bool {
    argument.len() > 1
        && argument.starts_with('-')
        && !argument[1..].bytes().all(|byte| byte.is_ascii_digit())
}

/// Returns the name that equals `word`, or the only name that starts with it. If `word` is
/// ambiguous, `Err` lists the candidates.
fn unambiguous(
    names: impl Iterator<Item = &'static str>,
    word: &str,
) -> Result<Option<&'static str>, String> {
    let mut candidates: Vec<&'static str> = names.filter(|name| name.starts_with(word)).collect();
    if let Some(exact) = candidates.iter().find(|name| **name == word) {
        return Ok(Some(exact));
    }
    candidates.sort_unstable();
    match candidates.as_slice() {
        [] => Ok(None),
        [only] => Ok(Some(only)),
        _ => Err(candidates.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(mode: Mode, line: &str) -> Result<Arguments, EarlyExit> {
        let list = Command { mode, ..Command::new("list") }.argument(Argument::new(&["--id"], ""));
        let servers = [
            Argument::new(&["--bootstrap-server"], ""),
            Argument::new(&["--bootstrap-controller"], ""),
        ];
        let command = Command { mode, ..Command::new("kafka-things") }
            .help_code(1)
            .exclusive(true, "", servers)
            .subcommand(list);
        command.parse(&line.split_whitespace().map(str::to_owned).collect::<Vec<_>>())
    }

    #[test]
    fn brokers_default_to_localhost_except_in_apache_mode() {
        let server = |line: &str| {
            let parsed = parse(Mode::Ottla, line).expect("valid");
            parsed.value("bootstrap-server").map(str::to_owned)
        };
        assert_eq!(server("list").as_deref(), Some("localhost:9092"));
        assert_eq!(server("--bootstrap-server a:1 list").as_deref(), Some("a:1"));
        assert_eq!(server("--bootstrap-controller a:1 list"), None);
        let error = parse(Mode::Apache, "list").expect_err("a server is required");
        assert!(error.err.contains("is required"), "{error:?}");
    }

    #[test]
    fn help_succeeds_except_in_apache_mode() {
        let code = |mode| parse(mode, "list --help").expect_err("the tool should exit").code;
        assert_eq!((code(Mode::Apache), code(Mode::Ottla)), (1, 0));
    }

    #[test]
    fn completion_lists_subcommands_and_flags_and_never_runs() {
        let listed =
            |line: &str| parse(Mode::Complete, line).expect_err("the tool should exit").out;
        assert_eq!(
            listed("--help"),
            "list\n-h\n--help\n--bootstrap-server\n--bootstrap-controller\n"
        );
        assert_eq!(listed("--bootstrap-server a:1 list --help"), "-h\n--help\n--id\n");
        assert_eq!(listed("--bootstrap-server a:1 list"), "");
    }
}
