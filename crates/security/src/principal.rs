//! Principals in Kafka's format, such as `User:alice`.

use std::fmt;
use std::str::FromStr;

/// The type of all principals that come from SASL or a certificate.
const USER: &str = "User";

/// An identity to which permissions are granted, consisting of a type and a name.
#[derive(Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Principal {
    text: String,
    /// Length of the type.
    colon: usize,
}

/// The error for a string that is not a valid principal.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected a string in format principalType:principalName but got {0}")]
pub struct NotAPrincipal(pub String);

impl Principal {
    /// Creates a principal of any type.
    #[must_use]
    pub fn new(kind: &str, name: &str) -> Self {
        Self { text: format!("{kind}:{name}"), colon: kind.len() }
    }

    /// Creates `User:name`.
    #[must_use]
    pub fn user(name: &str) -> Self {
        Self::new(USER, name)
    }

    /// Returns `User:ANONYMOUS`, the principal of unauthenticated connections.
    #[must_use]
    pub fn anonymous() -> Self {
        Self::user("ANONYMOUS")
    }

    /// Returns the type, which precedes the first colon.
    #[must_use]
    pub fn kind(&self) -> &str {
        &self.text[..self.colon]
    }

    /// Returns the name, which may itself contain colons.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.text[self.colon + 1..]
    }

    /// Returns the principal as `type:name`.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// Returns whether the type is `User`, the only type that may renew delegation tokens.
    #[must_use]
    pub fn is_user(&self) -> bool {
        self.kind() == USER
    }
}

impl FromStr for Principal {
    type Err = NotAPrincipal;

    fn from_str(text: &str) -> Result<Self, NotAPrincipal> {
        let colon = text.find(':').ok_or_else(|| NotAPrincipal(text.to_owned()))?;
        Ok(Self { text: text.to_owned(), colon })
    }
}

impl fmt::Display for Principal {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.text)
    }
}

impl fmt::Debug for Principal {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn type_ends_at_the_first_colon() {
        let principal: Principal = "User:CN=a:b".parse().expect("a principal");
        assert_eq!((principal.kind(), principal.name()), ("User", "CN=a:b"));
        assert_eq!(principal, Principal::user("CN=a:b"));
    }

    #[test]
    fn text_without_colon_is_rejected_as_in_kafka() {
        let error = "alice".parse::<Principal>().expect_err("no colon");
        let expected = "expected a string in format principalType:principalName but got alice";
        assert_eq!(error.to_string(), expected);
    }
}
