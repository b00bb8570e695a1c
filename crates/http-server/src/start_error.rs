//! User-facing server errors, each with a summary, a cause and a hint.

use std::fmt;
use std::path::Path;

/// The reason a server failed to start or stopped unexpectedly.
#[derive(Clone, Debug)]
pub struct StartError {
    /// The step that failed.
    pub primary: String,
    /// The cause.
    pub detail: String,
    /// The suggested next step.
    pub hint: Option<String>,
}

impl StartError {
    /// Creates an error for the step `primary`, caused by `detail`.
    pub fn new(primary: impl Into<String>, detail: impl fmt::Display) -> Self {
        Self { primary: primary.into(), detail: detail.to_string(), hint: None }
    }

    /// Creates an error for the step `primary`, caused by `error` and its sources.
    pub fn caused_by(primary: impl Into<String>, error: &dyn std::error::Error) -> Self {
        let mut detail = error.to_string();
        let mut next = error.source();
        while let Some(source) = next {
            // Some errors already include their source in their message.
            let cause = source.to_string();
            if !detail.ends_with(&cause) {
                detail = format!("{detail}: {cause}");
            }
            next = source.source();
        }
        Self::new(primary, detail)
    }

    /// Creates an error for an invalid setting.
    pub fn config(key: &str, detail: impl fmt::Display) -> Self {
        Self::new(format!("invalid configuration {key}"), detail)
    }

    /// Creates an error for an unusable log directory.
    pub fn directory(path: &Path, detail: impl fmt::Display) -> Self {
        Self::new(format!("cannot open log directory {}", path.display()), detail)
    }

    /// Creates an error for an unusable log directory, caused by `error` and its sources.
    pub fn directory_failed(path: &Path, error: &dyn std::error::Error) -> Self {
        Self::caused_by(format!("cannot open log directory {}", path.display()), error)
    }

    /// Adds a hint.
    #[must_use]
    pub fn hint(mut self, hint: impl Into<String>) -> Self {
        self.hint = Some(hint.into());
        self
    }
}

impl fmt::Display for StartError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}\n  {}", self.primary, self.detail)?;
        match &self.hint {
            Some(hint) => write!(formatter, "\n  hint: {hint}"),
            None => Ok(()),
        }
    }
}

impl std::error::Error for StartError {}
