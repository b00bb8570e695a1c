//! Selects the source of credentials in the same order as the AWS SDKs.

use crate::profile::Profile;
use crate::role::Role;
use crate::service::Service;
use crate::{Credentials, CredentialsError, Variables};

/// A source of credentials, which renews them as necessary.
#[derive(Debug)]
pub struct CredentialsProvider(Source);

#[derive(Debug)]
enum Source {
    Fixed(Credentials),
    Profile(Profile),
    Role(Role),
}

impl CredentialsProvider {
    /// Selects the first of these sources that is configured: an access key in the environment,
    /// the shared credentials file, a web identity, the container's role and the instance's role.
    /// Sends no request.
    ///
    /// # Errors
    /// Fails if that source is invalid, or if there is none.
    pub fn from_environment(variables: Variables<'_>) -> Result<Self, CredentialsError> {
        if let Some(credentials) = Credentials::from_variables(variables) {
            return Self::from_credentials(credentials);
        }
        if let Some(name) = variables("AWS_PROFILE") {
            return Self::from_profile(&name, variables);
        }
        match Self::from_profile("default", variables) {
            Err(CredentialsError::IncompleteProfile { .. }) => {
                let service = Service::select(variables).ok_or(CredentialsError::Missing)?;
                Ok(Self(Source::Role(Role::new(service))))
            }
            result => result,
        }
    }

    /// Uses a profile in the shared credentials file.
    ///
    /// # Errors
    /// Fails if the profile has no access key, so that a different identity is never used instead.
    pub fn from_profile(name: &str, variables: Variables<'_>) -> Result<Self, CredentialsError> {
        Ok(Self(Source::Profile(Profile::open(name, variables)?)))
    }

    /// Uses a fixed access key.
    ///
    /// # Errors
    /// Fails if the key contains invalid characters.
    pub fn from_credentials(credentials: Credentials) -> Result<Self, CredentialsError> {
        Ok(Self(Source::Fixed(credentials.checked()?)))
    }

    /// Returns the current credentials. A web identity is exchanged at the STS endpoint of
    /// `region`.
    ///
    /// # Errors
    /// Fails if a role has no valid credentials and its service does not issue any.
    pub async fn credentials(&self, region: &str) -> Result<Credentials, CredentialsError> {
        match &self.0 {
            Source::Fixed(credentials) => Ok(credentials.clone()),
            Source::Profile(profile) => Ok(profile.credentials().await),
            Source::Role(role) => Box::pin(role.credentials(region)).await,
        }
    }
}
