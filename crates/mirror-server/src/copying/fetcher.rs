//! Fetches from one source broker as a `read_uncommitted` consumer, and appends the batches.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use ottla_client_core::TopicPartition;
use ottla_client_core::connection::Connection;
use ottla_client_core::fetch_session::PartitionFetch;
use ottla_metadata::config::resolve;
use ottla_metadata::config::topic::DELETE_RETENTION_MS;
use ottla_mirror::command::Event;
use ottla_mirror::state::{MirrorTopic, Notice, Stored};
use ottla_replicas::timestamp;
use ottla_wire::ErrorCode;
use ottla_wire::messages::FetchRequest;
use ottla_wire::messages::fetch_response::PartitionData;
use ottla_wire::records::BatchError;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;
use tokio::time::Instant;

use super::alignment::Alignment;
use super::offsets::{LeaderClient, Routed};
use super::partition::{Interruption, PartitionCopy, Progress, Step};
use super::session::{LAST_VERSION_WITH_NAMES, Session};
use super::{Throttle, batches};
use crate::link::Link;
use crate::source::{MirrorError, check, wait_out};

/// The first Fetch version with the log start offset.
const FETCH_VERSION_MIN: i16 = 5;

/// The shortest time between fetches while no partition is behind. A fetch costs both clusters CPU
/// time for each of its partitions, and would otherwise return a single batch.
const CAUGHT_UP_INTERVAL: Duration = Duration::from_millis(5);

/// The partitions that the router has passed to a fetcher since its last request.
#[derive(Default)]
pub(super) struct Inbox {
    partitions: Mutex<Vec<Routed>>,
    filled: Notify,
}

/// One connection to a source broker, and the partitions that are fetched on it.
pub(super) struct Fetcher {
    link: Arc<Link>,
    throttle: Arc<Throttle>,
    address: String,
    connection: Option<Connection>,
    session: Session,
    /// In the order of the next request. A partition moves to the end when it receives records.
    partitions: VecDeque<Aligned>,
}

/// A partition whose log the source's log continues.
struct Aligned {
    routed: Routed,
    /// The first offset and the time of the last append. The next fetch waits until the records
    /// before that offset are committed, so that the followers stay in sync.
    last_append: (i64, Instant),
}

impl Inbox {
    pub fn push(&self, routed: Routed) {
        self.partitions.lock().push(routed);
        self.filled.notify_one();
    }
}

impl Routed {
    /// Locks the partition's progress, unless the partition has been taken from this fetcher.
    fn lock(&self) -> Option<MutexGuard<'_, Progress>> {
        let progress = self.copy.progress.lock();
        matches!(&progress.step, Step::Fetching(leader) if Arc::ptr_eq(leader, &self.leader))
            .then_some(progress)
    }

    fn interrupt(&self, link: &Link, cause: Interruption) {
        if let Some(mut progress) = self.lock() {
            self.copy.interrupt(link, &mut progress, cause);
        }
    }

    /// Returns true if the source had more records when it last responded.
    fn is_behind(&self) -> bool {
        let source_end = self.lock().and_then(|progress| progress.source_end);
        self.copy.offsets().is_ok_and(|offsets| Some(offsets.log_end) < source_end)
    }

    fn name(&self) -> TopicPartition {
        TopicPartition::new(Arc::clone(self.copy.partition.topic()), self.copy.partition.index())
    }
}

impl Fetcher {
    pub fn new(link: &Arc<Link>, throttle: &Arc<Throttle>, address: &str) -> Self {
        Self {
            link: Arc::clone(link),
            throttle: Arc::clone(throttle),
            address: address.to_owned(),
            connection: None,
            session: Session::default(),
            partitions: VecDeque::new(),
        }
    }

    pub async fn run(mut self, inbox: Arc<Inbox>) {
        loop {
            let mut added = std::mem::take(&mut *inbox.partitions.lock());
            added.retain(|routed| routed.lock().is_some());
            self.partitions.retain(|aligned| aligned.routed.lock().is_some());
            if added.is_empty() && self.partitions.is_empty() {
                inbox.filled.notified().await;
                self.connection.take_if(|connection| connection.is_closed());
            } else if let Err(error) = self.step(&added).await {
                self.connection = None;
                for routed in self.partitions.drain(..).map(|aligned| aligned.routed).chain(added) {
                    routed.interrupt(&self.link, error.clone().into());
                }
            }
        }
    }

    async fn step(&mut self, added: &[Routed]) -> Result<(), MirrorError> {
        let link = Arc::clone(&self.link);
        let connection = match &self.connection {
            Some(connection) => connection.clone(),
            None => {
                self.session.restart();
                self.connection.insert(link.source.connect(&self.address).await?).clone()
            }
        };
        let client = LeaderClient { source: &link.source, connection: &connection };
        if !added.is_empty() {
            self.align(client, added).await?;
        }
        if self.partitions.is_empty() {
            // After brokers have exchanged addresses, the connection may lead to the wrong broker.
            self.connection = None;
            return Ok(());
        }
        self.fetch(client, added.is_empty()).await
    }

    async fn align(
        &mut self,
        client: LeaderClient<'_>,
        added: &[Routed],
    ) -> Result<(), MirrorError> {
        let starts = client.offsets(added, timestamp::EARLIEST).await?;
        // This waits for an append of the partition's previous fetcher, which can begin no other.
        let last_epochs = added.iter().map(|each| each.copy.access(PartitionCopy::last_epoch));
        let mut epochs = Vec::new();
        for (routed, last_epoch) in added.iter().zip(join_all(last_epochs).await) {
            match last_epoch {
                Ok(last_epoch) => epochs.push((routed.clone(), last_epoch)),
                Err(error) => routed.interrupt(&self.link, error.into()),
            }
        }
        let ends = client.epoch_ends(&epochs).await?;
        for (routed, _) in epochs {
            let alignment = Alignment { link: &self.link, client, routed: &routed };
            let copy = &routed.copy;
            let checked = async { alignment.check(starts.get(copy)?, ends.get(copy)?).await }.await;
            match checked {
                Ok(()) => {
                    self.partitions.push_front(Aligned { routed, last_append: (0, Instant::now()) })
                }
                Err(cause) => routed.interrupt(&self.link, cause),
            }
        }
        Ok(())
    }

    /// Sends one fetch. The first fetch of a partition does not wait, because it confirms the alignment.
    async fn fetch(&mut self, client: LeaderClient<'_>, may_wait: bool) -> Result<(), MirrorError> {
        let lacks_ids =
            self.partitions.iter().any(|each| each.routed.copy.source_topic_id.is_zero());
        let versions =
            FETCH_VERSION_MIN..=if lacks_ids { LAST_VERSION_WITH_NAMES } else { i16::MAX };
        let version =
            client.connection.versions().newest::<FetchRequest>(&self.address, &versions)?;
        let allowed_bytes = self.throttle.wait(&self.link.host).await;
        let (wanted, wait_ms) = self.wanted();
        let wait_ms = if may_wait { wait_ms } else { 0 };
        let wait = Duration::from_millis(wait_ms.unsigned_abs().into());
        if wanted.is_empty() {
            tokio::time::sleep(wait).await;
            return Ok(());
        }
        let request = FetchRequest {
            max_wait_ms: wait_ms,
            min_bytes: 1,
            max_bytes: self.link.config.response_bytes_max.min(allowed_bytes),
            ..self.session.request(&wanted, version)
        };
        let sent_at = Instant::now();
        let response =
            client.connection.call(&request, version, wait + client.source.timeout()?).await?;
        let throttle_time_ms = response.throttle_time_ms;
        let mut results = self.session.results(&wanted, version, response)?;
        // The partitions are appended concurrently, so that the waits for a hung disk overlap.
        let mut appends = Vec::new();
        for aligned in &mut self.partitions {
            if let Some(data) = results.remove(&aligned.routed.name()) {
                let name = aligned.routed.name();
                let processing = process(&self.link, &self.throttle, client, aligned, data);
                appends.push(async move { (name, processing.await) });
            }
        }
        let mut outcomes: HashMap<_, _> = join_all(appends).await.into_iter().collect();
        let mut served = Vec::new();
        for aligned in std::mem::take(&mut self.partitions) {
            let outcome = outcomes.remove(&aligned.routed.name()).unwrap_or(Ok(false));
            match outcome {
                Ok(true) => served.push(aligned),
                Ok(false) => self.partitions.push_back(aligned),
                Err(cause) => aligned.routed.interrupt(&self.link, cause),
            }
        }
        self.partitions.extend(served);
        wait_out(throttle_time_ms).await;
        if !self.partitions.iter().any(|aligned| aligned.routed.is_behind()) {
            tokio::time::sleep_until(sent_at + CAUGHT_UP_INTERVAL).await;
        }
        Ok(())
    }

    /// Returns the partitions to fetch in order, and how long the source may wait for records.
    fn wanted(&self) -> (Vec<(TopicPartition, PartitionFetch)>, i32) {
        let config = &self.link.config;
        let mut wanted = Vec::new();
        let mut wait_ms = config.wait_max_ms;
        for Aligned { routed, last_append: (appended_from, appended_at) } in &self.partitions {
            let offsets = match routed.copy.offsets() {
                Ok(offsets) => offsets,
                Err(error) => {
                    routed.interrupt(&self.link, error.into());
                    continue;
                }
            };
            if offsets.high_watermark < *appended_from {
                // The wait doubles for as long as the partition is held back.
                let held_ms = i32::try_from(appended_at.elapsed().as_millis()).unwrap_or(i32::MAX);
                wait_ms = wait_ms.min(held_ms.max(1));
                continue;
            }
            let fetch = PartitionFetch {
                topic_id: routed.copy.source_topic_id,
                offset: offsets.log_end,
                bytes_max: config.partition_bytes_max,
                leader_epoch: routed.leader.epoch,
                last_fetched_epoch: -1,
            };
            wanted.push((routed.name(), fetch));
        }
        (wanted, wait_ms)
    }
}

/// Handles a partition's part of a response. Returns true if it had records.
async fn process(
    link: &Arc<Link>,
    throttle: &Throttle,
    client: LeaderClient<'_>,
    aligned: &mut Aligned,
    data: PartitionData,
) -> Result<bool, Interruption> {
    let routed = &aligned.routed;
    if data.error_code == ErrorCode::OffsetOutOfRange.code() {
        Alignment { link, client, routed }.check_end().await?;
        // The next alignment skips the records that the source has deleted.
        let message = "The next offset is out of range on the source.".to_owned();
        return Err(MirrorError::Unavailable(message).into());
    }
    check(data.error_code)?;
    if data.preferred_read_replica >= 0 && data.preferred_read_replica != routed.leader.node_id {
        let message =
            "The source's replica.selector.class does not let its leaders serve consumers.";
        return Err(MirrorError::Failed(message.to_owned()).into());
    }
    let records =
        data.records.as_ref().and_then(|records| records.bytes()).cloned().unwrap_or_default();
    throttle.record(records.len());
    link.copies.fetched_bytes.fetch_add(records.len() as u64, Ordering::Relaxed);

    let link = Arc::clone(link);
    let owner = routed.clone();
    let appended = routed.copy.access(move |_| append(&link, &owner, &records, &data)).await??;
    if let Some(first_offset) = appended {
        aligned.last_append = (first_offset, Instant::now());
    }
    Ok(appended.is_some())
}

/// Appends the records of a response, unless the partition has been taken from this fetcher. Returns
/// the previous log end offset if there were records.
fn append(
    link: &Link,
    routed: &Routed,
    records: &Bytes,
    data: &PartitionData,
) -> Result<Option<i64>, Interruption> {
    let copy = &routed.copy;
    let now_ms = link.host.clock.now_ms();
    let Some(mut progress) = routed.lock() else { return Ok(None) };
    progress.source_end = Some(data.high_watermark);
    let caught_up_ms = progress.caught_up_ms;
    drop(progress);
    let log_end = copy.offsets()?.log_end;
    let prepared = prepare(link, copy, caught_up_ms, records, log_end, now_ms)?;

    // The next leader epoch may take over the progress as soon as the records are in the log.
    let Some(mut progress) = routed.lock() else { return Ok(None) };
    if !records.is_empty() || progress.changed_ms.is_none() {
        progress.changed_ms = Some(now_ms);
    }
    drop(progress);
    let has_moved = Some(data.log_start_offset) > copy.stored.reversed_start;
    let source_start = if has_moved { data.log_start_offset } else { 0 };
    copy.partition
        .append_mirrored(copy.leader_epoch, prepared, source_start, now_ms)
        .map_err(MirrorError::from)?;

    let is_complete = copy.offsets()?.log_end >= data.high_watermark;
    let Some(mut progress) = routed.lock() else { return Ok(None) };
    if is_complete {
        progress.complete_ms = Some(now_ms);
    }
    // An empty log has no values that a missed tombstone would delete.
    if is_complete || Some(log_end) == copy.stored.start_offset {
        progress.caught_up_ms = Some(now_ms);
    }
    progress.fetched_from = Some(Arc::clone(&routed.leader));
    progress.error = None;
    progress.errors = 0;
    progress.attempts = 0;
    Ok((!records.is_empty()).then_some(log_end))
}

/// Returns the batches to append, unless the controller has to record something first.
fn prepare(
    link: &Link,
    copy: &PartitionCopy,
    caught_up_ms: Option<i64>,
    records: &Bytes,
    log_end: i64,
    now_ms: i64,
) -> Result<Bytes, Interruption> {
    if records.is_empty() {
        return Ok(Bytes::new());
    }
    let fetched = batches::inspect(records, log_end, copy.last_epoch()).map_err(|error| match error {
        BatchError::OldMagic { magic } => Interruption::permanent(format!(
            "The source has records in message format {magic} at or after offset {log_end}, which \
             cannot be mirrored. Delete them there or let them expire, and run --recover."
        )),
        error => MirrorError::Failed(format!("The source sent an invalid batch: {error}")).into(),
    })?;
    if fetched.last_epoch > copy.leader_epoch.0 {
        return Err(Interruption::Report(Event::SourceEpoch(fetched.last_epoch), None));
    }
    if fetched.has_gap && may_miss_tombstones(link, copy, caught_up_ms, now_ms) {
        return Err(Interruption::Report(
            Event::Noticed,
            Some(Notice::Compacted { from: log_end }),
        ));
    }
    Ok(fetched.records)
}

/// Returns true if the log has been behind for longer than the source keeps tombstones, unless that
/// has been recorded. A new leader judges by the age of its last records.
fn may_miss_tombstones(
    link: &Link,
    copy: &PartitionCopy,
    caught_up_ms: Option<i64>,
    now_ms: i64,
) -> bool {
    if copy.stored.notices.iter().any(|notice| matches!(notice, Notice::Compacted { .. })) {
        return false;
    }
    let Some(Ok(Some(last_ms))) = copy.partition.with_log(|log| log.last_timestamp()) else {
        return false;
    };
    let Some(topic) = MirrorTopic::get(&link.host.image(), copy.partition.topic()) else {
        return false;
    };
    let oldest_ms =
        if copy.stored.reversed_start.is_some() { last_ms } else { last_ms.max(topic.started_ms) };
    let behind_ms = now_ms.saturating_sub(caught_up_ms.unwrap_or(oldest_ms));
    let values = link.host.broker.values();
    let retention =
        resolve::topic_value(DELETE_RETENTION_MS.entry(), Some(&topic.copied), values.layers());
    copy.is_compacted() && retention.parse().is_ok_and(|retention_ms: i64| behind_ms > retention_ms)
}
