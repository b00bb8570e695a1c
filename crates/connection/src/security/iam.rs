//! The token source of Amazon MSK's IAM login. Signing needs no request, so every authentication
//! gets a new token, and only the credentials are cached.
#![expect(clippy::disallowed_types, reason = "IAM is not simulated")]

use ottla_aws::{CredentialsProvider, msk};
use ottla_clock::{Clock as _, SystemClock};
use ottla_security::jaas::LoginModule;

use super::error::SecurityError;

const PROFILE_OPTION: &str = "awsProfileName";

#[derive(Debug)]
pub(super) struct IamSigner {
    provider: CredentialsProvider,
    /// The region for brokers whose host names contain none.
    default_region: Option<String>,
}

impl IamSigner {
    pub(super) fn new(module: &LoginModule) -> Result<Self, SecurityError> {
        // Ignoring an option could authenticate the client as a different identity.
        if let Some(option) = module.options.keys().find(|option| *option != PROFILE_OPTION) {
            return Err(SecurityError::Iam(format!(
                "the JAAS option {option} is not supported for Amazon MSK's IAM login; hint: \
                 select the identity with {PROFILE_OPTION} or with AWS's environment variables"
            )));
        }
        let provider = match module.option(PROFILE_OPTION) {
            Some(name) => CredentialsProvider::from_profile(name, &variable),
            None => CredentialsProvider::from_environment(&variable),
        };
        Ok(Self {
            provider: provider.map_err(|error| SecurityError::Iam(error.to_string()))?,
            default_region: variable("AWS_REGION").or_else(|| variable("AWS_DEFAULT_REGION")),
        })
    }

    /// Signs a token for the broker at `address` (`host:port`).
    pub(super) async fn token(&self, address: &str) -> Result<String, String> {
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        let region = msk::region_of_host(host).or_else(|| self.default_region.clone());
        let region = region.ok_or_else(|| {
            format!("the host name {host} contains no AWS region; hint: set AWS_REGION")
        })?;
        let credentials = self.provider.credentials(&region).await;
        let credentials = credentials.map_err(|error| error.to_string())?;
        Ok(msk::token(&credentials, &region, SystemClock::new().now_ms()).0)
    }
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}
