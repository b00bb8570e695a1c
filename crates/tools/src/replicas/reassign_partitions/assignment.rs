//! Proposes a replica assignment for a topic, using Kafka's striped placement. Performs no I/O.
//!
//! Replicas are placed round-robin across racks, and round-robin across the brokers within each
//! rack. Each partition starts one rack and one broker after the previous partition. Without rack
//! information, all brokers form a single rack. The starting point is random, so that topics do not
//! all start on the same broker.

use std::collections::BTreeMap;

use super::error::ReassignCommandError;

/// A broker, with its rack if placement is rack-aware.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Broker {
    pub(super) id: i32,
    pub(super) rack: Option<String>,
}

/// Returns a random number less than its argument, which must not be zero.
pub(super) type RandomBelow<'a> = dyn Fn(usize) -> usize + 'a;

/// Returns the replicas for each partition.
pub(super) fn assign(
    brokers: &[Broker],
    partitions: usize,
    replication_factor: usize,
    random_below: &RandomBelow<'_>,
) -> Result<Vec<Vec<i32>>, ReassignCommandError> {
    if replication_factor == 0 {
        return Err(ReassignCommandError::failed(
            "Invalid replication factor 0: the replication factor must be positive.",
        ));
    }
    if brokers.is_empty() {
        return Err(ReassignCommandError::failed(
            "All brokers are currently fenced, or have all their log directories cordoned.",
        ));
    }
    if replication_factor > brokers.len() {
        return Err(ReassignCommandError::failed(format!(
            "The target replication factor of {replication_factor} cannot be reached because only {} broker(s) are \
             registered or some brokers have all their log directories cordoned.",
            brokers.len()
        )));
    }
    let mut stripes = StripedPlacer::new(brokers, random_below);
    Ok((0..partitions).map(|_| stripes.next(replication_factor, random_below)).collect())
}

/// The brokers in a rack, used round-robin.
#[derive(Debug)]
struct Rack {
    brokers: Vec<i32>,
    start: usize,
    /// The number of brokers already assigned to the current partition.
    taken: usize,
    /// The last partition that used this rack, counted from the last shuffle.
    round: usize,
}

impl Rack {
    /// Returns the next broker for a partition, or `None` if the partition already uses every
    /// broker in the rack.
    fn next(&mut self, round: usize) -> Option<i32> {
        let count = self.brokers.len();
        if self.round != round {
            self.round = round;
            self.taken = 0;
            self.start = (self.start + 1) % count;
        }
        if self.taken >= count {
            return None;
        }
        self.taken += 1;
        Some(self.brokers[(self.start + self.taken - 1) % count])
    }
}

#[derive(Debug)]
struct StripedPlacer {
    racks: Vec<Rack>,
    brokers: usize,
    /// The number of partitions placed since the last shuffle.
    round: usize,
    /// The next leader's rack.
    first: usize,
}

impl StripedPlacer {
    fn new(brokers: &[Broker], random_below: &RandomBelow<'_>) -> Self {
        let mut by_rack: BTreeMap<&Option<String>, Vec<i32>> = BTreeMap::new();
        for broker in brokers {
            by_rack.entry(&broker.rack).or_default().push(broker.id);
        }
        let racks: Vec<Rack> = by_rack
            .into_values()
            .map(|mut brokers| {
                brokers.sort_unstable();
                let start = random_below(brokers.len());
                Rack { brokers, start, taken: 0, round: 0 }
            })
            .collect();
        let first = random_below(racks.len());
        Self { racks, brokers: brokers.len(), round: 0, first }
    }

    /// Returns the replicas for the next partition. Requires at least `replication_factor` brokers.
    fn next(&mut self, replication_factor: usize, random_below: &RandomBelow<'_>) -> Vec<i32> {
        if self.round == self.brokers && self.brokers > 1 {
            self.shuffle(random_below);
        }
        let count = self.racks.len();
        let begin = self.first % count;
        let mut replicas = Vec::with_capacity(replication_factor);
        let mut index = begin;
        while replicas.is_empty() {
            replicas.extend(self.racks[index].next(self.round));
            if replicas.is_empty() {
                index = (index + 1) % count;
            }
        }
        // Skip the leader's rack once, because it already has a replica in the first pass.
        let mut leaders = Some(index);
        index = begin;
        while replicas.len() < replication_factor {
            if leaders == Some(index) {
                leaders = None;
            } else {
                replicas.extend(self.racks[index].next(self.round));
            }
            index = (index + 1) % count;
        }
        self.round += 1;
        self.first = begin + 1;
        replicas
    }

    /// Shuffles the racks and brokers once every broker has been a leader, so that assignments do
    /// not repeat.
    fn shuffle(&mut self, random_below: &RandomBelow<'_>) {
        shuffle(&mut self.racks, random_below);
        for rack in &mut self.racks {
            shuffle(&mut rack.brokers, random_below);
        }
        self.round = 0;
    }
}

fn shuffle<T>(items: &mut [T], random_below: &RandomBelow<'_>) {
    for left in (2..=items.len()).rev() {
        items.swap(left - 1, random_below(left));
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::collections::BTreeSet;

    use super::*;

    fn brokers(racks: &[Option<&str>]) -> Vec<Broker> {
        let broker =
            |(id, rack): (i32, &Option<&str>)| Broker { id, rack: rack.map(str::to_owned) };
        (0..).zip(racks).map(broker).collect()
    }

    #[test]
    fn replicas_are_assigned_round_robin_across_racks() {
        // These are the results of Kafka's placer with all offsets at 0. In the three-rack case,
        // the middle rack is small.
        let cases: [(&[Option<&str>], usize, &[&[i32]]); 3] = [
            (&[None; 4], 3, &[&[0, 1, 2], &[1, 2, 3], &[2, 3, 0], &[3, 0, 1]]),
            (
                &[Some("a"), Some("a"), Some("b"), Some("b")],
                2,
                &[&[0, 2], &[3, 1], &[0, 2], &[3, 1]],
            ),
            (
                &[Some("a"), Some("a"), Some("b"), Some("c"), Some("c")],
                4,
                &[&[0, 2, 3, 1], &[2, 4, 1, 3], &[3, 0, 2, 4], &[1, 2, 4, 0]],
            ),
        ];
        for (racks, replication_factor, expected) in cases {
            let found = assign(&brokers(racks), expected.len(), replication_factor, &|_| 0)
                .expect("placement should succeed");
            assert_eq!(found, expected, "{racks:?}");
        }
    }

    #[test]
    fn racks_are_distinct_and_leaders_balanced_for_any_seed() {
        let racks = ["a", "b", "c", "a", "b", "c"].map(Some);
        for seed in 0..100_usize {
            let state = Cell::new(seed);
            let random_below = |bound: usize| {
                state.set(state.get().wrapping_mul(6_364_136_223_846_793_005).wrapping_add(11));
                (state.get() >> 33) % bound
            };
            let found =
                assign(&brokers(&racks), 12, 3, &random_below).expect("placement should succeed");
            let mut leads = [0; 6];
            for replicas in &found {
                let index = |id: &i32| usize::try_from(*id).expect("the value fits");
                let used: BTreeSet<_> = replicas.iter().map(|id| racks[index(id)]).collect();
                assert_eq!(used.len(), 3, "seed {seed}: {replicas:?}");
                leads[index(&replicas[0])] += 1;
            }
            assert_eq!(leads, [2; 6], "seed {seed}: {found:?}");
            // With more replicas than racks, each replica is still on a different broker.
            let found =
                assign(&brokers(&racks), 12, 5, &random_below).expect("placement should succeed");
            assert!(found.iter().all(|of| of.iter().collect::<BTreeSet<_>>().len() == 5));
        }
    }

    #[test]
    fn more_replicas_than_brokers_are_rejected() {
        let errors = assign(&brokers(&[None]), 1, 2, &|_| 0)
            .expect_err("one broker cannot host two replicas");
        let error_message = "The target replication factor of 2 cannot be reached because only 1 broker(s) are \
                    registered or some brokers have all their log directories cordoned.";
        assert!(
            matches!(errors, ReassignCommandError::Failed(message) if message == error_message)
        );
        assert_eq!(
            assign(&brokers(&[None]), 2, 1, &|_| 0).expect("placement should succeed"),
            [[0], [0]]
        );
    }
}
