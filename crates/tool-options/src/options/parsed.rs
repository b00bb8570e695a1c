//! Parsed option values, and the checks that the Apache tools apply to them.

use std::str::FromStr;

use super::early_exit::EarlyExit;
use super::parser::{Arity, OptionSpec, Parser};
use crate::mode::Mode;
use crate::profile::guard;

/// Parsed command-line options. Looking up a name that the parser did not declare is a bug in the
/// tool and panics.
#[derive(Clone, Debug)]
pub struct Options<'a> {
    parser: &'a Parser,
    /// The values for each declared option, or `None` if the option was not given.
    values: Vec<Option<Vec<String>>>,
    /// Options in the order given, each with its value.
    sequence: Vec<(usize, Option<String>)>,
    /// Non-option arguments.
    pub positional: Vec<String>,
    /// Whether the command line has no arguments.
    pub is_empty: bool,
}

impl<'a> Options<'a> {
    pub(super) fn new(parser: &'a Parser, is_empty: bool) -> Self {
        Self {
            parser,
            values: vec![None; parser.specs.len()],
            sequence: Vec::new(),
            positional: Vec::new(),
            is_empty,
        }
    }

    pub(super) fn add(&mut self, index: usize, value: Option<&str>) {
        self.sequence.push((index, value.map(str::to_owned)));
        let separator = self.parser.specs[index].separator;
        let values = self.values[index].get_or_insert_default();
        match (value, separator) {
            (None, _) => {}
            (Some(value), None) => values.push(value.to_owned()),
            (Some(value), Some(separator)) => {
                values.extend(
                    value.split(separator).filter(|item| !item.is_empty()).map(str::to_owned),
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
    pub(super) fn check(&self) -> Result<(), EarlyExit> {
        if self.has("help") || self.has("version") {
            return Ok(());
        }
        let specs = || self.parser.specs.iter().zip(&self.values);
        let missing: Vec<&str> = specs()
            .filter(|(spec, specified)| spec.is_required && specified.is_none())
            .map(|(spec, _)| spec.name)
            .collect();
        if !missing.is_empty() {
            let missing = missing.join(", ");
            return Err(self
                .parser
                .error_without_help(&format!("Missing required option(s) [{missing}]")));
        }
        let unavailable = specs().find(|(spec, specified)| {
            let needs = &spec.available_with;
            specified.is_some() && !needs.is_empty() && !needs.iter().any(|name| self.has(name))
        });
        match unavailable {
            None => Ok(()),
            Some((spec, _)) => Err(self.parser.error_without_help(&format!(
                "Option(s) {} are unavailable given other options on the command line",
                spec.in_brackets()
            ))),
        }
    }

    /// Checks that no option directs the selected profile's credentials to another cluster.
    pub(super) fn check_addresses(&self) -> Result<(), EarlyExit> {
        let specs = &self.parser.specs;
        let has_bootstrap = specs.iter().any(|spec| spec.name == "bootstrap-server");
        for (index, value) in &self.sequence {
            let name = match specs[*index].name {
                // In the other tools, this option takes broker IDs.
                "broker-list" if !has_bootstrap => "bootstrap-server",
                name => name,
            };
            guard::check_option(name, value.as_deref().unwrap_or_default())?;
        }
        Ok(())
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
        self.values[self.index(name)].is_some()
    }

    /// Returns every occurrence of the options in `names` with its value, in command-line order.
    pub fn in_order(&self, names: &[&str]) -> Vec<(&'static str, Option<&str>)> {
        let requested: Vec<usize> = names.iter().map(|name| self.index(name)).collect();
        let specified = self.sequence.iter().filter(|(index, _)| requested.contains(index));
        specified.map(|(index, value)| (self.parser.specs[*index].name, value.as_deref())).collect()
    }

    /// Returns all values for an option in order, or its defaults if it was not given.
    pub fn values(&self, name: &str) -> &[String] {
        let index = self.index(name);
        self.values[index].as_deref().unwrap_or(&self.parser.specs[index].defaults)
    }

    /// Returns an option's value or default. Fails if there are multiple values.
    pub fn value(&self, name: &str) -> Result<Option<&str>, EarlyExit> {
        match self.values(name) {
            [] => Ok(None),
            [value] => Ok(Some(value)),
            _ => Err(EarlyExit::error(format!(
                "Found multiple arguments for option {}, but you asked for only one",
                self.spec(name).name
            ))),
        }
    }

    /// Returns an option's value or default as a number.
    pub fn number<T: FromStr>(&self, name: &str) -> Result<Option<T>, EarlyExit> {
        let Some(text) = self.value(name)? else { return Ok(None) };
        let parsed = text.strip_prefix('+').unwrap_or(text).parse();
        parsed.map(Some).map_err(|_| {
            let option = self.spec(name).name;
            EarlyExit::error(format!("Cannot parse argument '{text}' of option {option}"))
        })
    }

    /// Rejects the command line with a message and the help text.
    pub fn usage(&self, message: &str) -> EarlyExit {
        let is_option = |word: &&String| self.parser.specs.iter().any(|spec| spec.name == *word);
        match self.positional.iter().find(is_option).filter(|_| self.parser.mode == Mode::Ottla) {
            Some(word) => {
                self.parser.usage(&format!("{word} is not an option, did you mean --{word}?"))
            }
            None => self.parser.usage(message),
        }
    }

    /// Stops the tool on `--help`, `--version` or an empty command line.
    pub fn help_or_version(&self, description: &str) -> Result<(), EarlyExit> {
        if self.has("help") {
            return Err(self.parser.help_output(description));
        }
        if self.is_empty {
            let is_apache = self.parser.mode == Mode::Apache;
            return Err(self.usage(if is_apache { description } else { "no options were given" }));
        }
        if self.has("version") { Err(EarlyExit::version()) } else { Ok(()) }
    }

    /// Fails unless all of these options were given.
    pub fn require(&self, names: &[&str]) -> Result<(), EarlyExit> {
        match names.iter().find(|name| !self.has(name)) {
            None => Ok(()),
            Some(missing) => {
                let missing = self.spec(missing).in_brackets();
                Err(self.usage(&format!("Missing required argument \"{missing}\"")))
            }
        }
    }

    /// Fails if `used` was given together with any of `positional`.
    pub fn forbid_with(&self, used: &str, others: &[&str]) -> Result<(), EarlyExit> {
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

    /// Returns true if the option's optional value was supplied.
    pub fn has_value(&self, name: &str) -> bool {
        let index = self.index(name);
        self.parser.specs[index].arity != Arity::NoValue
            && self.values[index].as_ref().is_some_and(|values| !values.is_empty())
    }
}
