//! Cases for servers with authentication and authorization: ACLs, users, quotas, delegation tokens
//! and denied requests.

mod denied;
mod logins;
mod quotas;
mod tokens;
mod users;

use crate::differ::case::Case;
use crate::differ::cases::cluster::acls;
use crate::differ::cases::{every_api, newer_groups, usual};

/// Every client uses its user name as its password. The controller listener stays unauthenticated.
const SECURED_SETTINGS: &str = "listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:SASL_PLAINTEXT\n\
    inter.broker.listener.name=PLAINTEXT\n\
    sasl.mechanism.inter.broker.protocol=PLAIN\n\
    sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256\n\
    listener.name.plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
    username=\"main\" password=\"main\" user_main=\"main\" user_nobody=\"nobody\" user_viewer=\"viewer\" user_owner=\"owner\";\n\
    listener.name.plaintext.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;\n\
    authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
    super.users=User:main;User:ANONYMOUS\n\
    delegation.token.secret.key=secret\n";

/// Returns all regular cases, run by users with few permissions. They take as long as all other
/// cases together.
pub fn all_denied_cases() -> Vec<Case> {
    let every_api: Vec<String> = every_api::cases().into_iter().map(|case| case.name).collect();
    let is_other = |case: &Case| !every_api.iter().any(|name| case.name.starts_with(name.as_str()));
    let requested = || usual().into_iter().chain(newer_groups::cases()).collect();
    denied::cases(SECURED_SETTINGS, requested).into_iter().filter(is_other).collect()
}

/// Returns the remaining access control cases, in execution order.
pub fn cases() -> Vec<Case> {
    let subjects = [
        denied::cases(SECURED_SETTINGS, every_api::cases),
        acls::cases(SECURED_SETTINGS),
        users::cases(SECURED_SETTINGS),
        quotas::cases(SECURED_SETTINGS),
        tokens::cases(SECURED_SETTINGS),
        logins::cases(SECURED_SETTINGS),
    ];
    subjects.into_iter().flatten().collect()
}
