//! Settings for the SASL mechanism GSSAPI (Kerberos).

use ottla_settings::{Effect, Kind, Rule};

use super::{BrokerKey, UpdateMode, key};
use crate::config::{BrokerSetting, List};

/// The settings in this category.
pub(super) static KEYS: &[BrokerKey] = &[
    key(
        "sasl.kerberos.kinit.cmd",
        Kind::String,
        Some("/usr/bin/kinit"),
        Rule::Any,
        UpdateMode::PerBroker,
        Effect::None("tickets are renewed without running kinit"),
        "The path of kinit.",
    ),
    key(
        "sasl.kerberos.min.time.before.relogin",
        Kind::Long,
        Some("60000"),
        Rule::Any,
        UpdateMode::PerBroker,
        Effect::Full,
        "The minimum time in milliseconds between Kerberos logins, unless the ticket would expire \
         first.",
    ),
    *SASL_KERBEROS_PRINCIPAL_TO_LOCAL_RULES.entry(),
    *SASL_KERBEROS_SERVICE_NAME.entry(),
    key(
        "sasl.kerberos.ticket.renew.jitter",
        Kind::Double,
        Some("0.05"),
        Rule::Any,
        UpdateMode::PerBroker,
        Effect::Full,
        "The maximum random jitter added to sasl.kerberos.ticket.renew.window.factor.",
    ),
    key(
        "sasl.kerberos.ticket.renew.window.factor",
        Kind::Double,
        Some("0.8"),
        Rule::Any,
        UpdateMode::PerBroker,
        Effect::Full,
        "The fraction of a Kerberos ticket's lifetime after which it is renewed.",
    ),
];

pub const SASL_KERBEROS_PRINCIPAL_TO_LOCAL_RULES: BrokerSetting<List> = key(
    "sasl.kerberos.principal.to.local.rules",
    Kind::List,
    Some("DEFAULT"),
    Rule::Any,
    UpdateMode::PerBroker,
    Effect::Full,
    "The rules that map Kerberos principals to user names. The first matching rule applies.",
)
.typed();

pub const SASL_KERBEROS_SERVICE_NAME: BrokerSetting<String> = key(
    "sasl.kerberos.service.name",
    Kind::String,
    None,
    Rule::Any,
    UpdateMode::PerBroker,
    Effect::Full,
    "The first part of the nodes' Kerberos principals, such as kafka in kafka/HOST@REALM.",
)
.typed();
