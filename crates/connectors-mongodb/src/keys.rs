//! Pure. Setting helpers shared by the source and the sink.

use ottla_connect_api::ConnectError;
use ottla_connect_api::config::{ConfigValue, Settings, invalid};
use ottla_connectors_common::keys::given;

use crate::bson::{Bson, Document};

/// The Java classes that a setting may name: their package, and the behavior that each class
/// selects.
pub struct Classes<T: 'static> {
    pub package: &'static str,
    pub served: &'static [(&'static str, T)],
}

impl<T: Copy> Classes<T> {
    pub fn find(&self, class: &str) -> Option<T> {
        let name = class.strip_prefix(self.package)?.strip_prefix('.')?;
        self.served.iter().find(|(known, _)| *known == name).map(|found| found.1)
    }

    /// Returns the behavior that a setting selects, or `None` if the setting is empty.
    pub fn chosen(&self, settings: &Settings, key: &str) -> Option<T> {
        self.find(settings.text(key)?)
    }

    /// Validates a setting that holds zero or more class names.
    pub fn check(&self, key: &str, value: &ConfigValue) -> Result<(), String> {
        let classes = value.to_property().unwrap_or_default();
        let is_unknown = |class: &&str| !class.is_empty() && self.find(class).is_none();
        let Some(unknown) = classes.split(',').find(is_unknown) else { return Ok(()) };
        let served: Vec<&str> = self.served.iter().map(|(name, _)| *name).collect();
        let package = self.package;
        let served = served.join(", ");
        let reason = format!(
            "Java classes cannot be loaded; the supported classes in {package} are: {served}"
        );
        Err(invalid(key, unknown, &reason))
    }
}

/// Builds the error for an invalid setting value.
pub fn wrong(settings: &Settings, key: &str, reason: &str) -> ConnectError {
    ConnectError::config(invalid(key, &settings.string(key), reason))
}

/// Parses a setting as a JSON object. An empty setting yields an empty object.
///
/// # Errors
/// Fails if the value is not a JSON object.
pub fn object(settings: &Settings, key: &str) -> Result<Document, ConnectError> {
    Document::parse(given(settings, key).unwrap_or("{}"))
        .map_err(|reason| wrong(settings, key, &reason))
}

/// Parses a setting as a JSON array of objects. An empty setting yields an empty list.
///
/// # Errors
/// Fails if the value is not an array of objects.
pub fn objects(settings: &Settings, key: &str) -> Result<Vec<Document>, ConnectError> {
    let parsed = Bson::parse(given(settings, key).unwrap_or("[]"));
    let objects = match parsed.map_err(|reason| wrong(settings, key, &reason))? {
        Bson::Array(items) => items.iter().map(|item| item.as_document().cloned()).collect(),
        _ => None,
    };
    objects.ok_or_else(|| wrong(settings, key, "Expected a JSON array of objects"))
}
