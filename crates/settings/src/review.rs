//! Reports settings that are unknown or have no effect, and rejects removed settings and
//! unsupported protective settings.

use std::collections::BTreeMap;
use std::fmt;

use ottla_java::similar::nearest;

use crate::invalid::Invalid;
use crate::key::{Effect, Key};
use crate::removed::check_not_removed;

/// A setting that the user should review.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notice {
    /// The component has no such setting.
    Unknown { key: String, nearest: Option<&'static str> },
    /// The value has no effect in Ottla.
    NoEffect { key: String, reason: &'static str },
}

impl fmt::Display for Notice {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unknown { key, nearest: Some(near) } => {
                write!(out, "unknown setting {key} is ignored; hint: did you mean {near}?")
            }
            Self::Unknown { key, nearest: None } => write!(out, "unknown setting {key} is ignored"),
            Self::NoEffect { key, reason } => write!(out, "{key} has no effect: {reason}"),
        }
    }
}

/// Checks a configuration against a component's settings.
///
/// # Errors
/// Returns every removed setting, and every value that is invalid or that requests unsupported
/// protection.
pub fn review(
    values: &BTreeMap<String, String>,
    keys: impl Iterator<Item = &'static Key>,
) -> Result<Vec<Notice>, Vec<Invalid>> {
    let known: BTreeMap<&str, &Key> = keys.map(|key| (key.name, key)).collect();
    let mut notices = Vec::new();
    let mut errors = Vec::new();
    for (name, value) in values {
        let Some(key) = known.get(name.as_str()) else {
            errors.extend(check_not_removed(name).err());
            let nearest = nearest(name, known.keys().copied());
            notices.push(Notice::Unknown { key: name.clone(), nearest });
            continue;
        };
        match key.effect {
            Effect::None(reason) if key.asks(value) => {
                notices.push(Notice::NoEffect { key: name.clone(), reason });
            }
            Effect::Refused(reason) if key.asks(value) => {
                let value =
                    Some(if key.is_secret() { "[hidden]" } else { value.trim() }.to_owned());
                errors.push(Invalid { key: name.clone(), value, reason: reason.to_owned() });
            }
            Effect::Full => errors.extend(key.validate(value).err()),
            Effect::None(_) | Effect::Refused(_) => {}
        }
    }
    if errors.is_empty() { Ok(notices) } else { Err(errors) }
}
