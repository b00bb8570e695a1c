//! Finds out whether a view's sources have lost records that it has read.

use ottla_client::{Error, TopicPartition, Uuid};

use super::progress::StoredProgress;
use super::{RunningView, offsets};
use crate::server::Server;

/// Returns the first of `topics` that no longer has all the records that a view has read.
pub(crate) async fn lost_records(
    server: &Server,
    view: &RunningView,
    topics: &[String],
) -> Result<Option<String>, Error> {
    let stored = StoredProgress::read(server, view, i64::MAX).await?;
    let partitions = offsets::partitions(&server.admin, topics).await?;
    let starts = offsets::starts(&server.admin, &partitions).await?;
    let image = server.admin.cluster().metadata();
    let has_lost = |partition: &TopicPartition, start: i64| {
        let Some((topic_id, _)) = stored.first_starts.get(&*partition.topic) else {
            return false;
        };
        let ids = [*topic_id, image.topic_id(&partition.topic)];
        let is_recreated = ids[0] != ids[1] && !ids.contains(&Uuid::ZERO);
        is_recreated || start > stored.first_start(partition).unwrap_or(0)
    };
    let lost = starts.iter().find(|(partition, start)| has_lost(partition, **start));
    Ok(lost.map(|(partition, _)| partition.topic.to_string()))
}
