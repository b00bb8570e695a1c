//! Assigns the replicas of new partitions to brokers using Kafka's striped placement.
//!
//! A partition's replicas are spread over as many racks as possible, and its leader is an unfenced
//! broker. Each subsequent partition starts one rack and one broker later. The order of the racks
//! and brokers is random for each topic. With only a random start, as in Kafka, a broker would have
//! the same successor in all small topics, which would take over all of their leaders.

use std::collections::BTreeMap;

use ottla_ids::NodeId;
use ottla_metadata::decommission::{Decommission, Stage};
use ottla_metadata::{BrokerImage, MetadataImage};
use ottla_wire::ErrorCode;

use crate::api_error::ApiError;
use crate::rng::SeededRng;

/// A rack's fenced or unfenced brokers, visited round-robin.
#[derive(Debug, Default)]
struct Ring {
    brokers: Vec<NodeId>,
    epoch: usize,
    index: usize,
    offset: usize,
}

impl Ring {
    /// Returns the next broker for this epoch's partition, or `None` once every broker has been
    /// returned.
    fn next(&mut self, epoch: usize) -> Option<NodeId> {
        let size = self.brokers.len();
        if size == 0 {
            return None;
        }
        if self.epoch != epoch {
            self.epoch = epoch;
            self.index = 0;
            self.offset = (self.offset + 1) % size;
        }
        if self.index >= size {
            return None;
        }
        let broker = self.brokers[(self.index + self.offset) % size];
        self.index += 1;
        Some(broker)
    }
}

#[derive(Debug, Default)]
struct Rack {
    unfenced: Ring,
    fenced: Ring,
}

impl Rack {
    fn next(&mut self, epoch: usize) -> Option<NodeId> {
        self.unfenced.next(epoch).or_else(|| self.fenced.next(epoch))
    }
}

/// Places a topic's partitions one at a time.
#[derive(Debug)]
pub(crate) struct Placement {
    racks: Vec<Rack>,
    brokers: usize,
    unfenced: usize,
    epoch: usize,
    offset: usize,
}

impl Placement {
    /// Creates a placement over the brokers that accept new replicas. A stalled broker counts as
    /// fenced.
    pub fn new(
        image: &MetadataImage,
        is_stalled: impl Fn(NodeId) -> bool,
        rng: &mut SeededRng,
    ) -> Self {
        let mut racks: BTreeMap<Option<&str>, Rack> = BTreeMap::new();
        let mut brokers = 0;
        let mut unfenced = 0;
        for broker in image.brokers.values().filter(|broker| accepts_replicas(image, broker)) {
            let rack = racks.entry(broker.rack.as_deref()).or_default();
            brokers += 1;
            if broker.fenced || is_stalled(broker.id) {
                rack.fenced.brokers.push(broker.id);
            } else {
                unfenced += 1;
                rack.unfenced.brokers.push(broker.id);
            }
        }
        let racks = racks.into_values().collect();
        let mut placement = Self { racks, brokers, unfenced, epoch: 0, offset: 0 };
        placement.reshuffle(rng);
        placement
    }

    /// Returns the number of brokers that accept new replicas, including fenced brokers.
    pub fn broker_count(&self) -> usize {
        self.brokers
    }

    /// Rejects a replication factor that these brokers cannot satisfy.
    pub fn check(&self, replication_factor: i16) -> Result<usize, ApiError> {
        let reject = |message: String| ApiError::new(ErrorCode::InvalidReplicationFactor, message);
        let replica_count = usize::try_from(replication_factor).ok().filter(|replica_count| *replica_count > 0).ok_or_else(|| {
            reject(format!(
                "Invalid replication factor {replication_factor}: the replication factor must be positive."
            ))
        })?;
        if replica_count > self.brokers {
            let brokers = self.brokers;
            return Err(reject(format!(
                "The target replication factor of {replica_count} cannot be reached because only {brokers} \
                 broker(s) are registered or some brokers have all their log directories cordoned."
            )));
        }
        if self.unfenced == 0 {
            return Err(reject(
                "All brokers are currently fenced, or have all their log directories cordoned."
                    .to_owned(),
            ));
        }
        Ok(replica_count)
    }

    /// Returns the replicas of the next partition, leader first. `replica_count` comes from
    /// [`Placement::check`].
    pub fn next(&mut self, replica_count: usize, rng: &mut SeededRng) -> Vec<NodeId> {
        if self.epoch == self.unfenced && self.unfenced > 1 {
            self.reshuffle(rng);
        }
        self.offset %= self.racks.len();
        let (mut first_rack, leader) = self.leader();
        let mut replicas = vec![leader];
        let mut at = self.offset;
        while replicas.len() < replica_count {
            if first_rack == Some(at) {
                // Skip the leader's rack in the first round.
                first_rack = None;
            } else if let Some(broker) = self.racks[at].next(self.epoch) {
                replicas.push(broker);
            }
            at = (at + 1) % self.racks.len();
        }
        self.epoch += 1;
        self.offset += 1;
        replicas
    }

    fn leader(&mut self) -> (Option<usize>, NodeId) {
        let mut at = self.offset;
        loop {
            if let Some(broker) = self.racks[at].unfenced.next(self.epoch) {
                return (Some(at), broker);
            }
            at = (at + 1) % self.racks.len();
        }
    }

    /// Shuffles at first and once every broker has led, so that assignments don't repeat.
    fn reshuffle(&mut self, rng: &mut SeededRng) {
        rng.shuffle(&mut self.racks);
        for rack in &mut self.racks {
            rng.shuffle(&mut rack.unfenced.brokers);
            rng.shuffle(&mut rack.fenced.brokers);
            for ring in [&mut rack.unfenced, &mut rack.fenced] {
                ring.epoch = 0;
                ring.index = 0;
            }
        }
        self.epoch = 0;
    }
}

/// Returns true if the broker accepts new replicas. After a completed controlled shutdown, it is
/// treated like any other fenced broker, although its registration keeps the flag.
fn accepts_replicas(image: &MetadataImage, broker: &BrokerImage) -> bool {
    let is_shutting_down = broker.in_controlled_shutdown && !broker.fenced;
    // A dead broker never reports the cordon that its decommission has set.
    !is_shutting_down && !broker.is_cordoned() && !is_leaving(image, broker.id)
}

/// Returns true if the broker has been told to exit. It could never copy a new replica, which would
/// then block its decommission.
fn is_leaving(image: &MetadataImage, id: NodeId) -> bool {
    Decommission::find(image, id).is_some_and(|found| found.stage == Stage::Leaving)
}

/// Rejects manual assignments with unknown, decommissioned or duplicate brokers.
pub(crate) fn validate_manual(
    image: &MetadataImage,
    replicas: &[NodeId],
    replication_factor: Option<usize>,
) -> Result<(), ApiError> {
    let reject = |message: String| Err(ApiError::new(ErrorCode::InvalidReplicaAssignment, message));
    if replicas.is_empty() {
        return reject(
            "The manual partition assignment includes an empty replica list.".to_owned(),
        );
    }
    let mut sorted = replicas.to_vec();
    sorted.sort_unstable();
    let mut previous = None;
    for broker in sorted {
        if image.broker(broker).is_none() {
            return reject(format!(
                "The manual partition assignment includes broker {broker}, but no such broker is registered."
            ));
        }
        if is_leaving(image, broker) {
            return reject(format!(
                "The manual partition assignment includes broker {broker}, which has been decommissioned."
            ));
        }
        if previous == Some(broker) {
            return reject(format!(
                "The manual partition assignment includes the broker {broker} more than once."
            ));
        }
        previous = Some(broker);
    }
    match replication_factor {
        Some(factor) if factor != replicas.len() => reject(format!(
            "The manual partition assignment includes a partition with {} replica(s), but this is \
             not consistent with previous partitions, which have {factor} replica(s).",
            replicas.len()
        )),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;
    use crate::fixture;

    /// Each broker's ID, rack and fenced flag.
    type Brokers<'a> = &'a [(i32, Option<&'a str>, bool)];

    fn image(brokers: Brokers<'_>) -> MetadataImage {
        let mut image = MetadataImage::empty();
        for (id, rack, fenced) in brokers {
            image
                .apply(&fixture::broker_record(*id, *rack, *fenced))
                .expect("the broker should register");
        }
        image
    }

    fn place(image: &MetadataImage, partitions: usize, factor: i16, seed: u64) -> Vec<Vec<i32>> {
        let mut rng = SeededRng::new([seed, seed]);
        let mut placement = Placement::new(image, |_| false, &mut rng);
        let replica_count = placement.check(factor).expect("enough brokers");
        (0..partitions).map(|_| NodeId::to_wire(&placement.next(replica_count, &mut rng))).collect()
    }

    #[test]
    fn leaders_and_replicas_are_spread_over_racks() {
        let racks = [(0, "a"), (1, "a"), (2, "b"), (3, "b"), (4, "c"), (5, "c")];
        let brokers: Vec<_> = racks.iter().map(|(id, rack)| (*id, Some(*rack), false)).collect();
        let image = image(&brokers);
        let rack_of: BTreeMap<i32, &str> = racks.into_iter().collect();
        for seed in 0..200 {
            let placed = place(&image, 6, 3, seed);
            let leaders: BTreeSet<i32> = placed.iter().map(|replicas| replicas[0]).collect();
            assert_eq!(leaders.len(), 6, "seed {seed}: {placed:?}");
            for replicas in placed {
                let racks: BTreeSet<&str> = replicas.iter().map(|id| rack_of[id]).collect();
                assert_eq!(racks.len(), 3, "seed {seed}: {replicas:?}");
            }
        }
    }

    #[test]
    fn leaders_of_small_topics_fail_over_to_all_other_brokers() {
        for racks in [[None; 3], [Some("a"), Some("b"), Some("c")]] {
            let image = image(&[1, 2, 3].map(|id| (id, racks[id as usize - 1], false)));
            let mut successions = BTreeMap::<_, usize>::new();
            let mut rng = SeededRng::new([1, 2]);
            for _ in 0..600 {
                let replicas = Placement::new(&image, |_| false, &mut rng).next(3, &mut rng);
                *successions.entry((replicas[0], replicas[1])).or_default() += 1;
            }
            assert_eq!(successions.len(), 6, "{successions:?}");
            assert!(successions.values().all(|count| *count > 60), "{successions:?}");
        }
    }

    #[test]
    fn replicas_are_distinct_and_leaders_are_up() {
        let image = image(&[
            (1, None, true),
            (2, None, false),
            (3, Some("x"), true),
            (4, Some("x"), false),
        ]);
        for seed in 0..200 {
            for factor in 1..=4 {
                for replicas in place(&image, 9, factor, seed) {
                    let distinct: BTreeSet<i32> = replicas.iter().copied().collect();
                    assert_eq!(distinct.len(), factor as usize, "seed {seed}: {replicas:?}");
                    assert!([2, 4].contains(&replicas[0]), "seed {seed}: {replicas:?}");
                }
            }
        }
    }

    #[test]
    fn unsatisfiable_replication_factors_are_rejected() {
        let mut rng = SeededRng::new([1, 2]);
        let cases: [(Brokers<'_>, i16, &str); 4] = [
            (
                &[(1, None, false)],
                2,
                "The target replication factor of 2 cannot be reached because only 1 broker(s) are registered or some brokers have all their log directories cordoned.",
            ),
            (
                &[],
                1,
                "The target replication factor of 1 cannot be reached because only 0 broker(s) are registered or some brokers have all their log directories cordoned.",
            ),
            (
                &[(1, None, true)],
                1,
                "All brokers are currently fenced, or have all their log directories cordoned.",
            ),
            (
                &[(1, None, false)],
                0,
                "Invalid replication factor 0: the replication factor must be positive.",
            ),
        ];
        for (brokers, factor, message) in cases {
            let error = Placement::new(&image(brokers), |_| false, &mut rng)
                .check(factor)
                .expect_err(message);
            assert_eq!(error, ApiError::new(ErrorCode::InvalidReplicationFactor, message));
        }
    }
}
