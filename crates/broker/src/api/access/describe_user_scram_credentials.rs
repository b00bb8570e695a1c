//! DescribeUserScramCredentials: returns users' mechanisms and iteration counts, but never their
//! keys.

use std::collections::BTreeMap;

use ottla_java::order::sort_as_hash_map;
use ottla_metadata::MetadataImage;
use ottla_security::acl::Operation;
use ottla_security::scram::ScramMechanism;
use ottla_wire::ErrorCode;
use ottla_wire::messages::describe_user_scram_credentials_response::{
    CredentialInfo, DescribeUserScramCredentialsResult,
};
use ottla_wire::messages::{
    DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
};

use crate::broker::Broker;
use crate::request::RequestContext;

/// Describes the requested users, or all users if none are listed.
pub(crate) fn describe_user_scram_credentials(
    broker: &Broker,
    context: &RequestContext,
    request: &DescribeUserScramCredentialsRequest,
) -> DescribeUserScramCredentialsResponse {
    if !context.is_allowed_on_cluster(broker, Operation::Describe) {
        let code = ErrorCode::ClusterAuthorizationFailed;
        return DescribeUserScramCredentialsResponse {
            error_code: code.code(),
            error_message: Some(code.message().to_owned()),
            ..DescribeUserScramCredentialsResponse::default()
        };
    }
    let image = broker.image();
    let mut requested: BTreeMap<&str, usize> = BTreeMap::new();
    for user in request.users.iter().flatten() {
        *requested.entry(&user.name).or_default() += 1;
    }
    if requested.is_empty() {
        requested = image.security.scram.keys().map(|(_, user)| (user.as_str(), 1)).collect();
    }
    let mut requested = Vec::from_iter(requested);
    sort_as_hash_map(&mut requested, |(user, _)| user);
    let results = requested.into_iter().map(|(user, count)| match count {
        1 => describe_user(&image, user),
        _ => error_result(
            user,
            ErrorCode::DuplicateResource,
            "Cannot describe SCRAM credentials for the same user twice in a single request: ",
        ),
    });
    DescribeUserScramCredentialsResponse {
        // Kafka sends empty messages on success.
        error_message: Some(String::new()),
        results: results.collect(),
        ..DescribeUserScramCredentialsResponse::default()
    }
}

fn describe_user(image: &MetadataImage, user: &str) -> DescribeUserScramCredentialsResult {
    let info = |mechanism: ScramMechanism| {
        let record = image.security.scram.get(&(mechanism.code(), user.to_owned()))?;
        let mechanism = mechanism.code();
        let iterations = record.iterations;
        Some(CredentialInfo { mechanism, iterations, ..CredentialInfo::default() })
    };
    let credential_infos: Vec<_> = ScramMechanism::ALL.into_iter().filter_map(info).collect();
    if credential_infos.is_empty() {
        let message = "Attempt to describe a user credential that does not exist: ";
        return error_result(user, ErrorCode::ResourceNotFound, message);
    }
    DescribeUserScramCredentialsResult {
        user: user.to_owned(),
        error_message: Some(String::new()),
        credential_infos,
        ..DescribeUserScramCredentialsResult::default()
    }
}

/// Builds an error result, appending the user name to `message`.
fn error_result(user: &str, code: ErrorCode, message: &str) -> DescribeUserScramCredentialsResult {
    DescribeUserScramCredentialsResult {
        user: user.to_owned(),
        error_code: code.code(),
        error_message: Some(format!("{message}{user}")),
        ..DescribeUserScramCredentialsResult::default()
    }
}
