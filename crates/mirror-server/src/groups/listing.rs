//! Lists the source's groups.
//!
//! ListGroups silently omits the groups of an offsets partition that is offline or changes its leader,
//! and the mirror may not be allowed to describe `__consumer_offsets`. Each broker is therefore asked,
//! before and after the listing, for the offsets of one nonexistent group per partition. The list is
//! complete if each of these probes has a broker that responded as its coordinator both times.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use ottla_client_core::Target;
use ottla_client_core::connection::Connection;
use ottla_coordinator_runtime::{OFFSETS_TOPIC, partition_for};
use ottla_mirror::protocol::Finding;
use ottla_wire::ErrorCode;
use ottla_wire::messages::ListGroupsRequest;

use super::SourceGroup;
use super::fetching::{Query, offset_fetch};
use super::report::Report;
use crate::link::Link;
use crate::source::{MirrorError, Source, check};
use crate::{acls, sentence};

/// Kafka's default for `offsets.topic.num.partitions`, which is assumed if the topic is hidden.
const DEFAULT_PARTITION_COUNT: i32 = 50;

/// Returns the groups that the mirror selects. An incomplete list is an error in `report`.
pub(super) async fn list(
    link: &Link,
    report: &mut Report,
) -> Result<Vec<SourceGroup>, MirrorError> {
    let source = &link.source;
    let metadata = source.metadata(Some(&[OFFSETS_TOPIC])).await?;
    let partitions = metadata.topics.get(OFFSETS_TOPIC).map_or(&[][..], |topic| &topic.partitions);
    let count = i32::try_from(partitions.len()).ok().filter(|count| *count > 0);
    let probes = probes(count.unwrap_or(DEFAULT_PARTITION_COUNT));

    let brokers = metadata.brokers.keys();
    let listings: Vec<_> = brokers.map(|node_id| list_broker(source, *node_id, &probes)).collect();
    let mut covered = BTreeSet::new();
    let mut groups = BTreeMap::new();
    let mut disputed = BTreeSet::new();
    let mut excluded = BTreeSet::new();
    for listing in join_all(listings).await {
        let Some((listed, coordinated)) = report.check(listing) else { continue };
        covered.extend(coordinated);
        for group in listed {
            if link.config.selects_group(&group.id) {
                disputed.extend(groups.insert(group.id.clone(), group).map(|other| other.id));
            } else {
                excluded.insert(group.id);
            }
        }
    }
    if let Some(text) = sentence("The mirror does not select these groups", excluded) {
        report.add_omission(Finding::excluded(text));
    }
    let has_offsets_topic = count.is_some() || !covered.is_empty();
    if has_offsets_topic && covered.len() < probes.len()
        || partitions.iter().any(|partition| !metadata.brokers.contains_key(&partition.leader_id))
    {
        // If two brokers have swapped addresses, a connection can lead to the wrong one.
        source.reconnect();
        let message = "Some of the source's groups have no coordinator, so they cannot be listed.";
        report.fail(MirrorError::Unavailable(message.to_owned()));
    }
    if groups.is_empty() && is_blind(link, &probes[..1]).await? {
        report.fail(MirrorError::Failed(
            "The mirror may not list the source's groups. Grant its user Describe on the groups and \
             the cluster, or set groups.include to an empty value.".to_owned()));
    }
    for group in groups.values_mut() {
        if disputed.contains(&group.id) {
            let client = source.client()?;
            let target = Target::Group(group.id.clone());
            client.invalidate_on_error(&target, &ErrorCode::NotCoordinator.into());
            group.coordinator = client.coordinator(&target).await?.id;
        }
    }
    Ok(groups.into_values().collect())
}

/// Returns true if the login may describe neither the cluster nor arbitrary groups. ListGroups then
/// omits groups without an error.
async fn is_blind(link: &Link, probe: &[Query]) -> Result<bool, MirrorError> {
    let connection = link.source.client()?.connection(&Target::Any).await?;
    let results = offset_fetch(&link.source, &connection, probe, false).await?;
    Ok(matches!(results[..], [Err(ErrorCode::GroupAuthorizationFailed)])
        && acls::is_denied(link).await?)
}

/// Returns a query for one group in each partition of the offsets topic.
fn probes(partition_count: i32) -> Vec<Query> {
    let mut seen = BTreeSet::new();
    (0..u32::MAX)
        .map(|number| format!("ottla-mirror-probe-{number}"))
        .filter(|id| seen.insert(partition_for(id, partition_count)))
        .take(partition_count.unsigned_abs() as usize)
        .map(|group_id| Query { group_id, partitions: None })
        .collect()
}

/// Returns a broker's groups, and the indexes of the probes that it has coordinated meanwhile.
async fn list_broker(
    source: &Source,
    node_id: i32,
    probes: &[Query],
) -> Result<(Vec<SourceGroup>, BTreeSet<usize>), MirrorError> {
    let connection = source.shared_connection(node_id).await?;
    let before = coordinated(source, &connection, probes).await?;
    let response = source.call(&connection, &ListGroupsRequest::default(), 0).await?;
    check(response.error_code)?;
    let after = coordinated(source, &connection, probes).await?;
    let groups = response.groups.into_iter().map(|group| SourceGroup {
        id: group.group_id,
        coordinator: node_id,
        is_share_group: group.group_type.eq_ignore_ascii_case("share"),
        state: group.group_state,
        ..SourceGroup::default()
    });
    Ok((groups.collect(), &before & &after))
}

/// Returns the indexes of the probes that a broker coordinates. A probe that the source rejects for
/// good proves nothing, and is included.
async fn coordinated(
    source: &Source,
    connection: &Connection,
    probes: &[Query],
) -> Result<BTreeSet<usize>, MirrorError> {
    // The source logs every denial, so one probe goes first.
    let first = offset_fetch(source, connection, &probes[..1], false).await?;
    if matches!(first[..], [Err(ErrorCode::GroupAuthorizationFailed)]) {
        return Ok((0..probes.len()).collect());
    }
    let results = offset_fetch(source, connection, probes, false).await?.into_iter().enumerate();
    let found = results.filter(|(_, result)| !matches!(result, Err(code) if code.is_retriable()));
    Ok(found.map(|(index, _)| index).collect())
}
