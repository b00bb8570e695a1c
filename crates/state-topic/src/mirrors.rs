//! Asks the brokers whether a cluster mirror writes a state topic. This needs only Describe on the
//! topic, and a cluster without mirrors ignores the question.

use std::collections::BTreeMap;
use std::fmt;

use futures_core::future::BoxFuture;
use ottla_client::wire::messages::DescribeClusterRequest;
use ottla_client::{ApiError, Cluster, Error, ErrorCode, Target};
use ottla_mirror::Tagged as _;
use ottla_mirror::command::Lineage;
use ottla_mirror::protocol::{Call, Reply, Request, RequestError, Response};

/// A topic that a mirror still writes.
///
/// The queries or connectors in such a topic still run on the source, so a service must not start
/// them here. They would repeat the source's work and could not store their state, and their group
/// members would keep the mirror from copying their offsets.
#[derive(Debug)]
pub struct Mirrored {
    topic: String,
    mirror: String,
}

impl Mirrored {
    /// Returns the steps after which the service can start.
    #[must_use]
    pub fn hint(&self) -> String {
        format!(
            "stop this service on the source, then run ottla cluster-mirrors with --promote or \
             --stop, and --mirror {} --topics {}",
            self.mirror, self.topic
        )
    }
}

impl fmt::Display for Mirrored {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "the mirror '{}' still copies the topic {}", self.mirror, self.topic)
    }
}

/// Returns the mirror that writes the topic, if there is one.
///
/// # Errors
/// Fails if the cluster is unreachable, or denies access to the topic.
pub fn find_mirror<'a>(
    cluster: &'a Cluster,
    topic: &'a str,
) -> BoxFuture<'a, Result<Option<Mirrored>, Error>> {
    Box::pin(async move {
        let writer = lineage(cluster, topic).await?.and_then(|lineage| lineage.writer);
        Ok(writer.map(|mirror| Mirrored { topic: topic.to_owned(), mirror }))
    })
}

/// Returns false if the cluster confirms that no mirror has ever written to the topic.
pub fn may_have_been_mirrored<'a>(cluster: &'a Cluster, topic: &'a str) -> BoxFuture<'a, bool> {
    Box::pin(async move { !matches!(lineage(cluster, topic).await, Ok(None)) })
}

async fn lineage(cluster: &Cluster, topic: &str) -> Result<Option<Lineage>, Error> {
    Ok(lineages(cluster, vec![topic.to_owned()]).await?.remove(topic))
}

/// Returns the lineage of those topics that are or were mirrored.
///
/// # Errors
/// Fails if the cluster is unreachable, or denies access to a topic.
pub fn lineages(
    cluster: &Cluster,
    topics: Vec<String>,
) -> BoxFuture<'_, Result<BTreeMap<String, Lineage>, Error>> {
    Box::pin(ask(cluster, topics))
}

async fn ask(cluster: &Cluster, topics: Vec<String>) -> Result<BTreeMap<String, Lineage>, Error> {
    let topic = topics.join(", ");
    let request = Request::Lineage { topics };
    let request = DescribeClusterRequest {
        unknown_tagged_fields: vec![Call { min_offset: -1, request }.field()],
        ..DescribeClusterRequest::default()
    };
    let mut retry = cluster.retry("DescribeCluster");
    loop {
        let response = match cluster.send(&Target::Any, &request).await {
            Err(error) if error.code() == Some(ErrorCode::UnsupportedVersion) => {
                return Ok(BTreeMap::new());
            }
            response => response?,
        };
        let Some(reply) = Reply::find(&response.unknown_tagged_fields) else {
            return Ok(BTreeMap::new());
        };
        let (code, message) = match reply.map(|reply| reply.result) {
            Ok(Ok(Response::Lineage(topics))) => return Ok(topics),
            Ok(Err(RequestError::Unavailable(message))) => (ErrorCode::RequestTimedOut, message),
            Ok(Err(RequestError::Denied)) => (
                ErrorCode::TopicAuthorizationFailed,
                format!("Not authorized to access topics: [{topic}]"),
            ),
            _ => (
                ErrorCode::UnknownServerError,
                format!("The broker did not report whether {topic} is mirrored."),
            ),
        };
        retry.again(ApiError { code, message: Some(message) }.into()).await?;
    }
}
