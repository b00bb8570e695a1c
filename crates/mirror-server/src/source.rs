//! The connection to a mirror's source cluster.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::try_join_all;
use ottla_client_core::admin::Admin;
use ottla_client_core::config::{Configured, Warning};
use ottla_client_core::connection::{Connecting, Connection, Network, Resolving};
use ottla_client_core::{ClientConfig, Cluster, Error, ErrorKind, Target};
use ottla_config_providers::ConfigProviders;
use ottla_connection::ConnectionOptions;
use ottla_mirror::Tagged;
use ottla_mirror::config::{KEYS, Properties};
use ottla_mirror::protocol::{self, Call, Reply, RequestError, Response};
use ottla_mirror::state::{Mirror, Stored};
use ottla_wire::api::Request;
use ottla_wire::messages::metadata_request::MetadataRequestTopic;
use ottla_wire::messages::metadata_response::MetadataResponseTopic;
use ottla_wire::messages::{DescribeClusterRequest, MetadataRequest, MetadataResponse};
use ottla_wire::{ApiKey, ErrorCode, Uuid};
use parking_lot::Mutex;

use crate::host::HostParts;

/// The first Metadata version that can ask for a topic without creating it.
const METADATA_VERSION_MIN: i16 = 4;

/// The longest throttle time that is honored.
const THROTTLE_MAX: Duration = Duration::from_mins(1);

/// Client settings whose defaults differ for a mirror. The operating system sizes the socket buffer,
/// which matters between regions, and a round gives up early because the next one retries.
const CLIENT_DEFAULTS: [(&str, &str); 2] =
    [("receive.buffer.bytes", "-1"), ("default.api.timeout.ms", "30000")];

/// Why a mirror cannot make progress.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum MirrorError {
    /// A cluster is unreachable or in transition, which is awaited without a limit.
    #[error("{0}")]
    Unavailable(String),
    /// Someone has to act.
    #[error("{0}")]
    Failed(String),
}

/// A source cluster.
pub(crate) struct Source {
    host: Arc<HostParts>,
    mirror: String,
    pub properties: Properties,
    client: Mutex<Option<Cluster>>,
}

/// The source's brokers and some of its topics.
pub(crate) struct SourceMetadata {
    pub cluster_id: String,
    /// The address of each broker.
    pub brokers: BTreeMap<i32, String>,
    pub topics: BTreeMap<String, MetadataResponseTopic>,
}

/// The leader of a source partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SourceLeader {
    pub node_id: i32,
    pub address: String,
    /// -1 if the source has no leader epochs.
    pub epoch: i32,
}

impl Source {
    pub fn new(host: Arc<HostParts>, mirror: &str, properties: Properties) -> Self {
        Self { host, mirror: mirror.to_owned(), properties, client: Mutex::default() }
    }

    /// Returns the settings with the current values of this node's config providers.
    pub fn resolved_properties(&self) -> Result<Properties, String> {
        let providers = ConfigProviders::new(self.host.broker.values().file())?;
        providers.resolve(&self.properties.0).map(Properties)
    }

    /// Builds a client from the current secrets and key files.
    pub fn new_client(&self) -> Result<(Cluster, Vec<Warning>), String> {
        let Properties(mut values) = self.resolved_properties()?;
        values.retain(|name, _| {
            !name.starts_with("ottla.schemas.") && KEYS.iter().all(|key| key.name != name)
        });
        let client_id = format!("mirror-{}-{}", self.mirror, self.host.node_id);
        for (name, value) in CLIENT_DEFAULTS.into_iter().chain([("client.id", client_id.as_str())])
        {
            values.entry(name.to_owned()).or_insert_with(|| value.to_owned());
        }
        let build = || -> Result<_, Error> {
            let Configured { config, warnings } = ClientConfig::from_properties(&values)?;
            let HostParts { clock, random, .. } = self.host.as_ref();
            let network = Arc::new(self.network());
            let client = Cluster::in_world(config, Arc::clone(clock), Arc::clone(random), network)?;
            Ok((client, warnings))
        };
        build().map_err(|error| {
            let mut message = describe(&error);
            // The "key" is the rest of a password with an unescaped quote.
            if message.contains("Value not specified for key") {
                return "An option in sasl.jaas.config has no value. Check its quotes.".to_owned();
            }
            // An error can quote a value, which must not reveal what a provider has returned.
            for (name, reference) in &self.properties.0 {
                if let Some(value) = values.get(name).filter(|value| !value.trim().is_empty()) {
                    message = message.replace(value.trim(), reference.trim());
                }
            }
            message
        })
    }

    /// Returns the shared client, which is for short requests.
    pub fn client(&self) -> Result<Cluster, MirrorError> {
        let mut client = self.client.lock();
        if let Some(client) = client.as_ref() {
            return Ok(client.clone());
        }
        let (new, _) = self.new_client().map_err(MirrorError::Unavailable)?;
        Ok(client.insert(new).clone())
    }

    /// Returns an admin client. It does not check the source's identity, so call [`Self::metadata`]
    /// before using its results.
    pub fn admin(&self) -> Result<Admin, MirrorError> {
        self.client().map(Admin::new)
    }

    /// Returns `request.timeout.ms`.
    pub fn timeout(&self) -> Result<Duration, MirrorError> {
        Ok(self.client()?.config().request_timeout)
    }

    /// Opens a dedicated connection to a broker, and checks that it belongs to the source.
    pub async fn connect(&self, address: &str) -> Result<Connection, MirrorError> {
        let opened = Connection::open(&self.network(), address, self.client()?.config()).await;
        let connection = opened.inspect_err(|error| self.on_error(error))?;
        self.metadata_from(&connection, Some(&[])).await?;
        Ok(connection)
    }

    /// Sends a request once, with the newest version that the broker supports.
    pub async fn call<R: Request>(
        &self,
        connection: &Connection,
        request: &R,
        version_min: i16,
    ) -> Result<R::Response, MirrorError> {
        let versions = version_min..=i16::MAX;
        let version = connection.versions().newest::<R>(connection.address(), &versions)?;
        Ok(connection.call(request, version, self.timeout()?).await?)
    }

    /// Asks about the source's own mirrors. Returns `None` if it has no such feature or denies access.
    pub async fn ask_about_mirrors(
        &self,
        request: protocol::Request,
    ) -> Result<Option<Response>, MirrorError> {
        let connection = self.client()?.connection(&Target::Any).await?;
        if !connection.versions().offers(ApiKey::DescribeCluster) {
            return Ok(None);
        }
        let unknown_tagged_fields = vec![Call { min_offset: -1, request }.field()];
        let request = DescribeClusterRequest { unknown_tagged_fields, ..Default::default() };
        let response = self.call(&connection, &request, 0).await?;
        let reply = Reply::find(&response.unknown_tagged_fields)
            .transpose()
            .map_err(MirrorError::Failed)?;
        match reply.map(|reply| reply.result) {
            None | Some(Err(RequestError::Denied)) => Ok(None),
            Some(result) => Ok(Some(result?)),
        }
    }

    /// Describes these topics, or all topics, and checks the source's cluster ID.
    pub async fn metadata(&self, topics: Option<&[&str]>) -> Result<SourceMetadata, MirrorError> {
        let connected = self.client()?.connection(&Target::Any).await;
        let connection = connected.inspect_err(|error| self.on_error(error))?;
        self.metadata_from(&connection, topics).await
    }

    /// Like [`Self::metadata`], but fails unless all brokers agree on the topics and their leaders. A
    /// broker that is cut off from its cluster still claims to lead its partitions.
    pub async fn agreed_metadata(
        &self,
        topics: Option<&[&str]>,
    ) -> Result<SourceMetadata, MirrorError> {
        let first = self.metadata(topics).await?;
        let ask = |node_id: i32| async move {
            self.metadata_from(&self.shared_connection(node_id).await?, topics).await
        };
        let requests: Vec<_> = first.brokers.keys().copied().map(ask).collect();
        let others = try_join_all(requests).await?;
        let leaders = first.leaders();
        if others.iter().any(|other| other.leaders() != leaders) {
            let message = "The source's brokers disagree about its partitions' leaders.";
            return Err(MirrorError::Unavailable(message.to_owned()));
        }
        Ok(first)
    }

    /// Returns the shared client's connection to a broker.
    pub async fn shared_connection(&self, node_id: i32) -> Result<Connection, MirrorError> {
        let client = self.client()?;
        let target = Target::Node(node_id);
        Ok(client.connection(&target).await.inspect_err(|error| {
            client.invalidate_on_error(&target, error);
            self.on_error(error);
        })?)
    }

    async fn metadata_from(
        &self,
        connection: &Connection,
        topics: Option<&[&str]>,
    ) -> Result<SourceMetadata, MirrorError> {
        let named = |name: &&str| MetadataRequestTopic {
            name: Some((*name).to_owned()),
            ..MetadataRequestTopic::default()
        };
        let request = MetadataRequest {
            topics: topics.map(|names| names.iter().map(named).collect()),
            allow_auto_topic_creation: false,
            ..MetadataRequest::default()
        };
        let found =
            SourceMetadata::new(self.call(connection, &request, METADATA_VERSION_MIN).await?);
        if found.brokers.is_empty() {
            return Err(MirrorError::Unavailable("The source has no active brokers.".to_owned()));
        }
        let mirror = Mirror::get(&self.host.image(), &self.mirror);
        match mirror.and_then(|mirror| mirror.source_cluster_id) {
            Some(expected) if expected != found.cluster_id => {
                self.reconnect();
                Err(MirrorError::Failed(format!(
                    "The broker at {} has the cluster ID {}, but the mirror's source is {expected}.",
                    connection.address(),
                    found.cluster_id
                )))
            }
            _ => Ok(found),
        }
    }

    /// Makes later requests use new connections.
    pub fn reconnect(&self) {
        *self.client.lock() = None;
    }

    /// Discards the client after a failed login, so that rotated secrets are read again.
    fn on_error(&self, error: &Error) {
        if error.kind() == ErrorKind::Authentication {
            self.reconnect();
        }
    }

    fn network(&self) -> NodeNetwork {
        NodeNetwork(Arc::clone(&self.host.network))
    }
}

impl SourceMetadata {
    fn new(response: MetadataResponse) -> Self {
        let brokers = response.brokers.into_iter().map(|broker| {
            let host =
                if broker.host.contains(':') { format!("[{}]", broker.host) } else { broker.host };
            (broker.node_id, format!("{host}:{}", broker.port))
        });
        let topics = response.topics.into_iter().filter_map(|mut topic| {
            topic.partitions.sort_by_key(|partition| partition.partition_index);
            Some((topic.name.clone()?, topic))
        });
        Self {
            cluster_id: response.cluster_id.unwrap_or_default(),
            brokers: brokers.collect(),
            topics: topics.collect(),
        }
    }

    /// Returns a topic, provided that it still has the ID that the mirror has recorded.
    pub fn topic(&self, name: &str, id: Uuid) -> Result<&MetadataResponseTopic, MirrorError> {
        let is_known = |topic: &&MetadataResponseTopic| {
            topic.error_code != ErrorCode::UnknownTopicOrPartition.code()
        };
        let topic = self.topics.get(name).filter(is_known).ok_or_else(|| {
            MirrorError::Failed(format!("Topic '{name}' no longer exists on the source."))
        })?;
        check(topic.error_code)?;
        if !id.is_zero() && !topic.topic_id.is_zero() && topic.topic_id != id {
            return Err(MirrorError::Failed(format!(
                "Topic '{name}' was recreated on the source: its topic ID is {} instead of {id}.",
                topic.topic_id
            )));
        }
        Ok(topic)
    }

    /// Returns the leader of a partition of such a topic.
    pub fn leader(&self, name: &str, id: Uuid, index: i32) -> Result<SourceLeader, MirrorError> {
        let partitions = &self.topic(name, id)?.partitions;
        let leader = || {
            let partition = partitions.get(usize::try_from(index).ok()?)?;
            let address = self.brokers.get(&partition.leader_id)?.clone();
            Some(SourceLeader {
                node_id: partition.leader_id,
                address,
                epoch: partition.leader_epoch,
            })
        };
        leader().ok_or_else(|| {
            MirrorError::Unavailable("The partition has no leader on the source.".to_owned())
        })
    }

    fn leaders(&self) -> Vec<(Uuid, i32, i32)> {
        let partitions = self.topics.values().flat_map(|topic| {
            topic.partitions.iter().map(|each| (topic.topic_id, each.leader_id, each.leader_epoch))
        });
        partitions.collect()
    }
}

/// Waits for as long as the source has throttled a connection (KIP-219).
pub(crate) async fn wait_out(throttle_time_ms: i32) {
    if let Ok(throttle_ms @ 1..) = throttle_time_ms.try_into() {
        tokio::time::sleep(Duration::from_millis(throttle_ms).min(THROTTLE_MAX)).await;
    }
}

/// Converts an error code in one of the source's responses.
pub(crate) fn check(error_code: i16) -> Result<(), MirrorError> {
    let code = ErrorCode::from_code(error_code);
    let message = || format!("The source responded with {}: {}", code.name(), code.message());
    match code {
        ErrorCode::None => Ok(()),
        ErrorCode::CorruptMessage => Err(MirrorError::Failed(message())),
        _ if code.is_retriable() => Err(MirrorError::Unavailable(message())),
        _ => Err(MirrorError::Failed(message())),
    }
}

impl From<Error> for MirrorError {
    fn from(error: Error) -> Self {
        let message = format!("A request to the source failed: {}", describe(&error));
        let may_pass = matches!(
            error.kind(),
            ErrorKind::Network | ErrorKind::Timeout | ErrorKind::Authentication
        );
        if may_pass || error.is_retriable() {
            Self::Unavailable(message)
        } else {
            Self::Failed(message)
        }
    }
}

impl From<RequestError> for MirrorError {
    fn from(error: RequestError) -> Self {
        match error {
            RequestError::Denied => Self::Failed("The request is not authorized.".to_owned()),
            RequestError::Rejected(message) => Self::Failed(message),
            RequestError::Unavailable(message) => Self::Unavailable(message),
        }
    }
}

impl From<MirrorError> for RequestError {
    fn from(error: MirrorError) -> Self {
        match error {
            MirrorError::Failed(message) => Self::Rejected(message),
            MirrorError::Unavailable(message) => Self::Unavailable(message),
        }
    }
}

/// Formats an error with its causes.
fn describe(error: &Error) -> String {
    let chain =
        std::iter::successors(Some(error as &dyn std::error::Error), |error| (*error).source());
    chain.map(ToString::to_string).collect::<Vec<_>>().join(": ")
}

/// Lets a client use the node's network.
struct NodeNetwork(Arc<dyn ottla_connection::Network>);

impl Network for NodeNetwork {
    fn connect<'a>(&'a self, address: &'a str, config: &'a ClientConfig) -> Connecting<'a> {
        let options = ConnectionOptions {
            send_buffer_bytes: u32::try_from(config.send_buffer).ok(),
            receive_buffer_bytes: u32::try_from(config.receive_buffer).ok(),
            ..ConnectionOptions::default()
        };
        Box::pin(async move { self.0.connect(address, &options).await })
    }

    fn resolve<'a>(&'a self, address: &'a str) -> Resolving<'a> {
        self.0.resolve(address)
    }
}
