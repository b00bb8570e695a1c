//! Asks the other replicas how far they have compacted, with one request per broker.
//!
//! An answer applies only if all replicas are in the ISR, so that their offsets refer to the same
//! records, and only if it has this replica's partition epoch. A replica with stale metadata thus
//! cannot overlook a new replica: whoever has served records to it knows a later epoch.
//!
//! Apache Kafka and Ottla 0.3 respond without the extension. For their replicas, membership in the
//! ISR has to suffice.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_ids::NodeId;
use ottla_wire::TopicIdPartition;
use ottla_wire::additions::Addition as _;
use ottla_wire::messages::OffsetForLeaderEpochRequest;
use ottla_world::worker::timeout;
use tokio::runtime::Handle;
use tokio::task::JoinSet;

use super::progress::{CleanerProgress, CleaningView, ReplicaProgress};
use crate::fetchers::BrokerConnections;
use crate::replica_manager::ReplicaManager;

/// How long a round of compactions waits for the other brokers.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);

/// Why the progress of another replica is unknown.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum UnknownProgress {
    #[error("broker {0} is offline")]
    Offline(NodeId),
    #[error("broker {0} cannot be asked for its progress: {1}")]
    Unreachable(NodeId, String),
    /// A normal state during a reassignment or after a restart.
    #[error("the replica on broker {0} is catching up")]
    CatchingUp(NodeId),
}

#[derive(Debug)]
enum Response {
    Progress(BTreeMap<TopicIdPartition, ReplicaProgress>),
    Unsupported,
    Failed(String),
}

/// The progress that the other brokers have reported for one round.
#[derive(Debug, Default)]
pub(super) struct PeerProgress {
    responses: BTreeMap<NodeId, Response>,
    online: BTreeSet<NodeId>,
}

impl PeerProgress {
    /// Asks the brokers that share partitions with `views`. The requests run on `runtime`, because
    /// a cleaner thread has none.
    pub(super) async fn collect(
        partitions: &ReplicaManager,
        runtime: Option<&Handle>,
        views: &[CleaningView],
    ) -> Self {
        let mut peers = Self::default();
        let mut requests: BTreeMap<NodeId, CleanerProgress> = BTreeMap::new();
        for view in views {
            let image = partitions.cluster.image();
            for broker in &view.others {
                if image.broker(*broker).is_some_and(|known| !known.fenced) {
                    peers.online.insert(*broker);
                }
                if view.out_of_sync.is_none() {
                    requests.entry(*broker).or_default().replicas.push(view.progress);
                }
            }
        }
        let Some((connections, runtime)) = partitions.broker_connections().zip(runtime) else {
            return peers;
        };
        let mut calls = JoinSet::new();
        for (broker, request) in requests {
            let connections = Arc::clone(connections);
            let own = partitions.cluster.broker_id;
            let call = async move {
                let response = ask(&connections, own, broker, &request).await;
                (broker, response.unwrap_or_else(|error| Response::Failed(error.to_string())))
            };
            calls.spawn_on(call, runtime);
        }
        let receive = async {
            while let Some(response) = calls.join_next().await {
                peers.responses.extend(response.ok());
            }
        };
        timeout(RESPONSE_TIMEOUT, receive).await;
        // A late call must reach its own timeout, which replaces a dead connection.
        calls.detach_all();
        peers
    }

    /// Returns the offset to which all other replicas have compacted.
    pub(super) fn slowest(&self, view: &CleaningView) -> Result<i64, UnknownProgress> {
        if let Some(broker) = view.others.iter().find(|broker| !self.online.contains(broker)) {
            return Err(UnknownProgress::Offline(*broker));
        }
        if let Some(broker) = view.out_of_sync {
            return Err(UnknownProgress::CatchingUp(broker));
        }
        view.others.iter().try_fold(i64::MAX, |slowest, broker| {
            Ok(slowest.min(self.offset_on(*broker, &view.progress)?))
        })
    }

    fn offset_on(&self, broker: NodeId, own: &ReplicaProgress) -> Result<i64, UnknownProgress> {
        match self.responses.get(&broker) {
            Some(Response::Progress(replicas)) => replicas
                .get(&own.key)
                .filter(|other| other.partition_epoch == own.partition_epoch)
                .map(|other| other.offset)
                .ok_or(UnknownProgress::CatchingUp(broker)),
            Some(Response::Unsupported) => Ok(own.offset),
            Some(Response::Failed(error)) => {
                Err(UnknownProgress::Unreachable(broker, error.clone()))
            }
            None => Err(UnknownProgress::Unreachable(broker, "the request timed out".to_owned())),
        }
    }
}

async fn ask(
    connections: &BrokerConnections,
    own: NodeId,
    broker: NodeId,
    progress: &CleanerProgress,
) -> Result<Response, Box<dyn std::error::Error + Send + Sync>> {
    let mut request =
        OffsetForLeaderEpochRequest { replica_id: own.0, ..OffsetForLeaderEpochRequest::default() };
    request.unknown_tagged_fields.push(progress.field()?);
    let response = connections.call(broker, "cleaner", &request, &(4..=4)).await?;
    Ok(match CleanerProgress::find(&response.unknown_tagged_fields)? {
        Some(CleanerProgress { replicas }) => {
            Response::Progress(replicas.into_iter().map(|replica| (replica.key, replica)).collect())
        }
        None => Response::Unsupported,
    })
}

#[cfg(test)]
mod tests {
    use ottla_ids::PartitionEpoch;
    use ottla_wire::Uuid;

    use super::*;

    const OTHERS: [NodeId; 2] = [NodeId(2), NodeId(3)];

    fn progress(epoch: i32, offset: i64) -> ReplicaProgress {
        let key = TopicIdPartition::new(Uuid::ZERO, 0);
        ReplicaProgress { key, partition_epoch: PartitionEpoch(epoch), offset }
    }

    fn reported(epoch: i32, offset: i64) -> Response {
        let replica = progress(epoch, offset);
        Response::Progress([(replica.key, replica)].into())
    }

    /// Evaluates the response of broker 3, given that broker 2 has compacted to offset 80.
    fn slowest(third: Response, out_of_sync: Option<NodeId>) -> Result<i64, UnknownProgress> {
        let responses = OTHERS.into_iter().zip([reported(7, 80), third]).collect();
        let view = CleaningView { progress: progress(7, 100), others: OTHERS.into(), out_of_sync };
        PeerProgress { responses, online: OTHERS.into() }.slowest(&view)
    }

    #[test]
    fn slowest_replica_sets_the_limit() {
        assert_eq!(slowest(reported(7, 20), None), Ok(20));
        assert_eq!(slowest(reported(7, 120), None), Ok(80));
    }

    #[test]
    fn stale_metadata_or_a_missing_answer_allows_nothing() {
        let absent = Response::Progress(BTreeMap::new());
        for third in [reported(6, 100), reported(8, 100), absent, Response::Failed(String::new())] {
            assert!(slowest(third, None).is_err());
        }
    }

    #[test]
    fn broker_without_the_extension_only_has_to_be_in_sync() {
        assert_eq!(slowest(Response::Unsupported, None), Ok(80));
        assert!(slowest(Response::Unsupported, Some(NodeId(3))).is_err());
    }
}
