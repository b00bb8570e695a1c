//! The token source of Amazon MSK's IAM login. Signing needs no request, so every authentication
//! gets a new token, and only the credentials are cached.
#![expect(clippy::disallowed_types, reason = "IAM is not simulated")]

use ottla_aws::{CredentialsProvider, msk};
use ottla_clock::{Clock as _, SystemClock};
use ottla_security::jaas::LoginModule;

use super::error::{AuthenticationError, SecurityError, retriable};
use crate::error::Error;

const PROFILE_OPTION: &str = "awsProfileName";
const STS_REGION_OPTION: &str = "awsStsRegion";

/// The options that only tune AWS's Java library.
const OPTIONS_WITHOUT_EFFECT: [&str; 3] = ["awsDebugCreds", "awsMaxBackOffTimeMs", "awsMaxRetries"];

#[derive(Debug)]
pub(super) struct IamSigner {
    provider: CredentialsProvider,
    /// The region for brokers whose host names contain none.
    default_region: Option<String>,
    sts_region: Option<String>,
}

impl IamSigner {
    pub(super) fn new(module: &LoginModule) -> Result<Self, SecurityError> {
        for option in module.options.keys().map(String::as_str) {
            if OPTIONS_WITHOUT_EFFECT.contains(&option) {
                tracing::warn!("the JAAS option {option} has no effect in this client");
            } else if ![PROFILE_OPTION, STS_REGION_OPTION].contains(&option) {
                // Ignoring this option could authenticate the client as a different identity.
                return Err(SecurityError::Iam(format!(
                    "the JAAS option {option} is not supported for Amazon MSK's IAM login; hint: \
                     select the identity with {PROFILE_OPTION} or with AWS's environment variables"
                )));
            }
        }
        let provider = match module.option(PROFILE_OPTION) {
            Some(name) => CredentialsProvider::from_profile(name, &variable),
            None => CredentialsProvider::from_environment(&variable),
        };
        Ok(Self {
            provider: provider.map_err(|error| SecurityError::Iam(error.to_string()))?,
            default_region: variable("AWS_REGION").or_else(|| variable("AWS_DEFAULT_REGION")),
            sts_region: module.option(STS_REGION_OPTION).map(str::to_owned),
        })
    }

    /// Signs a token for the broker at `address` (`host:port`).
    pub(super) async fn token(&self, address: &str) -> Result<String, Error> {
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        let region = msk::region_of_host(host).or_else(|| self.default_region.clone());
        let region = region.ok_or_else(|| {
            AuthenticationError::login(format!(
                "the host name {host} contains no AWS region; hint: set AWS_REGION"
            ))
        })?;
        let sts_region = self.sts_region.as_ref().or(self.default_region.as_ref());
        let credentials = self.provider.credentials(sts_region.unwrap_or(&region)).await;
        let credentials = credentials.map_err(|error| {
            if error.is_outage() {
                retriable(address, &error)
            } else {
                AuthenticationError::login(error.to_string()).into()
            }
        })?;
        Ok(msk::token(&credentials, &region, SystemClock::new().now_ms()).0)
    }
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}
