//! Failures to obtain credentials.

use std::io;

use ottla_http_client::HttpError;

pub(crate) const INSTANCE_SERVICE: &str = "the instance metadata service";

const HINT: &str = "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY";

/// Why there are no usable credentials. No variant contains a secret.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CredentialsError {
    #[error("there are no AWS credentials: {HINT}")]
    Missing,
    #[error("the AWS access key contains spaces or non-ASCII characters")]
    InvalidAccessKey,
    #[error("the profile {profile} has no aws_access_key_id and aws_secret_access_key in {path}")]
    IncompleteProfile { profile: String, path: String },
    #[error("cannot read {path}: {source}")]
    Unreadable { path: String, source: io::Error },
    #[error("the URL or the token for {service} contains invalid characters")]
    InvalidRequest { service: &'static str },
    #[error("cannot get AWS credentials from {service}: {source}; hint: outside AWS, {HINT}")]
    Unreachable { service: &'static str, source: HttpError },
    /// `code` is AWS's error code, or else the name of the status. `detail` has STS's message.
    #[error("cannot get AWS credentials from {service}: status {status} ({code}){detail}")]
    Rejected { service: &'static str, status: u16, code: String, detail: String },
    #[error("the response of {service} contains no AWS credentials")]
    InvalidResponse { service: &'static str },
}

impl CredentialsError {
    /// Returns whether a policy forbids the process to assume its role.
    #[must_use]
    pub fn is_access_denied(&self) -> bool {
        matches!(self, Self::Rejected { code, .. } if code == "AccessDenied")
    }

    /// Returns whether a service that issues credentials is temporarily unavailable. An unreachable
    /// instance metadata service is excluded, because it usually means that the process runs outside
    /// AWS without credentials.
    #[must_use]
    pub fn is_outage(&self) -> bool {
        self.is_transient() && !matches!(self, Self::Unreachable { service: INSTANCE_SERVICE, .. })
    }

    pub(crate) fn is_transient(&self) -> bool {
        match self {
            Self::Unreachable { .. } | Self::Rejected { status: 408 | 429 | 500.., .. } => true,
            // STS reports these conditions with status 400.
            Self::Rejected { code, .. } => code == "Throttling" || code == "IDPCommunicationError",
            _ => false,
        }
    }
}
