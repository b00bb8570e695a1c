//! Failures of servers, for people: a sentence, the cause, and a hint.

use std::fmt;
use std::path::Path;

/// The reason for which a server does not start, or stops by itself.
#[derive(Clone, Debug)]
pub struct StartError {
    /// The step that failed.
    pub primary: String,
    /// The cause.
    pub detail: String,
    /// The next thing to do.
    pub hint: Option<String>,
}

impl StartError {
    /// An error in the step `primary`, caused by `detail`.
    pub fn new(primary: impl Into<String>, detail: impl fmt::Display) -> Self {
        Self { primary: primary.into(), detail: detail.to_string(), hint: None }
    }

    /// An error in the step `primary`, caused by `error` and its sources.
    pub fn caused(primary: impl Into<String>, error: &dyn std::error::Error) -> Self {
        let mut detail = error.to_string();
        let mut next = error.source();
        while let Some(source) = next {
            // Some errors have their source in their own message.
            let cause = source.to_string();
            if !detail.ends_with(&cause) {
                detail = format!("{detail}: {cause}");
            }
            next = source.source();
        }
        Self::new(primary, detail)
    }

    /// An invalid value of a configuration key.
    pub fn config(key: &str, detail: impl fmt::Display) -> Self {
        Self::new(format!("invalid configuration {key}"), detail)
    }

    /// An unusable log directory.
    pub fn directory(path: &Path, detail: impl fmt::Display) -> Self {
        Self::new(format!("cannot open log directory {}", path.display()), detail)
    }

    /// A log directory that an error makes unusable.
    pub fn directory_failed(path: &Path, error: &dyn std::error::Error) -> Self {
        Self::caused(format!("cannot open log directory {}", path.display()), error)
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
