//! Finds out whether a view's sources have lost records.

use ottla_client::{Error, ErrorCode, TopicPartition, Uuid};
use ottla_sql::parser::syntax::SourceKind;

use super::progress::StoredProgress;
use super::{RunningView, offsets};
use crate::select::is_intact;
use crate::server::Server;

const CLEANUP_POLICY: &str = "cleanup.policy";
const TOMBSTONE_RETENTION: &str = "delete.retention.ms";

/// Returns the reason if compaction may have removed a tombstone that the view has not read.
///
/// A tombstone stays for `delete.retention.ms`. It can therefore be gone only if the view's last
/// commit before `started_at` is older than that, and if records after that commit are missing.
pub(super) async fn missed_tombstones(
    server: &Server,
    view: &RunningView,
    started_at: i64,
) -> Result<Option<String>, Error> {
    let tables = table_topics(server, view);
    if tables.is_empty() {
        return Ok(None);
    }
    let stored = StoredProgress::read(server, view, started_at).await?;
    for topic in tables {
        let commits: Vec<_> =
            stored.commits.iter().filter(|(key, _)| *key.topic == topic).collect();
        if commits.is_empty() {
            continue;
        }
        let Some(retention_ms) = tombstone_retention_ms(server, &topic).await? else { continue };
        let existing = offsets::partitions(&server.admin, &[&topic]).await?;
        let starts = offsets::starts(&server.admin, &existing).await?;
        let ends = offsets::stable_ends(&server.admin, &existing).await?;
        for (partition, commit) in commits {
            let Some((start, end)) = starts.get(partition).zip(ends.get(partition)) else {
                continue;
            };
            // The query itself reports the records before the log start offset.
            let unread = commit.offset.max(*start)..*end;
            if started_at - commit.time_ms > retention_ms
                && !is_intact(server.admin.cluster(), partition, unread).await?
            {
                return Ok(Some(format!(
                    "Partition {} of topic {topic} was compacted while the view did not read it for \
                     longer than {TOMBSTONE_RETENTION} ({retention_ms} ms), so deleted rows may remain.",
                    partition.partition
                )));
            }
        }
    }
    Ok(None)
}

/// Returns the topics that a view reads as tables.
fn table_topics(server: &Server, view: &RunningView) -> Vec<String> {
    let metastore = server.metastore();
    let engine = &metastore.engine;
    let sources = &engine.catalog.sources;
    let reads = engine.running.get(&view.query.query.id).into_iter().flat_map(|query| &query.reads);
    let definition = sources.get(&view.name).and_then(|source| source.view.as_ref());
    let inferred = definition.into_iter().flat_map(|definition| &definition.inferred);
    let all = reads.filter_map(|name| sources.get(name)).chain(inferred);
    let tables = all.filter(|source| source.kind == SourceKind::Table);
    tables.map(|table| table.format.topic.clone()).collect()
}

/// Returns `None` if the topic is not compacted, or if the server may not describe its settings.
async fn tombstone_retention_ms(server: &Server, topic: &str) -> Result<Option<i64>, Error> {
    let keys = [CLEANUP_POLICY, TOMBSTONE_RETENTION];
    let configs = match ottla_state_topic::configs(&server.admin, topic, &keys).await {
        Err(error) if error.code() == Some(ErrorCode::TopicAuthorizationFailed) => return Ok(None),
        configs => configs?,
    };
    let is_compacted = configs.get(CLEANUP_POLICY).is_some_and(|policy| policy.contains("compact"));
    Ok(configs.get(TOMBSTONE_RETENTION).filter(|_| is_compacted).and_then(|ms| ms.parse().ok()))
}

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
        let Some((topic_id, offsets)) = stored.first_starts.get(&*partition.topic) else {
            return false;
        };
        let first = usize::try_from(partition.partition).ok().and_then(|index| offsets.get(index));
        let ids = [*topic_id, image.topic_id(&partition.topic)];
        let is_recreated = ids[0] != ids[1] && !ids.contains(&Uuid::ZERO);
        is_recreated || start > first.copied().unwrap_or(0)
    };
    let lost = starts.iter().find(|(partition, start)| has_lost(partition, **start));
    Ok(lost.map(|(partition, _)| partition.topic.to_string()))
}
