//! Compares the brokers' views of the cluster.
//!
//! A broker that is cut off keeps answering from old metadata, in which everything is healthy. Each
//! broker reports the offset of its metadata in ApiVersions. Brokers are briefly behind each other
//! all the time, so a broker is *stale* only if it does not reach the newest offset within
//! [`CATCH_UP_TIMEOUT`], and also describes the cluster differently.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::{join, join_all};
use ottla_client::admin::DescribeClusterOptions;
use ottla_client::cluster::{MetadataImage, Node, Topics};
use ottla_client::wire::Message;
use ottla_client::wire::api::Request;
use ottla_client::wire::messages::{ApiVersionsRequest, MetadataRequest, MetadataResponse};
use ottla_client::{Admin, ClientConfig, Cluster, Target};
use tokio::time::{Instant, sleep, timeout};

use super::facts::StaleView;
use crate::timeouts::with_timeout;

const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);
const CATCH_UP_INTERVAL: Duration = Duration::from_millis(100);

/// A bootstrap server may be gone permanently, and would then delay every report by this much.
const BOOTSTRAP_TIMEOUT: Duration = Duration::from_secs(1);

/// Brokers that disagree about the cluster.
pub(super) struct Disagreement {
    pub(super) stale: Vec<StaleView>,
    /// The addresses of the brokers with current metadata.
    pub(super) current: Vec<String>,
}

/// A broker to ask, over a separate connection. A broker that is cut off holds some requests, which
/// would block all later ones on a shared connection.
struct Source {
    node: Node,
    cluster: Cluster,
}

/// Asks every registered broker, and returns `None` if those that respond agree.
pub(super) async fn compare(admin: &Admin, image: &MetadataImage) -> Option<Disagreement> {
    let sources = sources(admin, image).await;
    if sources.len() < 2 {
        return None;
    }
    let mut requests = Vec::new();
    for source in &sources {
        requests.push(source.first_offset(image));
    }
    let offsets = join_all(requests).await;
    let responding: Vec<(&Source, i64)> = sources
        .iter()
        .zip(offsets)
        .filter_map(|(source, offset)| Some((source, offset?)))
        .collect();
    let &(newest, target) = responding.iter().max_by_key(|(_, offset)| *offset)?;
    let mut checks = Vec::new();
    for &(source, offset) in &responding {
        checks.push(async move {
            if offset >= target || source.reaches(target).await {
                return None;
            }
            let (own, current) = join(source.metadata(), newest.metadata()).await;
            difference(source.node.id, &own?, newest.node.id, &current?)
        });
    }
    let stale: Vec<StaleView> = join_all(checks).await.into_iter().flatten().collect();
    let nodes = responding.iter().map(|(source, _)| &source.node);
    let current = nodes.filter(|node| stale.iter().all(|view| view.broker != node.id));
    let current = current.map(Node::address).collect();
    (!stale.is_empty()).then_some(Disagreement { stale, current })
}

/// Returns the cluster IDs of the bootstrap servers that are not in the cluster of `image`. A node
/// that has formed a separate cluster looks healthy by itself.
pub(super) async fn other_clusters(
    admin: &Admin,
    image: &MetadataImage,
) -> BTreeMap<String, String> {
    let servers = &admin.cluster().config().bootstrap_servers;
    if servers.len() < 2 {
        return BTreeMap::new();
    }
    let mut requests = Vec::new();
    for address in servers {
        requests.push(async move {
            let cluster = client_for(admin, vec![address.clone()])?;
            let found = timeout(BOOTSTRAP_TIMEOUT, cluster.refresh_once(Topics::None)).await;
            let id = found.ok()?.ok()?.cluster_id.clone()?;
            (Some(&id) != image.cluster_id.as_ref()).then(|| (address.clone(), id))
        });
    }
    join_all(requests).await.into_iter().flatten().collect()
}

/// Returns a client with the settings of `admin` that bootstraps from `addresses`.
pub(super) fn client_for(admin: &Admin, addresses: Vec<String>) -> Option<Cluster> {
    let config = admin.cluster().config().clone();
    Cluster::new(ClientConfig { bootstrap_servers: addresses, ..config }).ok()
}

async fn sources(admin: &Admin, image: &MetadataImage) -> Vec<Source> {
    // A fenced broker is not in the metadata, but may still be serving its clients.
    let options = DescribeClusterOptions { include_fenced_brokers: true };
    let registered = with_timeout("DescribeCluster", admin.describe_cluster(options)).await;
    let registered = registered.into_iter().flat_map(|cluster| cluster.nodes);
    let fenced =
        registered.map(|known| known.node).filter(|node| !image.nodes.contains_key(&node.id));
    let source =
        |node: Node| Some(Source { cluster: client_for(admin, vec![node.address()])?, node });
    image.nodes.values().cloned().chain(fenced).filter_map(source).collect()
}

impl Source {
    /// Returns the offset of the broker's metadata, unless its address now leads to another cluster.
    async fn first_offset(&self, image: &MetadataImage) -> Option<i64> {
        let request = MetadataRequest { topics: Some(Vec::new()), ..Default::default() };
        if self.call(&request).await?.cluster_id != image.cluster_id {
            return None;
        }
        self.offset().await
    }

    async fn offset(&self) -> Option<i64> {
        let request = ApiVersionsRequest {
            client_software_name: "ottla".to_owned(),
            client_software_version: env!("CARGO_PKG_VERSION").to_owned(),
            ..ApiVersionsRequest::default()
        };
        Some(self.call(&request).await?.finalized_features_epoch).filter(|offset| *offset >= 0)
    }

    /// Returns true if the broker's metadata reaches `target` in time.
    async fn reaches(&self, target: i64) -> bool {
        let deadline = Instant::now() + CATCH_UP_TIMEOUT;
        while Instant::now() < deadline {
            sleep(CATCH_UP_INTERVAL).await;
            if self.offset().await >= Some(target) {
                return true;
            }
        }
        false
    }

    async fn metadata(&self) -> Option<MetadataResponse> {
        self.call(&MetadataRequest { topics: None, ..MetadataRequest::default() }).await
    }

    /// Sends one request. Other checks report a broker that does not respond.
    async fn call<R: Request>(&self, request: &R) -> Option<R::Response> {
        let versions = <R as Message>::VERSIONS;
        let build = |_: i16| R::clone(request);
        let attempt = self.cluster.attempt(&Target::Any, &versions, &build, None);
        let (response, _) = with_timeout(R::API_KEY.name(), attempt).await.ok()?;
        Some(response)
    }
}

/// Compares a broker's metadata with the newest metadata. Returns `None` if they are equivalent.
fn difference(
    broker: i32,
    own: &MetadataResponse,
    newest_broker: i32,
    newest: &MetadataResponse,
) -> Option<StaleView> {
    let active = |response: &MetadataResponse| -> BTreeSet<i32> {
        response.brokers.iter().map(|broker| broker.node_id).collect()
    };
    let own_states = partition_states(own);
    let newest_states = partition_states(newest);
    let all: BTreeSet<_> = own_states.keys().chain(newest_states.keys()).collect();
    let view = StaleView {
        broker,
        newest_broker,
        brokers: active(own).symmetric_difference(&active(newest)).count(),
        partitions: all
            .into_iter()
            .filter(|key| own_states.get(*key) != newest_states.get(*key))
            .count(),
    };
    (view.brokers + view.partitions > 0).then_some(view)
}

/// Returns each partition's leader epoch and ISR, by topic name and index.
fn partition_states(response: &MetadataResponse) -> BTreeMap<(&str, i32), (i32, &[i32])> {
    let mut states = BTreeMap::new();
    for topic in &response.topics {
        for partition in &topic.partitions {
            let key = (topic.name.as_deref().unwrap_or_default(), partition.partition_index);
            states.insert(key, (partition.leader_epoch, partition.isr_nodes.as_slice()));
        }
    }
    states
}

#[cfg(test)]
mod tests {
    use ottla_client::wire::messages::metadata_response::{
        MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
    };

    use super::*;

    /// Metadata with one partition, whose ISR has all of `brokers`.
    fn response(brokers: &[i32]) -> MetadataResponse {
        let broker = |id: &i32| MetadataResponseBroker { node_id: *id, ..Default::default() };
        let partition =
            MetadataResponsePartition { isr_nodes: brokers.to_vec(), ..Default::default() };
        MetadataResponse {
            brokers: brokers.iter().map(broker).collect(),
            topics: vec![MetadataResponseTopic {
                partitions: vec![partition],
                ..Default::default()
            }],
            ..MetadataResponse::default()
        }
    }

    #[test]
    fn older_metadata_is_stale_only_if_it_describes_the_cluster_differently() {
        let newest = response(&[1, 2]);
        assert_eq!(difference(3, &newest, 1, &newest), None);
        let expected = StaleView { broker: 3, newest_broker: 1, brokers: 1, partitions: 1 };
        assert_eq!(difference(3, &response(&[1, 2, 3]), 1, &newest), Some(expected));
    }
}
