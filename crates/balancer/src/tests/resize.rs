//! Tests of the plans that change the number of replicas.

use super::fixture::{add_directory, broker, cluster, fence, key, partition, targets};
use crate::{Cause, Cluster, Departure, Goals, NodeId, Plan};

const GOALS: Goals = Goals { disk_max_load: 0.8, ..Goals::REPLACE };

fn automatic(racks: &[&str], assignment: &[&[i32]], wanted: usize) -> Cluster {
    let mut cluster = cluster(racks, &[("t", assignment)]);
    cluster.topics[0].replicas_wanted = Some(wanted);
    cluster
}

fn causes(plan: &Plan) -> Vec<Cause> {
    plan.blockers.iter().map(|blocker| blocker.cause.clone()).collect()
}

#[test]
fn single_copies_grow_first_and_into_other_racks() {
    let cluster = automatic(&["a", "a", "b", "c"], &[&[1, 3], &[1], &[1], &[1, 2, 3]], 3);
    // Broker 3 already has two replicas, and broker 2 shares the leader's rack.
    let expected = [(1, vec![1, 4]), (2, vec![1, 4]), (0, vec![1, 3, 4])];
    assert_eq!(targets(&Plan::new(&cluster, GOALS)), expected);
}

#[test]
fn growth_waits_silently_for_a_fenced_broker() {
    let mut cluster = automatic(&["", ""], &[&[1]], 2);
    fence(&mut cluster, 2);
    assert_eq!(Plan::new(&cluster, GOALS), Plan::default());
}

#[test]
fn replica_is_added_only_where_it_fits() {
    // The last two disks are above the limit because of other data.
    for (used, size, copies) in
        [(0, 300, 2), (300, 300, 1), (600, 300, 0), (900, 20, 2), (900, 40, 1)]
    {
        let mut cluster = automatic(&["", ""], &[&[1], &[1]], 2);
        add_directory(&mut cluster, 1, 2 * size, &[(0, size), (1, size)]);
        add_directory(&mut cluster, 2, used, &[]);
        let plan = Plan::new(&cluster, GOALS);
        assert_eq!(plan.moves.len(), copies, "{used} {size}");
        assert_eq!(causes(&plan), vec![Cause::NoSpaceToGrow; 2 - copies]);
    }
}

#[test]
fn decommission_drops_a_replica_only_while_the_others_are_in_sync() {
    let mut cluster = automatic(&["", "", ""], &[&[3, 1, 2], &[1, 2, 3]], 2);
    broker(&mut cluster, 3).departure = Some(Departure::Decommissioned);
    partition(&mut cluster, &key(1)).in_sync.retain(|id| *id != NodeId(2));
    let plan = Plan::new(&cluster, GOALS);
    assert_eq!(targets(&plan), [(0, vec![1, 2])]);
    cluster.apply(&plan.moves);
    let plan = Plan::new(&cluster, GOALS);
    assert!(plan.is_empty());
    assert_eq!(causes(&plan), [Cause::OthersOutOfSync]);
}

#[test]
fn chosen_factor_keeps_the_leader_and_the_replicas_that_are_in_sync() {
    let mut cluster = cluster(&["", "", ""], &[("t", &[&[1, 2, 3], &[2]]), ("other", &[&[1]])]);
    partition(&mut cluster, &key(0)).in_sync.retain(|id| *id != NodeId(3));
    let plan = |factor| Plan::replication_factor(&cluster, &["t".to_owned()], factor);
    assert_eq!(targets(&plan(1)), [(0, vec![1])]);
    assert_eq!(targets(&plan(2)), [(0, vec![1, 2]), (1, vec![2, 3])]);
    assert_eq!(causes(&plan(4)), vec![Cause::TooFewBrokers { replication_factor: 4 }; 2]);
}
