//! Commands with subcommands and short flags, read as argparse4j 0.7 does for Kafka's tools.
//!
//! A flag may be cut short while it stays unambiguous, and so may the name of a subcommand. Values
//! are checked as they are read; what is required is checked at the end.
//!
//! # Layout
//! Here: declaring a command. [`read`]: reading a command line; [`values`]: what it says.

mod read;
mod values;

use super::stop::Stop;
use crate::mode::Mode;

pub use self::values::Arguments;

/// Effect of a flag, and the values that it takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    /// Takes one value; the last one counts.
    Store,
    /// Takes one or more values.
    StoreMany,
    /// Takes one value each time it is given.
    Append,
    /// Takes nothing.
    StoreTrue,
    /// Prints the version.
    Version,
    /// Prints the help.
    Help,
}

/// One flag of a command.
#[derive(Clone, Debug)]
pub struct Argument {
    pub(super) flags: Vec<&'static str>,
    pub(super) help: String,
    pub(super) placeholder: Option<&'static str>,
    pub(super) action: Action,
    pub(super) is_required: bool,
    pub(super) default: Option<String>,
    /// A Java class and what its values satisfy.
    number: Option<(&'static str, fn(&str) -> bool)>,
    choices: Vec<&'static str>,
    /// Index of its mutually exclusive group.
    pub(super) group: Option<usize>,
    /// Index of its section at the end of the help.
    pub(super) section: Option<usize>,
    /// Its absence is reported like that of a group.
    is_one_of: bool,
}

impl Argument {
    /// A flag that takes a value, by all its spellings.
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

    /// Names the value in the help. Without it, the flag's name in capitals does.
    pub fn placeholder(mut self, placeholder: &'static str) -> Self {
        self.placeholder = Some(placeholder);
        self
    }

    /// Makes it required.
    pub fn required(mut self) -> Self {
        self.is_required = true;
        self
    }

    /// Makes it required and reports its absence like that of a group: Kafka's tool declares a group of one.
    pub fn required_group(mut self) -> Self {
        self.is_one_of = true;
        self.required()
    }

    /// Sets the default.
    pub fn default(mut self, value: impl ToString) -> Self {
        self.default = Some(value.to_string());
        self
    }

    /// Makes it a flag without a value.
    pub fn flag(mut self) -> Self {
        self.action = Action::StoreTrue;
        self.default = Some("false".to_owned());
        self
    }

    /// Makes it take one or more values.
    pub fn many(mut self) -> Self {
        self.action = Action::StoreMany;
        self
    }

    /// Allows it several times.
    pub fn append(mut self) -> Self {
        self.action = Action::Append;
        self
    }

    /// Makes it print the version of Kafka.
    pub fn version(mut self) -> Self {
        self.action = Action::Version;
        self
    }

    /// Accepts only numbers; `class` is Java's name of the type, such as `Integer`.
    pub fn number<T: std::str::FromStr>(mut self, class: &'static str) -> Self {
        self.number = Some((class, |text| text.parse::<T>().is_ok()));
        self
    }

    /// Accepts only these values.
    pub fn choices(mut self, choices: &[&'static str]) -> Self {
        self.choices = choices.to_vec();
        self
    }

    /// The name under which its value is kept: the first long flag, without dashes.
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
                Err(format!("'{value}' is not a number that it takes"))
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

/// Arguments of which only one may be given.
#[derive(Clone, Debug)]
pub(super) struct Group {
    pub(super) is_required: bool,
    /// Text above its arguments, which then form their own block in the help.
    pub(super) description: &'static str,
}

/// A command, or a subcommand of one.
#[derive(Clone, Debug)]
pub struct Command {
    /// The program for a command, the subcommand's name for a subcommand.
    pub(super) name: &'static str,
    pub(super) description: String,
    pub(super) help: String,
    pub(super) arguments: Vec<Argument>,
    pub(super) groups: Vec<Group>,
    pub(super) subcommands: Vec<Command>,
    /// The title of the subcommands in the help, and what stands for them in the usage.
    pub(super) subcommands_titled: Option<(&'static str, &'static str)>,
    pub(super) shows_defaults: bool,
    /// Titles and descriptions of arguments that the help shows apart.
    pub(super) sections: Vec<(&'static str, &'static str)>,
    help_code: u8,
    refusal: Option<fn(&str) -> Stop>,
    pub(super) mode: Mode,
}

impl Command {
    /// A command that knows `-h` and `--help`.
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
            subcommands_titled: None,
            shows_defaults: false,
            sections: Vec::new(),
            help_code: 0,
            refusal: None,
            mode: Mode::current(),
        }
    }

    /// Sets the text above the arguments in the help.
    pub fn description(mut self, text: impl Into<String>) -> Self {
        self.description = text.into();
        self
    }

    /// Sets the description of this subcommand in the help of its parent.
    pub fn help(mut self, text: impl Into<String>) -> Self {
        self.help = text.into();
        self
    }

    /// Shows default values in the help.
    pub fn show_defaults(mut self) -> Self {
        self.shows_defaults = true;
        self
    }

    /// Sets the exit code after `--help`. Some of Apache's tools treat it as a failure.
    pub fn help_code(mut self, code: u8) -> Self {
        self.help_code = code;
        self
    }

    /// Formats the message of a refusal; by default it stands below the usage.
    pub fn refusal(mut self, format: fn(&str) -> Stop) -> Self {
        self.refusal = Some(format);
        self
    }

    /// Adds a flag.
    pub fn argument(mut self, argument: Argument) -> Self {
        self.arguments.push(argument);
        self
    }

    /// Adds flags in a section at the end of the help, with title and description.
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

    /// Adds flags of which only one may be given.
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

    /// Lists the subcommands at the end of the help, under a title; `placeholder` stands for them in the usage.
    pub fn titled(mut self, title: &'static str, placeholder: &'static str) -> Self {
        self.subcommands_titled = Some((title, placeholder));
        self
    }

    /// Adds a subcommand.
    pub fn subcommand(mut self, command: Command) -> Self {
        self.subcommands.push(command);
        self
    }
}
