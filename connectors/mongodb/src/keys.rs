//! Configuration helpers shared by the source and the sink. Performs no I/O.

use ottla_connect_api::ConnectError;
use ottla_connect_api::config::{ConfigValue, Settings, invalid};
use ottla_connectors_common::keys::non_empty_text;

use crate::bson::{Bson, Document};

/// The Java classes that a setting may name: their package, and the behavior that each class
/// selects.
pub struct Classes<T: 'static> {
    pub package: &'static str,
    pub supported: &'static [(&'static str, T)],
}

impl<T: Copy> Classes<T> {
    pub fn find(&self, class: &str) -> Option<T> {
        let name = class.strip_prefix(self.package)?.strip_prefix('.')?;
        self.supported.iter().find(|(known, _)| *known == name).map(|found| found.1)
    }

    /// Returns the behavior that a setting selects, or `None` if the setting is empty.
    pub fn selected(&self, settings: &Settings, key: &str) -> Option<T> {
        self.find(settings.text(key)?)
    }

    /// Validates a setting that holds zero or more class names.
    pub fn check(&self, key: &str, value: &ConfigValue) -> Result<(), String> {
        let classes = value.to_property().unwrap_or_default();
        let is_unknown = |class: &&str| !class.is_empty() && self.find(class).is_none();
        let Some(unknown) = classes.split(',').find(is_unknown) else { return Ok(()) };
        let supported: Vec<&str> = self.supported.iter().map(|(name, _)| *name).collect();
        let package = self.package;
        let supported = supported.join(", ");
        let reason = format!(
            "Java classes cannot be loaded; the supported classes in {package} are: {supported}"
        );
        Err(invalid(key, unknown, &reason))
    }
}

/// Builds the error for an invalid setting value.
pub fn invalid_value(settings: &Settings, key: &str, reason: &str) -> ConnectError {
    ConnectError::config(invalid(key, &settings.string(key), reason))
}

/// Parses a setting as a JSON object. An empty setting yields an empty object.
///
/// # Errors
/// Fails if the value is not a JSON object.
pub fn object(settings: &Settings, key: &str) -> Result<Document, ConnectError> {
    Document::parse(non_empty_text(settings, key).unwrap_or("{}"))
        .map_err(|reason| invalid_value(settings, key, &reason))
}

/// Parses a setting as a JSON array of objects. An empty setting yields an empty list.
///
/// # Errors
/// Fails if the value is not an array of objects.
pub fn objects(settings: &Settings, key: &str) -> Result<Vec<Document>, ConnectError> {
    let parsed = Bson::parse(non_empty_text(settings, key).unwrap_or("[]"));
    let objects = match parsed.map_err(|reason| invalid_value(settings, key, &reason))? {
        Bson::Array(items) => items.iter().map(|item| item.as_document().cloned()).collect(),
        _ => None,
    };
    objects.ok_or_else(|| invalid_value(settings, key, "Expected a JSON array of objects"))
}
