//! The error for an invalid configuration value.

use std::fmt;

/// An invalid value. The message matches Kafka's `ConfigException`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Invalid {
    /// The setting's name, or empty for a conflict between several settings.
    pub key: String,
    /// The value as shown in the message, or `None` for null.
    pub value: Option<String>,
    /// Kafka's reason. A reason that starts with "Configuration" or "Missing" is a complete
    /// sentence and is displayed on its own.
    pub reason: String,
}

impl Invalid {
    /// Creates the error for a missing required setting.
    #[must_use]
    pub fn missing(key: &str) -> Self {
        let reason =
            format!("Missing required configuration \"{key}\" which has no default value.");
        Self { key: key.to_owned(), value: None, reason }
    }
}

impl fmt::Display for Invalid {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_sentence =
            ["Configuration ", "Missing "].iter().any(|start| self.reason.starts_with(start));
        if self.key.is_empty() || is_sentence {
            return out.write_str(&self.reason);
        }
        let value = self.value.as_deref().unwrap_or("null");
        write!(out, "Invalid value {value} for configuration {}", self.key)?;
        if self.reason.is_empty() { Ok(()) } else { write!(out, ": {}", self.reason) }
    }
}

impl std::error::Error for Invalid {}
