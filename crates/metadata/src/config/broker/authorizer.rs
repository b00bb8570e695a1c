//! Authorization settings: the choice of authorizer and the authorizer's own settings.

use ottla_settings::{Effect, Kind, Rule};

use super::{BrokerKey, UpdateMode, key};
use crate::config::BrokerSetting;

/// The Apache Kafka class name of the built-in authorizer.
pub const STANDARD_AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";

/// The settings in this category.
pub(super) static KEYS: &[BrokerKey] = &[
    *ALLOW_EVERYONE_IF_NO_ACL_FOUND.entry(),
    *AUTHORIZER_CLASS_NAME.entry(),
    *SUPER_USERS.entry(),
];

pub const ALLOW_EVERYONE_IF_NO_ACL_FOUND: BrokerSetting<bool> = key(
    "allow.everyone.if.no.acl.found",
    Kind::Boolean,
    Some("false"),
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "Whether everyone can access resources that have no matching ACL.",
)
.typed();

pub const AUTHORIZER_CLASS_NAME: BrokerSetting<String> = key(
    "authorizer.class.name",
    Kind::String,
    Some(""),
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "The authorizer: org.apache.kafka.metadata.authorizer.StandardAuthorizer, or empty to \
     allow all operations.",
)
.typed();

pub const SUPER_USERS: BrokerSetting<String> = key(
    "super.users",
    Kind::String,
    Some(""),
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "The principals that are allowed to perform all operations, such as \
     User:admin;User:CN=broker-1;Group:operators.",
)
.typed();
