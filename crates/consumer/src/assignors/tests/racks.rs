//! Tests for rack-aware assignment. The expected range assignments and sticky rack mismatch counts
//! come from Kafka's assignors.

use std::collections::BTreeSet;

use ottla_client_core::TopicPartition;

use super::{Assignor, Member, key, member};
use crate::assignors::{Assignment, Racks, Topics};

/// Builds topics from a string such as `t1:6 t2:7`. Replicas are placed round-robin across all
/// partitions and topics.
fn topics(counts: &str, replicas: usize, broker_racks: &[&str]) -> Topics {
    let mut next = 0;
    let mut topics = Topics::new();
    for entry in counts.split_whitespace() {
        let (name, count) = entry.split_once(':').expect("topic:count");
        let count: usize = count.parse().expect("a number");
        let racks = |first: usize| -> Racks {
            let brokers = (first..first + replicas).map(|at| broker_racks[at % broker_racks.len()]);
            brokers.filter(|rack| !rack.is_empty()).map(str::to_owned).collect()
        };
        topics.insert(name.to_owned(), (next..next + count).map(racks).collect());
        next += count;
    }
    topics
}

/// Builds members `m0`, `m1` and so on, with the given racks and subscriptions.
fn members(racks: &[&str], subscriptions: &[&str], owned: &[&str]) -> Vec<Member> {
    let members = racks.iter().zip(subscriptions).enumerate().map(|(index, (rack, topics))| {
        let owned = owned.get(index).copied().unwrap_or_default();
        let mut member = member(&format!("m{index}"), topics, owned);
        member.subscription.rack_id = Some((*rack).to_owned());
        member
    });
    members.collect()
}

fn describe(assignment: &Assignment) -> Vec<String> {
    let text = |partitions: &Vec<TopicPartition>| {
        partitions.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ")
    };
    assignment.values().map(text).collect()
}

/// Counts the partitions that have no replica in their member's rack.
fn mismatches(members: &[Member], topics: &Topics, assignment: &Assignment) -> usize {
    let count = |member: &Member| {
        let is_outside_racks = |key: &&TopicPartition| {
            member.is_outside_racks(
                &topics[&*key.topic][usize::try_from(key.partition).expect("an index")],
            )
        };
        assignment[&member.id].iter().filter(is_outside_racks).count()
    };
    members.iter().map(count).sum()
}

type Names<'a> = &'a [&'a str];

const ABC: [&str; 3] = ["a", "b", "c"];
const NO_RACKS: [&str; 3] = [""; 3];

#[test]
fn range_matches_racks_as_kafka_does() {
    let all = ["t1 t2 t3"; 3];
    let one_without_t2 = ["t1 t2 t3", "t1 t2 t3", "t1 t3"];
    let pairs = ["t1 t2", "t1 t2", "t3 t4", "t3 t4"];
    let by_count =
        ["t1-0 t1-1 t2-0 t2-1 t2-2 t3-0", "t1-2 t1-3 t2-3 t2-4 t3-1", "t1-4 t1-5 t2-5 t2-6"];
    let co_partitioned =
        ["t1-0 t1-1 t2-0 t2-1 t3-0 t3-1", "t1-2 t1-3 t2-2 t2-3 t3-2 t3-3", "t1-4 t2-4 t3-4"];
    // topics, replicas, broker racks, member racks, subscriptions, expected assignment
    let cases: [(&str, usize, Names<'_>, Names<'_>, Names<'_>, Names<'_>); 12] = [
        ("t1:6 t2:7 t3:2", 3, &NO_RACKS, &ABC, &all, &by_count),
        ("t1:6 t2:7 t3:2", 3, &ABC, &NO_RACKS, &all, &by_count),
        ("t1:6 t2:7 t3:2", 3, &ABC, &ABC, &all, &by_count),
        ("t1:6 t2:7 t3:2", 3, &ABC, &["d", "e", "f"], &all, &by_count),
        (
            "t1:6 t2:7 t3:2",
            1,
            &ABC,
            &ABC,
            &all,
            &["t1-0 t1-3 t2-0 t2-3 t2-6", "t1-1 t1-4 t2-1 t2-4 t3-0", "t1-2 t1-5 t2-2 t2-5 t3-1"],
        ),
        (
            "t1:6 t2:7 t3:2",
            2,
            &ABC,
            &ABC,
            &all,
            &["t1-0 t1-2 t2-0 t2-2 t2-3 t3-1", "t1-1 t1-3 t2-1 t2-4 t3-0", "t1-4 t1-5 t2-5 t2-6"],
        ),
        (
            "t1:6 t2:7 t3:2",
            1,
            &ABC,
            &ABC,
            &one_without_t2,
            &["t1-0 t1-3 t2-0 t2-2 t2-3 t2-6", "t1-1 t1-4 t2-1 t2-4 t2-5 t3-0", "t1-2 t1-5 t3-1"],
        ),
        ("t1:5 t2:5 t3:5", 1, &ABC, &ABC, &all, &co_partitioned),
        ("t1:5 t2:5 t3:5", 2, &ABC, &ABC, &all, &co_partitioned),
        (
            "t1:5 t2:5 t3:5",
            2,
            &ABC,
            &ABC,
            &one_without_t2,
            &["t1-2 t2-0 t2-1 t2-3 t3-2", "t1-0 t1-3 t2-2 t2-4 t3-0 t3-3", "t1-1 t1-4 t3-1 t3-4"],
        ),
        (
            "t1:6 t2:6 t3:2 t4:2",
            1,
            &["a", "b"],
            &["a", "b", "b", "a"],
            &pairs,
            &[
                "t1-0 t1-2 t1-4 t2-0 t2-2 t2-4",
                "t1-1 t1-3 t1-5 t2-1 t2-3 t2-5",
                "t3-1 t4-1",
                "t3-0 t4-0",
            ],
        ),
        (
            "t1:6 t2:6 t3:2 t4:2",
            1,
            &ABC,
            &["a", "b", "b", "a"],
            &["t1 t2 t3 t4"; 4],
            &[
                "t1-0 t1-3 t2-0 t2-3 t3-0 t4-0",
                "t1-1 t1-4 t2-1 t2-4 t3-1 t4-1",
                "t1-2 t2-2",
                "t1-5 t2-5",
            ],
        ),
    ];
    for (counts, replicas, broker_racks, racks, subscriptions, expected) in cases {
        let topics = topics(counts, replicas, broker_racks);
        let members = members(racks, subscriptions, &[]);
        let found = Assignor::Range.assign_partitions(&members, &topics);
        assert_eq!(
            describe(&found),
            expected,
            "{counts}, {replicas} replicas on {broker_racks:?}, members on {racks:?}"
        );
    }
}

#[test]
fn sticky_matches_racks_as_far_as_the_balance_allows() {
    let all = ["t1 t2 t3"; 3];
    let one_without_t2 = ["t1 t2 t3", "t1 t2 t3", "t1 t3"];
    let owned =
        ["t1-0 t1-1 t1-2 t1-3 t1-4", "t1-5 t2-0 t2-1 t2-2 t2-3", "t2-4 t2-5 t2-6 t3-0 t3-1"];
    // replicas, broker racks, subscriptions, owned partitions, mismatches
    let cases: [(usize, Names<'_>, Names<'_>, Names<'_>, usize); 7] = [
        (1, &ABC, &all, &[], 0),
        (2, &ABC, &all, &[], 0),
        (3, &["a", "b"], &all, &[], 5),
        (1, &ABC, &all, &owned, 0),
        (1, &ABC, &one_without_t2, &[], 4),
        (2, &ABC, &one_without_t2, &[], 0),
        (1, &ABC, &one_without_t2, &owned, 4),
    ];
    for (replicas, broker_racks, subscriptions, owned, expected) in cases {
        let topics = topics("t1:6 t2:7 t3:2", replicas, broker_racks);
        let members = members(&ABC, subscriptions, owned);
        let found = Assignor::Sticky.assign_partitions(&members, &topics);
        let case = format!("{replicas} replicas, {subscriptions:?}, {owned:?}: {found:?}");
        assert_eq!(mismatches(&members, &topics, &found), expected, "{case}");
        assert!(found.values().all(|partitions| partitions.len() == 5), "{case}");
    }
}

#[test]
fn sticky_keeps_mismatches_that_the_balance_needs() {
    let topics = topics("t:6", 1, &["a", "a", "b"]);
    let subscriptions = ["t"; 2];
    let first =
        Assignor::Sticky.assign_partitions(&members(&["a", "b"], &subscriptions, &[]), &topics);
    let owned = describe(&first);
    let owned: Vec<&str> = owned.iter().map(String::as_str).collect();
    let members = members(&["a", "b"], &subscriptions, &owned);
    assert_eq!(mismatches(&members, &topics, &first), 1, "{first:?}");
    assert_eq!(Assignor::Sticky.assign_partitions(&members, &topics), first);
}

#[test]
fn cooperative_sticky_withholds_partitions_that_move_to_another_rack() {
    let topics = topics("t1:6 t2:7 t3:2", 1, &ABC);
    let owned =
        ["t1-0 t1-1 t1-2 t1-3 t1-4", "t1-5 t2-0 t2-1 t2-2 t2-3", "t2-4 t2-5 t2-6 t3-0 t3-1"];
    let members = members(&ABC, &["t1 t2 t3"; 3], &owned);
    let found = Assignor::CooperativeSticky.assign_partitions(&members, &topics);
    assert_eq!(describe(&found), ["t1-0 t1-3", "t2-1", "t2-5 t3-1"]);
    let assigned: BTreeSet<&TopicPartition> = found.values().flatten().collect();
    assert!(!assigned.contains(&key("t1-1")), "the partition must be revoked first");
}
