use super::*;
use crate::moves::BrokerState;
use crate::moves::fixture::{
    LOG_BYTES, broker, cluster, directory, key, partition, start_reassignment,
};

fn targets(plan: &Plan) -> Vec<(i32, &[i32])> {
    plan.moves.iter().map(|item| (item.partition.partition, &item.to[..])).collect()
}

fn spread(placement: &Placement, brokers: &[i32]) -> Result<Plan, ReassignmentError> {
    let all = placement.partitions.keys().cloned().collect();
    Plan::spread(placement, &all, &brokers.iter().copied().collect())
}

#[test]
fn drain_moves_only_the_brokers_replicas_to_the_least_loaded_brokers() {
    let placement = cluster(&[""; 4], &[("t", &[&[4, 1], &[1, 4], &[1, 2], &[4, 2], &[2, 1]])]);
    let plan = Plan::drain(&placement, 4).expect("a plan is possible");
    assert_eq!(targets(&plan), [(0, &[3, 1][..]), (1, &[1, 3]), (3, &[3, 2])]);
    assert_eq!(plan.bytes(), 3 * LOG_BYTES);

    let placement = cluster(&[""; 3], &[("t", &[&[3], &[3], &[3], &[1]])]);
    let plan = Plan::drain(&placement, 3).expect("a plan is possible");
    assert_eq!(targets(&plan), [(0, &[2][..]), (1, &[1]), (2, &[2])]);
}

#[test]
fn rack_diversity_outranks_load_and_a_lost_rack_is_reported() {
    let mut placement = cluster(&["a", "a", "b", "b"], &[("t", &[&[1, 4], &[3], &[3]])]);
    let plan = Plan::drain(&placement, 4).expect("a plan is possible");
    assert_eq!((targets(&plan), plan.moves[0].loses_rack), (vec![(0, &[1, 3][..])], false));

    directory(&mut placement, 3).is_cordoned = true;
    let plan = Plan::drain(&placement, 4).expect("a plan is possible");
    assert_eq!((targets(&plan), plan.moves[0].loses_rack), (vec![(0, &[1, 2][..])], true));
}

#[test]
fn error_lists_unplaceable_topics_and_ineligible_brokers() {
    let topics: [(&str, &[&[i32]]); 3] =
        [("__consumer_offsets", &[&[1, 2, 3]]), ("narrow", &[&[3]]), ("t", &[&[3, 2, 1]])];
    let mut placement = cluster(&[""; 6], &topics);
    broker(&mut placement, 4).state = BrokerState::Fenced;
    broker(&mut placement, 5).directories.clear();
    directory(&mut placement, 6).is_cordoned = true;
    assert_eq!(
        Plan::drain(&placement, 3).expect_err("too few brokers").to_string(),
        "too few brokers are left for the replication factor of __consumer_offsets (3), t (3); \
         broker 4 is fenced, broker 5 does not answer, broker 6 is cordoned"
    );
    assert_eq!(Plan::drain(&placement, 7), Err(ReassignmentError::UnknownBroker(7)));
}

#[test]
fn plan_that_would_fill_a_disk_is_rejected() {
    let mut placement = cluster(&[""; 2], &[("t", &[&[2], &[2]])]);
    directory(&mut placement, 1).usable_bytes = Some(150);
    let error = Plan::drain(&placement, 2).expect_err("not enough disk space");
    assert_eq!(error.to_string(), "no other broker has enough disk space for t-1");
}

#[test]
fn ongoing_moves_are_kept_awaited_or_canceled() {
    let mut placement = cluster(&[""; 3], &[("t", &[&[3], &[1], &[3, 1], &[3]])]);
    start_reassignment(&mut placement, &key(0), 3, 1);
    start_reassignment(&mut placement, &key(1), 1, 3);
    start_reassignment(&mut placement, &key(2), 1, 2);
    partition(&mut placement, &key(3)).leader = None;
    let expected = Plan {
        moves: Vec::new(),
        cancelled: vec![key(1)],
        awaited: vec![key(2)],
        leaderless: vec![key(3)],
    };
    assert_eq!(Plan::drain(&placement, 3), Ok(expected));
    assert_eq!(
        spread(&placement, &[1, 2]),
        Err(ReassignmentError::Moving(vec![key(0), key(1), key(2)]))
    );
}

#[test]
fn replicas_of_unregistered_brokers_leave_together() {
    let mut placement = cluster(&[""; 5], &[("t", &[&[1, 4, 5]])]);
    for id in [4, 5] {
        broker(&mut placement, id).state = BrokerState::Unregistered;
    }
    partition(&mut placement, &key(0)).in_sync = vec![1];
    let plan = Plan::drain(&placement, 5).expect("a plan is possible");
    assert_eq!((targets(&plan), plan.bytes()), (vec![(0, &[1, 3, 2][..])], 2 * LOG_BYTES));
}

#[test]
fn spreading_gives_a_new_broker_its_share_and_leaves_an_even_topic_alone() {
    let partitions: &[&[i32]] = &[&[1, 2], &[2, 3], &[3, 1], &[1, 2], &[2, 3], &[3, 1]];
    let placement = cluster(&[""; 4], &[("t", partitions)]);
    assert!(spread(&placement, &[1, 2, 3]).expect("a plan is possible").is_empty());
    let plan = spread(&placement, &[1, 2, 3, 4]).expect("a plan is possible");
    assert_eq!(targets(&plan), [(2, &[4, 1][..]), (4, &[4, 3]), (5, &[3, 4])]);

    let plan = spread(&placement, &[3, 4]).expect("a plan is possible");
    assert_eq!(plan.moves.len(), 6);
    assert!(plan.moves.iter().all(|one| one.to == [3, 4] || one.to == [4, 3]), "{plan:?}");
    assert!(matches!(spread(&placement, &[4]), Err(ReassignmentError::TooFewBrokers { .. })));
}
