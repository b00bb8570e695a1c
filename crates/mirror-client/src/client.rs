//! Sends requests to the destination's brokers.
//!
//! Each request carries the highest metadata offset in any earlier reply, so that no broker responds
//! from an older state than the client has already seen.

use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use ottla_client_core::cluster::Topics;
use ottla_client_core::{Cluster, Target};
use ottla_mirror::Tagged as _;
use ottla_mirror::protocol::{Call, Finding, Part, Reply, Request, Response};
use ottla_wire::messages::DescribeClusterRequest;
use ottla_wire::{ErrorCode, Message};
use tokio::time::{Instant, sleep, timeout};

use crate::Error;

/// The pause before a request is repeated.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The timeout for a request that a broker answers from memory, or whose result is optional.
pub(crate) const SHORT_TIMEOUT: Duration = Duration::from_secs(3);
/// The timeout for a request that makes a broker send many requests to the source.
pub(crate) const LONG_TIMEOUT: Duration = Duration::from_mins(5);
/// The time for connecting, in addition to a request's timeout.
const CONNECT_ALLOWANCE: Duration = Duration::from_secs(1);

/// A client for the mirrors of one destination cluster.
///
/// Changes are retried, and their completion is awaited, for `default.api.timeout.ms` each.
#[derive(Debug)]
pub struct MirrorClient {
    pub(crate) cluster: Cluster,
    min_offset: AtomicI64,
}

/// One broker's successful response.
pub(crate) struct BrokerResponse {
    pub broker: i32,
    /// The offset up to which the broker has read the metadata log.
    pub offset: i64,
    pub response: Response,
}

impl MirrorClient {
    /// Creates a client.
    #[must_use]
    pub fn new(cluster: Cluster) -> Self {
        Self { cluster, min_offset: AtomicI64::new(-1) }
    }

    /// Makes a change, and gives all brokers a moment to learn of it.
    pub(crate) async fn change(&self, request: &Request) -> Result<Response, Error> {
        let deadline = self.deadline();
        loop {
            match self.call_any(request, self.cluster.config().request_timeout).await {
                Ok(response) => {
                    // The change has succeeded even if a broker is down.
                    let _ = timeout(SHORT_TIMEOUT, self.list()).await;
                    return Ok(response);
                }
                Err(error) if error.is_retriable() && Instant::now() < deadline => {}
                Err(error) => return Err(error),
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Sends a request about `part` to the brokers that handle this part. All of them must respond.
    pub(crate) async fn call_for_part(
        &self,
        part: Part,
        request: &Request,
    ) -> Result<Vec<Finding>, Error> {
        if part != Part::Groups {
            return findings(self.call_any(request, LONG_TIMEOUT).await?);
        }
        let coordinators = self.coordinators().await?;
        let mut all = Vec::new();
        for result in self.call_all(request, LONG_TIMEOUT).await? {
            all.extend(findings(result?.response)?);
        }
        // No broker may have handled a group whose coordinator is offline or has just moved.
        let is_offline = coordinators.iter().any(|(leader, _)| leader.is_none());
        if is_offline || self.coordinators().await? != coordinators {
            return Err(Error::Unavailable("A group coordinator is offline or moving.".to_owned()));
        }
        Ok(all)
    }

    /// Sends a request to a random broker, so that retries get past an isolated broker.
    pub(crate) async fn call_any(
        &self,
        request: &Request,
        limit: Duration,
    ) -> Result<Response, Error> {
        let brokers = self.brokers().await?;
        let index = self.cluster.random().below(brokers.len() as u64);
        let index = usize::try_from(index).expect("the index is below a length");
        Ok(self.call(brokers[index], request, limit).await?.response)
    }

    /// Sends a request to all brokers in parallel. Returns at least one result.
    pub(crate) async fn call_all(
        &self,
        request: &Request,
        limit: Duration,
    ) -> Result<Vec<Result<BrokerResponse, Error>>, Error> {
        let brokers = self.brokers().await?;
        Ok(join_all(brokers.into_iter().map(|broker| self.call(broker, request, limit))).await)
    }

    /// Sends a request to a broker, without retrying.
    pub(crate) async fn call(
        &self,
        broker: i32,
        request: &Request,
        limit: Duration,
    ) -> Result<BrokerResponse, Error> {
        let min_offset = self.min_offset.load(Ordering::Relaxed);
        let call = Call { min_offset, request: request.clone() };
        let build = |_| DescribeClusterRequest {
            unknown_tagged_fields: vec![call.field()],
            ..DescribeClusterRequest::default()
        };
        let target = Target::Node(broker);
        let versions = <DescribeClusterRequest as Message>::VERSIONS;
        let attempt = self.cluster.attempt(&target, &versions, &build, Some(limit));
        let response = match timeout(limit + CONNECT_ALLOWANCE, attempt).await {
            Ok(Ok((response, _))) => response,
            Ok(Err(error)) if error.code() == Some(ErrorCode::UnsupportedVersion) => {
                return Err(Error::Unsupported);
            }
            Ok(Err(error)) => return Err(error.into()),
            Err(_) => return Err(Error::Unavailable(format!("Broker {broker} did not respond."))),
        };
        let reply = Reply::find(&response.unknown_tagged_fields).ok_or(Error::Unsupported)?;
        let reply = reply.map_err(Error::Rejected)?;
        self.min_offset.fetch_max(reply.offset, Ordering::Relaxed);
        Ok(BrokerResponse { broker, offset: reply.offset, response: reply.result? })
    }

    /// Returns the deadline for a step that begins now.
    pub(crate) fn deadline(&self) -> Instant {
        Instant::now() + self.cluster.config().api_timeout
    }

    /// Returns the active brokers. There is at least one.
    async fn brokers(&self) -> Result<Vec<i32>, Error> {
        let image = self.cluster.refresh(Topics::None).await?;
        if image.nodes.is_empty() {
            return Err(Error::Unavailable("The cluster has no active broker.".to_owned()));
        }
        Ok(image.nodes.keys().copied().collect())
    }

    /// Returns the leader and leader epoch of each partition of the offsets topic, if it is visible.
    async fn coordinators(&self) -> Result<Vec<(Option<i32>, i32)>, Error> {
        const TOPIC: &str = "__consumer_offsets";
        let image = self.cluster.metadata_from_several(&[TOPIC]).await?;
        let partitions = image.topic(TOPIC).into_iter().flat_map(|topic| &topic.partitions);
        Ok(partitions.map(|partition| (partition.leader, partition.leader_epoch)).collect())
    }
}

pub(crate) fn findings(response: Response) -> Result<Vec<Finding>, Error> {
    match response {
        Response::Findings(findings) => Ok(findings),
        _ => Err(Error::unexpected_response()),
    }
}
