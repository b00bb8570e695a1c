//! The poll loop: handles events from background tasks, starts any tasks that are due and returns
//! records.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ottla_client_core::cluster::{Backoff, MetadataImage, Topics};
use ottla_client_core::{ApiError, Error, TopicPartition};
use ottla_wire::ErrorCode;
use tokio::time::Instant;

use super::client::{AbortOnDrop, Consumer, Event, not_assigned};
use super::config::OffsetReset;
use super::offsets::{FoundPosition, PositionFinder};
use super::record::ConsumerRecord;

/// Maximum time between checks for work that no event signals, such as refreshing stale metadata.
const RECHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Sends metadata requests one at a time, backing off while required topics are missing.
#[derive(Default)]
pub(super) struct MetadataRefresh {
    task: Option<AbortOnDrop>,
    attempts: u32,
    not_before: Option<Instant>,
    /// The metadata that the subscription was last compared with.
    followed: Option<Arc<MetadataImage>>,
}

impl Consumer {
    /// Returns the next records, or an empty list if `timeout` expires. A group member must poll
    /// again within `max.poll.interval.ms`, or it leaves the group.
    ///
    /// Cancel-safe: dropping the future interrupts the poll and loses no records.
    pub async fn poll(&mut self, timeout: Duration) -> Result<Vec<ConsumerRecord>, Error> {
        let deadline = deadline(timeout);
        loop {
            let records = self.step(self.config.poll_records_max)?;
            if !records.is_empty() || Instant::now() >= deadline {
                return Ok(records);
            }
            self.wait_for_event(deadline).await?;
        }
    }

    /// Limits the decompressed size of a record in a compressed batch, for subsequent fetches. By
    /// default there is no limit.
    ///
    /// When a poll reaches a larger record, it fails with [`Error::Unreadable`] without
    /// decompressing the record. Seek past the error's offset to continue with the next record.
    pub fn limit_decompressed_record_bytes(&mut self, bytes_max: usize) {
        self.fetcher.limit_record_bytes(bytes_max);
    }

    /// Handles pending events, starts any tasks that are due, and takes up to `records_max` fetched
    /// records.
    pub(super) fn step(&mut self, records_max: usize) -> Result<Vec<ConsumerRecord>, Error> {
        if self.subscribed.is_none() && self.positions.is_empty() {
            let detail = "Consumer is not subscribed to any topics or assigned any partitions";
            return Err(super::client::misuse(detail.to_owned()));
        }
        self.stepped_at = Instant::now();
        if let Some(membership) = &self.membership {
            membership.record_poll();
        }
        while let Ok(event) = self.events.try_recv() {
            self.handle_event(event)?;
        }
        self.step_group().map_err(|error| self.with_group(error))?;
        self.step_metadata();
        self.step_positions();
        self.step_auto_commit();
        let records = self.fetcher.take_records(&mut self.positions, records_max)?;
        self.fetcher.send(&self.positions, &self.config);
        Ok(records)
    }

    /// Adds the group ID to a group authorization error.
    fn with_group(&self, error: Error) -> Error {
        match error {
            Error::Api(ApiError {
                code: code @ ErrorCode::GroupAuthorizationFailed,
                message: None,
            }) => {
                let group = self.config.group_id.as_deref().unwrap_or_default();
                let message = Some(format!("Not authorized to access group: {group}"));
                ApiError { code, message }.into()
            }
            error => error,
        }
    }

    /// Returns the offset of the next record to read, waiting up to `default.api.timeout.ms` if it
    /// is not known yet. Fails if the partition is not assigned.
    pub async fn position(&mut self, partition: &TopicPartition) -> Result<i64, Error> {
        let limit = self.config.client.api_timeout;
        let deadline = deadline(limit);
        loop {
            let state = self.positions.get(partition).ok_or_else(|| not_assigned(partition))?;
            if let Ok(position) = state.position {
                return Ok(position.offset);
            }
            if Instant::now() >= deadline {
                return Err(Error::Timeout {
                    operation: format!("finding the position of {partition}"),
                    timeout_ms: u64::try_from(limit.as_millis()).unwrap_or(u64::MAX),
                    last: None,
                });
            }
            self.step_metadata();
            self.step_positions();
            self.wait_for_event(deadline).await?;
        }
    }

    /// Handles the next event, if one arrives before `deadline`.
    pub(super) async fn wait_for_event(&mut self, deadline: Instant) -> Result<(), Error> {
        let until = deadline.min(self.next_step_at());
        match tokio::time::timeout_at(until, self.events.recv()).await {
            Ok(Some(event)) => self.handle_event(event),
            Ok(None) | Err(_) => Ok(()),
        }
    }

    /// Returns when to run the next step if no event arrives first.
    pub(super) fn next_step_at(&self) -> Instant {
        let mut until = Instant::now() + RECHECK_INTERVAL;
        if let Some(not_before) = self.metadata_refresh.not_before.filter(|at| *at > Instant::now())
        {
            until = until.min(not_before);
        }
        if self.config.auto_commit.is_some() {
            until = until.min(self.auto_commit_at.max(Instant::now() + Duration::from_millis(10)));
        }
        until
    }

    pub(super) fn handle_event(&mut self, event: Event) -> Result<(), Error> {
        match event {
            Event::Fetched(result) => {
                self.fetcher.handle_response(result, &mut self.positions, &self.config)
            }
            Event::PositionsFound(result) => {
                self.position_task = None;
                match result {
                    Ok(found) => {
                        found.into_iter().for_each(|found| self.apply_lookup(found));
                        Ok(())
                    }
                    Err(error) => {
                        log_if_retriable(self.with_group(error), "position lookup failed")
                    }
                }
            }
            Event::MetadataRefreshed(result) => {
                self.metadata_refresh.task = None;
                self.handle_metadata_result(result)
            }
            Event::Joined(number, result) => {
                self.complete_join(number, result).map_err(|error| self.with_group(error))
            }
            Event::Reconciled(number) => {
                self.continue_reconciliation(number);
                Ok(())
            }
            Event::GroupChanged => Ok(()),
        }
    }

    fn apply_lookup(&mut self, found: FoundPosition) {
        let FoundPosition { partition, version, position, discontinuity } = found;
        if self.positions.get(&partition).is_none_or(|state| state.version != version) {
            return;
        }
        self.positions.confirm(&partition, position);
        if let Some(discontinuity) = discontinuity {
            self.positions.report(discontinuity);
        }
    }

    /// Refreshes the metadata if it is stale or lacks a required topic or leader.
    fn step_metadata(&mut self) {
        let required = self.required_topics();
        let needs_all = self.needs_all_topics();
        let unresolved = self.unresolved_topics();
        if required.is_empty() && unresolved.is_empty() && !needs_all {
            return;
        }
        let has_required = self.has_metadata_for(&required);
        if has_required && unresolved.is_empty() {
            self.metadata_refresh.attempts = 0;
            self.metadata_refresh.not_before = None;
            let is_fresh = self.cluster.is_fresh_for(required.iter().map(String::as_str))
                && (!needs_all || self.cluster.is_fresh_for_all());
            if is_fresh {
                // Another user of the cluster may have refreshed the metadata.
                self.follow_metadata();
                return;
            }
        }
        let is_backing_off = self.metadata_refresh.not_before.is_some_and(|at| Instant::now() < at);
        if self.metadata_refresh.task.is_some() || is_backing_off {
            return;
        }
        self.metadata_refresh.attempts += 1;
        let client = &self.config.client;
        let backoff = Backoff::new(client.retry_backoff, client.retry_backoff_max);
        let random = self.cluster.random().next_u64();
        let delay = backoff.after(self.metadata_refresh.attempts, random);
        self.metadata_refresh.not_before = Some(Instant::now() + delay);
        let cluster = self.cluster.clone();
        let event_sender = self.event_sender.clone();
        let create = self.config.create_topics;
        // A request identifies topics either by name or by ID.
        let by_id = !unresolved.is_empty()
            && (has_required || self.metadata_refresh.attempts.is_multiple_of(2));
        self.metadata_refresh.task = Some(AbortOnDrop::new(async move {
            let names: Vec<&str> = required.iter().map(String::as_str).collect();
            let topics = if by_id {
                Topics::WithIds(&unresolved)
            } else if needs_all {
                Topics::All
            } else {
                Topics::Named { names: &names, create }
            };
            let result = cluster.refresh_once(topics).await.map(|_| ());
            // Sending fails only after the consumer was dropped.
            let _ = event_sender.send(Event::MetadataRefreshed(result)).await;
        }));
    }

    fn handle_metadata_result(&mut self, result: Result<(), Error>) -> Result<(), Error> {
        if let Err(error) = result {
            return log_if_retriable(error, "metadata request failed");
        }
        let image = self.cluster.metadata();
        let required = self.required_topics();
        if let Some(error) = image.refusal(required.iter().map(String::as_str)) {
            return Err(error.into());
        }
        for topic in &required {
            if let Some(code) = image.refused.get(topic.as_str()) {
                tracing::warn!(%topic, code = code.name(), "topic not available yet");
            }
        }
        self.observe_partitions(&image);
        self.topics_changed(&image);
        Ok(())
    }

    /// Updates the subscription if the metadata has changed since the last call.
    fn follow_metadata(&mut self) {
        let image = self.cluster.metadata();
        let followed = self.metadata_refresh.followed.replace(Arc::clone(&image));
        if followed.is_none_or(|followed| !Arc::ptr_eq(&followed, &image)) {
            self.observe_partitions(&image);
            self.topics_changed(&image);
        }
    }

    /// Returns whether the metadata must list every topic. If the coordinator evaluates the pattern,
    /// one such list tells which topics are created later.
    fn needs_all_topics(&self) -> bool {
        let needs_initial_topics = self.config.offset_reset == OffsetReset::UNSET
            && !self.initial_partitions.has_all_topics();
        let subscribed = self.subscribed.as_ref();
        subscribed.is_some_and(|own| {
            own.is_pattern() || (own.is_server_pattern() && needs_initial_topics)
        })
    }

    /// Remembers the partitions of the topics that the consumer sees for the first time.
    fn observe_partitions(&mut self, image: &MetadataImage) {
        let required = self.required_topics();
        self.initial_partitions.observe(image, required.iter().map(String::as_str));
        if self.needs_all_topics() && self.cluster.is_fresh_for_all() {
            // The list may have arrived after `image`.
            self.initial_partitions.observe_all(&self.cluster.metadata());
        }
    }

    /// Returns the topics to request metadata for.
    fn required_topics(&self) -> BTreeSet<String> {
        let mut required: BTreeSet<String> =
            self.positions.iter().map(|(key, _)| key.topic.to_string()).collect();
        if let Some(subscribed) = &self.subscribed {
            required.extend(subscribed.topics_of_interest().cloned());
        }
        required
    }

    /// Returns whether the metadata contains these topics and a leader for each assigned partition.
    fn has_metadata_for(&self, topics: &BTreeSet<String>) -> bool {
        let image = self.cluster.metadata();
        topics.iter().all(|topic| image.topic(topic).is_some())
            && self.positions.iter().all(|(key, _)| image.leader(key).is_ok())
    }

    /// Starts a lookup for partitions that have a leader but no position.
    fn step_positions(&mut self) {
        if self.position_task.is_some() {
            return;
        }
        let image = self.cluster.metadata();
        let mut lookups = self.positions.lookups();
        lookups.retain(|(key, ..)| image.leader(key).is_ok());
        if lookups.is_empty() {
            return;
        }
        self.initial_partitions.observe(&image, lookups.iter().map(|(key, ..)| &*key.topic));
        let keys = lookups.iter().map(|(key, ..)| key);
        let added = keys.filter(|key| self.initial_partitions.is_added(key)).cloned().collect();
        let finder = PositionFinder { added, ..self.position_finder() };
        let event_sender = self.event_sender.clone();
        self.position_task = Some(AbortOnDrop::new(async move {
            let result = finder.find(lookups).await;
            // Sending fails only after the consumer was dropped.
            let _ = event_sender.send(Event::PositionsFound(result)).await;
        }));
    }
}

/// Logs a transient error, and returns any other error.
fn log_if_retriable(error: Error, what: &str) -> Result<(), Error> {
    let is_unsupported = error.code() == Some(ErrorCode::UnsupportedVersion);
    let is_transient = error.is_retriable() && !is_unsupported;
    if !is_transient && !matches!(error, Error::Timeout { .. }) {
        return Err(error);
    }
    tracing::warn!(%error, "{what}, will retry");
    Ok(())
}

/// Returns the deadline for `timeout`, capped at one year because adding `Duration::MAX` would
/// overflow `Instant`.
fn deadline(timeout: Duration) -> Instant {
    const YEAR: Duration = Duration::from_hours(24 * 365);
    Instant::now() + timeout.min(YEAR)
}
