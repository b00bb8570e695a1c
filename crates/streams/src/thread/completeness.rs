//! Confirms up to which wall-clock time the source partitions of batch stages have been read.
//!
//! A lag of 0 does not prove that. The consumer takes the end offset from its last fetch, which is
//! old while the leader is unavailable or another partition has buffered records. Under
//! `read_committed`, it also excludes everything after the start of an open transaction. The thread
//! therefore lists the high watermarks in the background. Once a task has reached such an offset,
//! it has read every record that existed when the request started.
//!
//! Such a record could also be in a new partition. Each request therefore refreshes the consumer's
//! metadata, so that the partition count that a stage sees is at least as recent as the confirmation.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::{FutureExt as _, TryFutureExt as _};
use ottla_client::TopicPartition;
use ottla_client::admin::OffsetSpec;
use ottla_client::cluster::Topics;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::worker::Worker;
use crate::errors::client_error;
use crate::topics;

/// Minimum time between the starts of two requests.
const REQUEST_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Default)]
pub(super) struct Completeness {
    partitions: BTreeMap<TopicPartition, PartitionState>,
    /// At most one request, which is canceled when the set is dropped.
    request: JoinSet<Vec<(TopicPartition, EndOffset)>>,
    requested_at: Option<Instant>,
}

#[derive(Clone, Copy)]
struct EndOffset {
    offset: i64,
    /// The wall-clock time at which the request started.
    time_ms: i64,
}

#[derive(Default)]
struct PartitionState {
    /// The end offset that the task has yet to reach.
    target: Option<EndOffset>,
    complete_at: Option<i64>,
}

impl Worker<'_> {
    /// Tells the stages that need it up to which time they have read their inputs.
    pub fn confirm_completeness(&mut self) {
        let mut tasks = self.shared.tasks.lock();
        let partitions = tasks.partitions_to_confirm();
        let time_ms = self.now();
        let completeness = &mut self.batch.completeness;
        if !partitions.iter().eq(completeness.partitions.keys()) {
            // The pending request may be waiting for a partition that no longer exists.
            *completeness = Completeness::default();
            let states = partitions.iter().map(|key| (key.clone(), PartitionState::default()));
            completeness.partitions = states.collect();
        }
        if let Some(Ok(end_offsets)) = completeness.request.try_join_next() {
            for (partition, end) in end_offsets {
                if let Some(state) = completeness.partitions.get_mut(&partition) {
                    state.on_end_offset(end);
                }
            }
        }
        for (partition, state) in &mut completeness.partitions {
            if let Some(Ok(position)) = self.consumer.position(partition).now_or_never() {
                state.on_position(tasks.next_batch_offset(partition).unwrap_or(position));
            }
            tasks.set_complete_at(partition, state.complete_at.unwrap_or(i64::MIN));
        }

        let is_due = completeness.requested_at.is_none_or(|at| at.elapsed() >= REQUEST_INTERVAL);
        if !is_due || partitions.is_empty() || !completeness.request.is_empty() {
            return;
        }
        completeness.requested_at = Some(Instant::now());
        let admin = self.application.admin.clone();
        let cluster = self.consumer.cluster().clone();
        let queries: Vec<_> = partitions.into_iter().map(|key| (key, OffsetSpec::Latest)).collect();
        let request = async move {
            let mut names: Vec<&str> = queries.iter().map(|(key, _)| &*key.topic).collect();
            names.dedup();
            let refresh = cluster.refresh(Topics::Named { names: &names, create: false });
            let refresh = refresh.map_err(|error| client_error(&error));
            let found = tokio::try_join!(topics::offsets(&admin, &queries), refresh);
            let offsets = found.map(|(offsets, _)| offsets);
            let offsets = offsets.unwrap_or_else(|error| {
                tracing::debug!(%error, "cannot list the end offsets of source topics, will retry");
                Vec::new()
            });
            offsets.into_iter().map(|(key, offset)| (key, EndOffset { offset, time_ms })).collect()
        };
        completeness.request.spawn_on(request, &self.application.runtime);
    }
}

impl PartitionState {
    fn on_end_offset(&mut self, end: EndOffset) {
        // A busy partition would never reach a target that keeps moving. A lower offset means that
        // the log was truncated or recreated.
        if self.target.is_none_or(|target| end.offset <= target.offset) {
            self.target = Some(end);
        }
    }

    fn on_position(&mut self, position: i64) {
        if let Some(reached) = self.target.take_if(|target| position >= target.offset) {
            self.complete_at = Some(reached.time_ms);
        }
    }
}
