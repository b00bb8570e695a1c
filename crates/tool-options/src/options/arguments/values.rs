//! The result of parsing a command line in the style of argparse4j.

use std::collections::BTreeMap;

use super::{Action, Argument};

/// Parsed command-line values.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Arguments {
    /// The full name of the subcommand.
    pub subcommand: Option<&'static str>,
    values: BTreeMap<&'static str, Vec<String>>,
}

impl Arguments {
    pub(super) fn insert(&mut self, argument: &Argument, values: Vec<String>) {
        let kept = self.values.entry(argument.name()).or_default();
        if argument.action == Action::Append {
            kept.extend(values);
        } else {
            *kept = values;
        }
    }

    /// Returns true if the flag was given. `name` is its first long spelling, without dashes.
    pub fn has(&self, name: &str) -> bool {
        self.values.contains_key(name)
    }

    /// Returns a flag's value, if given.
    pub fn value(&self, name: &str) -> Option<&str> {
        self.values(name).last().map(String::as_str)
    }

    /// Returns all values for a flag.
    pub fn values(&self, name: &str) -> &[String] {
        self.values.get(name).map(Vec::as_slice).unwrap_or_default()
    }

    /// Returns the value of a flag that was declared as a number of type `T`.
    pub fn number<T: std::str::FromStr>(&self, name: &str) -> Option<T> {
        self.value(name).and_then(|text| text.parse().ok())
    }
}
