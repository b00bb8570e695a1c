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

/// Marks a cause that only holds the sensitive message of the error before it. The cause of that
/// error follows.
const SENSITIVE: &str = "ottla.SensitiveMessage";

impl ConnectError {
    /// Creates an error with the given Java exception class.
    pub fn with_class(class: &'static str, message: impl Into<String>) -> Self {
        Self { class: Cow::Borrowed(class), message: message.into(), cause: None }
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
        let cause = match self.cause {
            Some(sensitive) if sensitive.class == SENSITIVE => sensitive.caused_by(cause),
            _ => cause,
        };
        Self { cause: Some(Box::new(cause)), ..self }
    }

    /// Adds an alternative message that may quote a record's values.
    ///
    /// The worker writes the alternative to the dead-letter queue. Statuses and logs show it only
    /// with `errors.log.include.messages=true`.
    ///
    /// ```
    /// # use ottla_connect_api::ConnectError;
    /// let error = ConnectError::data("invalid card").with_sensitive_message("invalid card 4111");
    /// assert!(!error.trace().contains("4111"));
    /// assert_eq!(error.revealed().message, "invalid card 4111");
    /// ```
    #[must_use]
    pub fn with_sensitive_message(self, message: impl Into<String>) -> Self {
        let sensitive = Self { cause: self.cause, ..Self::with_class(SENSITIVE, message) };
        Self { cause: Some(Box::new(sensitive)), ..self }
    }

    /// Replaces the messages of the error and its causes with their
    /// [sensitive messages](Self::with_sensitive_message).
    #[must_use]
    pub fn revealed(self) -> Self {
        match self.cause.map(|cause| cause.revealed()) {
            Some(sensitive) if sensitive.class == SENSITIVE => {
                Self { class: self.class, ..sensitive }
            }
            cause => Self { cause: cause.map(Box::new), ..self },
        }
    }

    /// Iterates over the causes, outermost first, without their sensitive messages.
    pub fn causes(&self) -> impl Iterator<Item = &ConnectError> {
        let causes = std::iter::successors(self.cause.as_deref(), |error| error.cause.as_deref());
        causes.filter(|cause| cause.class != SENSITIVE)
    }

    /// Returns whether the call may succeed if it is retried.
    pub fn is_retriable(&self) -> bool {
        self.class == RETRIABLE
    }

    /// Formats the error and its causes, one per line, like a Java stack trace without the frames.
    pub fn trace(&self) -> String {
        let mut text = format!("{}: {}\n", self.class, self.message);
        for error in self.causes() {
            text.push_str(&format!("Caused by: {}: {}\n", error.class, error.message));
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
        self.causes().next().map(|cause| cause as _)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sensitive_messages_appear_only_when_they_are_revealed() {
        let inner = ConnectError::data("inner").with_sensitive_message("inner 1");
        let error = ConnectError::connect("outer").with_sensitive_message("outer 2");
        let error = error.caused_by(inner);
        assert_eq!(error.trace(), format!("{CONNECT}: outer\nCaused by: {DATA}: inner\n"));
        let expected = ConnectError::connect("outer 2").caused_by(ConnectError::data("inner 1"));
        assert_eq!(error.revealed(), expected);
    }
}
