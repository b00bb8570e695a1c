//! Compares plans for small random clusters with the best of all possible placements.

use ottla_sim_support::{SeedGuard, SimRng, seeds};

use super::fixture::{
    ALL_GOALS, Shape, apply_all, copies, counts, rack_crowding, random_cluster, squares,
};
use crate::{Cluster, Evening, Goals, NodeId, Partition, Plan};

const SMALL: Shape = Shape { brokers_max: 5, topics_max: 3, partitions_max: 3, has_racks: true };

/// Clusters with more possible placements are skipped.
const PLACEMENTS_MAX: usize = 5000;

/// Returns the sums of the squared counts per topic and in total.
fn unevenness(cluster: &Cluster, positions: usize) -> (usize, usize) {
    let topics = cluster.topics.iter();
    (
        topics.map(|topic| squares(counts(cluster, &topic.partitions, positions))).sum(),
        squares(counts(cluster, cluster.partitions(), positions)),
    )
}

/// Returns the replica sets that respect cordons and are spread best across racks.
fn replica_sets(cluster: &Cluster, partition: &Partition) -> Vec<Vec<NodeId>> {
    let allowed = cluster
        .brokers
        .iter()
        .filter(|broker| !broker.is_cordoned || partition.replicas.contains(&broker.id));
    let allowed: Vec<NodeId> = allowed.map(|broker| broker.id).collect();
    let subset = |bits: u32| {
        let members = allowed.iter().enumerate().filter(|(index, _)| bits & (1 << index) != 0);
        members.map(|(_, id)| *id).collect::<Vec<_>>()
    };
    let mut sets: Vec<_> = (0..1 << allowed.len()).map(subset).collect();
    sets.retain(|set| set.len() == partition.replicas.len());
    let best = sets.iter().map(|set| rack_crowding(cluster, set)).min();
    sets.retain(|set| Some(rack_crowding(cluster, set)) == best);
    sets
}

/// Returns the lowest score of any combination of choices, or `None` if there are too many.
fn minimum<S: Ord>(
    cluster: &Cluster,
    choices: &[Vec<Vec<NodeId>>],
    score: impl Fn(&Cluster) -> S,
) -> Option<S> {
    let count = choices.iter().map(Vec::len).fold(1, usize::saturating_mul);
    let mut candidate = cluster.clone();
    let score_of = |mut number: usize| {
        for (partition, choices) in candidate.partitions_mut().zip(choices) {
            partition.replicas.clone_from(&choices[number % choices.len()]);
            number /= choices.len();
        }
        score(&candidate)
    };
    (0..count).take_while(|_| count <= PLACEMENTS_MAX).map(score_of).min()
}

#[test]
fn replicas_are_as_even_as_possible_after_the_fewest_possible_moves() {
    for seed in seeds(400) {
        let _guard = SeedGuard(seed);
        let rng = SimRng::new(seed);
        let mut cluster = random_cluster(&rng, SMALL);
        cluster.brokers.iter_mut().for_each(|broker| broker.is_cordoned = rng.one_in(8));
        let choices: Vec<_> =
            cluster.partitions().map(|item| replica_sets(&cluster, item)).collect();
        let score = |candidate: &Cluster| {
            let moves = candidate.partitions().zip(cluster.partitions()).map(|(new, old)| {
                new.replicas.iter().filter(|id| !old.replicas.contains(id)).count()
            });
            (unevenness(candidate, usize::MAX), moves.sum::<usize>())
        };
        let Some(best) = minimum(&cluster, &choices, score) else { continue };

        let plan = Plan::new(&cluster, Goals { evening: Evening::Replicas, ..ALL_GOALS });
        let mut after = cluster.clone();
        apply_all(&mut after, &plan);
        for (partition, allowed) in after.partitions().zip(&choices) {
            let mut replicas = partition.replicas.clone();
            replicas.sort_unstable();
            assert!(allowed.contains(&replicas), "{partition:?} breaks a cordon or crowds a rack");
        }
        assert_eq!((unevenness(&after, usize::MAX), copies(&plan)), best);
    }
}

#[test]
fn leaders_are_as_even_as_any_even_placement_allows() {
    for seed in seeds(400) {
        let _guard = SeedGuard(seed);
        let mut cluster = random_cluster(&SimRng::new(seed), SMALL);
        let orders = |set: Vec<NodeId>| {
            (0..set.len()).map(move |leader| [&set[leader..], &set[..leader]].concat())
        };
        let choices: Vec<Vec<_>> = cluster
            .partitions()
            .map(|item| replica_sets(&cluster, item).into_iter().flat_map(orders).collect())
            .collect();
        let score =
            |candidate: &Cluster| (unevenness(candidate, usize::MAX), unevenness(candidate, 1));
        let Some(best) = minimum(&cluster, &choices, score) else { continue };

        let plan = Plan::new(&cluster, ALL_GOALS);
        apply_all(&mut cluster, &plan);
        assert_eq!(score(&cluster), best);
    }
}
