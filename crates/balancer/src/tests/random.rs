//! Checks the planner's promises on random clusters that are too large to search exhaustively.

use ottla_sim_support::{SeedGuard, SimRng, seeds};

use super::fixture::{ALL_GOALS, Shape, apply, apply_all, copies, counts, random_cluster};
use crate::{Broker, BrokerState, Cluster, Departure, NodeId, Plan};

const MEDIUM: Shape = Shape { brokers_max: 9, topics_max: 8, partitions_max: 14, has_racks: true };

fn spread(counts: &[usize]) -> usize {
    counts.iter().max().expect("a broker") - counts.iter().min().expect("a broker")
}

fn balanced(mut cluster: Cluster) -> Cluster {
    let plan = Plan::new(&cluster, ALL_GOALS);
    apply_all(&mut cluster, &plan);
    assert_eq!(Plan::new(&cluster, ALL_GOALS), Plan::default(), "a balanced cluster moves nothing");
    cluster
}

#[test]
fn without_racks_all_counts_differ_by_at_most_one() {
    for seed in seeds(300) {
        let _guard = SeedGuard(seed);
        let shape = Shape { has_racks: false, ..MEDIUM };
        let cluster = balanced(random_cluster(&SimRng::new(seed), shape));
        for positions in [usize::MAX, 1] {
            for topic in &cluster.topics {
                let counts = counts(&cluster, &topic.partitions, positions);
                assert!(spread(&counts) <= 1, "{}: {counts:?} of {positions}", topic.name);
            }
            let totals = counts(&cluster, cluster.partitions(), positions);
            assert!(spread(&totals) <= 1, "{totals:?} of {positions}");
        }
    }
}

#[test]
fn replicas_are_even_within_each_rack() {
    for seed in seeds(300) {
        let _guard = SeedGuard(seed);
        let cluster = balanced(random_cluster(&SimRng::new(seed), MEDIUM));
        let topics = cluster.topics.iter();
        let per_topic = topics.map(|topic| counts(&cluster, &topic.partitions, usize::MAX));
        for counts in per_topic.chain([counts(&cluster, cluster.partitions(), usize::MAX)]) {
            for (left, left_count) in cluster.brokers.iter().zip(&counts) {
                for (right, right_count) in cluster.brokers.iter().zip(&counts) {
                    let is_even = left_count.abs_diff(*right_count) <= 1;
                    assert!(is_even || left.rack != right.rack, "{counts:?}");
                }
            }
        }
    }
}

#[test]
fn plans_converge_in_any_order_and_in_pieces() {
    for seed in seeds(150) {
        let _guard = SeedGuard(seed);
        let rng = SimRng::new(seed);
        let shape = Shape { topics_max: 5, partitions_max: 8, has_racks: seed % 4 != 0, ..MEDIUM };
        let mut cluster = random_cluster(&rng, shape);
        for broker in &mut cluster.brokers {
            broker.is_cordoned = rng.one_in(12);
            broker.departure = rng.one_in(12).then_some(Departure::Decommissioned);
        }
        cluster.topics.iter_mut().for_each(|topic| topic.is_excluded = rng.one_in(8));
        let replica_count: usize = cluster.partitions().map(|item| item.replicas.len()).sum();
        // Always picking the same position would repeat an oscillation forever.
        let policy = rng.below(4);
        for round in 0.. {
            let plan = Plan::new(&cluster, ALL_GOALS);
            if plan.is_empty() {
                break;
            }
            assert!(round <= 3 * replica_count, "no end in sight: {plan:?}");
            let last = plan.moves.len() - 1;
            let chosen = match policy {
                0 => 0,
                1 => last,
                _ => rng.below(plan.moves.len() as u64) as usize,
            };
            for (index, item) in plan.moves.iter().enumerate() {
                if index == chosen || (policy == 3 && rng.one_in(3)) {
                    assert!(item.added().all(|id| cluster.broker(id).is_open()), "{item:?}");
                    apply(&mut cluster, item);
                }
            }
        }
    }
}

#[test]
fn adding_a_broker_moves_little_more_than_its_share() {
    for seed in seeds(30) {
        let _guard = SeedGuard(seed);
        let rng = SimRng::new(seed);
        let (topics_max, partitions_max) = rng.pick(&[(4, 400), (40, 40), (300, 4)]);
        let shape = Shape { brokers_max: 20, topics_max, partitions_max, has_racks: seed % 2 == 0 };
        let mut cluster = balanced(random_cluster(&rng, shape));
        let id = NodeId(cluster.brokers.len() as i32 + 1);
        let rack = cluster.brokers[0].rack.clone();
        cluster.brokers.push(Broker { rack, ..Broker::new(id, BrokerState::Live) });
        let before = cluster.clone();
        let plan = Plan::new(&cluster, ALL_GOALS);
        apply_all(&mut cluster, &plan);

        // Every replica that a broker gains in total has to be copied.
        let totals = |cluster| counts(cluster, Cluster::partitions(cluster), usize::MAX);
        let gains = totals(&cluster).into_iter().zip(totals(&before));
        let fewest: usize = gains.map(|(new, old)| new.saturating_sub(old)).sum();
        assert!(copies(&plan) * 10 <= fewest * 11 + 20, "{} instead of {fewest}", copies(&plan));
    }
}
