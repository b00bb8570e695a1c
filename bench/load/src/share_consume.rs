//! Share group members that acquire and accept all records, each on a separate connection.
//!
//! Records are counted by their acquired offsets, and are decoded only to measure latency. No
//! heartbeats are sent, so a run must finish within the session timeout of 45 s.

use crate::leaders::POLL_INTERVAL;
use crate::pace::{RunStats, histogram};
use crate::peer::Peer;
use crate::share_join::member_id;
use crate::template::now_ns;
use anyhow::{Context, Result, bail, ensure};
use hdrhistogram::Histogram;
use ottla_wire::messages::share_acknowledge_request::{
    self, AcknowledgePartition, AcknowledgeTopic,
};
use ottla_wire::messages::share_fetch_request::{self, FetchPartition, FetchTopic};
use ottla_wire::messages::share_fetch_response::PartitionData;
use ottla_wire::messages::{ShareAcknowledgeRequest, ShareFetchRequest};
use ottla_wire::records::BatchViews;
use ottla_wire::{ErrorCode, Uuid};
use serde_json::{Value, json};
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

const VERSION: i16 = 2;
const ACCEPT: i8 = 1;
const FINAL_EPOCH: i32 = -1;
const WAIT_MS: i32 = 500;

/// Options for `share-consume`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// host:port
    #[arg(long)]
    bootstrap: String,
    #[arg(long)]
    group: String,
    /// The output of `share-join`
    #[arg(long)]
    joined: String,
    /// Maximum number of records per fetch
    #[arg(long, default_value_t = 500)]
    fetch_records: i32,
    /// The consumer's fetch.max.bytes
    #[arg(long, default_value_t = 50 << 20)]
    fetch_bytes: i32,
    /// Stop after this many records
    #[arg(long, default_value_t = u64::MAX)]
    records: u64,
    /// Stop after this many seconds
    #[arg(long, default_value_t = 10.0)]
    seconds: f64,
    /// Acknowledge immediately instead of with the next fetch, and measure the latency from each
    /// record's scheduled send time
    #[arg(long)]
    commit: bool,
    /// Warm-up period in seconds, excluded from the latencies
    #[arg(long, default_value_t = 0.0)]
    warm_up: f64,
}

/// The state that all members share.
struct Run<'a> {
    options: &'a Options,
    topic_id: Uuid,
    started_at: Instant,
    warm_ns: u64,
    acquired: AtomicU64,
}

/// One member's session.
struct Member<'a> {
    run: &'a Run<'a>,
    id: String,
    peer: Peer,
    epoch: i32,
    /// Partitions with acquired but unacknowledged records.
    unacknowledged: Vec<PartitionData>,
    latencies: Histogram<u64>,
    /// Time from the start of the run until the member last received records.
    busy: Duration,
}

/// Consumes records and returns the measurements.
pub fn run(options: &Options) -> Result<Value> {
    let joined: Value = serde_json::from_str(&options.joined)?;
    let members: Vec<Vec<i32>> = serde_json::from_value(joined["members"].clone())?;
    let run = &Run {
        options,
        topic_id: joined["topic_id"]
            .as_str()
            .context("the topic ID is missing or invalid")?
            .parse()?,
        started_at: Instant::now(),
        warm_ns: now_ns() + Duration::from_secs_f64(options.warm_up).as_nanos() as u64,
        acquired: AtomicU64::new(0),
    };
    let mut stats = RunStats { requests: 0, latencies: histogram()?, seconds: 0.0 };
    thread::scope(|scope| {
        let members = members.iter().enumerate();
        let threads: Vec<_> = members
            .map(|(number, partitions)| scope.spawn(move || consume(run, number, partitions)))
            .collect();
        for thread in threads {
            let member = thread.join().unwrap_or_else(|_| bail!("a member panicked"))?;
            stats.requests += u64::try_from(member.epoch)?;
            stats.latencies.add(&member.latencies)?;
            stats.seconds = stats.seconds.max(member.busy.as_secs_f64());
        }
        anyhow::Ok(())
    })?;
    let mut report = stats.report();
    report["records"] = json!(run.acquired.load(Ordering::Relaxed));
    Ok(report)
}

fn consume<'a>(run: &'a Run<'a>, number: usize, partitions: &[i32]) -> Result<Member<'a>> {
    let options = run.options;
    let mut member = Member {
        run,
        id: member_id(number),
        peer: Peer::connect(&options.bootstrap)?,
        epoch: 0,
        unacknowledged: Vec::new(),
        latencies: histogram()?,
        busy: Duration::ZERO,
    };
    member.fetch(partitions)?;
    while run.acquired.load(Ordering::Relaxed) < options.records
        && run.started_at.elapsed().as_secs_f64() < options.seconds
    {
        if options.commit && !member.unacknowledged.is_empty() {
            member.acknowledge(member.epoch)?;
        }
        member.fetch(&[])?;
    }
    member.acknowledge(FINAL_EPOCH)?;
    Ok(member)
}

impl Member<'_> {
    /// Accepts the acquired records and fetches more.
    fn fetch(&mut self, added: &[i32]) -> Result<()> {
        let options = self.run.options;
        let added = added.iter().map(|&partition_index| FetchPartition {
            partition_index,
            ..FetchPartition::default()
        });
        let accepted = self.unacknowledged.drain(..).map(|data| FetchPartition {
            partition_index: data.partition_index,
            acknowledgement_batches: (data.acquired_records.iter())
                .map(|range| share_fetch_request::AcknowledgementBatch {
                    first_offset: range.first_offset,
                    last_offset: range.last_offset,
                    acknowledge_types: vec![ACCEPT],
                    ..Default::default()
                })
                .collect(),
            ..FetchPartition::default()
        });
        let partitions: Vec<FetchPartition> = added.chain(accepted).collect();
        let topic = FetchTopic { topic_id: self.run.topic_id, partitions, ..Default::default() };
        let request = ShareFetchRequest {
            group_id: Some(options.group.clone()),
            member_id: Some(self.id.clone()),
            share_session_epoch: self.epoch,
            max_wait_ms: WAIT_MS,
            min_bytes: 1,
            max_bytes: options.fetch_bytes,
            max_records: options.fetch_records,
            batch_size: options.fetch_records,
            topics: Vec::from_iter(Some(topic).filter(|topic| !topic.partitions.is_empty())),
            ..ShareFetchRequest::default()
        };
        let response = self.peer.call(&request, VERSION)?;
        self.epoch += 1;
        check("a fetch", response.error_code)?;
        for data in response.responses.into_iter().flat_map(|topic| topic.partitions) {
            check("an acknowledgement", data.acknowledge_error_code)?;
            if ErrorCode::from_code(data.error_code).is_retriable() {
                // The partition state is still loading.
                thread::sleep(POLL_INTERVAL);
                continue;
            }
            check("a partition", data.error_code)?;
            let ranges = data.acquired_records.iter();
            let count: i64 = ranges.map(|range| range.last_offset - range.first_offset + 1).sum();
            if count > 0 {
                self.run.acquired.fetch_add(count.unsigned_abs(), Ordering::Relaxed);
                self.busy = self.run.started_at.elapsed();
                self.unacknowledged.push(data);
            }
        }
        Ok(())
    }

    /// Accepts the acquired records and waits until the acknowledgment is persisted.
    fn acknowledge(&mut self, epoch: i32) -> Result<()> {
        let unacknowledged = std::mem::take(&mut self.unacknowledged);
        let accepted = unacknowledged.iter().map(|data| AcknowledgePartition {
            partition_index: data.partition_index,
            acknowledgement_batches: (data.acquired_records.iter())
                .map(|range| share_acknowledge_request::AcknowledgementBatch {
                    first_offset: range.first_offset,
                    last_offset: range.last_offset,
                    acknowledge_types: vec![ACCEPT],
                    ..Default::default()
                })
                .collect(),
            ..AcknowledgePartition::default()
        });
        let topic_id = self.run.topic_id;
        let partitions = accepted.collect();
        let topic = AcknowledgeTopic { topic_id, partitions, ..Default::default() };
        let request = ShareAcknowledgeRequest {
            group_id: Some(self.run.options.group.clone()),
            member_id: Some(self.id.clone()),
            share_session_epoch: epoch,
            topics: Vec::from_iter((!unacknowledged.is_empty()).then_some(topic)),
            ..ShareAcknowledgeRequest::default()
        };
        let response = self.peer.call(&request, VERSION)?;
        let stored_ns = now_ns();
        self.epoch += 1;
        check("an acknowledgement", response.error_code)?;
        for data in response.responses.iter().flat_map(|topic| &topic.partitions) {
            check("an acknowledgement", data.error_code)?;
        }
        if self.run.options.commit {
            unacknowledged.iter().try_for_each(|data| self.measure(data, stored_ns))?;
        }
        Ok(())
    }

    /// Records the latency of each acquired record, whose value starts with its scheduled send
    /// time.
    fn measure(&mut self, data: &PartitionData, stored_ns: u64) -> Result<()> {
        let bytes = data.records.as_ref().and_then(|records| records.bytes());
        for batch in BatchViews::new(bytes.context("acquired offsets without records")?) {
            let Ok(batch) = batch else { break };
            for record in batch.plain_records()?.context("expected uncompressed records")? {
                let record = record?;
                let stamp = record.value.unwrap_or_default().first_chunk::<8>();
                let due_ns = stamp.map_or(0, |ns| u64::from_be_bytes(*ns));
                let mut ranges = data.acquired_records.iter();
                if due_ns >= self.run.warm_ns
                    && ranges.any(|range| {
                        (range.first_offset..=range.last_offset).contains(&record.offset)
                    })
                {
                    self.latencies.saturating_record(stored_ns.saturating_sub(due_ns));
                }
            }
        }
        Ok(())
    }
}

fn check(what: &str, code: i16) -> Result<()> {
    ensure!(code == 0, "{what} was rejected: {:?}", ErrorCode::from_code(code));
    Ok(())
}
