//! Deletes the rows that a table's earlier query wrote and that its replacement does not write.
//!
//! The plan has the topic's end offsets from before the replacement. Once the query has caught up, a
//! key whose last record precedes those offsets is left over. Waiting only spares the other keys a
//! temporary deletion: the [`Ledger`] makes the result right whenever the query writes them.
//!
//! The deletion runs beside the query, outside its tasks.

mod ledger;

use std::convert::Infallible;
use std::time::Duration;

use ottla_client::{Admin, Error, ErrorCode, Producer, TopicPartition};
use ottla_sql::engine::{Leftovers, VIEW_QUERY_PREFIX};
use ottla_streams::State;

use super::QueryHandle;
use super::ranges::{self, Ranges, end_offsets};
use crate::views::offsets::Offsets;
use ledger::Ledger;

/// A file in the query's state directory that spares a restarted server from reading the topic again.
const DONE_FILE: &str = "leftovers-deleted";
const POLL_INTERVAL: Duration = Duration::from_millis(250);
const RETRY_BACKOFF: Duration = Duration::from_secs(10);
/// The number of times that a backlog is followed through the repartition topics. The limit is only
/// reached while new input keeps arriving.
const PASSES_MAX: usize = 16;
/// The number of corrections whose acknowledgments are awaited together.
const CORRECTIONS_PER_ROUND: usize = 10_000;

/// Describes the current records of a table's topic, whose earlier queries must have stopped.
pub(crate) async fn find_leftovers(admin: &Admin, topic: &str) -> Result<Leftovers, Error> {
    let topic_id = topic_id(admin, topic).await?;
    let end_offsets = end_offsets(admin, &[topic]).await?.into_values().collect();
    Ok(Leftovers { topic_id, end_offsets })
}

pub(crate) async fn topic_id(admin: &Admin, topic: &str) -> Result<String, Error> {
    let image = admin.cluster().metadata_from_several(&[topic]).await?;
    let found = image.topic(topic).ok_or(ErrorCode::UnknownTopicOrPartition)?;
    Ok(found.topic_id.to_string())
}

impl QueryHandle {
    /// Deletes a table's leftover rows, if it has any, and then never returns. A view deletes its
    /// leftover rows while it catches up.
    pub(super) async fn delete_table_leftovers(
        &self,
        admin: &Admin,
        producer: &Producer,
    ) -> Infallible {
        let done_file = self.state_directory().join(DONE_FILE);
        let is_view = self.query.id.starts_with(VIEW_QUERY_PREFIX);
        if self.leftovers.is_some() && !is_view && !done_file.exists() {
            let attempt = || async {
                self.wait_until_caught_up(admin).await?;
                self.delete_leftovers(admin, producer).await
            };
            while let Err(error) = attempt().await {
                tracing::warn!(query = %self.query.id, %error, "cannot delete the rows that the replaced query left, will retry");
                tokio::time::sleep(RETRY_BACKOFF).await;
            }
            if let Err(error) = std::fs::write(&done_file, "") {
                tracing::debug!(query = %self.query.id, %error, "cannot record that leftover rows were deleted");
            }
        }
        std::future::pending().await
    }

    /// Deletes the leftover rows that the query has not written again so far.
    pub async fn delete_leftovers(&self, admin: &Admin, producer: &Producer) -> Result<(), Error> {
        let (Some(leftovers), Some(config)) = (&self.leftovers, &self.consumer_config()) else {
            return Ok(());
        };
        let topic = &self.query.sink_topic[..];
        let starts = (0..).zip(&leftovers.end_offsets);
        let mut positions: Offsets =
            starts.map(|(index, offset)| (TopicPartition::new(topic, index), *offset)).collect();
        if topic_id(admin, topic).await? != leftovers.topic_id {
            // The earlier rows were deleted with their topic.
            return Ok(());
        }

        let mut ledger = Ledger::new(self.query.config.application_id());
        let earlier = positions.iter().map(|(partition, end)| (partition.clone(), 0..*end));
        ranges::read(config, earlier.collect(), |record| ledger.add_earlier(&record)).await?;
        let mut deleted = 0;
        while !ledger.is_empty() {
            let ends = end_offsets(admin, &[topic]).await?;
            let unread = |(partition, end): (&TopicPartition, &i64)| {
                (partition.clone(), positions.get(partition).copied().unwrap_or(0)..*end)
            };
            let unread = ends.iter().map(unread).collect();
            ranges::read(config, unread, |record| ledger.add_later(&record)).await?;
            positions = ends;

            let corrections: Vec<_> = ledger.corrections().take(CORRECTIONS_PER_ROUND).collect();
            if corrections.is_empty() {
                break;
            }
            let mut acknowledgments = Vec::new();
            for correction in corrections {
                let mut copied = None;
                if let Some(offset) = correction.copy_of {
                    let partition = TopicPartition::new(topic, correction.partition);
                    let range = Ranges::from([(partition, offset..offset + 1)]);
                    ranges::read(config, range, |record| copied = Some(record)).await?;
                } else {
                    deleted += 1;
                }
                acknowledgments
                    .push(producer.send(ledger.record(topic, correction, copied)).await?);
            }
            for acknowledgment in acknowledgments {
                acknowledgment.await?;
            }
        }
        tracing::info!(query = %self.query.id, deleted, "deleted the rows that the replaced query left");
        Ok(())
    }

    /// Waits until the query's group, on all servers, has committed the input that exists now and
    /// the records that this input causes in the repartition topics.
    async fn wait_until_caught_up(&self, admin: &Admin) -> Result<(), Error> {
        while self.streams().is_none_or(|streams| streams.state() != State::Running) {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        let subtopologies = self.query.topology.topics(&self.query.config).unwrap_or_default();
        let sources = subtopologies.iter().flat_map(|subtopology| &subtopology.sources);
        let topics: Vec<&str> = sources.map(|topic| &**topic).collect();
        let mut reached = Offsets::new();
        for _ in 0..PASSES_MAX {
            let ends = end_offsets(admin, &topics).await?;
            if ends == reached {
                break;
            }
            while !self.has_committed(admin, &ends).await? {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            reached = ends;
        }
        Ok(())
    }

    async fn has_committed(&self, admin: &Admin, ends: &Offsets) -> Result<bool, Error> {
        let offsets = admin.list_group_offsets(self.query.config.application_id(), None).await?;
        let offsets =
            offsets.into_iter().filter_map(|(key, offset)| Some((key, offset.ok()??.offset)));
        let committed: Offsets = offsets.collect();
        Ok(ends.iter().all(|(partition, end)| committed.get(partition).unwrap_or(&0) >= end))
    }
}
