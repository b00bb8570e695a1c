//! Declares and parses options as joptsimple 5 does for the Apache tools.
//!
//! Names cannot be abbreviated and may have one or two leading dashes. A name and its value may be
//! joined by `=`; the value of `--name=` is taken from the next argument. Non-option arguments are
//! collected separately. Values are converted only when they are read, so an invalid number in an
//! unused option is not an error.

use super::default_server::{default_server, has_default_server};
use super::early_exit::EarlyExit;
use super::parsed::Options;
use super::similar::most_similar;
use super::table;
use crate::mode::Mode;

/// Number of values that an option takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Arity {
    NoValue,
    Value,
    /// An optional value, taken from the next argument unless that looks like an option.
    OptionalValue,
}

/// An option's name, value and help text.
#[derive(Clone, Debug)]
pub struct OptionSpec {
    pub(super) name: &'static str,
    pub(super) short_name: Option<&'static str>,
    pub(super) description: String,
    pub(super) arity: Arity,
    pub(super) value_type: &'static str,
    pub(super) value_description: &'static str,
    pub(super) defaults: Vec<String>,
    pub(super) separator: Option<char>,
    pub(super) is_required: bool,
    pub(super) available_with: Vec<&'static str>,
}

impl OptionSpec {
    /// Names the value, as in `--topic <String: topic>`.
    pub fn described_as(&mut self, description: &'static str) -> &mut Self {
        self.value_description = description;
        self
    }

    /// Adds a name of one letter, as in `-n`.
    pub fn short(&mut self, letter: &'static str) -> &mut Self {
        self.short_name = Some(letter);
        self
    }

    /// Sets the Java type shown in the help, such as `Integer` or `Long`. The default is `String`.
    pub fn value_type(&mut self, name: &'static str) -> &mut Self {
        self.value_type = name;
        self
    }

    /// Sets the default, which is shown in the help.
    pub fn defaults_to(&mut self, value: impl ToString) -> &mut Self {
        self.defaults.push(value.to_string());
        self
    }

    /// Splits each argument into several values.
    pub fn separated_by(&mut self, separator: char) -> &mut Self {
        self.separator = Some(separator);
        self
    }

    /// Makes the option required, except with `--help` or `--version`.
    pub fn required(&mut self) -> &mut Self {
        self.is_required = true;
        self
    }

    /// Allows the option only together with one of `names`.
    pub fn available_if(&mut self, names: &[&'static str]) -> &mut Self {
        self.available_with.extend_from_slice(names);
        self
    }

    /// Returns true if `argument` should be consumed as this option's optional value.
    fn accepts_optional_value(&self, argument: &str) -> bool {
        match self.value_type {
            "Integer" | "Long" => argument.parse::<i64>().is_ok(),
            _ => argument.len() < 2 || !argument.starts_with('-'),
        }
    }

    /// Formats the option as `[topic]`, as joptsimple does in some messages.
    pub(super) fn in_brackets(&self) -> String {
        format!("[{}]", self.name)
    }
}

/// A tool's options, which always include `--help` and `--version`.
///
/// ```
/// # use ottla_tool_options::options::{EarlyExit, Parser};
/// # fn topic(arguments: &[String]) -> Result<(), EarlyExit> {
/// let mut parser = Parser::new();
/// parser.flag("list", "List all available topics.");
/// parser.value("topic", "The topic to create.").described_as("topic");
/// let options = parser.parse(arguments)?;
/// options.help_or_version("This tool helps to create topics.")?;
/// options.require(&["topic"])?;
/// let topic = options.value("topic")?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Parser {
    pub(super) specs: Vec<OptionSpec>,
    pub(super) mode: Mode,
}

impl Default for Parser {
    fn default() -> Self {
        Self::new()
    }
}

impl Parser {
    /// Creates a parser that accepts `--help` and `--version`.
    pub fn new() -> Self {
        let mut parser = Self { specs: Vec::new(), mode: Mode::current() };
        parser.flag("help", "Print usage information.");
        parser.flag("version", "Display Kafka version.");
        parser
    }

    /// Declares an option that takes no value.
    pub fn flag(&mut self, name: &'static str, description: impl Into<String>) -> &mut OptionSpec {
        self.declare(name, description.into(), Arity::NoValue)
    }

    /// Declares an option that takes a value.
    pub fn value(&mut self, name: &'static str, description: impl Into<String>) -> &mut OptionSpec {
        self.declare(name, description.into(), Arity::Value)
    }

    /// Declares an option whose value is optional.
    pub fn optional_value(
        &mut self,
        name: &'static str,
        description: impl Into<String>,
    ) -> &mut OptionSpec {
        self.declare(name, description.into(), Arity::OptionalValue)
    }

    fn declare(
        &mut self,
        name: &'static str,
        description: String,
        arity: Arity,
    ) -> &mut OptionSpec {
        let index = self.specs.len();
        self.specs.push(OptionSpec {
            name,
            short_name: None,
            description,
            arity,
            value_type: "String",
            value_description: "",
            defaults: Vec::new(),
            separator: None,
            is_required: false,
            available_with: Vec::new(),
        });
        &mut self.specs[index]
    }

    /// Returns the help as joptsimple prints it.
    pub fn help(&self) -> String {
        table::render(&self.specs)
    }

    /// Returns a usage error with exit code 1. Standard error gets the message and either the help
    /// or a pointer to `--help`.
    pub fn usage(&self, message: &str) -> EarlyExit {
        match self.mode {
            Mode::Apache => EarlyExit {
                out: String::new(),
                err: format!("{message}\n{}", self.help()),
                code: 1,
            },
            Mode::Ottla => EarlyExit::usage_error(self.with_dashes(message)),
            Mode::Complete => self.completions(),
        }
    }

    /// Returns a usage error for which joptsimple prints no help.
    pub(super) fn error_without_help(&self, message: &str) -> EarlyExit {
        if self.mode == Mode::Ottla { self.usage(message) } else { EarlyExit::error(message) }
    }

    /// Replaces joptsimple's `"[topic]"` with `--topic` in a message.
    fn with_dashes(&self, message: &str) -> String {
        let mut message = message.to_owned();
        for spec in &self.specs {
            let shown = spec.in_brackets();
            let typed = format!("--{}", spec.name);
            for quote in ["\"", "'", ""] {
                message = message.replace(&format!("{quote}{shown}{quote}"), &typed);
            }
        }
        message
    }

    /// Returns the output and exit code for `--help`.
    pub(super) fn help_output(&self, description: &str) -> EarlyExit {
        match self.mode {
            Mode::Ottla => EarlyExit::with_output(format!("{description}\n{}", self.help())),
            _ => self.usage(description),
        }
    }

    /// Lists all option names, one per line.
    fn completions(&self) -> EarlyExit {
        EarlyExit::with_output(
            self.specs.iter().map(|spec| format!("--{}\n", spec.name)).collect::<String>(),
        )
    }

    /// Parses a command line.
    pub fn parse(&self, arguments: &[String]) -> Result<Options<'_>, EarlyExit> {
        if self.mode == Mode::Complete {
            // Every tool exits on `--help`, regardless of the other arguments.
            return self.parse_as_help();
        }
        let mut options = Options::new(self, arguments.is_empty());
        let mut rest = arguments.iter();
        while let Some(argument) = rest.next() {
            if argument == "--" {
                options.positional.extend(rest.by_ref().cloned());
            } else if let Some(token) = argument.strip_prefix("--") {
                let (name, value) = split(token);
                let index = self.find(name).ok_or_else(|| self.unrecognized(name))?;
                self.take(index, value, &mut rest, &mut options)?;
            } else if argument.len() > 1
                && let Some(token) = argument.strip_prefix('-')
            {
                let (name, value) = split(token);
                match self.find(name) {
                    Some(index) => self.take(index, value, &mut rest, &mut options)?,
                    None => self.parse_short_options(token, &mut rest, &mut options)?,
                }
            } else {
                options.positional.push(argument.clone());
            }
        }
        if has_default_server(self.mode) && self.lacks_server(&options) {
            options.add_default("bootstrap-server", &default_server(arguments));
        }
        options.check()?;
        options.check_addresses()?;
        Ok(options)
    }

    fn parse_as_help(&self) -> Result<Options<'_>, EarlyExit> {
        let mut options = Options::new(self, false);
        options.add_default("help", "");
        Ok(options)
    }

    /// Returns the index of the option with this name.
    fn find(&self, name: &str) -> Option<usize> {
        let find = |name: &str| {
            self.specs.iter().position(|spec| spec.name == name || spec.short_name == Some(name))
        };
        find(name).or_else(|| find("help").filter(|_| name == "h" && self.mode == Mode::Ottla))
    }

    /// Returns true if the tool connects to brokers but none were given.
    fn lacks_server(&self, options: &Options<'_>) -> bool {
        let is_specified = |name: &str| self.find(name).is_some() && options.has(name);
        self.find("bootstrap-server").is_some()
            && !["bootstrap-server", "bootstrap-controller", "help", "version"]
                .into_iter()
                .any(is_specified)
    }

    fn unrecognized(&self, name: &str) -> EarlyExit {
        if self.mode != Mode::Ottla {
            return EarlyExit::error(format!("{name} is not a recognized option"));
        }
        // A single letter resembles too many names.
        let suggested = most_similar(name, self.specs.iter().map(|spec| spec.name))
            .filter(|suggested| name.len() > 1 || suggested.starts_with(name));
        let suggested =
            suggested.map(|suggested| format!(", did you mean --{suggested}?")).unwrap_or_default();
        let dashes = if name.chars().count() > 1 { "--" } else { "-" };
        EarlyExit::usage_error(format!("{dashes}{name} is not a recognized option{suggested}"))
    }

    fn take(
        &self,
        index: usize,
        value: &str,
        rest: &mut std::slice::Iter<'_, String>,
        options: &mut Options<'_>,
    ) -> Result<(), EarlyExit> {
        let spec = &self.specs[index];
        match spec.arity {
            Arity::NoValue => options.add(index, None),
            _ if !value.is_empty() => options.add(index, Some(value)),
            Arity::Value => match rest.next() {
                Some(value) => options.add(index, Some(value)),
                None => {
                    let name = spec.name;
                    return Err(
                        self.error_without_help(&format!("Option {name} requires an argument"))
                    );
                }
            },
            Arity::OptionalValue => match rest.as_slice().first() {
                Some(next) if spec.accepts_optional_value(next) => {
                    rest.next();
                    options.add(index, Some(next));
                }
                _ => options.add(index, None),
            },
        }
        Ok(())
    }

    /// Parses single-letter options that share a dash, such as `-ab` or `-afile`.
    fn parse_short_options(
        &self,
        letters: &str,
        rest: &mut std::slice::Iter<'_, String>,
        options: &mut Options<'_>,
    ) -> Result<(), EarlyExit> {
        let found: Vec<(usize, usize)> = letters
            .char_indices()
            .map(|(offset, letter)| {
                let name = &letters[offset..offset + letter.len_utf8()];
                self.find(name).map(|index| (offset, index)).ok_or_else(|| self.unrecognized(name))
            })
            .scan(false, |ended, outcome| {
                // The first letter that takes a value consumes the rest of the argument.
                let take = !*ended;
                *ended |=
                    matches!(&outcome, Ok((_, index)) if self.specs[*index].arity != Arity::NoValue);
                take.then_some(outcome)
            })
            .collect::<Result<_, EarlyExit>>()?;
        for (offset, index) in found {
            let following = if offset == 0 { letters.get(1..).unwrap_or_default() } else { "" };
            self.take(index, following, rest, options)?;
        }
        Ok(())
    }
}

fn split(token: &str) -> (&str, &str) {
    token.split_once('=').unwrap_or((token, ""))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parser(mode: Mode) -> Parser {
        let mut parser = Parser { mode, ..Parser::new() };
        parser.flag("list", "List topics.");
        parser.value("topic", "A topic.");
        parser.value("bootstrap-server", "The server.");
        parser
    }

    fn parse(mode: Mode, line: &str) -> Result<Option<String>, EarlyExit> {
        let parser = parser(mode);
        let arguments: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        let options = parser.parse(&arguments)?;
        options.help_or_version("About.")?;
        Ok(options.value("bootstrap-server")?.map(str::to_owned))
    }

    #[test]
    fn brokers_default_to_localhost_except_in_apache_mode() {
        assert_eq!(parse(Mode::Apache, "--list"), Ok(None));
        assert_eq!(parse(Mode::Ottla, "--list"), Ok(Some("localhost:9092".to_owned())));
        assert_eq!(parse(Mode::Ottla, ""), Ok(Some("localhost:9092".to_owned())));
        assert_eq!(parse(Mode::Ottla, "--bootstrap-server a:1"), Ok(Some("a:1".to_owned())));
    }

    #[test]
    fn help_succeeds_except_in_apache_mode() {
        let help = parse(Mode::Apache, "--help").expect_err("the tool should exit");
        assert!(help.err.starts_with("About.\nOption ") && help.code == 1, "{help:?}");
        for line in ["--help", "-h"] {
            let help = parse(Mode::Ottla, line).expect_err("the tool should exit");
            assert!(help.out.starts_with("About.\nOption ") && help.code == 0, "{help:?}");
        }
        assert_eq!(
            parse(Mode::Apache, "-h"),
            Err(EarlyExit::error("h is not a recognized option"))
        );
    }

    #[test]
    fn errors_start_with_the_reason_and_suggest_similar_options() {
        let error = parser(Mode::Ottla).usage("No \"[topic]\".");
        assert_eq!(error.err, "No --topic.\n  hint: `ottla VERB --help` lists the options\n");
        assert!(parser(Mode::Apache).usage("No topic.").err.starts_with("No topic.\nOption "));
        for (typed, suggested) in [("lst", "list"), ("bootstrap-servr", "bootstrap-server")] {
            let error = parse(Mode::Ottla, &format!("--{typed}"))
                .expect_err("an unknown option should be rejected");
            assert!(error.err.contains(&format!("did you mean --{suggested}?\n")), "{error:?}");
        }
    }

    #[test]
    fn completion_lists_options_for_any_command_line() {
        let listed =
            parse(Mode::Complete, "--topic x --nonsense").expect_err("the tool should exit");
        assert_eq!(listed.out, "--help\n--version\n--list\n--topic\n--bootstrap-server\n");
        assert_eq!(parser(Mode::Complete).usage("No topic."), listed);
    }
}
