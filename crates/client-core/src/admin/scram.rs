//! DescribeUserScramCredentials and AlterUserScramCredentials (KIP-554).

use std::fmt;

use ottla_security::scram::ScramMechanism;
use ottla_wire::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use ottla_wire::messages::alter_user_scram_credentials_response::AlterUserScramCredentialsResult;
use ottla_wire::messages::describe_user_scram_credentials_request::UserName;
use ottla_wire::messages::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse,
    DescribeUserScramCredentialsRequest,
};

use super::Admin;
use crate::cluster::Target;
use crate::error::{ApiError, Error, PerItem};

/// Size of a credential's random salt.
const SALT_BYTES: usize = 24;

/// The non-secret properties of a user's SCRAM credential.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScramCredentialInfo {
    /// The SCRAM mechanism. A user can have one credential per mechanism.
    pub mechanism: ScramMechanism,
    /// The iteration count used to hash the password.
    pub iterations: i32,
}

/// A change to a user's credential.
#[derive(Clone, PartialEq, Eq)]
pub struct ScramAlteration {
    /// The user.
    pub user: String,
    /// The credential's mechanism.
    pub mechanism: ScramMechanism,
    /// The new password; `None` deletes the credential.
    pub password: Option<String>,
    /// The iteration count for hashing the new password, from 4096 to 16384.
    pub iterations: i32,
}

/// Omits the password.
impl fmt::Debug for ScramAlteration {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("ScramAlteration")
            .field("user", &self.user)
            .field("mechanism", &self.mechanism)
            .field("deletes", &self.password.is_none())
            .finish_non_exhaustive()
    }
}

impl Admin {
    /// Describes the credentials of `users`, or of all users if it is empty. Results are in
    /// response order.
    pub async fn describe_user_scram_credentials(
        &self,
        users: &[String],
    ) -> Result<PerItem<String, Vec<ScramCredentialInfo>>, Error> {
        let name = |name: &String| UserName { name: name.clone(), ..UserName::default() };
        let request = DescribeUserScramCredentialsRequest {
            users: (!users.is_empty()).then(|| users.iter().map(name).collect()),
            ..DescribeUserScramCredentialsRequest::default()
        };
        let response = self.cluster().send(&Target::Any, &request).await?;
        ApiError::check(response.error_code, response.error_message)?;
        let results = response.results.into_iter().map(|result| {
            let infos = result.credential_infos.iter().filter_map(|info| {
                let mechanism = ScramMechanism::from_code(info.mechanism)?;
                Some(ScramCredentialInfo { mechanism, iterations: info.iterations })
            });
            let outcome = ApiError::check(result.error_code, result.error_message);
            (result.user, outcome.map(|()| infos.collect()))
        });
        Ok(results.collect())
    }

    /// Sets and deletes credentials, and returns one result per user. Passwords are hashed on the
    /// client and never sent.
    pub async fn alter_user_scram_credentials(
        &self,
        alterations: &[ScramAlteration],
    ) -> Result<PerItem<String, ()>, Error> {
        let mut request = AlterUserScramCredentialsRequest::default();
        for alteration in alterations {
            let name = alteration.user.clone();
            let mechanism = alteration.mechanism.code();
            let Some(password) = &alteration.password else {
                let deletion = ScramCredentialDeletion {
                    name,
                    mechanism,
                    ..ScramCredentialDeletion::default()
                };
                request.deletions.push(deletion);
                continue;
            };
            let mut salt = [0; SALT_BYTES];
            self.cluster().random().fill(&mut salt);
            let iterations = alteration.iterations;
            let rounds = u32::try_from(iterations).unwrap_or(0);
            request.upsertions.push(ScramCredentialUpsertion {
                name,
                mechanism,
                iterations,
                salt: salt.to_vec().into(),
                salted_password: alteration.mechanism.salted(password, &salt, rounds).into(),
                ..ScramCredentialUpsertion::default()
            });
        }
        let codes = |response: &AlterUserScramCredentialsResponse| {
            response.results.iter().map(|result| result.error_code).collect()
        };
        let response = self.send_to_controller(0, &request, codes).await?;
        let result = |result: AlterUserScramCredentialsResult| {
            (result.user, ApiError::check(result.error_code, result.error_message))
        };
        Ok(response.results.into_iter().map(result).collect())
    }
}
