//! Validates group configuration: each value's type, and the bounds that the brokers impose.

use std::collections::BTreeSet;

use ottla_java::duration::parse_duration;
use ottla_metadata::config::group::{self, GroupKey};
use ottla_metadata::config::{ServerConfig, Values, list_items};

/// The broker setting that defines a bound, and its default.
type Bound = Option<(&'static str, i64)>;

const fn bound(name: &'static str, default: i64) -> Bound {
    Some((name, default))
}

/// The minimum and maximum for each group setting. The first violation is reported, so the order
/// matches Kafka's.
const BOUNDS: [(&str, Bound, Bound); 15] = [
    (
        "consumer.heartbeat.interval.ms",
        bound("group.consumer.min.heartbeat.interval.ms", 5_000),
        bound("group.consumer.max.heartbeat.interval.ms", 15_000),
    ),
    (
        "consumer.session.timeout.ms",
        bound("group.consumer.min.session.timeout.ms", 45_000),
        bound("group.consumer.max.session.timeout.ms", 60_000),
    ),
    (
        "consumer.assignment.interval.ms",
        bound("group.consumer.min.assignment.interval.ms", 0),
        bound("group.consumer.max.assignment.interval.ms", 15_000),
    ),
    (
        "share.session.timeout.ms",
        bound("group.share.min.session.timeout.ms", 45_000),
        bound("group.share.max.session.timeout.ms", 60_000),
    ),
    (
        "share.heartbeat.interval.ms",
        bound("group.share.min.heartbeat.interval.ms", 5_000),
        bound("group.share.max.heartbeat.interval.ms", 15_000),
    ),
    (
        "share.record.lock.duration.ms",
        bound("group.share.min.record.lock.duration.ms", 15_000),
        bound("group.share.max.record.lock.duration.ms", 60_000),
    ),
    (
        "share.delivery.count.limit",
        bound("group.share.min.delivery.count.limit", 2),
        bound("group.share.max.delivery.count.limit", 10),
    ),
    (
        "share.partition.max.record.locks",
        bound("group.share.min.partition.max.record.locks", 100),
        bound("group.share.max.partition.max.record.locks", 4_000),
    ),
    (
        "share.assignment.interval.ms",
        bound("group.share.min.assignment.interval.ms", 0),
        bound("group.share.max.assignment.interval.ms", 15_000),
    ),
    (
        "streams.session.timeout.ms",
        bound("group.streams.min.session.timeout.ms", 45_000),
        bound("group.streams.max.session.timeout.ms", 60_000),
    ),
    (
        "streams.heartbeat.interval.ms",
        bound("group.streams.min.heartbeat.interval.ms", 5_000),
        bound("group.streams.max.heartbeat.interval.ms", 15_000),
    ),
    (
        "streams.assignment.interval.ms",
        bound("group.streams.min.assignment.interval.ms", 0),
        bound("group.streams.max.assignment.interval.ms", 15_000),
    ),
    ("streams.num.standby.replicas", None, bound("group.streams.max.standby.replicas", 2)),
    ("streams.num.warmup.replicas", None, bound("group.streams.max.warmup.replicas", 20)),
    (
        "streams.task.offset.interval.ms",
        bound("group.streams.min.task.offset.interval.ms", 15_000),
        None,
    ),
];

/// Session timeouts that must exceed their heartbeat intervals.
const PAIRS: [(&str, &str); 3] = [
    ("consumer.session.timeout.ms", "consumer.heartbeat.interval.ms"),
    ("share.session.timeout.ms", "share.heartbeat.interval.ms"),
    ("streams.session.timeout.ms", "streams.heartbeat.interval.ms"),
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
