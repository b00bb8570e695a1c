//! Clients that send single requests to a healthy leader, so that no retry can hide a delay.

use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use futures_util::future::{join_all, try_join};
use ottla_client::admin::ElectionKind;
use ottla_client::{Cluster, TopicPartition, Uuid};
use ottla_wire::messages::FetchRequest;
use ottla_wire::messages::fetch_request::{FetchPartition, FetchTopic};
use tokio::time::{Instant, sleep, timeout};

use super::actor::Actor;
use super::probes::DirectWriter;
use super::retry::until_ok;
use super::{Workloads, recovery};
use crate::{Violation, coverage};

/// Longer than `replica.lag.time.max.ms`.
const QUIET_PERIOD: Duration = Duration::from_secs(3);

/// The time that a write or its delivery may take on a calm network. A follower's fetch waits for
/// 500 ms, so a missed wake-up exceeds this in most writes.
const WAKE_UP_TIMEOUT: Duration = Duration::from_millis(200);

const CONSUMER_WAIT_MS: i32 = 1500;
const ROUNDS: usize = 2;
const WRITES_PER_ROUND: usize = 4;

/// Within `message.timestamp.after.max.ms`, and beyond the duration of a run.
const UNEXPIRED_LEAD_MS: i64 = 30 * 60 * 1000;

/// The number of batches that an idempotent producer may have in flight.
const IN_FLIGHT_MAX: i32 = 5;

/// The number of partitions that receive such batches.
const RETRIED_PARTITIONS: i32 = 3;

/// Higher than any ID that a broker assigns during a run.
const RETRYING_PRODUCER_ID: i64 = 1 << 40;

/// Whether a producer sends its batches for the first time.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Attempt {
    First,
    Retry,
}

/// The partitions of one topic that a broker leads.
pub(crate) struct LedPartitions {
    pub broker: i32,
    pub topic: &'static str,
    pub topic_id: Uuid,
    /// The index and the log end offset of each partition.
    pub ends: Vec<(i32, i64)>,
}

impl Workloads {
    /// Requires that writes after a quiet period are replicated and delivered without delay.
    pub(crate) async fn wake_quiet_partitions(&self, led: LedPartitions) -> Result<(), Violation> {
        let actor = Actor::new(&self.context, format!("quiet-{}", led.broker));
        wake_quiet_partitions(&actor, &led).await.map_err(|error| {
            Violation::new("no missed wake-up", format!("node {}: {error:#}", led.broker))
        })
    }

    /// Sends the first batches of an idempotent producer, and requires that a retry appends nothing.
    pub(crate) async fn send_in_flight_batches(
        &self,
        led: LedPartitions,
        attempt: Attempt,
    ) -> Result<(), Violation> {
        let actor = Actor::new(&self.context, format!("retries-{}", led.broker));
        send_in_flight_batches(&actor, &led, attempt).await.map_err(|error| {
            Violation::new("retries are recognized", format!("node {}: {error:#}", led.broker))
        })
    }

    /// Writes `count` records to the first partition, and then a record that does not expire.
    pub(crate) async fn add_segments(
        &self,
        led: LedPartitions,
        count: usize,
    ) -> Result<(), Violation> {
        let actor = Actor::new(&self.context, "segments");
        let writes = async {
            let mut writer = replicated_writer(&actor, &led).await?;
            for _ in 0..count {
                write(&writer, &led, 0).await?;
            }
            writer.timestamp_lead_ms = UNEXPIRED_LEAD_MS;
            write(&writer, &led, 0).await
        };
        writes.await.map_err(|error| Violation::new("segments roll", format!("{error:#}")))
    }

    /// Writes to each topic as soon as it is available. The caller must limit the time.
    pub(crate) async fn write_to_first_partitions(&self) {
        let actor = Actor::new(&self.context, "early writer");
        join_all(actor.scenario().topics.iter().map(|topic| async {
            let partitions = [TopicPartition::new(topic.name.as_str(), 0)];
            until_ok("write to a topic", || recovery::write_to_all(&actor, &partitions)).await;
        }))
        .await;
    }

    /// Repeats the request until the cluster accepts it.
    pub(crate) async fn elect_preferred_leaders(&self) {
        let actor = Actor::new(&self.context, "election");
        until_ok("elect the preferred leaders", || async {
            Ok(actor.admin().elect_leaders(ElectionKind::Preferred, None).await?)
        })
        .await;
    }
}

async fn wake_quiet_partitions(actor: &Actor, led: &LedPartitions) -> Result<()> {
    let writer = replicated_writer(actor, led).await?;
    let mut session = FetchSession::new(actor, led);
    let mut ends = led.ends.clone();
    for _ in 0..ROUNDS {
        let quiet_until = Instant::now() + QUIET_PERIOD;
        while Instant::now() < quiet_until {
            session.fetch().await?;
        }
        ends.sort_by_cached_key(|_| actor.rng.below(u64::MAX));
        for (index, _) in ends.iter().take(WRITES_PER_ROUND) {
            // The write usually finds a waiting fetch, but may also come between two fetches.
            let write_delay = actor.millis(0..250);
            let fetch_delay = actor.millis(0..actor.rng.pick(&[1, 1, 400]));
            let produce = async {
                sleep(write_delay).await;
                let written = timeout(WAKE_UP_TIMEOUT, write(&writer, led, *index)).await;
                written.context("the write is not acknowledged in time")?
            };
            let consume = async {
                sleep(fetch_delay).await;
                let time_limit = write_delay.saturating_sub(fetch_delay) + WAKE_UP_TIMEOUT * 2;
                let received = timeout(time_limit, session.receive(*index)).await;
                received.context("the consumer does not receive the record in time")?
            };
            try_join(produce, consume).await.with_context(|| format!("{}-{index}", led.topic))?;
            coverage::hit("quiet partition woken");
        }
    }
    Ok(())
}

async fn send_in_flight_batches(
    actor: &Actor,
    led: &LedPartitions,
    attempt: Attempt,
) -> Result<()> {
    let mut writer = replicated_writer(actor, led).await?;
    writer.options.producer_id = RETRYING_PRODUCER_ID;
    writer.options.producer_epoch = 0;
    for &(index, end) in led.ends.iter().filter(|(index, _)| *index < RETRIED_PARTITIONS) {
        let partition = TopicPartition::new(led.topic, index);
        for sequence in 0..IN_FLIGHT_MAX {
            writer.options.base_sequence = sequence;
            let written = writer.write(led.topic_id, &partition).await?;
            ensure!(
                written.is_ok_and(|offset| (offset < end) == matches!(attempt, Attempt::Retry)),
                "{attempt:?} of sequence {sequence} gives {written:?}, and {partition} ended at {end}"
            );
        }
    }
    Ok(())
}

/// Returns a connected writer that uses `acks=all`.
async fn replicated_writer<'a>(actor: &'a Actor, led: &LedPartitions) -> Result<DirectWriter<'a>> {
    let mut writer = DirectWriter::new(actor, led.broker);
    writer.acks = -1;
    writer.connect().await?;
    Ok(writer)
}

async fn write(writer: &DirectWriter<'_>, led: &LedPartitions, index: i32) -> Result<()> {
    let written = writer.write(led.topic_id, &TopicPartition::new(led.topic, index)).await?;
    written.map(drop).map_err(|code| anyhow!("the write fails with {}", code.name()))
}

/// A consumer's incremental fetch session (KIP-227).
struct FetchSession<'a> {
    cluster: Cluster,
    led: &'a LedPartitions,
    isolation_level: i8,
    id: i32,
    epoch: i32,
    /// The partitions and fetch offsets that the next request has to list.
    changed: Vec<(i32, i64)>,
}

impl<'a> FetchSession<'a> {
    fn new(actor: &Actor, led: &'a LedPartitions) -> Self {
        let (_, cluster) = actor.connect_to(led.broker);
        let isolation_level = actor.rng.pick(&[0, 1]);
        Self { cluster, led, isolation_level, id: 0, epoch: 0, changed: led.ends.clone() }
    }

    /// Fetches until records of this partition arrive.
    async fn receive(&mut self, index: i32) -> Result<()> {
        loop {
            self.fetch().await?;
            if self.changed.iter().any(|(changed, _)| *changed == index) {
                return Ok(());
            }
        }
    }

    async fn fetch(&mut self) -> Result<()> {
        let changed = self.changed.drain(..).map(|(partition, fetch_offset)| FetchPartition {
            partition,
            fetch_offset,
            partition_max_bytes: i32::MAX,
            ..FetchPartition::default()
        });
        let topic_id = self.led.topic_id;
        let topic = FetchTopic { topic_id, partitions: changed.collect(), ..FetchTopic::default() };
        let request = FetchRequest {
            max_wait_ms: CONSUMER_WAIT_MS,
            min_bytes: 1,
            isolation_level: self.isolation_level,
            session_id: self.id,
            session_epoch: self.epoch,
            topics: if topic.partitions.is_empty() { Vec::new() } else { vec![topic] },
            ..FetchRequest::default()
        };
        let response = self.cluster.call(self.led.broker, &request).await?;
        ensure!(response.error_code == 0 && response.session_id != 0, "no session: {response:?}");
        self.id = response.session_id;
        self.epoch += 1;
        for partition in response.responses.iter().flat_map(|topic| &topic.partitions) {
            ensure!(partition.error_code == 0, "a fetch fails: {partition:?}");
            if partition.records.as_ref().is_some_and(|records| !records.is_empty()) {
                self.changed.push((partition.partition_index, partition.high_watermark));
            }
        }
        Ok(())
    }
}
