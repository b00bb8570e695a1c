//! Fetches a coordinator's groups with their members and offsets, hundreds of groups per request.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_client::admin::{fetch_offsets, fetched_offsets};
use ottla_client::wire::additions::Addition as _;
use ottla_client::wire::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup;
use ottla_client::wire::messages::list_groups_response::ListedGroup;
use ottla_client::wire::messages::{
    DescribeShareGroupOffsetsRequest, ListGroupsRequest, OffsetFetchRequest, OffsetFetchResponse,
};
use ottla_client::{ApiError, Cluster, Error, ErrorCode, Target, TopicPartition};
use ottla_metadata::share_progress::FirstUnfinished;

use super::group::{Group, GroupKind, Position};
use super::members;
use crate::timeouts::{WAIT_TIMEOUT, with_timeout};

/// Maximum groups per request, small enough for a busy broker to describe before the timeout.
const BATCH_MAX: usize = 250;
/// The OffsetFetch versions that accept multiple groups (KIP-709) and identify topics by name.
const BATCHED_FETCH_MIN_VERSION: i16 = 8;
const TOPIC_NAMES_MAX_VERSION: i16 = 9;

/// Groups that share a coordinator and are requested together.
pub(super) struct Batch<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) broker: i32,
    groups: BTreeMap<String, Group>,
}

/// Returns the groups that a broker coordinates, or just the group named by `only`. The positions
/// do not include log offsets yet.
pub(super) async fn groups(
    cluster: &Cluster,
    broker: i32,
    only: Option<&str>,
) -> Result<Vec<Group>, Error> {
    let mut listed = with_timeout("ListGroups", list(cluster, broker)).await?;
    listed.retain(|group| only.is_none_or(|id| group.group_id == id));
    let mut groups = Vec::new();
    for listed in listed.chunks(BATCH_MAX) {
        let by_id =
            listed.iter().map(|group| (group.group_id.clone(), from_listing(group, broker)));
        let batch = Batch { cluster, broker, groups: by_id.collect() };
        groups.extend(with_timeout("DescribeGroups", batch.describe()).await?);
    }
    Ok(groups)
}

async fn list(cluster: &Cluster, broker: i32) -> Result<Vec<ListedGroup>, Error> {
    let mut retry = cluster.retry_within("ListGroups", WAIT_TIMEOUT);
    loop {
        let response = cluster.call(broker, &ListGroupsRequest::default()).await?;
        match ApiError::check(response.error_code, None) {
            Ok(()) => return Ok(response.groups),
            // A coordinator loads its groups after a restart or an election.
            Err(error) => retry.again(error.into()).await?,
        }
    }
}

fn from_listing(listed: &ListedGroup, coordinator: i32) -> Group {
    let mut kinds = [GroupKind::Consumer, GroupKind::Share, GroupKind::Streams].into_iter();
    let kind = kinds.find(|kind| kind.name().eq_ignore_ascii_case(&listed.group_type));
    Group {
        protocol: listed.protocol_type.clone(),
        state: listed.group_state.clone(),
        coordinator,
        ..Group::new(listed.group_id.clone(), kind.unwrap_or_default())
    }
}

impl Batch<'_> {
    async fn describe(mut self) -> Result<Vec<Group>, Error> {
        members::describe_classic_groups(&mut self).await?;
        members::describe_consumer_groups(&mut self).await?;
        members::describe_share_groups(&mut self).await?;
        members::describe_streams_groups(&mut self).await?;
        self.fetch_committed_offsets().await?;
        self.fetch_start_offsets().await?;
        Ok(self.groups.into_values().map(with_assignments).collect())
    }

    pub(super) fn ids(&self, is_selected: fn(&Group) -> bool) -> Vec<String> {
        self.groups
            .values()
            .filter(|group| is_selected(group))
            .map(|group| group.id.clone())
            .collect()
    }

    pub(super) fn group(&mut self, id: &str) -> Option<&mut Group> {
        self.groups.get_mut(id)
    }

    /// Returns the group that a response refers to. If the response is an error, records the error
    /// in the group and returns `None`.
    pub(super) fn group_for_response(
        &mut self,
        id: &str,
        code: i16,
        message: Option<String>,
    ) -> Option<&mut Group> {
        let group = self.groups.get_mut(id)?;
        match ApiError::check(code, message) {
            Ok(()) => Some(group),
            // It was deleted after it was listed.
            Err(error) if error.code == ErrorCode::GroupIdNotFound => None,
            Err(error) => {
                group.error = Some(error);
                None
            }
        }
    }

    /// Fetches the committed offsets of groups whose description had no `GroupExplanation`.
    async fn fetch_committed_offsets(&mut self) -> Result<(), Error> {
        let ids = self.ids(|group| group.kind != GroupKind::Share && group.history.is_none());
        let target = Target::Node(self.broker);
        let versions = 2..=TOPIC_NAMES_MAX_VERSION;
        let mut rest = ids.as_slice();
        while let Some((first, others)) = rest.split_first() {
            let build = |version| offset_fetch(version, rest);
            let (response, version) =
                self.cluster.attempt(&target, &versions, &build, None).await?;
            if version < BATCHED_FETCH_MIN_VERSION {
                self.add_offsets(first, response, version);
                rest = others;
                continue;
            }
            for group in response.groups {
                let id = group.group_id.clone();
                let alone =
                    OffsetFetchResponse { groups: vec![group], ..OffsetFetchResponse::default() };
                self.add_offsets(&id, alone, version);
            }
            break;
        }
        Ok(())
    }

    fn add_offsets(&mut self, id: &str, response: OffsetFetchResponse, version: i16) {
        let Some(group) = self.group(id) else { return };
        match fetched_offsets(response, version) {
            Ok(offsets) => {
                group.positions.extend(offsets.into_iter().filter_map(|(partition, offset)| {
                    Some(Position {
                        committed: Some(offset.ok()??.offset),
                        ..Position::new(partition)
                    })
                }))
            }
            Err(error) => group.error = error.code().map(ApiError::new),
        }
    }

    async fn fetch_start_offsets(&mut self) -> Result<(), Error> {
        let whole = |group_id| DescribeShareGroupOffsetsRequestGroup {
            group_id,
            topics: None,
            ..Default::default()
        };
        let groups: Vec<_> =
            self.ids(|group| group.kind == GroupKind::Share).into_iter().map(whole).collect();
        if groups.is_empty() {
            return Ok(());
        }
        let request = DescribeShareGroupOffsetsRequest {
            groups,
            unknown_tagged_fields: vec![FirstUnfinished::question()],
        };
        for response in self.cluster.call(self.broker, &request).await?.groups {
            let Some(group) = self.group_for_response(
                &response.group_id,
                response.error_code,
                response.error_message,
            ) else {
                continue;
            };
            for topic in response.topics {
                let name: Arc<str> = topic.topic_name.into();
                let started = topic
                    .partitions
                    .iter()
                    .filter(|item| item.error_code == 0 && item.start_offset >= 0);
                for item in started {
                    let first = FirstUnfinished::find(&item.unknown_tagged_fields).ok().flatten();
                    group.positions.push(Position {
                        committed: Some(first.map_or(item.start_offset, |first| first.0)),
                        may_trail: first.is_none(),
                        unfinished: Some(item.lag).filter(|lag| *lag >= 0),
                        ..Position::new(TopicPartition::new(
                            Arc::clone(&name),
                            item.partition_index,
                        ))
                    });
                }
            }
        }
        Ok(())
    }
}

/// Builds a request for all of these groups' offsets, or only the first group's if `version` does
/// not support batching.
fn offset_fetch(version: i16, ids: &[String]) -> OffsetFetchRequest {
    let mut requests = ids.iter().map(|id| fetch_offsets(version, id, None, false));
    let mut request = requests.next().unwrap_or_default();
    if version >= BATCHED_FETCH_MIN_VERSION {
        request.groups.extend(requests.flat_map(|other| other.groups));
    }
    request
}

/// Sorts the positions, links each to its member, and adds positions for assigned partitions that
/// have no committed offset.
fn with_assignments(mut group: Group) -> Group {
    let by_partition =
        group.positions.drain(..).map(|position| (position.partition.clone(), position));
    let mut positions: BTreeMap<_, _> = by_partition.collect();
    group.members.sort_by(|left, right| (left.name(), &left.id).cmp(&(right.name(), &right.id)));
    for (index, member) in group.members.iter().enumerate() {
        for partition in &member.partitions {
            let new = || Position::new(partition.clone());
            positions.entry(partition.clone()).or_insert_with(new).member = Some(index);
        }
    }
    for position in positions.values_mut() {
        position.is_shared = group.kind == GroupKind::Share;
    }
    Group { positions: positions.into_values().collect(), ..group }
}
