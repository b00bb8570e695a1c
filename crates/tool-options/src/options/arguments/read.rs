//! Parses a command line in the style of argparse4j.

use super::{Action, Argument, Arguments, Command};
use crate::mode::Mode;
use crate::options::default_server::default_server;
use crate::options::stop::Stop;
use crate::options::{similar, usage};

impl Command {
    /// Returns a usage error with exit code 1. Standard error gets the message and either the usage
    /// line or a pointer to `--help`.
    pub fn refuse(&self, message: &str) -> Stop {
        self.refuse_below(&[], message)
    }

    fn refuse_below(&self, below: &[&Command], message: &str) -> Stop {
        if self.mode == Mode::Ottla {
            return Stop::misused(message);
        }
        let first = below.first().copied().unwrap_or(self);
        if let Some(format) = first.refusal {
            return format(message);
        }
        let program = first.name;
        let error = usage::wrap(&format!("{program}: error: {message}\n"), 0, 0, self.mode);
        let err = format!("{}{error}", usage::usage(below, self));
        Stop { out: String::new(), err, code: 1 }
    }

    /// Parses a command line.
    pub fn parse(&self, arguments: &[String]) -> Result<Arguments, Stop> {
        let mut parsed = Arguments::default();
        let read = self.read(&[], arguments, &mut parsed);
        match self.mode {
            // Completion must never run a tool.
            Mode::Complete => Err(read.err().unwrap_or_else(|| Stop::printed(""))),
            _ => read.map(|()| parsed),
        }
    }

    fn read(
        &self,
        above: &[&Command],
        arguments: &[String],
        parsed: &mut Arguments,
    ) -> Result<(), Stop> {
        let refuse = |message: &str| self.refuse_below(above, message);
        let mut given: Vec<&Argument> = Vec::new();
        let mut at = 0;
        while let Some(argument) = arguments.get(at) {
            at += 1;
            if !looks_like_a_flag(argument) {
                self.add_default_server(arguments, &mut given, parsed);
                // A subcommand's help takes precedence over all errors, and a missing argument at
                // this level takes precedence over the subcommand's errors.
                let below = self.descend(above, &arguments[at - 1..], parsed);
                let has_output = below.as_ref().is_err_and(|stop| !stop.out.is_empty());
                if !has_output && !self.subcommands.is_empty() {
                    self.check_required(&given).map_err(|message| refuse(&message))?;
                }
                return below;
            }
            let (flag, mut joined) = match argument.split_once('=') {
                Some((flag, value)) => (flag, Some(value.to_owned())),
                None => (argument.as_str(), None),
            };
            let found = match self.resolve(flag).map_err(|message| refuse(&message))? {
                Some(found) => found,
                None => match self.abutting(argument) {
                    Some((found, value)) => {
                        joined = value;
                        found
                    }
                    None => return Err(self.refuse_unknown(above, argument)),
                },
            };
            let refuse_value =
                |message: String| refuse(&format!("argument {}: {message}", found.flags.join("/")));
            self.check_exclusive(&given, found).map_err(refuse_value)?;
            given.push(found);
            match found.action {
                Action::Help => return Err(self.helped(above)),
                Action::Version => return Err(Stop::version()),
                _ => {}
            }
            let taken = take(found, joined, &arguments[at..]).map_err(refuse_value)?;
            at += taken.consumed;
            parsed.keep(found, taken.values);
        }
        if !self.subcommands.is_empty() {
            let names: Vec<&str> = self.subcommands.iter().map(|command| command.name).collect();
            return Err(match self.mode {
                Mode::Ottla => refuse(&format!("a command is required: {}", names.join(", "))),
                _ => refuse("too few arguments"),
            });
        }
        self.add_default_server(arguments, &mut given, parsed);
        self.check_required(&given).map_err(|message| refuse(&message))
    }

    /// Adds a default `--bootstrap-server` if the tool has that option and no servers were given.
    fn add_default_server<'a>(
        &'a self,
        arguments: &[String],
        given: &mut Vec<&'a Argument>,
        parsed: &mut Arguments,
    ) {
        let is_given = given.iter().any(|one| one.name().starts_with("bootstrap-"));
        let known = self.arguments.iter().find(|known| known.name() == "bootstrap-server");
        if let Some(known) = known.filter(|_| self.mode == Mode::Ottla && !is_given) {
            parsed.keep(known, vec![default_server(arguments)]);
            given.push(known);
        }
    }

    fn refuse_unknown(&self, above: &[&Command], flag: &str) -> Stop {
        let message = format!("unrecognized arguments: '{flag}'");
        let word = flag.trim_start_matches('-');
        if word.chars().count() < 2 {
            return self.refuse_below(above, &message);
        }
        let flags = self.arguments.iter().flat_map(|argument| argument.flags.iter().copied());
        self.refuse_misspelt(above, &message, word, flags)
    }

    /// Rejects `word` and suggests the most similar of `names`.
    fn refuse_misspelt(
        &self,
        above: &[&Command],
        message: &str,
        word: &str,
        names: impl Iterator<Item = &'static str>,
    ) -> Stop {
        if self.mode == Mode::Ottla {
            let meant = similar::most_similar(word, names);
            let meant = meant.map(|meant| format!(", did you mean {meant}?")).unwrap_or_default();
            return Stop::misused(format!("{message}{meant}"));
        }
        let mut stop = self.refuse_below(above, message);
        // Apache tools that format their own errors make no suggestions.
        if above.first().copied().unwrap_or(self).refusal.is_none() {
            stop.err.push_str(&similar::suggestion(word, names));
        }
        stop
    }

    fn descend(
        &self,
        above: &[&Command],
        arguments: &[String],
        parsed: &mut Arguments,
    ) -> Result<(), Stop> {
        let word = &arguments[0];
        if self.subcommands.is_empty() {
            let rest = arguments.join(" ");
            let message = format!("unrecognized arguments: '{rest}'");
            return Err(self.refuse_below(above, &message));
        }
        let names = self.subcommands.iter().map(|command| command.name);
        let message = match unambiguous(names.clone(), word) {
            Ok(Some(name)) => {
                parsed.subcommand = Some(name);
                let command = self
                    .subcommands
                    .iter()
                    .find(|command| command.name == name)
                    .expect("the name was found among them");
                return command.read(&[above, &[self]].concat(), &arguments[1..], parsed);
            }
            Ok(None) => {
                let quoted: Vec<String> = names.clone().map(|name| format!("'{name}'")).collect();
                let message =
                    format!("invalid choice: '{word}' (choose from {})", quoted.join(", "));
                return Err(self.refuse_misspelt(above, &message, word, names));
            }
            Err(names) => format!("ambiguous command: {word} could match {names}"),
        };
        Err(self.refuse_below(above, &message))
    }

    fn helped(&self, above: &[&Command]) -> Stop {
        match self.mode {
            Mode::Apache => {
                let code = above.first().copied().unwrap_or(self).help_code;
                Stop { out: usage::help(above, self), err: String::new(), code }
            }
            Mode::Ottla => Stop::printed(usage::help(above, self)),
            Mode::Complete => {
                let subcommands = self.subcommands.iter().map(|command| command.name);
                let flags =
                    self.arguments.iter().flat_map(|argument| argument.flags.iter().copied());
                Stop::printed(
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

    /// Parses a short flag that is directly followed by its value, such as `-cFILE`.
    fn abutting(&self, argument: &str) -> Option<(&Argument, Option<String>)> {
        let flag = argument.get(..2).filter(|flag| *flag != "--")?;
        let mut arguments = self.arguments.iter();
        let found = arguments.find(|known| known.flags.contains(&flag) && known.takes_value())?;
        Some((found, Some(argument[2..].to_owned())))
    }

    fn check_exclusive(&self, given: &[&Argument], next: &Argument) -> Result<(), String> {
        let other = given.iter().find(|other| {
            next.group.is_some() && other.group == next.group && other.flags != next.flags
        });
        match other {
            None => Ok(()),
            Some(other) => Err(format!("not allowed with argument {}", other.flags.join("/"))),
        }
    }

    fn check_required(&self, given: &[&Argument]) -> Result<(), String> {
        let has = |argument: &Argument| given.iter().any(|one| one.flags == argument.flags);
        let missing = |known: &&Argument| known.is_required && !has(known);
        // If several arguments are missing, argparse4j reports the last one. The Apache tools
        // declare the arguments of additional help sections before all others.
        let of_section = |is_apart| {
            self.arguments
                .iter()
                .rev()
                .filter(move |known: &&Argument| known.section.is_some() == is_apart)
        };
        let mut alone = of_section(false).chain(of_section(true)).filter(|known| !known.is_one_of);
        if let Some(missing) = alone.find(missing) {
            return Err(format!("argument {} is required", missing.flags.join("/")));
        }
        if let Some(missing) = self.arguments.iter().filter(|known| known.is_one_of).find(missing) {
            return Err(format!("one of the arguments {} is required", missing.flags.join("/")));
        }
        let mut groups = self.groups.iter().enumerate().rev();
        let is_missing = |at: usize| !given.iter().any(|argument| argument.group == Some(at));
        let Some((at, _)) = groups.find(|(at, group)| group.is_required && is_missing(*at)) else {
            return Ok(());
        };
        let members = self.arguments.iter().filter(|known| known.group == Some(at));
        let names: Vec<String> = members.map(|known| known.flags.join("/")).collect();
        Err(format!("one of the arguments {} is required", names.join(" ")))
    }
}

struct Taken {
    values: Vec<String>,
    consumed: usize,
}

fn take(argument: &Argument, joined: Option<String>, rest: &[String]) -> Result<Taken, String> {
    let wanted = match argument.action {
        Action::Store | Action::Append => 1,
        Action::StoreMany => usize::MAX,
        _ => {
            return match joined {
                None => Ok(Taken { values: vec!["true".to_owned()], consumed: 0 }),
                Some(value) => Err(format!("ignore implicit argument '{value}'")),
            };
        }
    };
    let (values, consumed) = match joined {
        Some(value) => (vec![value], 0),
        None => {
            let behind = rest.iter().take_while(|next| !looks_like_a_flag(next)).take(wanted);
            let values: Vec<String> = behind.cloned().collect();
            let consumed = values.len();
            (values, consumed)
        }
    };
    if values.is_empty() {
        let many = argument.action == Action::StoreMany;
        let wanted = if many { "expected 1 argument(s)" } else { "expected one argument" };
        return Err(wanted.to_owned());
    }
    values.iter().try_for_each(|value| argument.check(value))?;
    Ok(Taken { values, consumed })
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
    let mut begun: Vec<&'static str> = names.filter(|name| name.starts_with(word)).collect();
    if let Some(exact) = begun.iter().find(|name| **name == word) {
        return Ok(Some(exact));
    }
    begun.sort_unstable();
    match begun.as_slice() {
        [] => Ok(None),
        [only] => Ok(Some(only)),
        _ => Err(begun.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(mode: Mode, line: &str) -> Result<Arguments, Stop> {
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
    fn brokers_default_to_localhost_except_as_in_apaches_tools() {
        let server = |line: &str| {
            let parsed = parse(Mode::Ottla, line).expect("valid");
            parsed.text("bootstrap-server").map(str::to_owned)
        };
        assert_eq!(server("list").as_deref(), Some("localhost:9092"));
        assert_eq!(server("--bootstrap-server a:1 list").as_deref(), Some("a:1"));
        assert_eq!(server("--bootstrap-controller a:1 list"), None);
        let refusal = parse(Mode::Apache, "list").expect_err("a server is required");
        assert!(refusal.err.contains("is required"), "{refusal:?}");
    }

    #[test]
    fn help_that_was_asked_for_is_no_failure_except_as_in_apaches_tools() {
        let code = |mode| parse(mode, "list --help").expect_err("ends the tool").code;
        assert_eq!((code(Mode::Apache), code(Mode::Ottla)), (1, 0));
    }

    #[test]
    fn completion_lists_subcommands_and_flags_and_never_runs() {
        let listed = |line: &str| parse(Mode::Complete, line).expect_err("ends the tool").out;
        assert_eq!(
            listed("--help"),
            "list\n-h\n--help\n--bootstrap-server\n--bootstrap-controller\n"
        );
        assert_eq!(listed("--bootstrap-server a:1 list --help"), "-h\n--help\n--id\n");
        assert_eq!(listed("--bootstrap-server a:1 list"), "");
    }
}
