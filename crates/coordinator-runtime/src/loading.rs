//! Loads a shard by replaying its partition's log in bounded chunks. Commands are deferred in the
//! meantime.

use std::ops::Range;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use ottla_log::{Isolation, Offsets, ReadError, ReadOptions};
use ottla_replicas::Partition;
use ottla_state_machine::Runner;
use ottla_wire::ErrorCode;
use ottla_wire::records::{Batch, Batches};
use tokio::sync::{Semaphore, mpsc};
use tokio::time::{sleep, timeout};

use super::runtime::{Command, QUEUE_MAX, QueuedRequest, ShardContext};
use super::shard::{CoordinatorShard, RequestOf};
use crate::metrics::{ShardState, Span};

/// How long requests wait for a loading shard before they are rejected. Some clients interpret a
/// failed OffsetFetch as "no committed offsets" and restart from the beginning.
const LOAD_TIMEOUT: Duration = Duration::from_secs(1);

/// Backoff before retrying a failed load.
const RELOAD_BACKOFF: Duration = Duration::from_millis(500);

/// Maximum number of parked responses.
const PARKED_MAX: usize = 100_000;

/// Maximum number of records decoded before they are applied.
const DECODED_MAX: usize = 1_000;

/// Commands received while the shard was loading.
pub(super) struct DeferredCommands<S: CoordinatorShard> {
    pub(super) internal: Vec<RequestOf<S>>,
    pub(super) requests: Vec<Box<QueuedRequest<S>>>,
}

/// Loads the state machine, retrying indefinitely. Requests wait for up to [`LOAD_TIMEOUT`] and are
/// rejected after that. Returns `None` if the queue is closed.
pub(super) async fn load<S: CoordinatorShard>(
    context: &ShardContext<S>,
    load_permits: &Arc<Semaphore>,
    commands: &mut mpsc::Receiver<Command<S>>,
    deferred: &mut DeferredCommands<S>,
) -> Option<Runner<S::Machine>> {
    let coordinator = S::NAME;
    let partition = context.partition.index();
    let metrics = &context.metrics;
    loop {
        let loading_guard = metrics.enter(ShardState::Loading);
        let started_at = metrics.now();
        let mut loading = pin!(replay(context, load_permits));
        let soon = timeout(LOAD_TIMEOUT, &mut loading);
        let loaded = match deferred.defer_until(soon, commands, None).await? {
            Ok(loaded) => loaded,
            Err(_) => {
                let code = ErrorCode::CoordinatorLoadInProgress;
                deferred.reject_all(code);
                deferred.defer_until(loading, commands, Some(code)).await?
            }
        };
        context.failures.report_load(&loaded);
        match loaded {
            Ok(runner) => {
                metrics.record(Span::Load, started_at);
                tracing::debug!(coordinator, partition, "coordinator loaded");
                return Some(runner);
            }
            Err(LoadError::Closed) => {
                tracing::debug!(
                    coordinator,
                    partition,
                    "coordinator not loaded: its log is closed"
                );
            }
            Err(error) => {
                tracing::error!(
                    coordinator,
                    partition,
                    %error,
                    "cannot load the coordinator of this partition, will retry"
                );
            }
        }
        drop(loading_guard);
        let _failed = metrics.enter(ShardState::Failed);
        let code = ErrorCode::NotCoordinator;
        deferred.reject_all(code);
        deferred.defer_until(sleep(RELOAD_BACKOFF), commands, Some(code)).await?;
    }
}

impl<S: CoordinatorShard> Default for DeferredCommands<S> {
    fn default() -> Self {
        Self { internal: Vec::new(), requests: Vec::new() }
    }
}

impl<S: CoordinatorShard> DeferredCommands<S> {
    /// Receives commands until `event` completes. If `code` is set, requests are rejected with it.
    /// Returns `None` if the queue is closed.
    pub(super) async fn defer_until<Output>(
        &mut self,
        event: impl Future<Output = Output>,
        commands: &mut mpsc::Receiver<Command<S>>,
        code: Option<ErrorCode>,
    ) -> Option<Output> {
        tokio::pin!(event);
        loop {
            // Internal commands must not be lost. At the limit they stay in the queue, along with
            // any requests after them.
            let has_room = self.internal.len() < QUEUE_MAX;
            let command = tokio::select! {
                biased;
                output = &mut event => return Some(output),
                command = commands.recv(), if has_room => command?,
            };
            match command {
                Command::Request(queued) if code.is_none() && self.requests.len() < QUEUE_MAX => {
                    self.requests.push(queued);
                }
                Command::Request(queued) => {
                    let code = code.unwrap_or(ErrorCode::CoordinatorLoadInProgress);
                    let _ = queued.responder.send(Err(code));
                }
                Command::Internal(request) => self.internal.push(request),
                Command::Inspect(_) => {}
            }
        }
    }

    /// Rejects all deferred requests.
    fn reject_all(&mut self, code: ErrorCode) {
        for queued in self.requests.drain(..) {
            let _ = queued.responder.send(Err(code));
        }
    }
}

/// Replays the log one chunk at a time, so that a large partition does not delay smaller partitions
/// or other requests.
async fn replay<S: CoordinatorShard>(
    context: &ShardContext<S>,
    permits: &Arc<Semaphore>,
) -> Result<Runner<S::Machine>, LoadError> {
    context.partition.serving_unblocked().await;
    let load_bytes = context.parts.log_config.load_bytes;
    let mut loader = Loader::new(&*context.shard, Arc::clone(&context.partition), load_bytes)?;
    loop {
        // The other shards need the permit while this partition's disk hangs.
        context.partition.ready_for_lookup().await.map_err(|_| LoadError::Closed)?;
        let _permit = permits.acquire().await.expect("the semaphore is never closed");
        let chunk = ottla_world::worker::spawn_blocking(move || loader.replay_chunk());
        let chunk = context.partition.unless_replaced(chunk).await;
        match chunk.map_err(|_| LoadError::Closed)??? {
            LoadProgress::Partial(more) => loader = more,
            LoadProgress::Complete(runner) => return Ok(runner),
        }
    }
}

/// Why a partition could not be loaded.
#[derive(Debug, thiserror::Error)]
pub(super) enum LoadError {
    #[error("the partition's log is closed")]
    Closed,
    #[error("cannot read at offset {offset}: {detail}")]
    Read { offset: i64, detail: String },
    #[error(transparent)]
    Storage(ottla_log::Error),
    #[error("loading panicked: {0}")]
    Panicked(#[from] tokio::task::JoinError),
}

/// A state machine being loaded.
pub(super) struct Loader<S: CoordinatorShard> {
    partition: Arc<Partition>,
    runner: Runner<S::Machine>,
    /// Offset at which the next chunk starts.
    next: i64,
    /// Offset after the last replayed record.
    replayed_to: i64,
    chunk_bytes: usize,
}

/// The result of replaying one chunk.
pub(super) enum LoadProgress<S: CoordinatorShard> {
    /// There may be more to replay.
    Partial(Loader<S>),
    Complete(Runner<S::Machine>),
}

impl<S: CoordinatorShard> Loader<S> {
    pub(super) fn new(
        shard: &S,
        partition: Arc<Partition>,
        chunk_bytes: usize,
    ) -> Result<Self, LoadError> {
        let next = partition.log_offsets().map_err(|_| LoadError::Closed)?.log_start;
        let runner = Runner::new(shard.new_machine(), PARKED_MAX);
        Ok(Self { partition, runner, next, replayed_to: 0, chunk_bytes })
    }

    /// Replays one chunk. This reads from disk, so it must not run on a request thread.
    pub(super) fn replay_chunk(mut self) -> Result<LoadProgress<S>, LoadError> {
        let begin = self.next;
        let failed = |detail: String| LoadError::Read { offset: begin, detail };
        let options = ReadOptions {
            start_offset: begin,
            max_bytes: self.chunk_bytes,
            min_one_batch: true,
            isolation: Isolation::LogEnd,
        };
        let read =
            self.partition.with_log(|log| log.read(options)).ok_or(LoadError::Closed)?.map_err(
                |error| match error {
                    ReadError::Storage(error) => self.storage_error(error),
                    error @ ReadError::OutOfRange { .. } => failed(error.to_string()),
                },
            )?;
        if read.slice.is_empty() {
            let Offsets { log_end, high_watermark, .. } = read.offsets;
            self.runner.loaded_uncommitted(log_end, high_watermark);
            return Ok(LoadProgress::Complete(self.runner));
        }
        let bytes = read.slice.read().map_err(|error| self.storage_error(error))?;
        for batch in Batches::new(bytes) {
            // Only the first batch can begin below the log start offset.
            let lowest = if self.next == begin { self.replayed_to } else { self.next };
            let replayed = batch
                .map_err(|error| error.to_string())
                .and_then(|batch| self.replay(&batch, lowest..read.offsets.log_end));
            if let Err(detail) = replayed {
                let detail = format!("batch at offset {}: {detail}", self.next);
                return Err(self.storage_error(read.slice.corrupt(detail)));
            }
        }
        if self.next == begin {
            return Err(failed("no complete batch was found".to_owned()));
        }
        Ok(LoadProgress::Partial(self))
    }

    fn storage_error(&self, error: ottla_log::Error) -> LoadError {
        self.partition.report(&error);
        LoadError::Storage(error)
    }

    /// Replays a batch, which must lie within `offsets`. The checksum does not cover its base
    /// offset.
    fn replay(&mut self, batch: &Batch, offsets: Range<i64>) -> Result<(), String> {
        batch.check_crc().map_err(|error| error.to_string())?;
        let last_offset = batch.last_offset();
        if batch.base_offset < offsets.start || !offsets.contains(&last_offset) {
            return Err(format!("its base offset {} is out of order", batch.base_offset));
        }
        let header = *batch.view().header();
        let mut records = batch.reader().map_err(|error| error.to_string())?.peekable();
        while records.peek().is_some() {
            let mut decoded = Vec::new();
            for record in records.by_ref().take(DECODED_MAX) {
                let record = record.map_err(|error| error.to_string())?;
                let offset = record.offset;
                if !(self.replayed_to..=last_offset).contains(&offset) {
                    return Err(format!("the record offset {offset} is out of order"));
                }
                self.replayed_to = offset + 1;
                match S::decode(&header, record) {
                    Ok(known) => decoded.extend(known.map(|known| (offset, known))),
                    Err(error) => {
                        let coordinator = S::NAME;
                        let partition = self.partition.index();
                        tracing::warn!(coordinator, partition, offset, %error, "record skipped: it can't be decoded");
                    }
                }
            }
            self.runner.replay_all(decoded.iter().map(|(offset, record)| (*offset, record)));
        }
        self.next = self.next.max(last_offset + 1);
        Ok(())
    }
}
