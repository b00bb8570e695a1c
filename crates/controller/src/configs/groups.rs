//! Validates group configuration: each value's type, and the bounds that the brokers impose.

use std::collections::BTreeSet;

use ottla_java::duration::parse_duration;
use ottla_metadata::config::group::{self, GroupKey};
use ottla_metadata::config::{ServerConfig, Values, broker, list_items};

/// The broker setting that defines a bound, and its default.
type Bound = Option<(&'static str, i64)>;

const fn bound(name: &'static str, default: i64) -> Bound {
    Some((name, default))
}

/// The minimum and maximum for each group setting. The first violation is reported, so the order
/// matches Kafka's.
const BOUNDS: [(&str, Bound, Bound); 15] = [
    (
        group::CONSUMER_HEARTBEAT_INTERVAL_MS.name(),
        bound(broker::GROUP_CONSUMER_MIN_HEARTBEAT_INTERVAL_MS.name(), 5_000),
        bound(broker::GROUP_CONSUMER_MAX_HEARTBEAT_INTERVAL_MS.name(), 15_000),
    ),
    (
        group::CONSUMER_SESSION_TIMEOUT_MS.name(),
        bound(broker::GROUP_CONSUMER_MIN_SESSION_TIMEOUT_MS.name(), 45_000),
        bound(broker::GROUP_CONSUMER_MAX_SESSION_TIMEOUT_MS.name(), 60_000),
    ),
    (
        group::CONSUMER_ASSIGNMENT_INTERVAL_MS.name(),
        bound(broker::GROUP_CONSUMER_MIN_ASSIGNMENT_INTERVAL_MS.name(), 0),
        bound(broker::GROUP_CONSUMER_MAX_ASSIGNMENT_INTERVAL_MS.name(), 15_000),
    ),
    (
        group::SHARE_SESSION_TIMEOUT_MS.name(),
        bound(broker::GROUP_SHARE_MIN_SESSION_TIMEOUT_MS.name(), 45_000),
        bound(broker::GROUP_SHARE_MAX_SESSION_TIMEOUT_MS.name(), 60_000),
    ),
    (
        group::SHARE_HEARTBEAT_INTERVAL_MS.name(),
        bound(broker::GROUP_SHARE_MIN_HEARTBEAT_INTERVAL_MS.name(), 5_000),
        bound(broker::GROUP_SHARE_MAX_HEARTBEAT_INTERVAL_MS.name(), 15_000),
    ),
    (
        group::SHARE_RECORD_LOCK_DURATION_MS.name(),
        bound(broker::GROUP_SHARE_MIN_RECORD_LOCK_DURATION_MS.name(), 15_000),
        bound(broker::GROUP_SHARE_MAX_RECORD_LOCK_DURATION_MS.name(), 60_000),
    ),
    (
        group::SHARE_DELIVERY_COUNT_LIMIT.name(),
        bound(broker::GROUP_SHARE_MIN_DELIVERY_COUNT_LIMIT.name(), 2),
        bound(broker::GROUP_SHARE_MAX_DELIVERY_COUNT_LIMIT.name(), 10),
    ),
    (
        group::SHARE_PARTITION_MAX_RECORD_LOCKS.name(),
        bound(broker::GROUP_SHARE_MIN_PARTITION_MAX_RECORD_LOCKS.name(), 100),
        bound(broker::GROUP_SHARE_MAX_PARTITION_MAX_RECORD_LOCKS.name(), 4_000),
    ),
    (
        group::SHARE_ASSIGNMENT_INTERVAL_MS.name(),
        bound(broker::GROUP_SHARE_MIN_ASSIGNMENT_INTERVAL_MS.name(), 0),
        bound(broker::GROUP_SHARE_MAX_ASSIGNMENT_INTERVAL_MS.name(), 15_000),
    ),
    (
        group::STREAMS_SESSION_TIMEOUT_MS.name(),
        bound(broker::GROUP_STREAMS_MIN_SESSION_TIMEOUT_MS.name(), 45_000),
        bound(broker::GROUP_STREAMS_MAX_SESSION_TIMEOUT_MS.name(), 60_000),
    ),
    (
        group::STREAMS_HEARTBEAT_INTERVAL_MS.name(),
        bound(broker::GROUP_STREAMS_MIN_HEARTBEAT_INTERVAL_MS.name(), 5_000),
        bound(broker::GROUP_STREAMS_MAX_HEARTBEAT_INTERVAL_MS.name(), 15_000),
    ),
    (
        group::STREAMS_ASSIGNMENT_INTERVAL_MS.name(),
        bound(broker::GROUP_STREAMS_MIN_ASSIGNMENT_INTERVAL_MS.name(), 0),
        bound(broker::GROUP_STREAMS_MAX_ASSIGNMENT_INTERVAL_MS.name(), 15_000),
    ),
    (
        group::STREAMS_NUM_STANDBY_REPLICAS.name(),
        None,
        bound(broker::GROUP_STREAMS_MAX_STANDBY_REPLICAS.name(), 2),
    ),
    (
        group::STREAMS_NUM_WARMUP_REPLICAS.name(),
        None,
        bound("group.streams.max.warmup.replicas", 20),
    ),
    (
        group::STREAMS_TASK_OFFSET_INTERVAL_MS.name(),
        bound("group.streams.min.task.offset.interval.ms", 15_000),
        None,
    ),
];

/// Session timeouts that must exceed their heartbeat intervals.
const PAIRS: [(&str, &str); 3] = [
    (group::CONSUMER_SESSION_TIMEOUT_MS.name(), group::CONSUMER_HEARTBEAT_INTERVAL_MS.name()),
    (group::SHARE_SESSION_TIMEOUT_MS.name(), group::SHARE_HEARTBEAT_INTERVAL_MS.name()),
    (group::STREAMS_SESSION_TIMEOUT_MS.name(), group::STREAMS_HEARTBEAT_INTERVAL_MS.name()),
];

/// Rejects an invalid group configuration.
pub(super) fn validate(server: &ServerConfig, values: &Values) -> Result<(), String> {
    let mut found = Vec::new();
    for (name, value) in values {
        let entry =
            group::find(name).ok_or_else(|| format!("Unknown group config name: {name}"))?;
        found.push((entry, value.as_str()));
    }
    for (entry, value) in found {
        entry.key.validate(value).map_err(|invalid| invalid.to_string())?;
        validate_text(entry, value.trim())?;
    }
    for (name, min, max) in BOUNDS {
        if let Some(number) = values.get(name).and_then(|value| value.trim().parse().ok()) {
            let resolve_bound =
                |bound: Bound| bound.map(|(key, default)| configured_or(server, key, default));
            validate_bounds(name, number, (resolve_bound(min), resolve_bound(max)))?;
        }
    }
    for (session, heartbeat) in PAIRS {
        let effective_value = |name: &str| -> Option<i64> {
            match values.get(name) {
                Some(value) => value.trim().parse().ok(),
                None => {
                    let default = group::find(name)?.key.default?.parse().ok()?;
                    Some(configured_or(server, &format!("group.{name}"), default))
                }
            }
        };
        if !values.contains_key(session) && !values.contains_key(heartbeat) {
            continue;
        }
        if let (Some(timeout), Some(interval)) =
            (effective_value(session), effective_value(heartbeat))
            && timeout <= interval
        {
            return Err(format!("{session} must be greater than {heartbeat}"));
        }
    }
    Ok(())
}

fn validate_bounds(
    name: &str,
    number: i64,
    bounds: (Option<i64>, Option<i64>),
) -> Result<(), String> {
    let min = bounds.0.unwrap_or(i64::MIN);
    let max = bounds.1.unwrap_or(i64::MAX);
    if (min..=max).contains(&number) {
        return Ok(());
    }
    Err(match bounds {
        (Some(min), Some(max)) => {
            format!("{name} must be in the range {min} to {max} inclusive.")
        }
        (_, Some(max)) => format!("{name} must be less than or equal to {max}"),
        _ => format!("{name} must be greater than or equal to {min}"),
    })
}

/// Validates non-numeric settings.
fn validate_text(entry: &GroupKey, value: &str) -> Result<(), String> {
    let name = entry.key.name;
    let reason = match name {
        "share.auto.offset.reset" => {
            let age = value.strip_prefix("by_duration:").map(parse_duration);
            let is_known = value == "earliest" || value == "latest";
            (!is_known && !matches!(age, Some(Ok(0..)))).then(|| {
                format!(
                    "Invalid value {value} for configuration {name}: Invalid value `{value}` for \
                     configuration {name}. The value must be either 'earliest', 'latest' or of the format \
                     'by_duration:<PnDTnHnMn.nS>'."
                )
            })
        }
        "errors.deadletterqueue.topic.name" => value
            .starts_with("__")
            .then(|| format!("{name}: DLQ topic name must not start with '__'")),
        "streams.assignor.name" => (Some(value) != entry.key.default).then(|| {
            format!(
                "{name} '{value}' is not a registered task assignor. Registered assignors are: [sticky]."
            )
        }),
        "streams.rack.aware.assignment.tags" => {
            let mut tags = BTreeSet::new();
            let is_duplicate = !list_items(value).all(|tag| tags.insert(tag));
            is_duplicate.then(|| format!("{name} must not contain duplicate tag keys."))
        }
        _ => None,
    };
    reason.map_or(Ok(()), Err)
}

/// Returns the configured value of a broker setting, or `default`.
fn configured_or(server: &ServerConfig, name: &str, default: i64) -> i64 {
    let provided = server.values().get(name).and_then(|value| value.trim().parse().ok());
    provided.unwrap_or(default)
}
