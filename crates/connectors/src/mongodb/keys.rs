//! Pure. Kinds of keys that both connectors have.

use ottla_connect_api::ConnectError;
use ottla_connect_api::config::{ConfigValue, Settings, invalid};

use super::bson::{Bson, Document};
use crate::keys::given;

/// Classes of the original that a key may name: their package, and the meaning of each.
pub struct Classes<T: 'static> {
    pub package: &'static str,
    pub served: &'static [(&'static str, T)],
}

impl<T: Copy> Classes<T> {
    pub fn find(&self, class: &str) -> Option<T> {
        let name = class.strip_prefix(self.package)?.strip_prefix('.')?;
        self.served.iter().find(|(known, _)| *known == name).map(|found| found.1)
    }

    /// Meaning of a key's value; `None` if it is empty.
    pub fn chosen(&self, settings: &Settings, key: &str) -> Option<T> {
        self.find(settings.text(key)?)
    }

    /// Rule for a key with a class, a list of them, or none.
    pub fn check(&self, key: &str, value: &ConfigValue) -> Result<(), String> {
        let classes = value.to_property().unwrap_or_default();
        let is_unknown = |class: &&str| !class.is_empty() && self.find(class).is_none();
        let Some(unknown) = classes.split(',').find(is_unknown) else { return Ok(()) };
        let served: Vec<&str> = self.served.iter().map(|(name, _)| *name).collect();
        let (package, served) = (self.package, served.join(", "));
        let reason =
            format!("Java's classes are not loaded; of {package} these are served: {served}");
        Err(invalid(key, unknown, &reason))
    }
}

/// Error about the value of a key.
pub fn wrong(settings: &Settings, key: &str, reason: &str) -> ConnectError {
    ConnectError::config(invalid(key, &settings.string(key), reason))
}

/// A key with a JSON object; an empty one if the key is empty.
///
/// # Errors
/// It has something else.
pub fn object(settings: &Settings, key: &str) -> Result<Document, ConnectError> {
    Document::parse(given(settings, key).unwrap_or("{}"))
        .map_err(|reason| wrong(settings, key, &reason))
}

/// A key with a JSON array of objects; none if the key is empty.
///
/// # Errors
/// It has something else.
pub fn objects(settings: &Settings, key: &str) -> Result<Vec<Document>, ConnectError> {
    let parsed = Bson::parse(given(settings, key).unwrap_or("[]"));
    let objects = match parsed.map_err(|reason| wrong(settings, key, &reason))? {
        Bson::Array(items) => items.iter().map(|item| item.as_document().cloned()).collect(),
        _ => None,
    };
    objects.ok_or_else(|| wrong(settings, key, "Expected a JSON array of objects"))
}
