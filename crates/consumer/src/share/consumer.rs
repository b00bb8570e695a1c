//! The share consumer's public methods.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use ottla_client_core::metrics::ClientKind;
use ottla_client_core::{Cluster, Error, TopicPartition};
use tokio::time::{Instant, timeout};

use super::acknowledgements::{AckTrigger, Acknowledgements};
use super::config::{AcknowledgementMode, ShareConsumerConfig};
use super::heartbeats::{Heartbeats, Membership, leave};
use super::in_flight::InFlightRecords;
use super::leaders::LeaderResolver;
use super::record::{AcknowledgeType, AcknowledgementCommit, ShareRecord};
use super::shared::Shared;
use crate::client::{AbortOnDrop, misuse};
use crate::fetched::PollBudget;

/// Maximum time between checks for work that nothing signals, such as refreshing stale metadata.
const RECHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The counter used in each share consumer's default `client.id`.
static CONSUMER_ID_SEQUENCE: AtomicU32 = AtomicU32::new(1);

/// Commit results by partition. Each holds the first error, if any.
type Results = BTreeMap<TopicPartition, Result<(), Error>>;

/// A member of a share group. It acquires records that no other member currently holds, and
/// acknowledges them individually.
///
/// ```no_run
/// # mod ottla_client { pub use ottla_consumer::*; pub use ottla_client_core::Error; }
/// use std::time::Duration;
///
/// use ottla_client::{ShareConsumer, ShareConsumerConfig};
///
/// # async fn example() -> Result<(), ottla_client::Error> {
/// let mut consumer = ShareConsumer::new(ShareConsumerConfig::new("127.0.0.1:9092", "workers"))?;
/// consumer.subscribe(["jobs"]).await?;
/// for record in consumer.poll(Duration::from_secs(1)).await? {
///     println!("{:?}, delivery {}", record.value_str(), record.delivery_count);
/// }
/// for (_partition, result) in consumer.commit_sync().await {
///     result?;
/// }
/// consumer.close(Duration::from_secs(30)).await
/// # }
/// ```
pub struct ShareConsumer {
    shared: Arc<Shared>,
    membership: Arc<Membership>,
    /// The heartbeat task, started by the first poll after subscribing.
    heartbeats: Option<AbortOnDrop>,
    /// Whether the coordinator may know about this member.
    has_joined: bool,
    leaders: LeaderResolver,
    in_flight: InFlightRecords,
    /// The number of pending commits, by partition.
    committing: BTreeMap<TopicPartition, usize>,
    callback: Option<Box<dyn FnMut(AcknowledgementCommit) + Send>>,
}

impl ShareConsumer {
    /// Creates a share consumer, which connects on the first poll. Must be used inside a tokio
    /// runtime.
    pub fn new(mut config: ShareConsumerConfig) -> Result<ShareConsumer, Error> {
        if config.client.client_id.is_empty() {
            let number = CONSUMER_ID_SEQUENCE.fetch_add(1, Ordering::Relaxed);
            config.client.client_id = format!("consumer-{}-{number}", config.group_id);
        }
        Self::with_cluster(Cluster::new(config.client.clone())?, config)
    }

    /// Creates a share consumer that uses the connections of `cluster`. Closing the consumer closes
    /// those connections.
    pub fn with_cluster(
        cluster: Cluster,
        config: ShareConsumerConfig,
    ) -> Result<ShareConsumer, Error> {
        config.check()?;
        let attributes = [("group_id", Some(config.group_id.as_str()))];
        cluster.push_metrics(ClientKind::Consumer, &config.client, &attributes);
        Ok(Self {
            shared: Arc::new(Shared::new(cluster, config)),
            membership: Arc::new(Membership::new()),
            heartbeats: None,
            has_joined: false,
            leaders: LeaderResolver::default(),
            in_flight: InFlightRecords::default(),
            committing: BTreeMap::new(),
            callback: None,
        })
    }

    /// Returns the cluster that this consumer uses.
    pub fn cluster(&self) -> &Cluster {
        &self.shared.cluster
    }

    /// Subscribes to `topics`, replacing the previous subscription. An empty list is equivalent to
    /// [`unsubscribe`](Self::unsubscribe). Fails if a topic name is empty.
    pub async fn subscribe(
        &mut self,
        topics: impl IntoIterator<Item = impl Into<String>>,
    ) -> Result<(), Error> {
        let topics: BTreeSet<String> = topics.into_iter().map(Into::into).collect();
        if topics.is_empty() {
            return self.unsubscribe().await;
        }
        if topics.iter().any(|topic| topic.trim().is_empty()) {
            let detail = "Topic collection to subscribe to cannot contain null or empty topic";
            return Err(misuse(detail.to_owned()));
        }
        let mut member = self.membership.state.lock();
        if member.topics != topics {
            member.topics = topics;
            self.membership.changed.notify_one();
        }
        Ok(())
    }

    /// Returns the subscribed topics, sorted by name.
    pub fn subscription(&self) -> Vec<String> {
        self.membership.state.lock().topics.iter().cloned().collect()
    }

    /// Commits the acknowledgements made with [`acknowledge`](Self::acknowledge), releases all
    /// other records and leaves the group. Fails if a commit fails or `default.api.timeout.ms`
    /// expires.
    pub async fn unsubscribe(&mut self) -> Result<(), Error> {
        let limit = self.shared.config.client.api_timeout;
        let left = timeout(limit, self.leave_group()).await;
        left.unwrap_or_else(|_| Err(timed_out("unsubscribing", limit)))
    }

    /// Returns the next records, or an empty list if `timeout` expires. The records are locked for
    /// this consumer for [`acquisition_lock_timeout`](Self::acquisition_lock_timeout), measured
    /// from when they were fetched. If a tenth of that time has passed while they were buffered,
    /// their locks are renewed first.
    ///
    /// A poll decompresses at most 4 MiB plus one record. Any other acquired records stay buffered
    /// for the next poll.
    ///
    /// Each poll first sends the acknowledgements for the previous poll's records. In implicit
    /// mode, it accepts all of them. In explicit mode, it fails unless every record has been
    /// acknowledged. The consumer remains usable after an error.
    ///
    /// Cancel-safe: dropping the future interrupts the poll and loses no records.
    pub async fn poll(&mut self, timeout: Duration) -> Result<Vec<ShareRecord>, Error> {
        if self.membership.state.lock().topics.is_empty() {
            return Err(misuse("Consumer is not subscribed to any topics.".to_owned()));
        }
        if self.in_flight.has_unacknowledged() {
            let detail = "All records must be acknowledged in explicit acknowledgement mode.";
            return Err(misuse(detail.to_owned()));
        }
        let started = Instant::now();
        loop {
            // Run the callback before the step, so that no records are lost if it panics.
            self.report_completed();
            let records = self.step()?;
            let left = timeout.saturating_sub(started.elapsed());
            if !records.is_empty() || left.is_zero() {
                return Ok(records);
            }
            let delay = left.min(self.time_to_next_step());
            // Whether notified or timed out, the next step checks the current state.
            let _ = tokio::time::timeout(delay, self.shared.changed.notified()).await;
        }
    }

    /// Acknowledges a record from the last poll. The next commit or poll sends the acknowledgement,
    /// and until then another call can replace it. Fails in implicit mode, or if the consumer no
    /// longer holds the record.
    pub fn acknowledge(
        &mut self,
        record: &ShareRecord,
        kind: AcknowledgeType,
    ) -> Result<(), Error> {
        if self.is_implicit() {
            return Err(misuse("Implicit acknowledgement of delivery is being used.".to_owned()));
        }
        if self.in_flight.acknowledge(record, kind) {
            Ok(())
        } else {
            Err(misuse("The record cannot be acknowledged.".to_owned()))
        }
    }

    /// Sends the acknowledgements and waits up to `default.api.timeout.ms` for brokers to store
    /// them. In implicit mode, accepts all records from the last poll.
    ///
    /// Returns a result for each partition, including the results of earlier commits that were
    /// still in flight. If a partition has an error, its records may be delivered again.
    pub async fn commit_sync(&mut self) -> Vec<(TopicPartition, Result<(), Error>)> {
        self.commit_async();
        let limit = self.shared.config.client.api_timeout;
        let started = Instant::now();
        let mut results = Results::new();
        loop {
            merge(&mut results, self.report_completed());
            let left = limit.saturating_sub(started.elapsed());
            if self.committing.is_empty() || left.is_zero() {
                break;
            }
            let _ = timeout(left, self.shared.changed.notified()).await;
        }
        let late = self.committing.keys().cloned();
        merge(&mut results, late.map(|key| (key, Err(timed_out("ShareAcknowledge", limit)))));
        results.into_iter().collect()
    }

    /// Like [`commit_sync`](Self::commit_sync), but returns immediately. The results are passed to
    /// the [callback](Self::set_acknowledgement_commit_callback).
    pub fn commit_async(&mut self) {
        self.report_completed();
        let decided = self.in_flight.take_acknowledgements(AckTrigger::Commit);
        let mut sessions = self.shared.sessions.lock();
        for acknowledgements in decided {
            *self.committing.entry(acknowledgements.origin.partition.clone()).or_default() += 1;
            sessions.queue(acknowledgements);
        }
        let requests = sessions.acknowledgements();
        drop(sessions);
        self.shared.send(requests);
    }

    /// Sets a callback that receives the result of every acknowledgement, whether it was sent by a
    /// commit or a poll. The callback runs inside polls, commits, `unsubscribe` and `close`.
    /// Without a callback, failed acknowledgements sent by a poll are only logged.
    pub fn set_acknowledgement_commit_callback(
        &mut self,
        callback: impl FnMut(AcknowledgementCommit) + Send + 'static,
    ) {
        self.callback = Some(Box::new(callback));
    }

    /// Returns the acquisition lock duration most recently reported by a broker, or `None` before
    /// the first fetch.
    pub fn acquisition_lock_timeout(&self) -> Option<Duration> {
        self.shared.sessions.lock().lock_timeout()
    }

    /// Commits the acknowledgements made with [`acknowledge`](Self::acknowledge), releases all
    /// other records, leaves the group and disconnects. In implicit mode, the records from the last
    /// poll are released unless they were committed. Fails if a commit fails or `timeout` expires.
    pub async fn close(mut self, timeout: Duration) -> Result<(), Error> {
        let left = tokio::time::timeout(timeout, self.leave_group()).await;
        self.shared.cluster.close().await;
        left.unwrap_or_else(|_| Err(timed_out("closing the share consumer", timeout)))
    }

    fn is_implicit(&self) -> bool {
        self.shared.config.acknowledgement_mode == AcknowledgementMode::Implicit
    }

    /// Sends the acknowledgements for the last poll, then returns buffered records or starts new
    /// fetches.
    fn step(&mut self) -> Result<Vec<ShareRecord>, Error> {
        self.membership.record_poll();
        self.has_joined = true;
        self.heartbeats.get_or_insert_with(|| {
            let heartbeats =
                Heartbeats::new(Arc::clone(&self.shared), Arc::clone(&self.membership));
            AbortOnDrop::new(heartbeats.run())
        });
        let mut error = self.shared.error.lock().take();
        let kind = self.is_implicit().then_some(AcknowledgeType::Accept);
        let member = self.membership.state.lock();
        let mut sessions = self.shared.sessions.lock();
        self.in_flight
            .take_acknowledgements(AckTrigger::Poll)
            .into_iter()
            .for_each(|decided| sessions.queue(decided));
        sessions.refresh_buffer(Instant::now());
        let mut records = Vec::new();
        let mut requests = Vec::new();
        // Only the byte limit splits a partition's records, because `max.poll.records` is a soft
        // limit in batch-optimized mode.
        let mut budget = PollBudget::new(usize::MAX);
        let mut corrupt = Vec::new();
        while error.is_none()
            && records.len() < self.shared.config.poll_records_max
            && !budget.is_exhausted()
        {
            let Some(acquired) = sessions.take_acquired() else { break };
            if member.topics.contains(&*acquired.origin.partition.topic) {
                let origin = acquired.origin.clone();
                let (decoded, unreadable) = sessions.decode(acquired, &mut budget);
                self.in_flight.add(origin, &decoded, kind);
                records.extend(decoded);
                corrupt.extend(unreadable);
            } else {
                // The consumer is no longer subscribed to the topic.
                sessions.queue(Acknowledgements::for_records(
                    acquired.origin,
                    &acquired.records,
                    AcknowledgeType::Release,
                    AckTrigger::Unassigned,
                ));
            }
        }
        if records.is_empty() && error.is_none() {
            error = sessions.unsupported().cloned();
        }
        if records.is_empty() && error.is_none() {
            requests = sessions.fetches(self.leaders.find(&self.shared, &member), Instant::now());
        }
        requests.extend(sessions.acknowledgements());
        drop((sessions, member));
        self.shared.send(requests);
        for error in corrupt {
            let group = &self.shared.config.group_id;
            tracing::warn!(%group, %error, "records of a corrupt batch are not delivered");
            self.shared.report("ShareFetch", &error);
        }
        error.map_or(Ok(records), Err)
    }

    fn time_to_next_step(&self) -> Duration {
        let now = Instant::now();
        let resumes_at = self.shared.sessions.lock().resumes_at(now);
        let backoffs = resumes_at.into_iter().chain(self.leaders.resumes_at());
        // Wake up often enough that a waiting poll does not exceed `max.poll.interval.ms`.
        let longest = RECHECK_INTERVAL.min(self.shared.config.poll_interval_max / 2);
        backoffs.map(|at| at.saturating_duration_since(now)).fold(longest, Duration::min)
    }

    /// Passes completed acknowledgements to the callback, and returns the commit results.
    fn report_completed(&mut self) -> Results {
        let completed = self.shared.sessions.lock().take_completed();
        let mut results = Results::new();
        for (acknowledgements, result) in completed {
            let partition = acknowledgements.origin.partition.clone();
            if acknowledgements.trigger == AckTrigger::Commit {
                if let Some(count) = self.committing.remove(&partition).filter(|count| *count > 1) {
                    self.committing.insert(partition.clone(), count - 1);
                }
                merge(&mut results, [(partition.clone(), result.clone())]);
            }
            if let Some(callback) = &mut self.callback {
                let offsets = acknowledgements.offsets();
                callback(AcknowledgementCommit { partition, offsets, result });
            } else if let Err(error) = result {
                tracing::warn!(%partition, %error, "acknowledgement failed: its records may be delivered again");
            }
        }
        results
    }

    async fn leave_group(&mut self) -> Result<(), Error> {
        if !self.is_implicit() {
            self.commit_async();
        }
        self.in_flight = InFlightRecords::default();
        self.leaders = LeaderResolver::default();
        self.heartbeats = None;
        self.membership = Arc::new(Membership::new());
        let requests = {
            let mut sessions = self.shared.sessions.lock();
            sessions.close();
            sessions.acknowledgements()
        };
        self.shared.send(requests);
        let mut results = Results::new();
        loop {
            let is_closing = self.shared.sessions.lock().is_closing();
            merge(&mut results, self.report_completed());
            if !is_closing {
                break;
            }
            self.shared.changed.notified().await;
        }
        if self.has_joined {
            leave(&self.shared).await;
            self.has_joined = false;
        }
        *self.shared.error.lock() = None;
        results.into_values().collect()
    }
}

/// Merges results, keeping each partition's first error.
fn merge(
    results: &mut Results,
    more: impl IntoIterator<Item = (TopicPartition, Result<(), Error>)>,
) {
    for (partition, result) in more {
        let known = results.entry(partition).or_insert(Ok(()));
        if known.is_ok() {
            *known = result;
        }
    }
}

fn timed_out(operation: &str, limit: Duration) -> Error {
    let timeout_ms = u64::try_from(limit.as_millis()).unwrap_or(u64::MAX);
    Error::Timeout { operation: operation.to_owned(), timeout_ms, last: None }
}
