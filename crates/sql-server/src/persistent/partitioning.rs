//! Detects that a query from an earlier release misses matches because its join is not
//! co-partitioned.
//!
//! The plan lists the topics that such a join reads. The join is correct if they have a single
//! partition, so the result depends on the current partition counts.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::OnceLock;
use std::time::Duration;

use ottla_client::{Admin, Error};
use ottla_sql::Engine;

use super::placement::PlacementCheck;

/// Interval between checks. A topic may be recreated with more partitions.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);
const RETRY_BACKOFF: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(crate) struct PartitioningCheck {
    /// The source topics of joins whose sides are not co-partitioned.
    topics: Vec<String>,
    /// The session properties for the query's statement, which a repair must set again.
    pub properties: BTreeMap<String, String>,
    failed_topic: OnceLock<String>,
    /// Checks the joins that are co-partitioned only if the producers cooperate.
    pub placement: PlacementCheck,
}

impl PartitioningCheck {
    pub fn new(engine: &Engine, query: &str, properties: &BTreeMap<String, String>) -> Self {
        Self {
            topics: engine.mispartitioned_topics(query).to_vec(),
            placement: PlacementCheck::new(engine.join_inputs(query)),
            properties: properties.clone(),
            failed_topic: OnceLock::new(),
        }
    }

    /// Returns a multi-partition topic in which the query misses matches.
    pub fn failed_topic(&self) -> Option<&str> {
        self.failed_topic.get().map(String::as_str)
    }

    /// Checks the topics for as long as the query runs.
    pub async fn watch(&self, admin: &Admin, query: &str) -> Infallible {
        while !self.topics.is_empty() {
            match self.topic_with_several_partitions(admin).await {
                Ok(Some(topic)) => {
                    tracing::error!(
                        query,
                        topic,
                        "query misses matches because its join is not co-partitioned; SHOW QUERIES tells how to repair it"
                    );
                    self.failed_topic.get_or_init(|| topic.clone());
                    break;
                }
                Ok(None) => tokio::time::sleep(CHECK_INTERVAL).await,
                Err(error) => {
                    tracing::warn!(query, %error, "cannot check the partitions of a query's join, will retry");
                    tokio::time::sleep(RETRY_BACKOFF).await;
                }
            }
        }
        std::future::pending().await
    }

    async fn topic_with_several_partitions(&self, admin: &Admin) -> Result<Option<&String>, Error> {
        let image = admin.cluster().metadata_of_all().await?;
        let has_several =
            |name: &&String| image.topic(name).is_some_and(|topic| topic.partitions.len() > 1);
        Ok(self.topics.iter().find(has_several))
    }
}
