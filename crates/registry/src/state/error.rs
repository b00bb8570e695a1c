//! Errors, with the codes and messages that clients of Confluent Schema Registry expect.

use std::fmt;

use super::subject::Subject;

/// The reason for rejecting a request. The first three digits of the code are the HTTP status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u32)]
pub enum ErrorCode {
    IncompatibleSchema = 409,
    SubjectNotFound = 40401,
    VersionNotFound = 40402,
    SchemaNotFound = 40403,
    SubjectSoftDeleted = 40404,
    SubjectNotSoftDeleted = 40405,
    VersionSoftDeleted = 40406,
    VersionNotSoftDeleted = 40407,
    SubjectLevelCompatibilityNotConfigured = 40408,
    SubjectLevelModeNotConfigured = 40409,
    InvalidSchema = 42201,
    InvalidVersion = 42202,
    InvalidCompatibilityLevel = 42203,
    InvalidMode = 42204,
    OperationNotPermitted = 42205,
    ReferenceExists = 42206,
    InvalidSubject = 42208,
    InvalidRuleSet = 42210,
    ContextNotEmpty = 42211,
}

/// The error for a rejected request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct RegistryError {
    pub code: ErrorCode,
    pub message: String,
}

/// An error with a raw numeric code, for failures that [`ErrorCode`] does not cover.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct RequestError {
    /// The `error_code` of the response.
    pub number: u32,
    pub message: String,
}

impl From<RegistryError> for RequestError {
    fn from(error: RegistryError) -> Self {
        Self { number: error.number(), message: error.message }
    }
}

impl RequestError {
    /// Returns the HTTP status code.
    #[must_use]
    pub fn status(&self) -> u16 {
        status_of(self.number)
    }
}

/// Returns the first three digits of an error code.
fn status_of(number: u32) -> u16 {
    u16::try_from(if number < 1_000 { number } else { number / 100 }).unwrap_or(500)
}

impl RegistryError {
    /// Returns the `error_code` of the response.
    #[must_use]
    pub fn number(&self) -> u32 {
        self.code as u32
    }

    /// Returns the HTTP status code.
    #[must_use]
    pub fn status(&self) -> u16 {
        status_of(self.number())
    }

    pub(super) fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Self { code, message: message.into() }
    }

    pub(super) fn not_permitted(message: impl Into<String>) -> Self {
        Self::new(ErrorCode::OperationNotPermitted, message)
    }

    pub(super) fn subject_not_found(subject: &Subject) -> Self {
        Self::new(ErrorCode::SubjectNotFound, format!("Subject '{subject}' not found."))
    }

    pub(super) fn version_not_found(version: impl fmt::Display) -> Self {
        Self::new(ErrorCode::VersionNotFound, format!("Version {version} not found."))
    }

    pub(super) fn referenced(subject: &Subject, version: i32) -> Self {
        let key = format!("{{magic=1,keytype=SCHEMA,subject={subject},version={version}}}");
        Self::new(
            ErrorCode::ReferenceExists,
            format!("One or more references exist to the schema {key}."),
        )
    }
}
