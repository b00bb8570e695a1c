//! Tests that the assignors are balanced and sticky.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_wire::Uuid;

use super::{Assignor, GroupSpec, Subscriber};
use crate::modern::Assignment;

fn id(topic: u8) -> Uuid {
    Uuid::from_halves(0, u64::from(topic))
}

/// Builds an assignor input from members with their subscriptions and topics with their partition
/// counts.
fn spec(members: &[(&str, &[u8])], topics: &[(u8, i32)]) -> GroupSpec {
    let sets: BTreeSet<&[u8]> = members.iter().map(|(_, topics)| *topics).collect();
    let members = members.iter().map(|(member, topics)| {
        let topics: BTreeSet<Uuid> = topics.iter().map(|topic| id(*topic)).collect();
        let subscriber =
            Subscriber { instance_id: None, topics: Arc::new(topics), current: Arc::default() };
        ((*member).to_owned(), subscriber)
    });
    GroupSpec {
        members: members.collect(),
        partitions: topics.iter().map(|(topic, count)| (id(*topic), *count)).collect(),
        is_homogeneous: sets.len() == 1,
    }
}

fn keep_assignments(spec: &mut GroupSpec, assignments: &BTreeMap<String, Assignment>) {
    for (member, subscriber) in &mut spec.members {
        subscriber.current = Arc::new(assignments.get(member).cloned().unwrap_or_default());
    }
}

fn size(assignment: &Assignment) -> usize {
    assignment.values().map(BTreeSet::len).sum()
}

fn sizes(assignments: &BTreeMap<String, Assignment>) -> Vec<usize> {
    assignments.values().map(size).collect()
}

/// Counts the partitions that have a new owner.
fn moves(spec: &GroupSpec, assignments: &BTreeMap<String, Assignment>) -> usize {
    let gained = assignments.iter().flat_map(|(member, assignment)| {
        let before = &spec.members[member].current;
        assignment.iter().map(move |(topic, partitions)| match before.get(topic) {
            Some(before) => partitions.difference(before).count(),
            None => partitions.len(),
        })
    });
    gained.sum()
}

/// Checks that every partition has exactly one owner, which subscribes to its topic.
fn check(spec: &GroupSpec, assignments: &BTreeMap<String, Assignment>) {
    let mut owners: BTreeMap<(Uuid, i32), &str> = BTreeMap::new();
    for (member, assignment) in assignments {
        for (topic, partitions) in assignment {
            assert!(
                spec.members[member].topics.contains(topic),
                "{member} was assigned a topic it does not subscribe to"
            );
            for partition in partitions {
                let other = owners.insert((*topic, *partition), member);
                assert_eq!(other, None, "{topic}-{partition} has two owners");
            }
        }
    }
    let subscribed: BTreeSet<&Uuid> =
        spec.members.values().flat_map(|member| member.topics.iter()).collect();
    let count: i32 = subscribed.iter().map(|topic| spec.partition_count(topic)).sum();
    assert_eq!(owners.len(), usize::try_from(count).expect("a count"), "partitions are missing");
}

#[test]
fn ranges_are_contiguous_and_equal_over_topics() {
    let mut spec = spec(&[("a", &[1, 2]), ("b", &[1, 2]), ("c", &[2])], &[(1, 5), (2, 5)]);
    spec.members.get_mut("c").expect("a member").instance_id = Some("first".to_owned());
    let assignments = Assignor::Range.assign(&spec);
    check(&spec, &assignments);
    let partitions = |member: &str, topic: u8| -> Vec<i32> {
        assignments[member].get(&id(topic)).into_iter().flatten().copied().collect()
    };
    assert_eq!((partitions("a", 1), partitions("b", 1)), (vec![0, 1, 2], vec![3, 4]));
    // Static members come first.
    assert_eq!(partitions("c", 2), [0, 1]);
    assert_eq!((partitions("a", 2), partitions("b", 2)), (vec![2, 3], vec![4]));
}

#[test]
fn uniform_shares_are_equal_and_sticky() {
    let topics = &[(1, 7), (2, 4)];
    let mut three = spec(&[("a", &[1, 2]), ("b", &[1, 2]), ("c", &[1, 2])], topics);
    let first = Assignor::Uniform.assign(&three);
    check(&three, &first);
    let mut shares = sizes(&first);
    shares.sort_unstable();
    assert_eq!(shares, [3, 4, 4]);
    keep_assignments(&mut three, &first);
    assert_eq!(Assignor::Uniform.assign(&three), first, "nothing has changed, so nothing moves");
    let mut four = spec(&[("a", &[1, 2]), ("b", &[1, 2]), ("c", &[1, 2]), ("d", &[1, 2])], topics);
    keep_assignments(&mut four, &first);
    let second = Assignor::Uniform.assign(&four);
    check(&four, &second);
    assert_eq!(moves(&four, &second), 2, "only the new member gains partitions");
    let mut two = spec(&[("a", &[1, 2]), ("b", &[1, 2])], topics);
    keep_assignments(&mut two, &first);
    let third = Assignor::Uniform.assign(&two);
    check(&two, &third);
    assert_eq!(
        moves(&two, &third),
        size(&first["c"]),
        "only the third member's partitions should move"
    );
}

#[test]
fn different_subscriptions_are_balanced_as_far_as_possible() {
    let members: &[(&str, &[u8])] = &[("a", &[1]), ("b", &[1, 2]), ("c", &[2])];
    let mut spec = spec(members, &[(1, 10), (2, 10)]);
    let first = Assignor::Uniform.assign(&spec);
    check(&spec, &first);
    let shares = sizes(&first);
    let least = shares.iter().min();
    let max = shares.iter().max();
    assert!(max.zip(least).is_some_and(|(max, least)| max - least <= 2), "{shares:?}");
    keep_assignments(&mut spec, &first);
    assert_eq!(Assignor::Uniform.assign(&spec), first);
    // A member that unsubscribes from a topic loses its partitions and gets others.
    spec.members.get_mut("b").expect("a member").topics = Arc::new([id(2)].into());
    let second = Assignor::Uniform.assign(&spec);
    check(&spec, &second);
    assert_eq!(sizes(&second), [10, 5, 5]);
}

/// Members join, leave and change their subscriptions. After each change, every partition has one
/// owner and the assignment is balanced.
#[test]
fn every_sequence_of_changes_is_balanced() {
    for seed in 0..200_u64 {
        let mut bits = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
        let mut below = |end: u64| {
            bits ^= bits << 13;
            bits ^= bits >> 7;
            bits ^= bits << 17;
            bits % end
        };
        let mut assignments = BTreeMap::new();
        for round in 0..8 {
            let topics: Vec<(u8, i32)> =
                (1..=4).map(|topic| (topic, below(9) as i32 + 1)).collect();
            let all: Vec<u8> = topics.iter().map(|(topic, _)| *topic).collect();
            let same = below(2) == 0;
            let names: Vec<String> = (0..=below(6)).map(|_| format!("m{}", below(9))).collect();
            let sets: Vec<Vec<u8>> = names
                .iter()
                .map(|_| {
                    if same {
                        all.clone()
                    } else {
                        all.iter().copied().filter(|_| below(2) == 0).collect()
                    }
                })
                .collect();
            let members: Vec<(&str, &[u8])> =
                names.iter().map(String::as_str).zip(sets.iter().map(Vec::as_slice)).collect();
            let mut spec = spec(&members, &topics);
            spec.is_homogeneous = same;
            keep_assignments(&mut spec, &assignments);
            // A real topic never loses partitions, but here each round generates new partition
            // counts.
            for member in spec.members.values_mut() {
                let mut current = Assignment::clone(&member.current);
                for (topic, partitions) in &mut current {
                    let count = topics.iter().find(|(known, _)| id(*known) == *topic);
                    partitions.retain(|partition| count.is_some_and(|count| *partition < count.1));
                }
                member.current = Arc::new(current);
            }
            assignments = Assignor::Uniform.assign(&spec);
            check(&spec, &assignments);
            let shares = sizes(&assignments);
            let spread =
                shares.iter().max().zip(shares.iter().min()).map(|(max, least)| max - least);
            assert!(!same || spread <= Some(1), "seed {seed}, round {round}: {shares:?}");
            check(&spec, &Assignor::Range.assign(&spec));
        }
    }
}
