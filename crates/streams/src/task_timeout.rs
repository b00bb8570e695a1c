//! Enforces `task.timeout.ms`, the time limit for retrying failed operations.
//!
//! An outage never terminates an application, however long it lasts. The timer only runs while all
//! brokers that the application needs are available.

use ottla_client::cluster::{MetadataImage, Topics};
use ottla_streams_core::{Error, ErrorKind, Result};
use tokio::time::Instant;

use crate::application::Application;
use crate::errors::streams_error;

/// Tracks how long a thread's operations have been failing.
#[derive(Default)]
pub(crate) struct TaskTimeout {
    /// Time of the first failure since the last progress or outage.
    failing_since: Option<Instant>,
}

impl TaskTimeout {
    /// Resets the timer after progress.
    pub fn clear(&mut self) {
        self.failing_since = None;
    }

    /// Returns `Ok` if the failed operation may be retried, or else the error that terminates the
    /// thread.
    pub async fn check(&mut self, error: Error, application: &Application) -> Result<()> {
        match error.kind() {
            ErrorKind::Timeout => {}
            // Host names that resolved earlier can stop resolving during an outage.
            ErrorKind::Config if application.has_joined() => {}
            _ => return Err(error),
        }
        if !is_cluster_available(application).await {
            self.failing_since = None;
            return Ok(());
        }
        let Some(since) = self.failing_since else {
            self.failing_since = Some(Instant::now());
            return Ok(());
        };
        let failing = since.elapsed();
        if failing < application.settings.task_timeout {
            return Ok(());
        }
        let message = format!(
            "No progress within {} ms although the brokers were available. Adjust \
             `task.timeout.ms` if needed.",
            failing.as_millis()
        );
        Err(streams_error(message).caused_by(error))
    }
}

/// Returns true if a broker responds and every partition that the application needs has a leader.
async fn is_cluster_available(application: &Application) -> bool {
    match application.admin.cluster().refresh_once(Topics::All).await {
        Ok(image) => application.used_topics().is_ok_and(|is_used| has_leaders(&image, is_used)),
        Err(_) => false,
    }
}

fn has_leaders(image: &MetadataImage, is_used: impl Fn(&str) -> bool) -> bool {
    // The leaders of the internal topics coordinate groups and transactions.
    let needed = image.topics.values().filter(|topic| topic.is_internal || is_used(&topic.name));
    let mut partitions = needed.flat_map(|topic| &topic.partitions);
    partitions.all(|partition| partition.leader.is_some_and(|id| image.nodes.contains_key(&id)))
}

#[cfg(test)]
mod tests {
    use ottla_client::Uuid;
    use ottla_client::cluster::{Node, PartitionMetadata, TopicMetadata};

    use super::*;

    #[test]
    fn cluster_is_available_once_all_needed_partitions_have_a_leader() {
        let image = |topic: &str, is_internal, leader| {
            let partitions = vec![PartitionMetadata { leader, ..PartitionMetadata::default() }];
            let name = topic.into();
            let topic_id = Uuid::ZERO;
            let topic = TopicMetadata { name, topic_id, is_internal, partitions };
            let mut image = MetadataImage::default();
            image.nodes.insert(1, Node { id: 1, ..Node::default() });
            image.topics.insert(topic.name.clone(), topic);
            image
        };
        // (topic, is internal, leader, is the cluster available)
        let cases = [
            ("in", false, Some(1), true),
            ("in", false, None, false),
            ("in", false, Some(2), false),
            ("other", false, None, true),
            ("__consumer_offsets", true, None, false),
        ];
        for (topic, is_internal, leader, is_cluster_available) in cases {
            let found = has_leaders(&image(topic, is_internal, leader), |used| used == "in");
            assert_eq!(found, is_cluster_available, "{topic} {leader:?}");
        }
    }
}
