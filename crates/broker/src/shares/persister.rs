//! The client for the share coordinators, which persist share partition state.
//!
//! A share partition's coordinator is the leader of the corresponding `__share_group_state`
//! partition, and may be local or remote. Every partition in a request gets a result. An
//! unreachable coordinator is reported as a per-partition error code, as if the coordinator had
//! returned it.

use std::marker::PhantomData;
use std::ops::RangeInclusive;
use std::sync::Arc;

use futures_util::future::join_all;
use ottla_coordinator_runtime::{BatchedRequest, RequestBatcher, ShareCoordinators, partition_for};
use ottla_ids::NodeId;
use ottla_replicas::ReplicaManager;
use ottla_share_coordinator::{PartitionKey, StateRequest};
use ottla_wire::messages::delete_share_group_state_response::PartitionResult;
use ottla_wire::messages::{
    DeleteShareGroupStateRequest, DeleteShareGroupStateResponse, InitializeShareGroupStateRequest,
    InitializeShareGroupStateResponse, ReadShareGroupStateRequest, ReadShareGroupStateResponse,
    ReadShareGroupStateSummaryRequest, ReadShareGroupStateSummaryResponse,
    WriteShareGroupStateRequest, WriteShareGroupStateResponse,
};
use ottla_wire::{ErrorCode, Uuid};
use ottla_world::Random;

use super::retries;
use crate::forward::Requester;
use crate::internal_topics::{SHARE_STATE_TOPIC, TopicCreator};

/// Names of the connections to each broker. Responses wait for replication and are serialized per
/// connection, so groups are spread over several connections.
const CONNECTIONS: [&str; 4] = ["share state 0", "share state 1", "share state 2", "share state 3"];

/// The inputs for creating a [`Persister`].
pub(crate) struct PersisterParts {
    pub node_id: NodeId,
    pub replicas: Arc<ReplicaManager>,
    /// This broker's coordinators.
    pub coordinators: Arc<ShareCoordinators>,
    pub topics: TopicCreator,
    pub random: Arc<dyn Random>,
}

/// Sends requests to the cluster's share coordinators.
pub(crate) struct Persister {
    parts: PersisterParts,
    initialize: Arc<RequestBatcher<StateRequestBatcher<InitializeShareGroupStateRequest>>>,
    read: Arc<RequestBatcher<StateRequestBatcher<ReadShareGroupStateRequest>>>,
    write: Arc<RequestBatcher<StateRequestBatcher<WriteShareGroupStateRequest>>>,
    delete: Arc<RequestBatcher<StateRequestBatcher<DeleteShareGroupStateRequest>>>,
    read_summary: Arc<RequestBatcher<StateRequestBatcher<ReadShareGroupStateSummaryRequest>>>,
}

/// Batches one type of request to other brokers. Partitions of the same group share a request.
struct StateRequestBatcher<R>(PhantomData<R>);

impl<R: StateRequest> BatchedRequest for StateRequestBatcher<R> {
    type Request = R;
    type Part = (PartitionKey, R::Part);
    type Answer = Option<R::Outcome>;

    const VERSIONS: RangeInclusive<i16> = 0..=i16::MAX;

    fn add(request: &mut R, (key, part): &Self::Part) -> bool {
        request.add_part(&key.group_id, key.topic_id, part)
    }

    fn extract_result(response: &R::Response, (key, _): &Self::Part) -> Option<R::Outcome> {
        R::find(response, key)
    }
}

/// One partition of a request, with its index in the request.
struct IndexedPart<R: StateRequest> {
    index: usize,
    key: PartitionKey,
    part: R::Part,
}

impl Persister {
    pub(crate) fn new(parts: PersisterParts) -> Self {
        let replicas = &parts.replicas;
        Self {
            initialize: RequestBatcher::new(Arc::clone(replicas)),
            read: RequestBatcher::new(Arc::clone(replicas)),
            write: RequestBatcher::new(Arc::clone(replicas)),
            delete: RequestBatcher::new(Arc::clone(replicas)),
            read_summary: RequestBatcher::new(Arc::clone(replicas)),
            parts,
        }
    }

    /// Initializes the state of share partitions.
    pub(crate) async fn initialize(
        &self,
        request: InitializeShareGroupStateRequest,
    ) -> InitializeShareGroupStateResponse {
        self.send(&self.initialize, request).await
    }

    /// Reads the state of share partitions on behalf of their leaders.
    pub(crate) async fn read(
        &self,
        request: ReadShareGroupStateRequest,
    ) -> ReadShareGroupStateResponse {
        self.send(&self.read, request).await
    }

    /// Writes incremental updates to the state of share partitions.
    pub(crate) async fn write(
        &self,
        request: WriteShareGroupStateRequest,
    ) -> WriteShareGroupStateResponse {
        self.send(&self.write, request).await
    }

    /// Deletes the state of share partitions. Deleting nonexistent state succeeds.
    pub(crate) async fn delete(
        &self,
        request: DeleteShareGroupStateRequest,
    ) -> DeleteShareGroupStateResponse {
        if self.parts.topics.image.load().topics.by_name(SHARE_STATE_TOPIC).is_some() {
            return self.send(&self.delete, request).await;
        }
        // There is no state without the topic, and creating the topic might fail.
        let (_, parts) = request.into_parts();
        let deleted = parts.into_iter().map(|(topic_id, part)| {
            (topic_id, PartitionResult { partition: part.partition, ..PartitionResult::default() })
        });
        DeleteShareGroupStateRequest::response(deleted.collect())
    }

    /// Reads a summary of each share partition's progress.
    pub(crate) async fn read_summary(
        &self,
        request: ReadShareGroupStateSummaryRequest,
    ) -> ReadShareGroupStateSummaryResponse {
        self.send(&self.read_summary, request).await
    }

    /// Sends all partitions concurrently, and retries those whose coordinator is unavailable.
    async fn send<R: StateRequest>(
        &self,
        remote: &Arc<RequestBatcher<StateRequestBatcher<R>>>,
        request: R,
    ) -> R::Response {
        let (group_id, parts) = request.into_parts();
        let mut waiting: Vec<IndexedPart<R>> = parts
            .into_iter()
            .enumerate()
            .map(|(index, (topic_id, part))| IndexedPart {
                index,
                key: R::key(&group_id, topic_id, &part),
                part,
            })
            .collect();
        let mut outcomes: Vec<Option<(Uuid, R::Outcome)>> = vec![None; waiting.len()];
        let mut backoff = retries::BACKOFF;
        loop {
            self.parts.topics.create_missing(SHARE_STATE_TOPIC, Requester::BROKER).await;
            let results = waiting.iter().map(|pending| self.send_once(remote, pending));
            for (pending, outcome) in waiting.iter().zip(join_all(results).await) {
                outcomes[pending.index] = Some((pending.key.topic_id, outcome));
            }
            waiting.retain(|pending| {
                outcomes[pending.index]
                    .as_ref()
                    .is_some_and(|(_, outcome)| is_retriable(R::code(outcome)))
            });
            if waiting.is_empty() || backoff.failures() == retries::RETRIES_MAX {
                break;
            }
            retries::back_off(&mut backoff, self.parts.random.as_ref()).await;
        }
        R::response(outcomes.into_iter().flatten().collect())
    }

    async fn send_once<R: StateRequest>(
        &self,
        remote: &Arc<RequestBatcher<StateRequestBatcher<R>>>,
        IndexedPart { key, part, .. }: &IndexedPart<R>,
    ) -> R::Outcome {
        let error_outcome = |code: ErrorCode| {
            R::error_outcome(
                key.partition,
                code,
                format!("{}: {}", R::ERROR_PREFIX, code.message()),
            )
        };
        match self.coordinator_of(key) {
            None => error_outcome(ErrorCode::CoordinatorNotAvailable),
            Some(broker) if broker == self.parts.node_id => {
                self.parts.coordinators.handle_partition::<R>(key.clone(), part.clone()).await
            }
            Some(broker) => {
                let connections =
                    i32::try_from(CONNECTIONS.len()).expect("the connection count fits in an i32");
                let connection = CONNECTIONS[partition_for(&key.group_id, connections) as usize];
                let response =
                    remote.request((broker, connection), (key.clone(), part.clone())).await;
                response.flatten().unwrap_or_else(|| error_outcome(ErrorCode::NetworkException))
            }
        }
    }

    /// Returns the broker that coordinates a share partition, according to the local metadata.
    fn coordinator_of(&self, key: &PartitionKey) -> Option<NodeId> {
        let image = self.parts.topics.image.load();
        let topic = image.topics.by_name(SHARE_STATE_TOPIC)?;
        let count = i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX);
        let leader = topic.partition(partition_for(&key.to_string(), count))?.leader;
        leader.is_valid().then_some(leader)
    }
}

/// Returns true for errors about the coordinator's availability, as opposed to the state itself.
pub(super) fn is_retriable(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::NotCoordinator
            | ErrorCode::CoordinatorLoadInProgress
            | ErrorCode::CoordinatorNotAvailable
            | ErrorCode::NetworkException
    )
}

#[cfg(test)]
mod tests {
    use ottla_wire::messages::initialize_share_group_state_request::{
        InitializeStateData, PartitionData,
    };
    use ottla_wire::messages::{read_share_group_state_request, write_share_group_state_request};

    use super::*;
    use crate::fixture::Fixture;

    fn initialize(topics: &[Uuid]) -> InitializeShareGroupStateRequest {
        let topic = |topic_id: &Uuid| InitializeStateData {
            topic_id: *topic_id,
            partitions: vec![
                PartitionData { start_offset: 7, ..Default::default() },
                PartitionData { partition: 1, ..Default::default() },
            ],
            ..Default::default()
        };
        InitializeShareGroupStateRequest {
            group_id: "group".to_owned(),
            topics: topics.iter().map(topic).collect(),
            ..Default::default()
        }
    }

    fn codes(response: &InitializeShareGroupStateResponse) -> Vec<ErrorCode> {
        let partitions = response.results.iter().flat_map(|topic| &topic.partitions);
        partitions.map(|partition| ErrorCode::from_code(partition.error_code)).collect()
    }

    #[tokio::test]
    async fn local_coordinators_persist_the_state() {
        let mut fixture = Fixture::new();
        let topic_id = fixture.create("queue", 2, &[]);
        fixture.create(SHARE_STATE_TOPIC, 3, &[]);
        let persister = Arc::clone(&fixture.broker.persister);
        let unknown = Uuid::from_halves(9, 9);
        let initialized = persister.initialize(initialize(&[topic_id, unknown])).await;
        let missing = ErrorCode::UnknownTopicOrPartition;
        assert_eq!(codes(&initialized), [ErrorCode::None, ErrorCode::None, missing, missing]);

        let part = write_share_group_state_request::PartitionData {
            start_offset: 9,
            ..Default::default()
        };
        let topic = write_share_group_state_request::WriteStateData {
            topic_id,
            partitions: vec![part],
            ..Default::default()
        };
        let write = WriteShareGroupStateRequest {
            group_id: "group".to_owned(),
            topics: vec![topic],
            ..Default::default()
        };
        let written = persister.write(write).await;
        assert_eq!(written.results[0].partitions[0].error_code, ErrorCode::None.code());

        let partitions = vec![read_share_group_state_request::PartitionData::default()];
        let topic = read_share_group_state_request::ReadStateData {
            topic_id,
            partitions,
            ..Default::default()
        };
        let read = ReadShareGroupStateRequest {
            group_id: "group".to_owned(),
            topics: vec![topic],
            ..Default::default()
        };
        assert_eq!(persister.read(read).await.results[0].partitions[0].start_offset, 9);
    }

    /// The fixture's controller creates no topics, and other brokers are unreachable.
    #[tokio::test(start_paused = true)]
    async fn every_partition_gets_a_result_without_a_coordinator() {
        let mut fixture = Fixture::new();
        let topic_id = fixture.create("queue", 2, &[]);
        let persister = Arc::clone(&fixture.broker.persister);
        let started_at = tokio::time::Instant::now();
        let error_outcome = persister.initialize(initialize(&[topic_id])).await;
        assert_eq!(codes(&error_outcome), [ErrorCode::CoordinatorNotAvailable; 2]);
        let waited = started_at.elapsed().as_secs();
        assert!((12..=18).contains(&waited), "it gave up after {waited} s");

        let states = fixture.create(SHARE_STATE_TOPIC, 1, &[]);
        fixture.move_leadership(states, 2);
        let error_outcome = persister.initialize(initialize(&[topic_id])).await;
        assert_eq!(codes(&error_outcome), [ErrorCode::NetworkException; 2]);
    }
}
