//! The balancer's requests to the brokers: for sizes, for traffic, and to move logs between
//! directories.
//!
//! A combined node connects to the inter-broker listener with its broker's credentials. A
//! controller-only node has no such credentials, so it can use only plaintext listeners. The
//! balancer works without the sizes of a broker that it cannot ask, and reports that it does. A broker
//! to whose inter-broker listener it cannot connect is faulty, unless that is true of all brokers.
//!
//! Fenced brokers are asked too, because a broker that cannot write its metadata log may still respond.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join, join_all};
use ottla_balancer::{Cluster, Directory, DirectoryMove};
use ottla_connection::{ConnectionOptions, ExpectedPeer, Network, PeerConnection};
use ottla_ids::NodeId;
use ottla_metadata::config::broker::INTER_BROKER_LISTENER_NAME;
use ottla_metadata::{BrokerImage, Endpoint, MetadataImage};
use ottla_raft::Address;
use ottla_replicas::BrokerListener;
use ottla_time::MonotonicTime;
use ottla_wire::additions::{Addition as _, Rates};
use ottla_wire::api::Request;
use ottla_wire::messages::alter_replica_log_dirs_request::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic,
};
use ottla_wire::messages::describe_log_dirs_response::DescribeLogDirsResult;
use ottla_wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use ottla_wire::messages::{
    AlterReplicaLogDirsRequest, DescribeLogDirsRequest, ListOffsetsRequest,
};
use ottla_wire::{ErrorCode, TopicPartition};
use tokio::time::timeout;

use crate::node::NodeContext;
use crate::quorum::host_and_port;

/// Timeout for connecting, and for each request.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Timeout for measuring a fenced broker. Most are down, and the round waits for them.
const FENCED_TIMEOUT: Duration = Duration::from_secs(1);

/// How long a fenced broker that did not respond is not asked again.
const FENCED_BACKOFF: Duration = Duration::from_secs(20);

/// The protocol's code for a listener without TLS or SASL.
const PLAINTEXT: i16 = 0;

/// The timestamp that selects the end of a log in ListOffsets.
const LATEST: i64 = -1;

/// Maximum number of brokers that are reported individually as unreachable.
const NOTICES_MAX: usize = 10;

/// Why a request to a broker failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum BrokerError {
    #[error("the broker has no listener {0}")]
    NoListener(String),
    #[error("a controller-only node has no credentials for the broker's listeners")]
    NoCredentials,
    #[error(transparent)]
    Connection(#[from] ottla_connection::Error),
    #[error("the broker's response is empty")]
    EmptyResponse,
    #[error("the broker returned {}", .0.name())]
    Rejected(ErrorCode),
}

/// The means to connect to brokers.
pub(super) struct BrokerAccess {
    network: Arc<dyn Network>,
    options: ConnectionOptions,
    cluster_id: String,
    /// The name of the inter-broker listener, or empty if it is unknown.
    listener: String,
    has_credentials: bool,
}

/// The connections to the brokers, and what was last learned through them.
pub(super) struct Brokers<'a> {
    access: &'a BrokerAccess,
    peers: BTreeMap<NodeId, Peer>,
    fenced: BTreeMap<NodeId, FencedPeer>,
}

/// A fenced broker, whose failure to respond is expected and not reported.
#[derive(Default)]
struct FencedPeer {
    peer: Peer,
    retry_at: MonotonicTime,
}

#[derive(Default)]
struct Peer {
    connection: Option<PeerConnection>,
    /// The last successful measurement, which is better than none if the next one fails.
    directories: Arc<[Directory]>,
    /// Why the last measurement failed.
    error: Option<String>,
    /// Whether the last attempt to connect to the inter-broker listener failed.
    is_unreachable: bool,
}

/// Produced bytes per second, by partition.
type Traffic = Vec<(TopicPartition, f64)>;

/// The brokers' reports for one round.
pub(super) struct Measurements {
    directories: BTreeMap<NodeId, Arc<[Directory]>>,
    /// The brokers that could not be measured, each with whether it is faulty.
    failures: BTreeMap<NodeId, bool>,
    /// `None` unless every leader reported its traffic. A silent broker would look idle.
    traffic: Option<Vec<Traffic>>,
}

impl BrokerAccess {
    pub fn new(node: NodeContext<'_>, listener: BrokerListener) -> Self {
        let has_credentials = node.membership.is_broker;
        let configured = node.config.text(INTER_BROKER_LISTENER_NAME).unwrap_or_default();
        Self {
            network: Arc::clone(&node.environment.network) as _,
            options: ConnectionOptions {
                client_id: format!("balancer-{}", node.node_id),
                connect_timeout: TIMEOUT,
                request_timeout: TIMEOUT,
                security: listener.security,
                ..ConnectionOptions::default()
            },
            cluster_id: listener.cluster_id,
            listener: if has_credentials { listener.name } else { configured.to_ascii_uppercase() },
            has_credentials,
        }
    }

    /// Returns the addresses to try, and whether they certainly include the inter-broker listener.
    fn addresses(&self, broker: &BrokerImage) -> Result<(Vec<String>, bool), BrokerError> {
        let is_plaintext = |endpoint: &&Endpoint| endpoint.security_protocol == PLAINTEXT;
        let address = |Endpoint { host, port, .. }: &Endpoint| {
            host_and_port(&Address { host: host.clone(), port: *port })
        };
        let named = broker.endpoint(&self.listener);
        if let Some(named) = named.filter(|named| self.has_credentials || is_plaintext(named)) {
            return Ok((vec![address(named)], true));
        }
        if self.has_credentials {
            return Err(BrokerError::NoListener(self.listener.clone()));
        }
        let addresses: Vec<_> = broker.endpoints.iter().filter(is_plaintext).map(address).collect();
        let has_all = addresses.len() == broker.endpoints.len();
        Ok((addresses, has_all))
    }

    /// Connects to the first of the broker's `addresses` that accepts.
    async fn connect(
        &self,
        id: NodeId,
        addresses: &[String],
    ) -> Result<PeerConnection, BrokerError> {
        let mut failure = BrokerError::NoCredentials;
        for address in addresses {
            let expected = ExpectedPeer { cluster_id: self.cluster_id.clone(), node_id: id.0 };
            match PeerConnection::open(&*self.network, address, Some(expected), &self.options).await
            {
                Ok(connection) => return Ok(connection),
                Err(error) => failure = error.into(),
            }
        }
        Err(failure)
    }
}

impl<'a> Brokers<'a> {
    pub fn new(access: &'a BrokerAccess) -> Self {
        Self { access, peers: BTreeMap::new(), fenced: BTreeMap::new() }
    }

    /// Asks all brokers for their directories and, if `has_traffic` is set, the live ones for their
    /// traffic.
    pub async fn measure(
        &mut self,
        image: &MetadataImage,
        has_traffic: bool,
        now: MonotonicTime,
    ) -> Measurements {
        let live = image.brokers.values().filter(|broker| broker.is_active());
        let mut previous = std::mem::take(&mut self.peers);
        let mut queries = if has_traffic { traffic_queries(image) } else { BTreeMap::new() };
        let access = self.access;
        let mut measuring = Vec::new();
        for broker in live {
            let mut peer = previous.remove(&broker.id).unwrap_or_default();
            let query = queries.remove(&broker.id);
            measuring.push(async move {
                peer.measure_directories(access, broker).await;
                let traffic = match query {
                    Some(_) if peer.error.is_some() => None,
                    Some(query) => peer.traffic(access, broker, query).await,
                    None => Some(Vec::new()),
                };
                ((broker.id, peer), traffic)
            });
        }
        let mut previous = std::mem::take(&mut self.fenced);
        let mut probing = Vec::new();
        for broker in image.brokers.values().filter(|broker| !broker.is_active()) {
            let mut fenced = previous.remove(&broker.id).unwrap_or_default();
            probing.push(async move {
                fenced.measure_directories(access, broker, now).await;
                (broker.id, fenced)
            });
        }
        let (live, fenced) = join(join_all(measuring), join_all(probing)).await;
        let (peers, traffic): (_, Vec<_>) = live.into_iter().unzip();
        self.peers = peers;
        self.fenced = fenced.into_iter().collect();
        let all = self.peers.iter().chain(self.fenced.iter().map(|(id, item)| (id, &item.peer)));
        let directories = all.map(|(id, peer)| (*id, Arc::clone(&peer.directories)));
        let traffic: Option<Vec<Traffic>> = traffic.into_iter().collect();
        let blames_brokers = self.has_unreachable();
        let failed = self.peers.iter().filter(|(_, peer)| peer.error.is_some());
        Measurements {
            directories: directories.collect(),
            failures: failed
                .map(|(id, peer)| (*id, blames_brokers && peer.is_unreachable))
                .collect(),
            traffic: traffic.filter(|_| has_traffic),
        }
    }

    /// Returns whether a broker refuses connections while another accepts them.
    pub fn has_unreachable(&self) -> bool {
        self.peers.values().any(|peer| peer.is_unreachable)
            && self.peers.values().any(|peer| peer.connection.is_some())
    }

    /// Describes the measurements that failed.
    pub fn notices(&self) -> impl Iterator<Item = String> {
        let errors = self.peers.iter().filter_map(|(id, peer)| Some((id, peer.error.as_ref()?)));
        errors.take(NOTICES_MAX).map(|(id, error)| {
            format!(
                "the sizes and disk space of broker {id} are unknown, so its disks and traffic are \
                 not balanced: {error}"
            )
        })
    }

    /// Starts moving a log to another directory.
    pub async fn move_log(
        &mut self,
        image: &MetadataImage,
        item: &DirectoryMove,
    ) -> Result<(), BrokerError> {
        self.alter_directory(image, item).await.and_then(check)
    }

    /// Tells a broker where to create a log that it is about to receive (KIP-113).
    pub async fn place_log(
        &mut self,
        image: &MetadataImage,
        item: &DirectoryMove,
    ) -> Result<(), BrokerError> {
        match self.alter_directory(image, item).await? {
            // The broker has no such replica yet, and remembers the directory.
            code if code == ErrorCode::ReplicaNotAvailable.code() => Ok(()),
            code => check(code),
        }
    }

    /// Returns the broker's error code for the partition.
    async fn alter_directory(
        &mut self,
        image: &MetadataImage,
        item: &DirectoryMove,
    ) -> Result<i16, BrokerError> {
        let fenced = self.fenced.get_mut(&item.broker).map(|fenced| &mut fenced.peer);
        let peer = self.peers.get_mut(&item.broker).or(fenced);
        let (Some(broker), Some(peer)) = (image.broker(item.broker), peer) else {
            return Ok(ErrorCode::None.code());
        };
        let topic = AlterReplicaLogDirTopic {
            name: item.partition.topic.to_string(),
            partitions: vec![item.partition.partition],
            ..AlterReplicaLogDirTopic::default()
        };
        let directory = AlterReplicaLogDir {
            path: item.directory.clone(),
            topics: vec![topic],
            ..AlterReplicaLogDir::default()
        };
        let request = AlterReplicaLogDirsRequest { dirs: vec![directory], ..Default::default() };
        let response = peer.call(self.access, broker, &request).await?;
        let mut results = response.results.iter().flat_map(|topic| &topic.partitions);
        let result = results.next().ok_or(BrokerError::EmptyResponse)?;
        Ok(result.error_code)
    }
}

impl FencedPeer {
    async fn measure_directories(
        &mut self,
        access: &BrokerAccess,
        broker: &BrokerImage,
        now: MonotonicTime,
    ) {
        if now < self.retry_at {
            return;
        }
        match timeout(FENCED_TIMEOUT, self.peer.read_directories(access, broker)).await {
            Ok(Ok(directories)) => self.peer.directories = directories,
            _ => {
                *self = Self { peer: Peer::default(), retry_at: now.saturating_add(FENCED_BACKOFF) }
            }
        }
    }
}

impl Peer {
    async fn read_directories(
        &mut self,
        access: &BrokerAccess,
        broker: &BrokerImage,
    ) -> Result<Arc<[Directory]>, BrokerError> {
        let request = DescribeLogDirsRequest { topics: None, ..DescribeLogDirsRequest::default() };
        let response = self.call(access, broker, &request).await?;
        check(response.error_code)?;
        let online = response.results.into_iter().filter(|result| check(result.error_code).is_ok());
        Ok(online.map(directory).collect())
    }

    async fn measure_directories(&mut self, access: &BrokerAccess, broker: &BrokerImage) {
        match self.read_directories(access, broker).await {
            Ok(directories) => {
                self.directories = directories;
                self.error = None;
            }
            Err(error) => {
                let error = error.to_string();
                if self.error.is_none() {
                    let broker = broker.id.0;
                    tracing::warn!(broker, error, "the balancer cannot read a broker's log sizes");
                }
                self.error = Some(error);
            }
        }
    }

    /// Returns the traffic of the partitions in `topics`. Apache Kafka's brokers do not report it.
    async fn traffic(
        &mut self,
        access: &BrokerAccess,
        broker: &BrokerImage,
        topics: Vec<ListOffsetsTopic>,
    ) -> Option<Traffic> {
        let request = ListOffsetsRequest {
            replica_id: -1,
            topics,
            unknown_tagged_fields: vec![Rates::question()],
            ..ListOffsetsRequest::default()
        };
        let mut traffic = Vec::new();
        for topic in self.call(access, broker, &request).await.ok()?.topics {
            let name: Arc<str> = topic.name.into();
            for partition in topic.partitions {
                let rates = Rates::find(&partition.unknown_tagged_fields).ok()??;
                let key = TopicPartition::new(Arc::clone(&name), partition.partition_index);
                traffic.push((key, rates.bytes_in));
            }
        }
        Some(traffic)
    }

    async fn call<R: Request>(
        &mut self,
        access: &BrokerAccess,
        broker: &BrokerImage,
        request: &R,
    ) -> Result<R::Response, BrokerError> {
        let (addresses, is_certain) = access.addresses(broker)?;
        let known = self
            .connection
            .take()
            .filter(|known| addresses.iter().any(|address| known.is_reusable_for(address)));
        let connection = match known {
            Some(connection) => connection,
            None => {
                let opened = access.connect(broker.id, &addresses).await;
                self.is_unreachable = is_certain && opened.is_err();
                opened?
            }
        };
        let exchange = async {
            let version = connection.newest_version::<R>(&(0..=i16::MAX))?;
            let response = connection.call(request, version, TIMEOUT).await?;
            Ok::<_, ottla_connection::Error>(response)
        };
        let response = exchange.await?;
        self.connection = Some(connection);
        Ok(response)
    }
}

impl Measurements {
    /// Adds the measurements to a snapshot. Returns whether they include the traffic.
    pub fn add_to(self, cluster: &mut Cluster) -> bool {
        for broker in &mut cluster.brokers {
            if let Some(directories) = self.directories.get(&broker.id) {
                broker.directories = directories.to_vec();
            }
            if let Some(is_faulty) = self.failures.get(&broker.id) {
                broker.has_stale_sizes = true;
                broker.is_faulty = *is_faulty;
            }
        }
        let Some(traffic) = self.traffic else { return false };
        let traffic: BTreeMap<TopicPartition, f64> = traffic.into_iter().flatten().collect();
        for partition in cluster.partitions_mut() {
            let bytes_in = traffic.get(&partition.key).filter(|bytes| bytes.is_finite());
            partition.bytes_in = bytes_in.map_or(0.0, |bytes| bytes.max(0.0));
        }
        true
    }
}

/// Returns the partitions that each broker leads.
fn traffic_queries(image: &MetadataImage) -> BTreeMap<NodeId, Vec<ListOffsetsTopic>> {
    let mut queries: BTreeMap<NodeId, Vec<ListOffsetsTopic>> = BTreeMap::new();
    for topic in image.topics.iter() {
        for (index, partition) in &topic.partitions {
            let query = ListOffsetsPartition {
                partition_index: *index,
                current_leader_epoch: -1,
                timestamp: LATEST,
                ..ListOffsetsPartition::default()
            };
            let topics = queries.entry(partition.leader).or_default();
            match topics.last_mut().filter(|last| *last.name == *topic.name) {
                Some(last) => last.partitions.push(query),
                None => topics.push(ListOffsetsTopic {
                    name: topic.name.to_string(),
                    partitions: vec![query],
                    ..ListOffsetsTopic::default()
                }),
            }
        }
    }
    queries
}

fn directory(result: DescribeLogDirsResult) -> Directory {
    let mut directory = Directory {
        path: result.log_dir,
        is_cordoned: result.is_cordoned,
        ..Directory::with_volume(result.total_bytes, result.usable_bytes)
    };
    for topic in result.topics {
        let name: Arc<str> = topic.name.into();
        for log in topic.partitions {
            let key = TopicPartition::new(Arc::clone(&name), log.partition_index);
            directory.add_log(key, log.partition_size, log.is_future_key);
        }
    }
    directory
}

fn check(code: i16) -> Result<(), BrokerError> {
    match ErrorCode::from_code(code) {
        ErrorCode::None => Ok(()),
        code => Err(BrokerError::Rejected(code)),
    }
}
