//! AWS access keys.

use std::fmt;

use crate::{CredentialsError, Variables};

/// A string that is hidden in `Debug` output.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Secret(pub String);

impl fmt::Debug for Secret {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("[hidden]")
    }
}

/// An access key. A temporary key has a session token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Credentials {
    pub key_id: String,
    pub secret: Secret,
    pub session_token: Option<Secret>,
}

impl Credentials {
    /// Reads an access key from the environment or from a profile, which use the same names.
    pub(crate) fn from_variables(variables: Variables<'_>) -> Option<Self> {
        Some(Self {
            key_id: variables("AWS_ACCESS_KEY_ID")?,
            secret: Secret(variables("AWS_SECRET_ACCESS_KEY")?),
            session_token: variables("AWS_SESSION_TOKEN").map(Secret),
        })
    }

    /// Checks that the ID and the session token are valid in HTTP headers.
    pub(crate) fn checked(self) -> Result<Self, CredentialsError> {
        let token = self.session_token.as_ref().map_or("", |token| &token.0);
        if self.key_id.bytes().chain(token.bytes()).all(|byte| byte.is_ascii_graphic()) {
            Ok(self)
        } else {
            Err(CredentialsError::InvalidAccessKey)
        }
    }
}
