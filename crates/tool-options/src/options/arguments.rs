//! Commands with subcommands and short flags, parsed as argparse4j 0.7 parses them for the Apache
//! tools.
//!
//! Flags and subcommand names may be abbreviated to any unambiguous prefix. Values are validated as
//! they are read; required arguments are checked at the end.
//!
//! This module declares commands, [`read`] parses a command line, and [`values`] holds the result.

mod read;
mod values;

use super::early_exit::EarlyExit;
use crate::mode::Mode;

pub use self::values::Arguments;

/// The effect of a flag and the number of values it takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    /// Takes one value; the last occurrence wins.
    Store,
    /// Takes one or more values.
    StoreMany,
    /// Takes one value each time it is given.
    Append,
    /// Takes no value.
    StoreTrue,
    /// Prints the version.
    Version,
    /// Prints the help.
    Help,
}

/// A command-line flag.
#[derive(Clone, Debug)]
pub struct Argument {
    pub(super) flags: Vec<&'static str>,
    pub(super) help: String,
    pub(super) placeholder: Option<&'static str>,
    pub(super) action: Action,
    pub(super) is_required: bool,
    pub(super) default: Option<String>,
    /// For numeric flags, the Java class name and a function that validates a value.
    number: Option<(&'static str, fn(&str) -> bool)>,
    choices: Vec<&'static str>,
    /// Index of its mutually exclusive group.
    pub(super) group: Option<usize>,
    /// Index of its section at the end of the help.
    pub(super) section: Option<usize>,
    /// Whether a missing value is reported like a missing required group.
    is_one_of: bool,
}

impl Argument {
    /// Creates a flag that takes a value. `flags` lists all of its spellings.
    pub fn new(flags: &[&'static str], help: impl Into<String>) -> Self {
        Self {
            flags: flags.to_vec(),
            help: help.into(),
            placeholder: None,
            action: Action::Store,
            is_required: false,
            default: None,
            number: None,
            choices: Vec::new(),
            group: None,
            section: None,
            is_one_of: false,
        }
    }

    /// Sets the value's placeholder in the help. The default is the flag's name in uppercase.
    pub fn placeholder(mut self, placeholder: &'static str) -> Self {
        self.placeholder = Some(placeholder);
        self
    }

    /// Makes the flag required.
    pub fn required(mut self) -> Self {
        self.is_required = true;
        self
    }

    /// Makes the flag required and reports it like a missing group, for cases where the Apache tool
    /// declares a group with one member.
    pub fn required_group(mut self) -> Self {
        self.is_one_of = true;
        self.required()
    }

    /// Sets the default.
    pub fn default(mut self, value: impl ToString) -> Self {
        self.default = Some(value.to_string());
        self
    }

    /// Makes the flag take no value.
    pub fn flag(mut self) -> Self {
        self.action = Action::StoreTrue;
        self.default = Some("false".to_owned());
        self
    }

    /// Makes the flag take one or more values.
    pub fn many(mut self) -> Self {
        self.action = Action::StoreMany;
        self
    }

    /// Allows the flag to be repeated.
    pub fn append(mut self) -> Self {
        self.action = Action::Append;
        self
    }

    /// Makes the flag print the Kafka version.
    pub fn version(mut self) -> Self {
        self.action = Action::Version;
        self
    }

    /// Accepts only numbers. `class` is the Java type name, such as `Integer`.
    pub fn number<T: std::str::FromStr>(mut self, class: &'static str) -> Self {
        self.number = Some((class, |text| text.parse::<T>().is_ok()));
        self
    }

    /// Accepts only these values.
    pub fn choices(mut self, choices: &[&'static str]) -> Self {
        self.choices = choices.to_vec();
        self
    }

    /// Returns the name under which the value is stored: the first long flag, without dashes.
    pub(super) fn name(&self) -> &'static str {
        let long = self.flags.iter().find(|flag| flag.starts_with("--"));
        long.unwrap_or(&self.flags[0]).trim_start_matches('-')
    }

    pub(super) fn takes_value(&self) -> bool {
        matches!(self.action, Action::Store | Action::StoreMany | Action::Append)
    }

    fn check(&self, value: &str) -> Result<(), String> {
        let listed = self.choices.join(",");
        match self.number {
            Some((_, valid)) if !valid(value) && Mode::current() == Mode::Ottla => {
                Err(format!("'{value}' is not a valid number for this option"))
            }
            Some((class, valid)) if !valid(value) => {
                let is_short = class == "Short" && value.parse::<i32>().is_ok();
                let reason = match value {
                    _ if is_short => format!("Value out of range. Value:\"{value}\" Radix:10"),
                    "" if class == "Double" => "empty String".to_owned(),
                    _ => format!("For input string: \"{value}\""),
                };
                Err(format!("could not convert '{value}' to {class} ({reason})"))
            }
            _ if !self.choices.is_empty() && !self.choices.contains(&value) => {
                Err(format!("invalid choice: '{value}' (choose from {{{listed}}})"))
            }
            _ => Ok(()),
        }
    }
}

/// A group of mutually exclusive arguments.
#[derive(Clone, Debug)]
pub(super) struct Group {
    pub(super) is_required: bool,
    /// If not empty, the help lists the group's arguments in a separate block under this text.
    pub(super) description: &'static str,
}

/// A command or subcommand.
#[derive(Clone, Debug)]
pub struct Command {
    /// The name of the program or subcommand.
    pub(super) name: &'static str,
    pub(super) description: String,
    pub(super) help: String,
    pub(super) arguments: Vec<Argument>,
    pub(super) groups: Vec<Group>,
    pub(super) subcommands: Vec<Command>,
    /// The heading of the subcommand list in the help, and its placeholder in the usage line.
    pub(super) subcommands_title: Option<(&'static str, &'static str)>,
    pub(super) shows_defaults: bool,
    /// The title and description of each additional help section.
    pub(super) sections: Vec<(&'static str, &'static str)>,
    help_code: u8,
    error_formatter: Option<fn(&str) -> EarlyExit>,
    pub(super) mode: Mode,
}

impl Command {
    /// Creates a command that accepts `-h` and `--help`.
    pub fn new(name: &'static str) -> Self {
        let mut help = Argument::new(&["-h", "--help"], "show this help message and exit");
        help.action = Action::Help;
        Self {
            name,
            description: String::new(),
            help: String::new(),
            arguments: vec![help],
            groups: Vec::new(),
            subcommands: Vec::new(),
            subcommands_title: None,
            shows_defaults: false,
            sections: Vec::new(),
            help_code: 0,
            error_formatter: None,
            mode: Mode::current(),
        }
    }

    /// Sets the text above the arguments in the help.
    pub fn description(mut self, text: impl Into<String>) -> Self {
        self.description = text.into();
        self
    }

    /// Sets this subcommand's description in its parent's help.
    pub fn help(mut self, text: impl Into<String>) -> Self {
        self.help = text.into();
        self
    }

    /// Shows default values in the help.
    pub fn show_defaults(mut self) -> Self {
        self.shows_defaults = true;
        self
    }

    /// Sets the exit code for `--help`. Some Apache tools treat it as a failure.
    pub fn help_code(mut self, code: u8) -> Self {
        self.help_code = code;
        self
    }

    /// Sets a custom formatter for usage errors. By default, the message is printed below the usage
    /// line.
    pub fn error_formatter(mut self, format: fn(&str) -> EarlyExit) -> Self {
        self.error_formatter = Some(format);
        self
    }

    /// Adds a flag.
    pub fn argument(mut self, argument: Argument) -> Self {
        self.arguments.push(argument);
        self
    }

    /// Adds flags in a section at the end of the help, with a title and description.
    pub fn section(
        mut self,
        title: &'static str,
        description: &'static str,
        arguments: impl IntoIterator<Item = Argument>,
    ) -> Self {
        let section = Some(self.sections.len());
        self.sections.push((title, description));
        let apart = arguments.into_iter().map(|argument| Argument { section, ..argument });
        self.arguments.extend(apart);
        self
    }

    /// Adds a group of mutually exclusive flags.
    pub fn exclusive(
        mut self,
        is_required: bool,
        description: &'static str,
        arguments: impl IntoIterator<Item = Argument>,
    ) -> Self {
        let group = Some(self.groups.len());
        self.groups.push(Group { is_required, description });
        self.arguments.extend(arguments.into_iter().map(|argument| Argument { group, ..argument }));
        self
    }

    /// Lists the subcommands under `title` at the end of the help. `placeholder` represents them in
    /// the usage line.
    pub fn with_subcommands_title(
        mut self,
        title: &'static str,
        placeholder: &'static str,
    ) -> Self {
        self.subcommands_title = Some((title, placeholder));
        self
    }

    /// Adds a subcommand.
    pub fn subcommand(mut self, command: Command) -> Self {
        self.subcommands.push(command);
        self
    }
}
