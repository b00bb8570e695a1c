//! AlterUserScramCredentials. A user may appear only once per request, regardless of mechanism.

use std::collections::BTreeMap;

use ottla_java::order::sort_as_hash_map;
use ottla_security::scram::{ITERATIONS_MAX, ITERATIONS_MIN, ScramCredential, ScramMechanism};
use ottla_wire::ErrorCode;
use ottla_wire::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use ottla_wire::messages::alter_user_scram_credentials_response::AlterUserScramCredentialsResult;
use ottla_wire::messages::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse, MetadataRecord,
    RemoveUserScramCredentialRecord,
};

use super::SCRAM_MIN_VERSION;
use crate::api_error::{ApiError, code_and_message};
use crate::controller::{Controller, ControllerResult};

fn duplicate_user_error() -> ApiError {
    let message = "A user credential cannot be altered twice in the same request";
    ApiError::new(ErrorCode::DuplicateResource, message)
}

impl Controller {
    pub(crate) fn alter_user_scram_credentials(
        &self,
        request: AlterUserScramCredentialsRequest,
    ) -> ControllerResult {
        let mut decided: BTreeMap<&str, Result<MetadataRecord, ApiError>> = BTreeMap::new();
        let deletions = request
            .deletions
            .iter()
            .map(|deletion| (deletion.name.as_str(), self.delete_credential(deletion)));
        let upsertions = request
            .upsertions
            .iter()
            .map(|upsertion| (upsertion.name.as_str(), self.upsert_credential(upsertion)));
        for (user, decision) in deletions.chain(upsertions) {
            // Keep the first error for each user.
            decided
                .entry(user)
                .and_modify(|decision| {
                    if decision.is_ok() {
                        *decision = Err(duplicate_user_error());
                    }
                })
                .or_insert(decision);
        }
        // Kafka lists the deletions, the upsertions and the errors, each from a hash map.
        let mut decided = Vec::from_iter(decided);
        sort_as_hash_map(&mut decided, |(user, _)| user);
        decided.sort_by_key(|(_, decision)| match decision {
            Ok(MetadataRecord::RemoveUserScramCredential(_)) => 0,
            Ok(_) => 1,
            Err(_) => 2,
        });
        let mut records = Vec::new();
        let mut results = Vec::new();
        for (user, decision) in decided {
            let outcome = decision.map(|record| records.push(record));
            let (error_code, error_message) = code_and_message(outcome);
            results.push(AlterUserScramCredentialsResult {
                user: user.to_owned(),
                error_code,
                error_message,
                ..AlterUserScramCredentialsResult::default()
            });
        }
        let response = AlterUserScramCredentialsResponse {
            results,
            ..AlterUserScramCredentialsResponse::default()
        };
        ControllerResult::new(records, response)
    }

    fn delete_credential(
        &self,
        deletion: &ScramCredentialDeletion,
    ) -> Result<MetadataRecord, ApiError> {
        let mechanism = self.check_user(&deletion.name, deletion.mechanism)?;
        let key = (mechanism.code(), deletion.name.clone());
        if !self.image.security.scram.contains_key(&key) {
            let message = "Attempt to delete a user credential that does not exist";
            return Err(ApiError::new(ErrorCode::ResourceNotFound, message));
        }
        let (mechanism, name) = key;
        let record = RemoveUserScramCredentialRecord { name, mechanism, ..Default::default() };
        Ok(MetadataRecord::RemoveUserScramCredential(record))
    }

    fn upsert_credential(
        &self,
        upsertion: &ScramCredentialUpsertion,
    ) -> Result<MetadataRecord, ApiError> {
        let mechanism = self.check_user(&upsertion.name, upsertion.mechanism)?;
        let unacceptable = |message| Err(ApiError::new(ErrorCode::UnacceptableCredential, message));
        let iterations = upsertion.iterations;
        if iterations < ITERATIONS_MIN {
            return unacceptable("Too few iterations");
        }
        if iterations > ITERATIONS_MAX {
            return unacceptable("Too many iterations");
        }
        let salted = &upsertion.salted_password;
        let salt = &upsertion.salt;
        let credential = ScramCredential::from_salted_password(mechanism, salted, salt, iterations);
        let record = credential.to_record(mechanism, &upsertion.name);
        Ok(MetadataRecord::UserScramCredential(record))
    }

    fn check_user(&self, name: &str, mechanism: i8) -> Result<ScramMechanism, ApiError> {
        if self.metadata_version() < SCRAM_MIN_VERSION {
            let message = "The current metadata.version does not support SCRAM";
            return Err(ApiError::new(ErrorCode::UnsupportedVersion, message));
        }
        if name.is_empty() {
            let message = "Username must not be empty";
            return Err(ApiError::new(ErrorCode::UnacceptableCredential, message));
        }
        ScramMechanism::from_code(mechanism).ok_or_else(|| {
            ApiError::new(ErrorCode::UnsupportedSaslMechanism, "Unknown SCRAM mechanism")
        })
    }
}
