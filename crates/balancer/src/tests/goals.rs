//! Tests of each goal on small, fixed clusters.

use super::fixture::{
    ALL_GOALS, add_directory, apply_all, broker, cluster, copies, counts, fence, key, partition,
    targets,
};
use crate::{Cause, Cluster, Departure, Evening, Goal, Goals, NodeId, Plan, Storage};

const WITHOUT_EVENING: Goals = Goals { evening: Evening::Nothing, ..ALL_GOALS };

fn kill(cluster: &mut Cluster, id: i32) {
    fence(cluster, id);
    broker(cluster, id).departure = Some(Departure::Dead);
}

fn causes(plan: &Plan) -> Vec<(i32, Cause)> {
    let index = |blocker: &crate::Blocker| blocker.partition.as_ref().expect("named").partition;
    plan.blockers.iter().map(|blocker| (index(blocker), blocker.cause.clone())).collect()
}

#[test]
fn partitions_with_the_fewest_copies_are_healed_first_even_if_excluded() {
    let mut cluster = cluster(&[""; 6], &[("t", &[&[1, 2, 6], &[1, 5, 6], &[1, 2, 3]])]);
    cluster.topics[0].is_excluded = true;
    kill(&mut cluster, 5);
    kill(&mut cluster, 6);
    let plan = Plan::new(&cluster, ALL_GOALS);
    let order: Vec<i32> = plan.moves.iter().map(|item| item.partition.partition).collect();
    assert_eq!((order, copies(&plan)), (vec![1, 0], 3));
    assert!(plan.moves.iter().all(|item| item.goal == Goal::Heal));
    apply_all(&mut cluster, &plan);
    assert!(Plan::new(&cluster, ALL_GOALS).is_empty(), "broker 1 keeps its excess");
}

#[test]
fn partitions_that_cannot_be_healed_are_named_with_their_cause() {
    let mut cluster = cluster(&[""; 3], &[("t", &[&[1, 2, 3], &[3], &[1, 3], &[2, 3, 1]])]);
    kill(&mut cluster, 3);
    add_directory(&mut cluster, 1, 500, &[(2, 400)]);
    add_directory(&mut cluster, 2, 700, &[]);
    let moving = partition(&mut cluster, &key(3));
    moving.adding = vec![NodeId(2)];
    moving.removing = vec![NodeId(1)];
    let plan = Plan::new(&cluster, WITHOUT_EVENING);
    assert!(plan.is_empty());
    let too_few = Cause::TooFewBrokers { replication_factor: 3 };
    let expected =
        [(1, Cause::Leaderless), (2, Cause::NoSpace), (0, too_few), (3, Cause::Reassigning)];
    assert_eq!(causes(&plan), expected);
    assert!(plan.blockers[2].hint().starts_with("add a node"));
}

#[test]
fn nothing_is_healed_while_more_than_40_percent_are_fenced_but_decommissions_continue() {
    let mut cluster = cluster(&[""; 7], &[("t", &[&[1, 5], &[1, 6]])]);
    kill(&mut cluster, 5);
    kill(&mut cluster, 6);
    assert_eq!(Plan::new(&cluster, WITHOUT_EVENING).moves.len(), 2);
    fence(&mut cluster, 7);
    broker(&mut cluster, 6).departure = Some(Departure::Decommissioned);
    let plan = Plan::new(&cluster, WITHOUT_EVENING);
    assert_eq!(causes(&plan), [(0, Cause::TooManyFenced { fenced: 3, registered: 7 })]);
    assert_eq!(targets(&plan), [(1, vec![1, 2])]);
}

#[test]
fn copies_outrank_a_dead_rack_and_racks_are_repaired_when_it_returns() {
    let mut cluster = cluster(&["a", "a", "b", "c"], &[("t", &[&[1, 3, 4]])]);
    kill(&mut cluster, 4);
    let plan = Plan::new(&cluster, WITHOUT_EVENING);
    assert_eq!(targets(&plan), [(0, vec![1, 3, 2])]);
    apply_all(&mut cluster, &plan);
    assert!(Plan::new(&cluster, WITHOUT_EVENING).is_empty());

    broker(&mut cluster, 4).state = crate::BrokerState::Live;
    broker(&mut cluster, 4).departure = None;
    let plan = Plan::new(&cluster, WITHOUT_EVENING);
    assert_eq!((targets(&plan), plan.moves[0].goal), (vec![(0, vec![1, 3, 4])], Goal::Racks));
}

#[test]
fn tiered_and_diskless_topics_move_only_to_brokers_that_support_them() {
    for (storage, expected) in [(Storage::Tiered, [2, 2, 0]), (Storage::Diskless, [2, 0, 2])] {
        let mut cluster = cluster(&[""; 3], &[("t", &[&[1], &[1], &[1], &[1]])]);
        cluster.topics[0].storage = storage;
        broker(&mut cluster, 2).supports_diskless = false;
        broker(&mut cluster, 3).supports_tiering = false;
        let plan = Plan::new(&cluster, ALL_GOALS);
        apply_all(&mut cluster, &plan);
        assert_eq!(counts(&cluster, cluster.partitions(), 1), expected);
    }
}

#[test]
fn full_directory_is_relieved_within_the_broker_first() {
    let mut cluster = cluster(&[""; 2], &[("t", &[&[1], &[1], &[1], &[1]])]);
    add_directory(&mut cluster, 1, 950, &[(0, 100), (1, 90), (2, 80), (3, 10)]);
    add_directory(&mut cluster, 1, 650, &[]);
    add_directory(&mut cluster, 2, 0, &[]);
    let plan = Plan::new(&cluster, WITHOUT_EVENING);
    let within: Vec<_> = plan
        .directory_moves
        .iter()
        .map(|item| (item.partition.partition, &*item.directory))
        .collect();
    assert_eq!((within, targets(&plan)), (vec![(0, "/1"), (3, "/1")], vec![(1, vec![2])]));

    broker(&mut cluster, 1).directories[1].is_cordoned = true;
    partition(&mut cluster, &key(0)).is_resting = true;
    let plan = Plan::new(&cluster, WITHOUT_EVENING);
    assert_eq!((plan.directory_moves.len(), targets(&plan)), (0, vec![(1, vec![2]), (2, vec![2])]));
}

#[test]
fn bytes_on_their_way_in_count_toward_the_limit() {
    let mut cluster = cluster(&[""; 3], &[("t", &[&[1], &[2, 3]])]);
    add_directory(&mut cluster, 1, 900, &[(0, 300)]);
    add_directory(&mut cluster, 2, 300, &[(1, 10)]);
    add_directory(&mut cluster, 3, 700, &[(1, 400)]);
    assert_eq!(targets(&Plan::new(&cluster, WITHOUT_EVENING)), [(0, vec![2])]);

    let moving = partition(&mut cluster, &key(1));
    moving.leader = Some(NodeId(3));
    moving.adding = vec![NodeId(2)];
    moving.removing = vec![NodeId(3)];
    let plan = Plan::new(&cluster, WITHOUT_EVENING);
    let cause = Cause::DirectoryFull { path: "/0".to_owned(), percent: 90 };
    assert_eq!((plan.moves.len(), causes(&plan)), (0, vec![(0, cause)]));
}

#[test]
fn evening_out_does_not_fill_a_disk_beyond_its_limit() {
    let assignment: &[&[i32]] = &[&[1][..]; 6];
    let mut cluster = cluster(&[""; 2], &[("t", assignment)]);
    add_directory(&mut cluster, 1, 600, &[0, 1, 2, 3, 4, 5].map(|index| (index, 100)));
    add_directory(&mut cluster, 2, 550, &[]);
    assert_eq!(copies(&Plan::new(&cluster, ALL_GOALS)), 2);
}

#[test]
fn volumes_that_other_data_has_filled_are_evened_out_and_are_no_obstacle() {
    let mut cluster = cluster(&[""; 2], &[("t", &[&[1], &[1]])]);
    add_directory(&mut cluster, 1, 850, &[(0, 1), (1, 1)]);
    add_directory(&mut cluster, 2, 850, &[]);
    let plan = Plan::new(&cluster, ALL_GOALS);
    assert_eq!((copies(&plan), plan.blockers.len(), plan.shared_directories.len()), (1, 0, 2));
}

#[test]
fn leaders_move_along_a_chain_without_copying() {
    let mut cluster =
        cluster(&[""; 3], &[("t", &[&[1, 2], &[1, 2], &[2, 3], &[3, 1], &[2, 3], &[1, 3]])]);
    partition(&mut cluster, &key(5)).leader = None;
    let plan = Plan::new(&cluster, ALL_GOALS);
    apply_all(&mut cluster, &plan);
    assert_eq!((plan.moves.len(), copies(&plan)), (2, 0));
    assert_eq!(counts(&cluster, cluster.partitions(), 1), [2, 2, 2]);
}

#[test]
fn replicas_are_exchanged_if_their_sets_prevent_even_leaders() {
    let assignment: &[&[i32]] = &[&[1], &[1], &[1], &[2, 3], &[2, 3], &[3, 2]];
    let mut cluster = cluster(&[""; 3], &[("t", assignment)]);
    let plan = Plan::new(&cluster, ALL_GOALS);
    apply_all(&mut cluster, &plan);
    assert_eq!(counts(&cluster, cluster.partitions(), usize::MAX), [3, 3, 3]);
    assert_eq!((counts(&cluster, cluster.partitions(), 1), copies(&plan)), (vec![2, 2, 2], 2));
}

#[test]
fn preferred_leader_is_elected_again() {
    let mut cluster = cluster(&[""; 2], &[("t", &[&[1, 2], &[2, 1]])]);
    partition(&mut cluster, &key(0)).leader = Some(NodeId(2));
    assert_eq!(targets(&Plan::new(&cluster, ALL_GOALS)), [(0, vec![1, 2])]);
}
