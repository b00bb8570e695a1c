//! Replication throttles for reassignments: `leader.replication.throttled.rate`,
//! `follower.replication.throttled.rate`, and the replicas to which they apply.
//!
//! In-sync replicas are never throttled, because they would drop out of the ISR. Neither are
//! replicas that have caught up and are about to join, because producers already wait for them.
//! Their traffic still counts toward the rate, but only recent traffic delays a copy.

use std::collections::{BTreeSet, HashMap};
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::Duration;

use ottla_ids::NodeId;
use ottla_metadata::MetadataImage;
use ottla_metadata::config::BrokerValues;
use ottla_metadata::config::broker::{
    FOLLOWER_REPLICATION_THROTTLED_RATE, LEADER_REPLICATION_THROTTLED_RATE,
};
use ottla_metadata::config::topic::{
    FOLLOWER_REPLICATION_THROTTLED_REPLICAS, LEADER_REPLICATION_THROTTLED_REPLICAS,
};
use ottla_time::MonotonicTime;
use parking_lot::{Mutex, RwLock};

/// How far traffic may run ahead of the rate. Without a burst allowance, every response would be
/// followed by a delay.
const BURST: Duration = Duration::from_secs(1);

/// The debt beyond which the traffic of in-sync replicas is not charged, because it can exceed the rate
/// indefinitely. Kafka also forgets traffic after 11 seconds by default.
const DEBT_MAX: Duration = Duration::from_secs(11);

/// Delay before checking again while the rate is 0.
const STOPPED: Duration = Duration::from_secs(1);

/// Indicates that no rate limit is set.
const NO_LIMIT: i64 = i64::MAX;

const LEADER_REPLICAS: &str = LEADER_REPLICATION_THROTTLED_REPLICAS.name();
const FOLLOWER_REPLICAS: &str = FOLLOWER_REPLICATION_THROTTLED_REPLICAS.name();

/// A broker's replication throttles.
#[derive(Debug, Default)]
pub(crate) struct Throttles {
    /// Limit on records sent to followers.
    pub leader: Throttle,
    /// Limit on records copied from leaders.
    pub follower: Throttle,
}

/// The throttle for one direction.
#[derive(Debug)]
pub(crate) struct Throttle {
    /// True if any replica is throttled, which is rare.
    is_used: AtomicBool,
    bytes_per_second_max: AtomicI64,
    by_topic: RwLock<HashMap<String, ThrottledPartitions>>,
    /// The monotonic time at which the bytes transferred so far are within the rate.
    paid_until: Mutex<MonotonicTime>,
}

/// The partitions of a topic that are throttled on this broker.
#[derive(Clone, Debug, PartialEq, Eq)]
enum ThrottledPartitions {
    All,
    Partitions(BTreeSet<i32>),
}

impl Throttles {
    /// Applies the rates.
    pub fn configure(&self, values: &BrokerValues) {
        let rate = |setting| values.number(setting).unwrap_or(NO_LIMIT);
        self.leader.set_rate(rate(LEADER_REPLICATION_THROTTLED_RATE));
        self.follower.set_rate(rate(FOLLOWER_REPLICATION_THROTTLED_RATE));
    }

    /// Applies a topic's throttled replica lists to this broker.
    pub fn configure_topic(&self, image: &MetadataImage, topic: &str, broker_id: NodeId) {
        let own = image.configs.topic(topic);
        let named = |key: &str| own.and_then(|own| own.get(key)).map(String::as_str);
        self.leader.set_replicas(topic, named(LEADER_REPLICAS), broker_id);
        self.follower.set_replicas(topic, named(FOLLOWER_REPLICAS), broker_id);
    }
}

impl Default for Throttle {
    fn default() -> Self {
        Self {
            is_used: AtomicBool::new(false),
            bytes_per_second_max: AtomicI64::new(NO_LIMIT),
            by_topic: RwLock::default(),
            paid_until: Mutex::default(),
        }
    }
}

impl Throttle {
    /// Returns how long a partition must wait before transferring more, or `None` if it can
    /// proceed.
    pub fn wait(&self, topic: &str, partition: i32, now: MonotonicTime) -> Option<Duration> {
        if !self.applies_to(topic, partition) {
            return None;
        }
        match self.bytes_per_second_max.load(Ordering::Relaxed) {
            NO_LIMIT => None,
            0 => Some(STOPPED),
            _ => {
                let wait = self.paid_until.lock().duration_since(now + BURST);
                (!wait.is_zero()).then_some(wait)
            }
        }
    }

    /// Charges bytes transferred for a replica. `is_in_sync` is called only if the throttle applies.
    pub fn record_bytes(
        &self,
        topic: &str,
        partition: i32,
        bytes: usize,
        now: MonotonicTime,
        is_in_sync: impl FnOnce() -> bool,
    ) {
        let rate = self.bytes_per_second_max.load(Ordering::Relaxed);
        if matches!(rate, 0 | NO_LIMIT) || !self.applies_to(topic, partition) {
            return;
        }
        let time = Duration::try_from_secs_f64(bytes as f64 / rate as f64);
        let mut paid_until = self.paid_until.lock();
        let mut charged = (*paid_until).max(now).saturating_add(time.unwrap_or(Duration::MAX));
        if is_in_sync() {
            charged = charged.min(now + DEBT_MAX);
        }
        *paid_until = charged.max(*paid_until);
    }

    /// Returns true if a rate is set and applies to the partition.
    pub fn limits(&self, topic: &str, partition: i32) -> bool {
        self.bytes_per_second_max.load(Ordering::Relaxed) != NO_LIMIT
            && self.applies_to(topic, partition)
    }

    fn applies_to(&self, topic: &str, partition: i32) -> bool {
        self.is_used.load(Ordering::Relaxed)
            && self.by_topic.read().get(topic).is_some_and(|throttled| match throttled {
                ThrottledPartitions::All => true,
                ThrottledPartitions::Partitions(partitions) => partitions.contains(&partition),
            })
    }

    fn set_rate(&self, bytes_per_second_max: i64) {
        if self.bytes_per_second_max.swap(bytes_per_second_max, Ordering::Relaxed)
            != bytes_per_second_max
        {
            // Do not carry over debt from the old rate.
            *self.paid_until.lock() = MonotonicTime::ZERO;
        }
    }

    fn set_replicas(&self, topic: &str, named: Option<&str>, broker_id: NodeId) {
        let throttled = named.and_then(|named| ThrottledPartitions::parse(named, broker_id));
        if throttled.is_none() && !self.is_used.load(Ordering::Relaxed) {
            return;
        }
        let mut by_topic = self.by_topic.write();
        match throttled {
            Some(throttled) => drop(by_topic.insert(topic.to_owned(), throttled)),
            None => drop(by_topic.remove(topic)),
        }
        self.is_used.store(!by_topic.is_empty(), Ordering::Relaxed);
    }
}

impl ThrottledPartitions {
    /// Parses `*` or a list of `partition:broker` pairs. Returns `None` if no replica on this
    /// broker is listed.
    fn parse(text: &str, broker_id: NodeId) -> Option<Self> {
        if text.trim() == "*" {
            return Some(Self::All);
        }
        let own: BTreeSet<i32> = text
            .split(',')
            .filter_map(|pair| {
                let (partition, broker) = pair.trim().split_once(':')?;
                let broker: NodeId = broker.trim().parse().ok()?;
                partition.trim().parse().ok().filter(|_| broker == broker_id)
            })
            .collect();
        (!own.is_empty()).then_some(Self::Partitions(own))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn throttle(named: &str, rate: i64) -> Throttle {
        let throttle = Throttle::default();
        throttle.set_replicas("t", Some(named), NodeId(1));
        throttle.set_rate(rate);
        throttle
    }

    #[test]
    fn named_replicas_respect_the_rate_on_average() {
        let throttle = throttle("0:1, 1:2", 1_000_000);
        let mut now = MonotonicTime::ZERO;
        let mut sent = 0;
        while now.0 < 100 * SECOND {
            match throttle.wait("t", 0, now) {
                Some(wait) => now += wait,
                None => {
                    throttle.record_bytes("t", 0, 300_000, now, || false);
                    sent += 300_000;
                    now += Duration::from_millis(1);
                }
            }
        }
        assert!((99_000_000..103_000_000).contains(&sent), "{sent}");
        assert_eq!(throttle.wait("t", 1, now), None, "another broker's replica");
        assert_eq!(throttle.wait("u", 0, now), None, "another topic");
    }

    #[test]
    fn limits_end_with_their_configuration() {
        let throttle = throttle("*", 0);
        assert_eq!(throttle.wait("t", 7, MonotonicTime(SECOND)), Some(STOPPED));
        throttle.set_rate(10);
        throttle.record_bytes("t", 7, 1_000, MonotonicTime(SECOND), || false);
        assert_eq!(throttle.wait("t", 7, MonotonicTime(SECOND)), Some(99 * SECOND));
        throttle.set_rate(1_000_000);
        assert_eq!(
            throttle.wait("t", 7, MonotonicTime(SECOND)),
            None,
            "the old rate's debt is gone"
        );
        throttle.set_rate(0);
        throttle.set_replicas("t", None, NodeId(1));
        assert_eq!(throttle.wait("t", 7, MonotonicTime(SECOND)), None);
        throttle.set_replicas("t", Some(""), NodeId(1));
        assert!(!throttle.is_used.load(Ordering::Relaxed));
    }

    #[test]
    fn burst_of_in_sync_traffic_is_forgotten() {
        let throttle = throttle("*", 1_000);
        for _ in 0..1_000 {
            throttle.record_bytes("t", 0, 1_000, MonotonicTime::ZERO, || true);
        }
        assert_eq!(throttle.wait("t", 0, MonotonicTime::ZERO), Some(DEBT_MAX - BURST));
    }

    #[test]
    fn copy_of_many_partitions_is_charged_in_full() {
        let throttle = throttle("*", 10);
        for partition in 0..10 {
            throttle.record_bytes("t", partition, 100, MonotonicTime::ZERO, || false);
        }
        throttle.record_bytes("t", 1, 10, MonotonicTime::ZERO, || true);
        assert_eq!(throttle.wait("t", 0, MonotonicTime::ZERO), Some(99 * SECOND));
    }
}
