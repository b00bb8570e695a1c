//! A test harness that builds requests and sends them to a group coordinator.

use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use bytes::Bytes;
use ottla_ids::LeaderEpoch;
use ottla_metadata::MetadataImage;
use ottla_metadata::config::Values;
use ottla_mirror::state::{MirrorPartition, MirrorTopic, Origin, Status, Stored};
use ottla_sim_support::Subject;
use ottla_state_machine::{Millis, Token};
use ottla_time::MonotonicMillis;
use ottla_wire::messages::join_group_request::JoinGroupRequestProtocol;
use ottla_wire::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use ottla_wire::messages::sync_group_request::SyncGroupRequestAssignment;
use ottla_wire::messages::{
    DescribeGroupsRequest, GroupMetadataValue, HeartbeatRequest, JoinGroupRequest,
    JoinGroupResponse, LeaveGroupRequest, LeaveGroupResponse, MetadataRecord, OffsetCommitRequest,
    OffsetFetchRequest, PartitionRecord, SyncGroupRequest, SyncGroupResponse, TopicRecord,
};
use ottla_wire::{ErrorCode, TopicPartition, Uuid};

use crate::classic::ClassicGroupState;
use crate::consumer::ConsumerGroup;
use crate::group::Group;
use crate::share::ShareGroup;
use crate::streams::StreamsGroup;
use crate::{
    Body, Caller, CommittedOffset, Config, CopyOffsets, GroupCoordinator, Metadata, MirroredOffset,
    Record, Request, Response, TopicChanges, VisibleTopics,
};

/// The group ID used by most tests.
pub(crate) const GROUP: &str = "group";
pub(crate) const SESSION_MS: i32 = 10_000;
pub(crate) const REBALANCE_MS: i32 = 60_000;
/// Time at the start of a test.
pub(crate) const START_MS: Millis = 1_700_000_000_000;

/// The groups in one partition.
pub(crate) struct Groups {
    config: Config,
    pub(crate) metadata: Metadata,
}

impl Subject for Groups {
    type Machine = GroupCoordinator;

    fn start(&self) -> GroupCoordinator {
        GroupCoordinator::new(self.config.clone(), self.metadata.clone())
    }

    fn early_rejection(&self, request: &Request) -> Option<Response> {
        request.reject_invalid(&self.config)
    }

    fn round_trip(record: &Record) -> Record {
        let (key, value) = record.encode().expect("records encode");
        // A transactional producer's ID is stored in the batch header, not in the record.
        match record {
            Record::EndTransaction(_) => record.clone(),
            Record::TransactionalOffset { producer, .. } => {
                Record::decode(key, value).expect("records decode").in_transaction(*producer)
            }
            _ => Record::decode(key, value).expect("records decode"),
        }
    }
}

/// A coordinator backed by an in-memory log.
pub(crate) struct Harness {
    inner: ottla_sim_support::MachineHarness<Groups>,
    /// The topics that clients are authorized to describe.
    pub(crate) visible_topics: VisibleTopics,
}

impl Deref for Harness {
    type Target = ottla_sim_support::MachineHarness<Groups>;

    fn deref(&self) -> &Self::Target {
        &self.inner
    }
}

impl DerefMut for Harness {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.inner
    }
}

impl Harness {
    pub(crate) fn new(config: Config) -> Self {
        let metadata = Metadata::new(Arc::new(MetadataImage::empty()));
        let inner = ottla_sim_support::MachineHarness::new(
            Groups { config, metadata },
            MonotonicMillis(START_MS),
        );
        Self { inner, visible_topics: VisibleTopics::default() }
    }

    /// Returns the log as encoded keys and values.
    pub(crate) fn log_bytes(&self) -> Vec<(Bytes, Option<Bytes>)> {
        self.log.iter().map(|record| record.encode().expect("records encode")).collect()
    }

    pub(crate) fn send_request(&mut self, api_version: i16, body: Body) -> Token {
        let visible_topics = self.visible_topics.clone();
        let caller = |token: Token| Caller {
            api_version,
            client_id: "client".to_owned(),
            client_host: "/127.0.0.1".to_owned(),
            random: u128::from(token.0) << 80 | u128::from(token.0),
            visible_topics: visible_topics.clone(),
        };
        self.inner.submit(|token| Request { caller: caller(token), body })
    }

    /// Sends a request and expects an immediate response.
    pub(crate) fn call(&mut self, api_version: i16, body: Body) -> Response {
        let token = self.send_request(api_version, body);
        self.take_response(token).expect("an immediate response")
    }

    /// Replaces the cluster's topics with these names and partition counts.
    pub(crate) fn set_topics(&mut self, topics: &[(&str, i32)]) {
        let before = &self.subject.metadata;
        let is_new = topics.iter().any(|(name, _)| before.id_of(name).is_none());
        let changes = if is_new { TopicChanges::Created } else { TopicChanges::Modified };
        self.set_image(image_of(topics, before.version() + 1), changes);
    }

    /// Replaces the cluster's topics with one topic that has one partition and a new ID.
    pub(crate) fn recreate_topic(&mut self, name: &str) {
        let version = self.subject.metadata.version() + 1;
        let mut image = image_of(&[("__consumer_offsets", 1)], version);
        add_topic(&mut image, name, Uuid::from_halves(7, version.cast_unsigned()), 1);
        self.set_image(image, TopicChanges::Created);
    }

    /// Replaces the cluster's topics with topics of a mirror.
    pub(crate) fn mirror_topics(
        &mut self,
        topics: &[(&str, i32)],
        status: Status,
        started_ms: Millis,
    ) {
        self.set_image(self.mirrored_image(topics, status, started_ms), TopicChanges::Created);
    }

    fn mirrored_image(
        &self,
        topics: &[(&str, i32)],
        status: Status,
        started_ms: Millis,
    ) -> MetadataImage {
        let mut image = image_of(topics, self.subject.metadata.version() + 1);
        for (name, _) in topics {
            let entry = MirrorTopic {
                mirror: Some("mirror".to_owned()),
                status,
                topic_id: topic_id(name),
                source: Origin { cluster_id: "source".to_owned(), topic_id: Uuid::ZERO },
                started_ms,
                copied: Values::new(),
                skipped: Values::new(),
                pinned: std::collections::BTreeSet::new(),
                earlier_failover: None,
            };
            image.apply(&entry.record(name)).expect("a configuration record");
        }
        image
    }

    /// Mirrors the only partition of `topic` back, after a leader epoch.
    pub(crate) fn mirror_back(&mut self, topic: &str, epoch: i32) {
        let mut image = self.mirrored_image(&[(topic, 1)], Status::Active, START_MS);
        let state = MirrorPartition { reversed_epoch: Some(epoch), ..Default::default() };
        let name = MirrorPartition::name(ottla_wire::TopicIdPartition::new(topic_id(topic), 0));
        image.apply(&state.record(&name)).expect("a configuration record");
        self.set_image(image, TopicChanges::Created);
    }

    fn set_image(&mut self, image: MetadataImage, changes: TopicChanges) {
        let metadata = self.subject.metadata.next(Arc::new(image), changes);
        let config = self.subject.config.clone();
        self.set_subject(Groups { config, metadata: metadata.clone() });
        self.send_request(0, Body::MetadataChanged(metadata));
    }

    /// Returns a topic's partition count.
    pub(crate) fn partitions(&self, topic: &str) -> i32 {
        {
            let metadata = &self.subject.metadata;
            metadata.id_of(topic).map_or(0, |id| metadata.partition_count(id))
        }
    }

    pub(crate) fn joined(&mut self, token: Token) -> JoinGroupResponse {
        match self.take_response(token) {
            Some(Response::JoinGroup(response)) => response,
            other => panic!("expected a JoinGroup response: {other:?}"),
        }
    }

    pub(crate) fn synced(&mut self, token: Token) -> SyncGroupResponse {
        match self.take_response(token) {
            Some(Response::SyncGroup(response)) => response,
            other => panic!("expected a SyncGroup response: {other:?}"),
        }
    }

    pub(crate) fn heartbeat(&mut self, member_id: &str, generation: i32) -> ErrorCode {
        let request = heartbeat_request(member_id, generation);
        match self.call(4, Body::Heartbeat(request)) {
            Response::Heartbeat(response) => code(response.error_code),
            other => panic!("expected a Heartbeat response: {other:?}"),
        }
    }

    pub(crate) fn leave(&mut self, request: LeaveGroupRequest) -> LeaveGroupResponse {
        match self.call(5, Body::LeaveGroup(request)) {
            Response::LeaveGroup(response) => response,
            other => panic!("expected a LeaveGroup response: {other:?}"),
        }
    }

    /// Commits an offset for partition 0 of `topic` and returns the partition's error code.
    pub(crate) fn commit(&mut self, member_id: &str, generation: i32, offset: i64) -> ErrorCode {
        let request = commit_request(member_id, generation, "topic", offset);
        match self.call(9, Body::OffsetCommit(request)) {
            Response::OffsetCommit(response) => code(response.topics[0].partitions[0].error_code),
            other => panic!("expected an OffsetCommit response: {other:?}"),
        }
    }

    /// Returns the group's committed offsets as (topic, partition, offset).
    pub(crate) fn committed(&mut self) -> Vec<(String, i32, i64)> {
        let Response::OffsetFetch(response) = self.call(7, Body::OffsetFetch(fetch_request()))
        else {
            panic!("expected an OffsetFetch response")
        };
        let partitions = response.topics.into_iter().flat_map(|topic| {
            let name = topic.name;
            topic.partitions.into_iter().map(move |partition| {
                (name.clone(), partition.partition_index, partition.committed_offset)
            })
        });
        partitions.collect()
    }

    /// Returns the group state reported by DescribeGroups.
    pub(crate) fn state(&mut self) -> String {
        let request = DescribeGroupsRequest {
            groups: vec![GROUP.to_owned()],
            ..DescribeGroupsRequest::default()
        };
        match self.call(5, Body::DescribeGroups(request)) {
            Response::DescribeGroups(response) => response.groups[0].group_state.clone(),
            other => panic!("expected a DescribeGroups response: {other:?}"),
        }
    }

    /// Obtains an ID for a new dynamic member and joins with it.
    pub(crate) fn join_new(&mut self) -> (String, Token) {
        let token = self.send_request(9, Body::JoinGroup(join_request("")));
        let error = self.joined(token);
        assert_eq!(code(error.error_code), ErrorCode::MemberIdRequired);
        let token = self.send_request(9, Body::JoinGroup(join_request(&error.member_id)));
        (error.member_id, token)
    }

    pub(crate) fn rejoin(&mut self, member_id: &str) -> Token {
        self.send_request(9, Body::JoinGroup(join_request(member_id)))
    }

    pub(crate) fn sync(
        &mut self,
        member_id: &str,
        generation: i32,
        assignments: &[(&str, &str)],
    ) -> Token {
        self.send_request(5, Body::SyncGroup(sync_request(member_id, generation, assignments)))
    }

    /// Creates a harness with a stable group of `size` members. The leader's ID is returned first.
    pub(crate) fn stable(size: usize) -> (Self, Vec<String>) {
        let mut harness = Self::new(Config::default());
        let members = harness.fill(size);
        (harness, members)
    }

    fn fill(&mut self, size: usize) -> Vec<String> {
        let joins: Vec<(String, Token)> = (0..size).map(|_| self.join_new()).collect();
        self.await_response(joins[0].1);
        let mut leader = None;
        for (member_id, token) in &joins {
            let response = self.joined(*token);
            assert_eq!(code(response.error_code), ErrorCode::None);
            assert_eq!(response.generation_id, 1);
            assert_eq!(
                response.members.len(),
                if response.leader == *member_id { size } else { 0 }
            );
            leader = Some(response.leader);
        }
        let leader = leader.expect("a member joined");
        let mut members: Vec<String> = joins.into_iter().map(|(member_id, _)| member_id).collect();
        members.sort_by_key(|member_id| *member_id != leader);
        self.sync_all(&members, 1);
        members
    }

    /// Syncs all members, with the leader last. Each member's assignment is its own ID.
    pub(crate) fn sync_all(&mut self, members: &[String], generation: i32) {
        let assignments: Vec<(&str, &str)> =
            members.iter().map(|id| (id.as_str(), id.as_str())).collect();
        let (leader, followers) = members.split_first().expect("a leader");
        let waiting: Vec<Token> =
            followers.iter().map(|id| self.sync(id, generation, &[])).collect();
        let own = self.sync(leader, generation, &assignments);
        for (member_id, token) in members.iter().zip(std::iter::once(own).chain(waiting)) {
            let response = self.synced(token);
            assert_eq!(code(response.error_code), ErrorCode::None);
            assert_eq!(response.assignment, member_id.as_bytes());
        }
    }
}

/// Hard state, which must survive a reload.
#[derive(Debug, PartialEq)]
pub(crate) enum HardState<'a> {
    Classic(ClassicGroupState, &'a str, Box<GroupMetadataValue>),
    Consumer(Box<ConsumerGroup>),
    Share(Box<ShareGroup>),
    Streams(Box<StreamsGroup>),
    Offset(CommittedOffset<'a>),
}

/// Returns the hard state of all groups and offsets.
pub(crate) fn hard_state(coordinator: &GroupCoordinator) -> Vec<HardState<'_>> {
    let groups = coordinator.groups().map(|group| match group {
        Group::Classic(group) => {
            let mut record = group.to_record();
            if !group.is_empty() {
                // The time at which a group became stable is not recorded, as in Kafka.
                record.current_state_timestamp = -1;
            }
            HardState::Classic(group.state(), &group.id, Box::new(record))
        }
        Group::Consumer(group) => HardState::Consumer(Box::new(group.hard_state())),
        Group::Share(group) => HardState::Share(Box::new(group.hard_state())),
        Group::Streams(group) => HardState::Streams(Box::new(group.hard_state())),
    });
    groups.chain(coordinator.committed_offsets().map(HardState::Offset)).collect()
}

/// Builds a metadata image with these topics. Topic IDs are derived from the names.
pub(crate) fn image_of(topics: &[(&str, i32)], version: i64) -> MetadataImage {
    let mut image = MetadataImage::empty();
    image.provenance.offset = version;
    for (name, partitions) in topics {
        add_topic(&mut image, name, topic_id(name), *partitions);
    }
    image
}

fn add_topic(image: &mut MetadataImage, name: &str, topic_id: Uuid, partitions: i32) {
    let topic = TopicRecord { name: name.to_owned(), topic_id, ..Default::default() };
    image.apply(&MetadataRecord::Topic(topic)).expect("a topic");
    for partition_id in 0..partitions {
        let partition = PartitionRecord { partition_id, topic_id, ..Default::default() };
        image.apply(&MetadataRecord::Partition(partition)).expect("a partition");
    }
}

/// Derives a test topic's ID from its name.
pub(crate) fn topic_id(name: &str) -> Uuid {
    let mut bytes = [0; 16];
    for (byte, letter) in bytes.iter_mut().zip(name.bytes()) {
        *byte = letter;
    }
    Uuid::from_bytes(bytes)
}

pub(crate) fn code(code: i16) -> ErrorCode {
    ErrorCode::try_from_code(code).expect("a valid Kafka error code")
}

/// Encodes consumer protocol metadata that subscribes to `topics`.
pub(crate) fn subscription(topics: &[&str]) -> Bytes {
    let mut bytes = vec![0, 1];
    bytes.extend((topics.len() as u32).to_be_bytes());
    for topic in topics {
        bytes.extend((topic.len() as u16).to_be_bytes());
        bytes.extend(topic.as_bytes());
    }
    bytes.into()
}

pub(crate) fn protocol(name: &str, metadata: Bytes) -> JoinGroupRequestProtocol {
    JoinGroupRequestProtocol {
        name: name.to_owned(),
        metadata,
        ..JoinGroupRequestProtocol::default()
    }
}

pub(crate) fn join_request(member_id: &str) -> JoinGroupRequest {
    JoinGroupRequest {
        group_id: GROUP.to_owned(),
        session_timeout_ms: SESSION_MS,
        rebalance_timeout_ms: REBALANCE_MS,
        member_id: member_id.to_owned(),
        protocol_type: "consumer".to_owned(),
        protocols: vec![protocol("range", subscription(&["topic"]))],
        ..JoinGroupRequest::default()
    }
}

pub(crate) fn sync_request(
    member_id: &str,
    generation: i32,
    assignments: &[(&str, &str)],
) -> SyncGroupRequest {
    SyncGroupRequest {
        group_id: GROUP.to_owned(),
        generation_id: generation,
        member_id: member_id.to_owned(),
        protocol_type: Some("consumer".to_owned()),
        protocol_name: Some("range".to_owned()),
        assignments: assignments
            .iter()
            .map(|(member_id, assignment)| SyncGroupRequestAssignment {
                member_id: (*member_id).to_owned(),
                assignment: Bytes::copy_from_slice(assignment.as_bytes()),
                ..SyncGroupRequestAssignment::default()
            })
            .collect(),
        ..SyncGroupRequest::default()
    }
}

pub(crate) fn heartbeat_request(member_id: &str, generation: i32) -> HeartbeatRequest {
    HeartbeatRequest {
        group_id: GROUP.to_owned(),
        generation_id: generation,
        member_id: member_id.to_owned(),
        ..HeartbeatRequest::default()
    }
}

/// Builds a request for all of the group's committed offsets.
pub(crate) fn fetch_request() -> OffsetFetchRequest {
    OffsetFetchRequest { group_id: GROUP.to_owned(), topics: None, ..OffsetFetchRequest::default() }
}

/// Builds a mirror's request for partition 0.
pub(crate) fn copy_request(topic: &str, offset: i64) -> CopyOffsets {
    let offsets = vec![MirroredOffset {
        partition: TopicPartition::new(topic, 0),
        topic_id: topic_id(topic),
        offset,
        leader_epoch: LeaderEpoch::NONE,
        metadata: String::new(),
    }];
    CopyOffsets { group_id: GROUP.to_owned(), is_share_group: false, only_compares: false, offsets }
}

pub(crate) fn commit_request(
    member_id: &str,
    generation: i32,
    topic: &str,
    offset: i64,
) -> OffsetCommitRequest {
    OffsetCommitRequest {
        group_id: GROUP.to_owned(),
        generation_id_or_member_epoch: generation,
        member_id: member_id.to_owned(),
        topics: vec![OffsetCommitRequestTopic {
            name: topic.to_owned(),
            partitions: vec![OffsetCommitRequestPartition {
                committed_offset: offset,
                committed_metadata: Some("note".to_owned()),
                ..OffsetCommitRequestPartition::default()
            }],
            ..OffsetCommitRequestTopic::default()
        }],
        ..OffsetCommitRequest::default()
    }
}
