//! Handles OffsetFetch.
//!
//! - v1 to v7 fetch offsets for one group.
//! - v2 treats a null topic list as all topics.
//! - v7 adds `require_stable`.
//! - v8 supports multiple groups (KIP-709).
//! - v9 adds the member ID and epoch.
//! - v10 uses topic IDs, which the broker translates in both the request and the response.
//!
//! A partition without a committed offset returns -1. An unknown group is treated as having no
//! committed offsets.

use ottla_state_machine::{Decision, Token};
use ottla_wire::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopics,
};
use ottla_wire::messages::offset_fetch_response::{
    OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponsePartitions,
    OffsetFetchResponseTopic, OffsetFetchResponseTopics,
};
use ottla_wire::messages::{OffsetFetchRequest, OffsetFetchResponse};
use ottla_wire::{ErrorCode, Uuid};

use super::{OffsetAndMetadata, Offsets};
use crate::coordinator::GroupCoordinator;
use crate::group::Metadata;
use crate::mirrored::MirrorHistory;
use crate::modern::GroupEpoch;
use crate::request::{Caller, Response};

const FIRST_VERSION_WITH_GROUPS: i16 = 8;
const NO_OFFSET: i64 = -1;

impl GroupCoordinator {
    pub(crate) fn fetch_offsets(
        &self,
        token: Token,
        caller: &Caller,
        request: OffsetFetchRequest,
    ) -> Decision<Self> {
        let response = if caller.api_version < FIRST_VERSION_WITH_GROUPS {
            let stable = request.require_stable;
            let group = self.fetch_group(one_group(request), stable);
            let topics = group.topics.into_iter().map(as_single_group).collect();
            let error_code = group.error_code;
            OffsetFetchResponse { topics, error_code, ..OffsetFetchResponse::default() }
        } else {
            let fetch = |group| self.fetch_group(group, request.require_stable);
            let groups = request.groups.into_iter().map(fetch).collect();
            OffsetFetchResponse { groups, ..OffsetFetchResponse::default() }
        };
        Decision::answer(token, Response::OffsetFetch(response))
    }

    fn fetch_group(
        &self,
        request: OffsetFetchRequestGroup,
        stable: bool,
    ) -> OffsetFetchResponseGroup {
        let valid = self.group(&request.group_id).map_or(Ok(()), |group| {
            group.validate_fetch(request.member_id.as_deref(), GroupEpoch(request.member_epoch))
        });
        match valid {
            Ok(()) => self.offsets().fetch(request, stable, self.metadata()),
            Err(error) => OffsetFetchResponseGroup {
                group_id: request.group_id,
                error_code: error.code(),
                ..OffsetFetchResponseGroup::default()
            },
        }
    }
}

/// Converts a single-group request to the format of v8 and later.
fn one_group(request: OffsetFetchRequest) -> OffsetFetchRequestGroup {
    let topics = request.topics.map(|topics| {
        topics
            .into_iter()
            .map(|topic| OffsetFetchRequestTopics {
                name: topic.name,
                partition_indexes: topic.partition_indexes,
                ..OffsetFetchRequestTopics::default()
            })
            .collect()
    });
    OffsetFetchRequestGroup {
        group_id: request.group_id,
        topics,
        ..OffsetFetchRequestGroup::default()
    }
}

fn as_single_group(topic: OffsetFetchResponseTopics) -> OffsetFetchResponseTopic {
    let partition = |partition: OffsetFetchResponsePartitions| OffsetFetchResponsePartition {
        partition_index: partition.partition_index,
        committed_offset: partition.committed_offset,
        committed_leader_epoch: partition.committed_leader_epoch,
        metadata: partition.metadata,
        error_code: partition.error_code,
        ..OffsetFetchResponsePartition::default()
    };
    OffsetFetchResponseTopic {
        name: topic.name,
        partitions: topic.partitions.into_iter().map(partition).collect(),
        ..OffsetFetchResponseTopic::default()
    }
}

impl Offsets {
    fn fetch(
        &self,
        request: OffsetFetchRequestGroup,
        stable: bool,
        metadata: &Metadata,
    ) -> OffsetFetchResponseGroup {
        let group_id = &request.group_id;
        let mut topics = match request.topics {
            Some(topics) => {
                let fetch = |topic| self.fetch_topic(group_id, topic, metadata);
                topics.into_iter().map(fetch).collect()
            }
            None => self.fetch_all(group_id, metadata),
        };
        if stable {
            self.hide_unstable(group_id, &mut topics);
        }
        OffsetFetchResponseGroup {
            group_id: request.group_id,
            topics,
            ..OffsetFetchResponseGroup::default()
        }
    }

    /// Replaces offsets that an open transaction may change with `UNSTABLE_OFFSET_COMMIT`, so that
    /// a client that set `require_stable` retries (KIP-447).
    fn hide_unstable(&self, group_id: &str, topics: &mut [OffsetFetchResponseTopics]) {
        for topic in topics {
            for partition in &mut topic.partitions {
                if self.pending().has(group_id, &topic.name, partition.partition_index) {
                    *partition = OffsetFetchResponsePartitions {
                        error_code: ErrorCode::UnstableOffsetCommit.code(),
                        ..without_offset(partition.partition_index)
                    };
                }
            }
        }
    }

    fn fetch_topic(
        &self,
        group_id: &str,
        topic: OffsetFetchRequestTopics,
        metadata: &Metadata,
    ) -> OffsetFetchResponseTopics {
        let requested = match topic.topic_id {
            Uuid::ZERO => metadata.id_of(&topic.name).unwrap_or_default(),
            named => named,
        };
        let history = metadata.mirror_history(&topic.name);
        let fetch = |index: &i32| {
            let committed = self
                .get(group_id, &topic.name, *index)
                .filter(|known| is_same_topic(known.topic_id, requested));
            match committed {
                Some(committed) => with_offset(*index, committed, &history),
                None => without_offset(*index),
            }
        };
        OffsetFetchResponseTopics {
            partitions: topic.partition_indexes.iter().map(fetch).collect(),
            name: topic.name,
            topic_id: topic.topic_id,
            ..OffsetFetchResponseTopics::default()
        }
    }

    fn fetch_all(&self, group_id: &str, metadata: &Metadata) -> Vec<OffsetFetchResponseTopics> {
        let topics = self.for_group(group_id).into_iter().flatten().map(|(name, partitions)| {
            let current = metadata.id_of(name).unwrap_or_default();
            let history = metadata.mirror_history(name);
            OffsetFetchResponseTopics {
                name: name.clone(),
                partitions: partitions
                    .iter()
                    .filter(|(_, committed)| is_same_topic(committed.topic_id, current))
                    .map(|(index, committed)| with_offset(*index, committed, &history))
                    .collect(),
                ..OffsetFetchResponseTopics::default()
            }
        });
        topics.filter(|topic| !topic.partitions.is_empty()).collect()
    }
}

/// Returns false if the topic was recreated with a new ID, which invalidates its old offsets.
fn is_same_topic(committed: Uuid, requested: Uuid) -> bool {
    committed == Uuid::ZERO || requested == Uuid::ZERO || committed == requested
}

fn with_offset(
    index: i32,
    committed: &OffsetAndMetadata,
    history: &MirrorHistory<'_>,
) -> OffsetFetchResponsePartitions {
    let (offset, leader_epoch) = history.position(index, committed);
    OffsetFetchResponsePartitions {
        committed_offset: offset,
        committed_leader_epoch: leader_epoch.0,
        metadata: Some(committed.metadata().to_owned()),
        ..without_offset(index)
    }
}

fn without_offset(index: i32) -> OffsetFetchResponsePartitions {
    OffsetFetchResponsePartitions {
        partition_index: index,
        committed_offset: NO_OFFSET,
        committed_leader_epoch: -1,
        metadata: Some(String::new()),
        ..OffsetFetchResponsePartitions::default()
    }
}
