//! Settings for the audit log. None of them is dynamic, so no client can turn auditing off.

use ottla_settings::{Effect, Kind, Rule, Value};

use super::{BrokerKey, UpdateMode, key};
use crate::config::{BrokerSetting, List};

/// The settings in this category.
pub(super) static KEYS: &[BrokerKey] = &[
    *OTTLA_AUDIT_ENABLE.entry(),
    *OTTLA_AUDIT_EVENTS.entry(),
    *OTTLA_AUDIT_EXCLUDE_PRINCIPALS.entry(),
    *OTTLA_AUDIT_EXCLUDE_TOPICS.entry(),
    *OTTLA_AUDIT_FAILURE_POLICY.entry(),
    *OTTLA_AUDIT_REPLICATION_FACTOR.entry(),
    *OTTLA_AUDIT_REPORTERS.entry(),
    *OTTLA_AUDIT_RETENTION_BYTES.entry(),
    *OTTLA_AUDIT_RETENTION_MS.entry(),
    *OTTLA_AUDIT_SPOOL_BYTES.entry(),
];

pub const OTTLA_AUDIT_ENABLE: BrokerSetting<bool> = setting(
    "ottla.audit.enable",
    Kind::Boolean,
    "false",
    Rule::Any,
    "Whether the node records audit events in the topic _ottla-audit-log.",
)
.typed();

pub const OTTLA_AUDIT_EVENTS: BrokerSetting<List> = setting(
    "ottla.audit.events",
    Kind::List,
    "authenticate,management,denied",
    Rule::ListOf {
        items: &["authenticate", "management", "denied", "produce", "consume", "describe"],
        empty: true,
    },
    "The kinds of audit event to record.",
)
.typed();

pub const OTTLA_AUDIT_EXCLUDE_PRINCIPALS: BrokerSetting<List> = setting(
    "ottla.audit.exclude.principals",
    Kind::List,
    "",
    Rule::Own(check_principals),
    "Principals whose requests and successful authentications are not audited, such as \
     User:monitor.",
)
.typed();

pub const OTTLA_AUDIT_EXCLUDE_TOPICS: BrokerSetting<List> = setting(
    "ottla.audit.exclude.topics",
    Kind::List,
    "",
    Rule::Any,
    "Names of topics that are not audited.",
)
.typed();

pub const OTTLA_AUDIT_FAILURE_POLICY: BrokerSetting<String> = setting(
    "ottla.audit.failure.policy",
    Kind::String,
    "reject",
    Rule::OneOf(&["reject", "permit"]),
    "Whether a change that cannot be recorded in the audit log is rejected or permitted.",
)
.typed();

pub const OTTLA_AUDIT_REPLICATION_FACTOR: BrokerSetting<i64> = setting(
    "ottla.audit.replication.factor",
    Kind::Int,
    "3",
    Rule::Between(1, 32_767),
    "The replication factor of the audit topic. With fewer brokers, the topic gains replicas \
     as brokers join.",
)
.typed();

pub const OTTLA_AUDIT_REPORTERS: BrokerSetting<List> = setting(
    "ottla.audit.reporters",
    Kind::List,
    "",
    Rule::Own(check_principals),
    "The principals of the standalone registries, Connect workers, SQL servers and consoles \
     that may report audit events. If empty, reporting requires ClusterAction on the cluster.",
)
.typed();

pub const OTTLA_AUDIT_RETENTION_BYTES: BrokerSetting<i64> = setting(
    "ottla.audit.retention.bytes",
    Kind::Long,
    "-1",
    Rule::AtLeast(-1),
    "The size at which the oldest audit events are deleted, or -1 for no limit.",
)
.typed();

pub const OTTLA_AUDIT_RETENTION_MS: BrokerSetting<i64> = setting(
    "ottla.audit.retention.ms",
    Kind::Long,
    "7776000000",
    Rule::AtLeast(-1),
    "How long audit events are retained, or -1 for no limit.",
)
.typed();

pub const OTTLA_AUDIT_SPOOL_BYTES: BrokerSetting<i64> = setting(
    "ottla.audit.spool.bytes",
    Kind::Int,
    "33554432",
    Rule::AtLeast(16_384),
    "The size of the audit events that a node keeps, on disk and in memory, while the audit \
     topic is unavailable.",
)
.typed();

const fn setting(
    name: &'static str,
    kind: Kind,
    default: &'static str,
    rule: Rule,
    doc: &'static str,
) -> BrokerKey {
    key(name, kind, Some(default), rule, UpdateMode::ReadOnly, Effect::Full, doc)
}

fn check_principals(_name: &str, value: &Value) -> Result<(), String> {
    let Value::List(principals) = value else { return Ok(()) };
    match principals.iter().find(|principal| !principal.contains(':')) {
        Some(invalid) => Err(format!(
            "{invalid} is not a principal such as User:alice (commas separate the principals, so \
             a principal cannot contain one)"
        )),
        None => Ok(()),
    }
}
