//! A simulated broker process, with its partitions, its metadata and its requests to the
//! controller.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use ottla_controller::Response;
use ottla_ids::{BrokerEpoch, LeaderEpoch, NodeId};
use ottla_metadata::{MetadataDelta, MetadataImage};
use ottla_replicas::fixture::replication::{FollowerFetch, SimulatedBroker, next_fetch};
use ottla_replicas::{LoadError, Partition, ReplicaManager, assignment_request};
use ottla_wire::Uuid;
use ottla_wire::messages::assign_replicas_to_dirs_request::DirectoryData;
use ottla_wire::messages::{AlterPartitionRequest, ResponseBody};
use tokio::sync::oneshot::error::TryRecvError;

use super::brokers::TOPIC;
use super::clients::ResponseReceiver;
use super::network::{Exchange, ProcessId};
use super::requests::{Registrant, VersionedRequest, heartbeat, registration};
use crate::membership::in_sync_changes::{Proposals, apply_decisions, topics};

/// Time after which a request counts as lost.
const REQUEST_TIMEOUT_MS: i64 = 700;

/// Heartbeat interval.
const HEARTBEAT_MS: i64 = 300;

/// How often the leader checks for lagging followers.
const SHRINK_MS: i64 = 500;

/// A request to the controller.
pub enum BrokerRequest {
    Register(Registrant),
    Heartbeat { broker_id: NodeId, epoch: BrokerEpoch, metadata_offset: i64, wants_shutdown: bool },
    AlterPartition { broker_id: NodeId, epoch: BrokerEpoch, proposals: Proposals },
    AssignDirectories { broker_id: NodeId, epoch: BrokerEpoch, directories: Vec<DirectoryData> },
}

impl BrokerRequest {
    pub fn request(&self) -> VersionedRequest {
        match self {
            Self::Register(registrant) => registration(*registrant),
            Self::Heartbeat { broker_id, epoch, metadata_offset, wants_shutdown } => {
                heartbeat(*broker_id, *epoch, *metadata_offset, *wants_shutdown)
            }
            Self::AlterPartition { broker_id, epoch, proposals } => {
                let request = AlterPartitionRequest {
                    broker_id: broker_id.0,
                    broker_epoch: epoch.0,
                    topics: topics(proposals),
                    ..AlterPartitionRequest::default()
                };
                (request.into(), 3)
            }
            Self::AssignDirectories { broker_id, epoch, directories } => {
                (assignment_request(*broker_id, *epoch, directories.clone()).into(), 0)
            }
        }
    }
}

/// An in-flight request.
struct InFlightRequest {
    broker_request: BrokerRequest,
    response: ResponseReceiver,
    since: i64,
}

/// An in-flight fetch for a partition.
struct InFlightFetch {
    number: u64,
    leader_epoch: LeaderEpoch,
    since: i64,
}

pub struct BrokerProcess {
    pub id: ProcessId,
    pub partitions: Arc<ReplicaManager>,
    /// The broker epoch, once registered.
    pub epoch: Option<BrokerEpoch>,
    /// True once a controlled shutdown has been requested.
    pub wants_shutdown: bool,
    /// True once leadership has moved to other brokers.
    pub may_shut_down: bool,
    registrant: Registrant,
    /// Replicas with missing logs that have not been reported to the controller yet.
    lost: Vec<DirectoryData>,
    /// True once all lost replicas are reported. The broker participates only after that.
    has_reported_lost: bool,
    image: Arc<MetadataImage>,
    in_flight: Vec<InFlightRequest>,
    fetching: BTreeMap<i32, InFlightFetch>,
    fetches: u64,
    heartbeat_at: i64,
    shrink_at: i64,
}

impl fmt::Debug for BrokerProcess {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let metadata_offset = self.image.provenance.offset;
        write!(formatter, "{:?} of epoch {:?} at {metadata_offset}", self.id, self.epoch)
    }
}

impl BrokerProcess {
    /// Opens the logs.
    ///
    /// # Errors
    /// The disk has stopped.
    pub fn start(
        broker: &SimulatedBroker,
        number: u64,
        image: Arc<MetadataImage>,
    ) -> Result<Self, LoadError> {
        let partitions = broker.open(&image)?;
        let registrant = Registrant {
            broker_id: broker.id,
            incarnation_id: Uuid::from_halves(broker.id.0.unsigned_abs().into(), number),
            directory_id: broker.directory_id(),
            previous_epoch: partitions.previous_epoch(&image),
        };
        Ok(Self {
            id: (broker.id, number),
            partitions,
            epoch: None,
            wants_shutdown: false,
            may_shut_down: false,
            registrant,
            lost: Vec::new(),
            has_reported_lost: false,
            image: Arc::new(MetadataImage::empty()),
            in_flight: Vec::new(),
            fetching: BTreeMap::new(),
            fetches: 0,
            heartbeat_at: 0,
            shrink_at: 0,
        })
    }

    pub fn partition(&self, index: i32) -> Option<Arc<Partition>> {
        self.partitions.get(TOPIC, index)
    }

    /// Applies a newer image. As in a real node, the first image applied includes the broker's
    /// registration.
    pub fn apply_image(&mut self, image: &Arc<MetadataImage>, now_ms: i64) {
        let offset = image.provenance.offset;
        let is_registered = self.epoch.is_some_and(|epoch| epoch.0 <= offset);
        let known = self.image.provenance.offset;
        if !is_registered || offset <= known {
            return;
        }
        if !self.has_reported_lost {
            self.lost = self.partitions.lost_replicas(image);
            self.has_reported_lost = self.lost.is_empty();
            return;
        }
        let before = self.image.as_ref().clone();
        let after = image.as_ref().clone();
        let delta = MetadataDelta::between(before, after);
        self.partitions.reconcile(delta.changes(), image, now_ms);
        if known < 0 {
            self.partitions.discard_unclaimed();
        }
        self.image = Arc::clone(image);
    }

    /// Processes the controller responses that were not lost, and returns the next requests.
    pub fn next_requests(&mut self, now: i64, can_receive: bool) -> Vec<BrokerRequest> {
        self.take_responses(now, can_receive);
        let broker_id = self.id.0;
        let Some(epoch) = self.epoch else {
            let registers = !self.in_flight.is_empty();
            return if registers {
                Vec::new()
            } else {
                vec![BrokerRequest::Register(self.registrant)]
            };
        };
        let mut requests = Vec::new();
        let is_assigning = self.is_in_flight(|broker_request| {
            matches!(broker_request, BrokerRequest::AssignDirectories { .. })
        });
        if !self.has_reported_lost {
            if !is_assigning && !self.lost.is_empty() {
                let directories = std::mem::take(&mut self.lost);
                requests.push(BrokerRequest::AssignDirectories { broker_id, epoch, directories });
            }
            return requests;
        }
        if !is_assigning && let Some(directories) = self.partitions.next_assignments() {
            requests.push(BrokerRequest::AssignDirectories { broker_id, epoch, directories });
        }
        if now >= self.heartbeat_at {
            self.heartbeat_at = now + HEARTBEAT_MS;
            let metadata_offset = self.image.provenance.offset;
            requests.push(BrokerRequest::Heartbeat {
                broker_id,
                epoch,
                metadata_offset,
                wants_shutdown: self.wants_shutdown,
            });
        }
        if now >= self.shrink_at {
            self.shrink_at = now + SHRINK_MS;
            self.partitions.maybe_shrink_isrs();
        }
        if !self.is_in_flight(|broker_request| {
            matches!(broker_request, BrokerRequest::AlterPartition { .. })
        }) {
            let proposals = self.partitions.take_isr_proposals();
            if !proposals.is_empty() {
                requests.push(BrokerRequest::AlterPartition { broker_id, epoch, proposals });
            }
        }
        requests
    }

    fn is_in_flight(&self, predicate: impl Fn(&BrokerRequest) -> bool) -> bool {
        self.in_flight.iter().any(|in_flight| predicate(&in_flight.broker_request))
    }

    /// Records a sent request.
    pub fn record_sent(
        &mut self,
        broker_request: BrokerRequest,
        response: ResponseReceiver,
        now: i64,
    ) {
        self.in_flight.push(InFlightRequest { broker_request, response, since: now });
    }

    /// Handles a request that failed or reached no controller.
    pub fn failed(&self, broker_request: &BrokerRequest) {
        if let BrokerRequest::AlterPartition { proposals, .. } = broker_request {
            for (partition, _) in proposals {
                self.partitions.requeue_isr_proposal(partition);
            }
        }
    }

    /// Returns a partition's leader and next fetch, or `None` while a fetch is in flight.
    pub fn fetch(&mut self, index: i32, now: i64) -> Option<(NodeId, Exchange)> {
        let partition = self.partition(index)?;
        let (leader, leader_epoch) = partition.leader();
        let is_awaited = |known: &InFlightFetch| {
            known.leader_epoch == leader_epoch && now < known.since + REQUEST_TIMEOUT_MS
        };
        if !leader.is_valid()
            || leader == self.id.0
            || self.fetching.get(&index).is_some_and(is_awaited)
        {
            return None;
        }
        let fetch = next_fetch(&partition, leader_epoch)?;
        self.fetches += 1;
        let number = self.fetches;
        self.fetching.insert(index, InFlightFetch { number, leader_epoch, since: now });
        let follower = self.id;
        let epoch = self.epoch?;
        Some((leader, Exchange { number, follower, epoch, partition: index, fetch }))
    }

    /// Matches a response to its fetch. Returns `None` for a stale response, whose connection would
    /// have been closed.
    pub fn fetched(&mut self, exchange: Exchange) -> Option<(Arc<Partition>, FollowerFetch)> {
        let Exchange { number, partition, fetch, .. } = exchange;
        self.fetching.get(&partition).filter(|known| known.number == number)?;
        self.fetching.remove(&partition);
        Some((self.partition(partition)?, fetch))
    }

    fn take_responses(&mut self, now: i64, can_receive: bool) {
        for mut in_flight in std::mem::take(&mut self.in_flight) {
            let is_late = now >= in_flight.since + REQUEST_TIMEOUT_MS;
            match in_flight.response.try_recv() {
                Err(TryRecvError::Empty) if !is_late => self.in_flight.push(in_flight),
                Ok(Ok(Response::Body(response))) if can_receive => {
                    self.handle_response(&in_flight.broker_request, response);
                }
                _ => self.failed(&in_flight.broker_request),
            }
        }
    }

    fn handle_response(&mut self, broker_request: &BrokerRequest, response: ResponseBody) {
        match (broker_request, response) {
            (BrokerRequest::Register(_), ResponseBody::BrokerRegistration(response)) => {
                self.epoch =
                    (response.error_code == 0).then_some(BrokerEpoch(response.broker_epoch));
            }
            (
                BrokerRequest::Heartbeat { wants_shutdown, .. },
                ResponseBody::BrokerHeartbeat(response),
            ) => {
                self.may_shut_down |= *wants_shutdown && response.should_shut_down;
            }
            (
                BrokerRequest::AlterPartition { proposals, .. },
                ResponseBody::AlterPartition(response),
            ) if response.error_code == 0 => {
                apply_decisions(&self.partitions, proposals, *response)
            }
            (
                BrokerRequest::AssignDirectories { directories, .. },
                ResponseBody::AssignReplicasToDirs(response),
            ) if response.error_code == 0 => self.partitions.assignments_accepted(directories),
            _ => self.failed(broker_request),
        }
    }
}
