//! Parsed option values, and the checks that the Apache tools apply to them.

use std::str::FromStr;

use super::parser::{OptionSpec, Parser, Takes};
use super::stop::Stop;
use crate::mode::Mode;

/// The parsed options of a command line. Looking up a name that the parser did not declare is a bug
/// in the tool and panics.
#[derive(Clone, Debug)]
pub struct Options<'a> {
    parser: &'a Parser,
    /// The values of each declared option, or `None` if the option was not given.
    given: Vec<Option<Vec<String>>>,
    /// Options in the order given, each with its value.
    sequence: Vec<(usize, Option<String>)>,
    /// Non-option arguments.
    pub others: Vec<String>,
    /// Whether the command line has no arguments.
    pub is_empty: bool,
}

impl<'a> Options<'a> {
    pub(super) fn new(parser: &'a Parser, is_empty: bool) -> Self {
        Self {
            parser,
            given: vec![None; parser.specs.len()],
            sequence: Vec::new(),
            others: Vec::new(),
            is_empty,
        }
    }

    pub(super) fn add(&mut self, at: usize, value: Option<&str>) {
        self.sequence.push((at, value.map(str::to_owned)));
        let separator = self.parser.specs[at].separator;
        let values = self.given[at].get_or_insert_default();
        match (value, separator) {
            (None, _) => {}
            (Some(value), None) => values.push(value.to_owned()),
            (Some(value), Some(separator)) => {
                values.extend(
                    value.split(separator).filter(|one| !one.is_empty()).map(str::to_owned),
                );
            }
        }
    }

    /// Adds an option that was not given. The command line is then no longer considered empty.
    pub(super) fn add_default(&mut self, name: &str, value: &str) {
        self.add(self.index(name), Some(value));
        self.is_empty = false;
    }

    /// Checks required options and options that depend on another option.
    pub(super) fn check(&self) -> Result<(), Stop> {
        if self.has("help") || self.has("version") {
            return Ok(());
        }
        let specs = || self.parser.specs.iter().zip(&self.given);
        let missing: Vec<&str> = specs()
            .filter(|(spec, given)| spec.is_required && given.is_none())
            .map(|(spec, _)| spec.name)
            .collect();
        if !missing.is_empty() {
            let missing = missing.join(", ");
            return Err(self.parser.refusal(&format!("Missing required option(s) [{missing}]")));
        }
        let unavailable = specs().find(|(spec, given)| {
            let needs = &spec.available_with;
            given.is_some() && !needs.is_empty() && !needs.iter().any(|name| self.has(name))
        });
        match unavailable {
            None => Ok(()),
            Some((spec, _)) => Err(self.parser.refusal(&format!(
                "Option(s) {} are unavailable given other options on the command line",
                spec.in_brackets()
            ))),
        }
    }

    fn index(&self, name: &str) -> usize {
        let declared = self.parser.specs.iter().position(|spec| spec.name == name);
        declared.unwrap_or_else(|| panic!("option {name} is not declared"))
    }

    fn spec(&self, name: &str) -> &OptionSpec {
        &self.parser.specs[self.index(name)]
    }

    /// Returns true if the option was given.
    pub fn has(&self, name: &str) -> bool {
        self.given[self.index(name)].is_some()
    }

    /// Returns every occurrence of the options in `names` with its value, in command-line order.
    pub fn in_order(&self, names: &[&str]) -> Vec<(&'static str, Option<&str>)> {
        let wanted: Vec<usize> = names.iter().map(|name| self.index(name)).collect();
        let given = self.sequence.iter().filter(|(at, _)| wanted.contains(at));
        given.map(|(at, value)| (self.parser.specs[*at].name, value.as_deref())).collect()
    }

    /// Returns all values of an option in order, or its defaults if it was not given.
    pub fn texts(&self, name: &str) -> &[String] {
        let at = self.index(name);
        self.given[at].as_deref().unwrap_or(&self.parser.specs[at].defaults)
    }

    /// Returns the value of an option, or its default. Fails if there are multiple values.
    pub fn text(&self, name: &str) -> Result<Option<&str>, Stop> {
        match self.texts(name) {
            [] => Ok(None),
            [value] => Ok(Some(value)),
            _ => Err(Stop::refused(format!(
                "Found multiple arguments for option {}, but you asked for only one",
                self.spec(name).name
            ))),
        }
    }

    /// Returns the value of an option, or its default, as a number.
    pub fn number<T: FromStr>(&self, name: &str) -> Result<Option<T>, Stop> {
        let Some(text) = self.text(name)? else { return Ok(None) };
        let parsed = text.strip_prefix('+').unwrap_or(text).parse();
        parsed.map(Some).map_err(|_| {
            let option = self.spec(name).name;
            Stop::refused(format!("Cannot parse argument '{text}' of option {option}"))
        })
    }

    /// Rejects the command line with a message and the help.
    pub fn usage(&self, message: &str) -> Stop {
        let is_option = |word: &&String| self.parser.specs.iter().any(|spec| spec.name == *word);
        match self.others.iter().find(is_option).filter(|_| self.parser.mode == Mode::Ottla) {
            Some(word) => {
                self.parser.usage(&format!("{word} is not an option, did you mean --{word}?"))
            }
            None => self.parser.usage(message),
        }
    }

    /// Stops the tool on `--help`, `--version` or an empty command line.
    pub fn help_or_version(&self, description: &str) -> Result<(), Stop> {
        if self.has("help") {
            return Err(self.parser.help_asked_for(description));
        }
        if self.is_empty {
            let is_apache = self.parser.mode == Mode::Apache;
            return Err(self.usage(if is_apache { description } else { "no options were given" }));
        }
        if self.has("version") { Err(Stop::version()) } else { Ok(()) }
    }

    /// Fails unless all of these options were given.
    pub fn require(&self, names: &[&str]) -> Result<(), Stop> {
        match names.iter().find(|name| !self.has(name)) {
            None => Ok(()),
            Some(missing) => {
                let missing = self.spec(missing).in_brackets();
                Err(self.usage(&format!("Missing required argument \"{missing}\"")))
            }
        }
    }

    /// Fails if `used` was given together with any of `others`.
    pub fn forbid_with(&self, used: &str, others: &[&str]) -> Result<(), Stop> {
        if !self.has(used) {
            return Ok(());
        }
        match others.iter().find(|name| self.has(name)) {
            None => Ok(()),
            Some(other) => {
                let used = self.spec(used).in_brackets();
                let other = self.spec(other).in_brackets();
                Err(self.usage(&format!("Option \"{used}\" can't be used with option \"{other}\"")))
            }
        }
    }

    /// Returns true if an option whose value is optional was given with a value.
    pub fn has_value(&self, name: &str) -> bool {
        let at = self.index(name);
        self.parser.specs[at].takes != Takes::Nothing
            && self.given[at].as_ref().is_some_and(|values| !values.is_empty())
    }
}
