//! Errors of connectors, converters and transforms.

use std::borrow::Cow;
use std::fmt;

use ottla_settings::Invalid;

use crate::config::invalid;

/// A failure, with the class that Kafka's own would have: users search for these names.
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
    /// A failure that has this class in Kafka.
    pub fn of_class(class: &'static str, message: impl Into<String>) -> Self {
        Self { class: Cow::Borrowed(class), message: message.into(), cause: None }
    }

    /// A failure of a connector or of what it is connected to.
    pub fn connect(message: impl Into<String>) -> Self {
        Self::of_class(CONNECT, message)
    }

    /// Data that do not fit.
    pub fn data(message: impl Into<String>) -> Self {
        Self::of_class(DATA, message)
    }

    /// An invalid setting.
    pub fn config(message: impl Into<String>) -> Self {
        Self::of_class(CONFIG, message)
    }

    /// A configuration without a key that it must have.
    pub fn missing(key: &str) -> Self {
        Self::config(Invalid::missing(key).to_string())
    }

    /// A setting with the name of a class that is not there.
    pub fn unknown_class(key: &str, class: &str) -> Self {
        Self::config(invalid(key, class, &format!("Class {class} could not be found.")))
    }

    /// A failure that may be over when the same call is repeated.
    pub fn retriable(message: impl Into<String>) -> Self {
        Self::of_class(RETRIABLE, message)
    }

    /// The same failure, caused by another one.
    pub fn caused_by(self, cause: ConnectError) -> Self {
        Self { cause: Some(Box::new(cause)), ..self }
    }

    /// True if the same call may succeed later.
    pub fn is_retriable(&self) -> bool {
        self.class == RETRIABLE
    }

    /// Class, message and causes, one a line, as a stack trace begins in Java.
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
