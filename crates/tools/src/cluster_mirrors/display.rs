//! Formats mirrors and their partitions. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};

use ottla_cluster_view::format::join_truncated;
use ottla_cluster_view::text::visible;
use ottla_mirror::config::Patterns;
use ottla_mirror::protocol::{Finding, MirrorListing, PartitionStatus};
use ottla_mirror_client::error_message;
use serde_json::{Value, json};

use crate::table::table;

/// Stands for an offset or a lag that is not known.
const UNKNOWN: i64 = -1;
/// The maximum number of topics or partitions that one warning names.
const NAMES_MAX: usize = 10;

pub(super) fn mirrors(mirrors: &[MirrorListing]) -> String {
    let row = |mirror: &MirrorListing| {
        [
            mirror.name.clone(),
            mirror.topics.len().to_string(),
            visible(mirror.source_cluster_id.as_deref().unwrap_or("-")).into_owned(),
            visible(&mirror.bootstrap_servers).into_owned(),
        ]
    };
    let rows: Vec<_> = mirrors.iter().map(row).collect();
    table(["MIRROR", "TOPICS", "CLUSTER-ID", "BOOTSTRAP-SERVER"], &rows)
}

pub(super) fn partitions(partitions: &[PartitionStatus]) -> String {
    let number = |value: Option<i64>| value.unwrap_or(UNKNOWN).to_string();
    let row = |row: &PartitionStatus| {
        [
            row.mirror.clone(),
            visible(&row.topic).into_owned(),
            row.partition.to_string(),
            number(row.source_offset),
            number(row.destination_offset),
            number(row.lag()),
            row.state.name().to_owned(),
        ]
    };
    let headers =
        ["MIRROR", "TOPIC", "PARTITION", "SOURCE-OFFSET", "DESTINATION-OFFSET", "LAG", "STATE"];
    table(headers, &partitions.iter().map(row).collect::<Vec<_>>())
}

pub(super) fn json(partitions: &[PartitionStatus]) -> Value {
    let object = |row: &PartitionStatus| {
        json!({
            "mirror": row.mirror,
            "topic": row.topic,
            "partition": row.partition,
            "sourceOffset": row.source_offset.unwrap_or(UNKNOWN),
            "destinationOffset": row.destination_offset.unwrap_or(UNKNOWN),
            "lag": row.lag().unwrap_or(UNKNOWN),
            "state": row.state.name(),
            "retryAttempt": row.retry_attempt,
            "errorMessage": error_message(row),
        })
    };
    partitions.iter().map(object).collect()
}

/// Returns the error of a failed verification, with a hint if settings differ.
pub(super) fn unsafe_verdict(findings: &[&Finding]) -> String {
    let verdict = "It is not safe to switch to the destination.";
    let differences = findings.iter().filter(|finding| finding.is_unsafe);
    let settings: BTreeSet<_> = differences.filter_map(|found| found.setting.as_deref()).collect();
    if settings.is_empty() {
        return verdict.to_owned();
    }
    format!(
        "{verdict}\n  hint: change the destination's settings, or add --accept {} if no client \
         depends on them",
        visible(&Vec::from_iter(settings).join(","))
    )
}

/// Returns one line for each distinct error.
pub(super) fn partition_errors(partitions: &[PartitionStatus]) -> impl Iterator<Item = String> {
    by_message(
        partitions.iter().filter_map(|row| {
            Some((format!("{}-{}", row.topic, row.partition), row.error.clone()?))
        }),
    )
}

/// Returns a mirror's own errors, and one line for each setting that it has left out.
pub(super) fn mirror_problems(mirror: &MirrorListing, selection: &Patterns) -> Vec<String> {
    let topics = mirror.topics.iter().filter(|(topic, _)| selection.matches(topic));
    let skipped = topics.flat_map(|(topic, settings)| {
        let message = |(name, reason)| format!("The setting {name} is not copied. {reason}");
        settings.iter().map(move |setting| (topic.clone(), message(setting)))
    });
    let errors = mirror.errors.iter().map(|error| format!("Mirror {}: {error}", mirror.name));
    errors.chain(by_message(skipped)).collect()
}

/// Joins the names that have the same message.
fn by_message(items: impl Iterator<Item = (String, String)>) -> impl Iterator<Item = String> {
    let mut names: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (name, message) in items {
        names.entry(message).or_default().push(name);
    }
    names
        .into_iter()
        .map(|(message, names)| format!("{}: {message}", join_truncated(names, NAMES_MAX)))
}
