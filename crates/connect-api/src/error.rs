//! Errors from connectors, converters and transforms.

use std::borrow::Cow;
use std::fmt;

use ottla_settings::Invalid;

use crate::config::invalid;

/// An error, tagged with the exception class that Kafka would throw, because users search for those
/// names.
#[derive(Clone, Debug, PartialEq)]
pub struct ConnectError {
    /// The fully qualified name of the Java exception that Kafka Connect would throw.
    pub class: Cow<'static, str>,
    /// The error message.
    pub message: String,
    /// The underlying error, if there is one.
    pub cause: Option<Box<ConnectError>>,
}

const CONNECT: &str = "org.apache.kafka.connect.errors.ConnectException";
const DATA: &str = "org.apache.kafka.connect.errors.DataException";
const RETRIABLE: &str = "org.apache.kafka.connect.errors.RetriableException";
const CONFIG: &str = "org.apache.kafka.common.config.ConfigException";

impl ConnectError {
    /// Creates an error with the given Java exception class.
    pub fn with_class(class: &'static str, message: impl Into<String>) -> Self {
        Self { class: Cow::Borrowed(class), message: message.into(), cause: None }
    }

    /// The former name of [`Self::with_class`].
    #[deprecated(note = "use `with_class`")]
    pub fn of_class(class: &'static str, message: impl Into<String>) -> Self {
        Self::with_class(class, message)
    }

    /// Creates a `ConnectException`, for a failure in a connector or its external system.
    pub fn connect(message: impl Into<String>) -> Self {
        Self::with_class(CONNECT, message)
    }

    /// Creates a `DataException`, for invalid data.
    pub fn data(message: impl Into<String>) -> Self {
        Self::with_class(DATA, message)
    }

    /// Creates a `ConfigException`, for an invalid setting.
    pub fn config(message: impl Into<String>) -> Self {
        Self::with_class(CONFIG, message)
    }

    /// Creates the error for a missing required setting.
    pub fn missing(key: &str) -> Self {
        Self::config(Invalid::missing(key).to_string())
    }

    /// Creates the error for a setting that names an unknown class.
    pub fn unknown_class(key: &str, class: &str) -> Self {
        Self::config(invalid(key, class, &format!("Class {class} could not be found.")))
    }

    /// Creates a `RetriableException`, for a call that may succeed if it is retried.
    pub fn retriable(message: impl Into<String>) -> Self {
        Self::with_class(RETRIABLE, message)
    }

    /// Sets the cause of the error.
    pub fn caused_by(self, cause: ConnectError) -> Self {
        Self { cause: Some(Box::new(cause)), ..self }
    }

    /// Returns whether the call may succeed if it is retried.
    pub fn is_retriable(&self) -> bool {
        self.class == RETRIABLE
    }

    /// Formats the error and its causes, one per line, like a Java stack trace without the frames.
    pub fn trace(&self) -> String {
        let mut text = format!("{}: {}\n", self.class, self.message);
        let mut cause = self.cause.as_deref();
        while let Some(error) = cause {
            text.push_str(&format!("Caused by: {}: {}\n", error.class, error.message));
            cause = error.cause.as_deref();
        }
        text
    }
}

impl fmt::Display for ConnectError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.message)
    }
}

impl std::error::Error for ConnectError {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        self.cause.as_deref().map(|cause| cause as _)
    }
}
