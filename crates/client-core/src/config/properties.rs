//! Parses typed values from a string map, and warns about settings that were never read.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::{Bound, RangeBounds};
use std::time::Duration;

use ottla_java::similar::nearest;
use ottla_settings::{Effect, Invalid, Key, Kind, Rule, Value, list_items};
use ottla_tls::Settings;

use super::keys;

/// An invalid property, with Kafka's message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// A required setting is missing.
    #[error("Missing required configuration \"{key}\" which has no default value.")]
    Missing {
        /// The name of the setting.
        key: &'static str,
    },
    /// A value is malformed or out of range.
    #[error("Invalid value {value} for configuration {key}: {reason}")]
    Invalid {
        /// The name of the setting.
        key: String,
        /// The invalid value.
        value: String,
        /// Why the value is invalid, in Kafka's wording.
        reason: String,
    },
    /// Two settings conflict, or a setting is not supported by this client.
    #[error("{detail}")]
    Conflict {
        /// The explanation.
        detail: String,
    },
}

/// A property that the user should check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Warning {
    /// The client has no such setting.
    Unknown {
        /// The name of the setting.
        key: String,
    },
    /// The setting belongs to the Java client, and its value has no effect in this client.
    NoEffect {
        /// The name of the setting.
        key: String,
        /// Why the setting has no effect.
        reason: &'static str,
    },
}

impl fmt::Display for Warning {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Warning::Unknown { key } => {
                write!(
                    formatter,
                    "the configuration '{key}' was supplied but isn't a known config"
                )?;
                match nearest(key, keys::all().map(|known| known.name)) {
                    Some(near) if near == key => formatter.write_str(" of this client"),
                    Some(near) => write!(formatter, "; hint: did you mean {near}?"),
                    None => Ok(()),
                }
            }
            Warning::NoEffect { key, reason } => {
                write!(formatter, "the configuration '{key}' has no effect: {reason}")
            }
        }
    }
}

/// A configuration, along with any warnings about its properties.
#[derive(Clone, Debug)]
pub struct Configured<T> {
    /// The configuration.
    pub config: T,
    /// Warnings for the user.
    pub warnings: Vec<Warning>,
}

impl<T> Configured<T> {
    /// Logs the warnings and returns the configuration.
    pub fn with_logged_warnings(self) -> T {
        for warning in &self.warnings {
            tracing::warn!("{warning}");
        }
        self.config
    }
}

/// A property map that tracks which settings have been read.
#[derive(Debug)]
pub struct Properties<'a> {
    values: &'a BTreeMap<String, String>,
    read: BTreeSet<String>,
}

impl<'a> Properties<'a> {
    /// Starts reading `values`.
    pub fn new(values: &'a BTreeMap<String, String>) -> Self {
        Self { values, read: BTreeSet::new() }
    }

    /// Returns the trimmed value of `key`, or `None` if it is not set.
    pub fn text(&mut self, key: &'static str) -> Option<&'a str> {
        self.read.insert(key.to_owned());
        self.values.get(key).map(|value| value.trim())
    }

    /// Calls `read` with a lookup function that returns trimmed values, and marks the settings it
    /// looks up as read.
    pub fn read_part<T>(&mut self, read: impl FnOnce(Settings<'_>) -> T) -> T {
        let known = RefCell::new(BTreeSet::new());
        let part = read(&|key| {
            known.borrow_mut().insert(key.to_owned());
            self.values.get(key).map(|value| value.trim().to_owned())
        });
        self.read.append(&mut known.into_inner());
        part
    }

    /// Returns the value of the setting `own`, if set. Validates it against both Kafka's definition
    /// and `own`.
    fn read(&mut self, own: Key) -> Result<Option<Value>, ConfigError> {
        let Some(text) = self.text(own.name) else { return Ok(None) };
        keys::find(own.name).map_or(Ok(()), |key| key.validate(text)).map_err(config_error)?;
        own.read(text).map(Some).map_err(config_error)
    }

    /// Returns the trimmed value of `key`, or `None` if it is not set. Fails if the value is
    /// invalid.
    pub fn valid_text(&mut self, key: &'static str) -> Result<Option<&'a str>, ConfigError> {
        self.read(Key::new(key, Kind::String, ""))?;
        Ok(self.text(key))
    }

    /// Reads an integer. If Kafka defines no range for the setting, the range of `N` applies.
    pub fn whole<N: TryFrom<i64>>(
        &mut self,
        key: &'static str,
        default: N,
    ) -> Result<N, ConfigError> {
        let Some(Value::Number(number)) = self.read(Key::new(key, Kind::Long, ""))? else {
            return Ok(default);
        };
        let too_small =
            |_| invalid(key, &number.to_string(), "Value must be at least 0".to_owned());
        N::try_from(number).map_err(too_small)
    }

    /// Reads a duration given in milliseconds.
    pub fn duration(
        &mut self,
        key: &'static str,
        default: Duration,
    ) -> Result<Duration, ConfigError> {
        let default = u64::try_from(default.as_millis()).unwrap_or(u64::MAX);
        self.whole(key, default).map(Duration::from_millis)
    }

    /// Reads an integer that must be within `range`.
    pub fn number<R>(
        &mut self,
        key: &'static str,
        default: i64,
        range: R,
    ) -> Result<i64, ConfigError>
    where
        R: RangeBounds<i64>,
    {
        let min = match range.start_bound() {
            Bound::Included(min) => *min,
            Bound::Excluded(below) => below.saturating_add(1),
            Bound::Unbounded => i64::MIN,
        };
        let max = match range.end_bound() {
            Bound::Included(max) => *max,
            Bound::Excluded(above) => above.saturating_sub(1),
            Bound::Unbounded => i64::MAX,
        };
        let own = Key::new(key, Kind::Long, "").rule(Rule::Between(min, max));
        let Some(Value::Number(number)) = self.read(own)? else { return Ok(default) };
        Ok(number)
    }

    /// Reads a non-negative number of milliseconds.
    pub fn millis(&mut self, key: &'static str, default: u64) -> Result<u64, ConfigError> {
        self.whole(key, default)
    }

    /// Reads a size or count that must be at least `min` and fit in a signed 32-bit protocol
    /// field.
    pub fn int(&mut self, key: &'static str, default: i32, min: i32) -> Result<i32, ConfigError> {
        self.read(Key::new(key, Kind::Int, "").rule(Rule::AtLeast(min.into())))?;
        self.whole(key, default)
    }

    /// Reads `true` or `false`, ignoring case.
    pub fn flag(&mut self, key: &'static str, default: bool) -> Result<bool, ConfigError> {
        let value = self.read(Key::new(key, Kind::Boolean, ""))?;
        Ok(value.map_or(default, |value| value == Value::Boolean(true)))
    }

    /// Reads one of `choices`, ignoring case. The first choice is the default.
    pub fn choice<T: Copy>(
        &mut self,
        key: &'static str,
        choices: &[(&'static str, T)],
    ) -> Result<T, ConfigError> {
        let (_, default) = choices.first().expect("a choice has at least one value");
        let Some(text) = self.text(key) else { return Ok(*default) };
        if let Some((_, value)) = choices.iter().find(|(name, _)| name.eq_ignore_ascii_case(text)) {
            return Ok(*value);
        }
        self.valid_text(key)?;
        let names: Vec<&str> = choices.iter().map(|(name, _)| *name).collect();
        Err(invalid(key, text, format!("String must be one of: {}", names.join(", "))))
    }

    /// Reads a comma-separated list, dropping empty entries.
    pub fn list(&mut self, key: &'static str) -> Vec<String> {
        let entries = list_items(self.text(key).unwrap_or_default());
        entries.filter(|entry| !entry.is_empty()).map(str::to_owned).collect()
    }

    /// Finishes parsing. Adds a warning for each setting that has no effect or was never read,
    /// unless it has its default value.
    pub fn finish<T>(self, config: T) -> Configured<T> {
        let warning = |(key, value): (&String, &String)| match keys::find(key) {
            Some(known) if !known.asks(value) => None,
            Some(Key { effect: Effect::None(reason), .. }) => {
                Some(Warning::NoEffect { key: key.clone(), reason })
            }
            _ if self.read.contains(key) => None,
            _ => Some(Warning::Unknown { key: key.clone() }),
        };
        Configured { config, warnings: self.values.iter().filter_map(warning).collect() }
    }
}

fn config_error(rejected: Invalid) -> ConfigError {
    let detail = rejected.to_string();
    match rejected.value {
        Some(value) if detail != rejected.reason => invalid(&rejected.key, &value, rejected.reason),
        _ => ConfigError::Conflict { detail },
    }
}

/// Creates the error for an invalid value.
pub fn invalid(key: &str, value: &str, reason: String) -> ConfigError {
    ConfigError::Invalid { key: key.to_owned(), value: value.to_owned(), reason }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn map(entries: &[(&str, &str)]) -> BTreeMap<String, String> {
        entries.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn invalid_config_returns_kafkas_error_messages() {
        let values = map(&[
            ("linger.ms", "soon"),
            ("batch.size", "4000000000"),
            ("retries", "-1"),
            ("session.timeout.ms", "-1"),
            ("acks", "2"),
            ("check.crcs", "yes"),
            ("own", "7"),
        ]);
        let mut properties = Properties::new(&values);
        let cases = [
            (
                properties.millis("linger.ms", 5).unwrap_err(),
                "Invalid value soon for configuration linger.ms: Not a number of type LONG",
            ),
            (
                properties.int("batch.size", 1, 0).unwrap_err(),
                "Invalid value 4000000000 for configuration batch.size: Not a number of type INT",
            ),
            (
                properties.whole("retries", 0_i32).unwrap_err(),
                "Invalid value -1 for configuration retries: Value must be at least 0",
            ),
            (
                properties.duration("session.timeout.ms", Duration::ZERO).unwrap_err(),
                "Invalid value -1 for configuration session.timeout.ms: Value must be at least 0",
            ),
            (
                properties.choice("acks", &[("all", 0), ("1", 1)]).unwrap_err(),
                "Invalid value 2 for configuration acks: String must be one of: all, -1, 0, 1",
            ),
            (
                properties.flag("check.crcs", true).unwrap_err(),
                "Invalid value yes for configuration check.crcs: Expected value to be either true or false",
            ),
            (
                properties.number("own", 1, 1..7).unwrap_err(),
                "Invalid value 7 for configuration own: Value must be no more than 6",
            ),
        ];
        for (error, expected) in cases {
            assert_eq!(error.to_string(), expected);
        }
    }

    #[test]
    fn settings_without_effect_cause_warnings() {
        let without_effect = |key: &str, reason| Warning::NoEffect { key: key.to_owned(), reason };
        let string = "org.apache.kafka.common.serialization.StringSerializer";
        // key, value, warning
        let cases = [
            ("acks", "1", None),
            ("ackss", "1", Some(Warning::Unknown { key: "ackss".to_owned() })),
            ("linger.ms", "5", None),
            ("linger.ms", "6", Some(Warning::Unknown { key: "linger.ms".to_owned() })),
            ("key.serializer", string, None),
            (
                "key.serializer",
                "LongSerializer",
                Some(without_effect("key.serializer", "this client treats keys as bytes")),
            ),
            ("metrics.recording.level", "info", None),
            (
                "metrics.num.samples",
                "3",
                Some(without_effect("metrics.num.samples", "metrics are not sampled in windows")),
            ),
            ("", "", Some(Warning::Unknown { key: String::new() })),
        ];
        for (key, value, warning) in cases {
            let values = map(&[(key, value)]);
            let mut properties = Properties::new(&values);
            properties.text("acks");
            assert_eq!(properties.finish(()).warnings, Vec::from_iter(warning), "{key}={value}");
        }
        let text = |key: &str| Warning::Unknown { key: key.to_owned() }.to_string();
        assert!(text("ackss").ends_with("isn't a known config; hint: did you mean acks?"));
        assert!(text("linger.ms").ends_with("isn't a known config of this client"));
    }
}
