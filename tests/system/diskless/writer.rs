//! An idempotent producer that numbers its records and remembers the offset at which each was
//! acknowledged.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering::SeqCst};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use ottla_client::{Producer, ProducerConfig, ProducerRecord};
use tokio::runtime::Runtime;
use tokio::time::{MissedTickBehavior, interval};

use super::fixture::STRAY;
use crate::harness::records::{self, at, text};
use crate::harness::wait::until_true;
use crate::tiered::fixture::value;

/// The interval between records, and the number of records in flight at a time.
const SEND_INTERVAL: Duration = Duration::from_millis(5);
const RECORDS_PER_ROUND: i64 = 6;

/// Requests to a hung broker time out quickly, but records are retried for the whole test.
const RETRY_SETTINGS: [(&str, &str); 3] =
    [("request.timeout.ms", "3000"), ("delivery.timeout.ms", "600000"), ("linger.ms", "0")];

/// Record numbers by partition and offset.
type Numbers = BTreeMap<(i32, i64), i64>;

/// A running producer.
pub struct Writer {
    count: Arc<AtomicI64>,
    should_stop: Arc<AtomicBool>,
    thread: JoinHandle<Acknowledged>,
}

/// All records written by a stopped writer.
pub struct Acknowledged {
    servers: String,
    topic: &'static str,
    numbers: Numbers,
}

impl Writer {
    /// Starts writing round-robin to the topic's partitions.
    pub fn start(servers: String, topic: &'static str, partitions: i32) -> Self {
        let count = Arc::new(AtomicI64::new(0));
        let should_stop = Arc::new(AtomicBool::new(false));
        let next = Arc::clone(&count);
        let stop_flag = Arc::clone(&should_stop);
        let writing = async move {
            let config =
                RETRY_SETTINGS.into_iter().chain([("bootstrap.servers", servers.as_str())]);
            let producer =
                Producer::new(ProducerConfig::from_pairs(config).expect("the config is valid"))
                    .expect("a producer");
            let mut numbers = Numbers::new();
            let mut ticker = interval(SEND_INTERVAL);
            ticker.set_missed_tick_behavior(MissedTickBehavior::Delay);
            while !stop_flag.load(SeqCst) {
                let first = next.load(SeqCst);
                let mut deliveries = Vec::new();
                for (number, index) in
                    (first..first + RECORDS_PER_ROUND).zip((0..partitions).cycle())
                {
                    let record = ProducerRecord::new(topic, value(number)).with_partition(index);
                    deliveries.push((
                        number,
                        index,
                        producer.send(record).await.expect("the record is queued"),
                    ));
                    ticker.tick().await;
                }
                for (number, index, delivery) in deliveries {
                    let offset = delivery.await.expect("the write succeeds").offset;
                    let other = numbers.insert((index, offset), number);
                    assert_eq!(
                        other, None,
                        "offset {offset} of {topic}-{index} was assigned twice"
                    );
                }
                next.fetch_add(RECORDS_PER_ROUND, SeqCst);
            }
            Acknowledged { servers, topic, numbers }
        };
        let thread =
            thread::spawn(|| Runtime::new().expect("the runtime starts").block_on(writing));
        Self { count, should_stop, thread }
    }

    /// Waits until every partition has acknowledged records sent after this call.
    #[track_caller]
    pub fn wait_for_progress(&self) {
        let expected = self.count.load(SeqCst) + 5 * RECORDS_PER_ROUND;
        until_true("records are acknowledged", || {
            assert!(!self.thread.is_finished(), "the producer has failed");
            self.count.load(SeqCst) >= expected
        });
    }

    /// Waits for a few more records, then stops the producer.
    #[track_caller]
    pub fn stop(self) -> Acknowledged {
        self.wait_for_progress();
        self.should_stop.store(true, SeqCst);
        until_true("the last records are acknowledged", || self.thread.is_finished());
        self.thread.join().expect("every record was written")
    }
}

impl Acknowledged {
    /// Returns the offsets and values of the records, for a single-partition topic.
    pub fn records(&self) -> impl Iterator<Item = (i64, String)> {
        self.numbers.iter().map(|((_, offset), number)| (*offset, value(*number)))
    }

    /// Checks that the topic has each record exactly once, in order, at its acknowledged offset.
    /// Returns the offsets of stray records.
    #[track_caller]
    pub fn verify(&self) -> Vec<i64> {
        let runtime = Runtime::new().expect("the runtime starts");
        let found = runtime.block_on(records::read(&at(&self.servers), self.topic));
        let (strays, own): (Vec<_>, Vec<_>) =
            found.iter().partition(|record| text(record.value.as_ref()) == STRAY);
        let mut last = BTreeMap::new();
        for (record, (position, number)) in own.iter().zip(&self.numbers) {
            assert_eq!((record.partition, record.offset), *position, "record {number}");
            assert!(text(record.value.as_ref()) == value(*number), "another value at {position:?}");
            assert!(
                last.insert(position.0, number) < Some(number),
                "record {number} is out of order"
            );
        }
        assert_eq!(own.len(), self.numbers.len(), "record count for {}", self.topic);
        strays.iter().map(|record| record.offset).collect()
    }
}
