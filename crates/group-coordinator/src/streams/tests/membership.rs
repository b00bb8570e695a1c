//! Tests members that join, heartbeat, rejoin and leave.

use super::*;

#[test]
fn active_tasks_move_only_after_revocation() {
    let mut harness = harness();
    let mut one = Thread::new("one", "p1");
    let mut two = Thread::new("two", "p2");
    harness.settle_threads(&mut [&mut one]);
    assert_eq!(one.active.len(), 8);
    harness.send_heartbeat(&mut two);
    assert_eq!(two.active.len(), 0, "the other thread still has all tasks");
    // The thread is told to revoke tasks but keeps running them for a while.
    let response = harness.streams_heartbeat(one.full());
    harness.send_heartbeat(&mut two);
    assert_eq!(two.active.len(), 0);
    one.take(&response);
    assert_eq!(one.active.len(), 4);
    harness.settle_threads(&mut [&mut one, &mut two]);
    assert_eq!((one.active.len(), two.active.len()), (4, 4));
    assert!(one.active.is_disjoint(&two.active));
}

#[test]
fn members_that_keep_tasks_too_long_are_removed() {
    let mut harness = harness();
    let mut one = Thread::new("one", "p1");
    let mut two = Thread::new("two", "p2");
    harness.settle_threads(&mut [&mut one]);
    harness.send_heartbeat(&mut two);
    for _ in 0..=REBALANCE_MS / 10_000 {
        harness.streams_heartbeat(Thread { ..one.clone() }.short());
        harness.send_heartbeat(&mut two);
        harness.advance(10_000);
    }
    let rejected = harness.rejected_heartbeat(one.full());
    assert_eq!(rejected.0, ErrorCode::UnknownMemberId);
    harness.settle_threads(&mut [&mut two]);
    assert_eq!(two.active.len(), 8);
}

#[test]
fn standbys_are_assigned_to_other_processes() {
    let mut harness =
        harness_with(StreamsConfig { standby_replicas: 1, ..StreamsConfig::default() });
    let mut threads =
        [("a", "p1"), ("b", "p1"), ("c", "p2")].map(|(id, process)| Thread::new(id, process));
    let [a, b, c] = &mut threads;
    harness.settle_threads(&mut [a, b, c]);
    let standbys: usize = threads.iter().map(|thread| thread.standby.len()).sum();
    assert_eq!(standbys, 4, "expected one standby per stateful task");
    for task in threads.iter().flat_map(|thread| &thread.standby) {
        let has = |thread: &&Thread| thread.active.contains(task) || thread.standby.contains(task);
        let processes: BTreeSet<&str> =
            threads.iter().filter(has).map(|thread| thread.process.as_str()).collect();
        assert_eq!(processes.len(), 2, "{task}");
    }
}

#[test]
fn static_members_return_to_their_tasks() {
    let mut harness = harness();
    let mut one = Thread { instance: Some("i".to_owned()), ..Thread::new("one", "p1") };
    let mut two = Thread::new("two", "p2");
    harness.settle_threads(&mut [&mut one, &mut two]);
    let mut returned = Thread { id: "again".to_owned(), ..one.clone() };
    returned.epoch = 0;
    let rejected = harness.rejected_heartbeat(returned.joining());
    assert_eq!(rejected.0, ErrorCode::UnreleasedInstanceId);
    let epoch = harness.describe_streams().group_epoch;
    one.epoch = -2;
    let left = harness.streams_heartbeat(one.short());
    assert_eq!(left.response.member_epoch, -2);
    harness.send_heartbeat(&mut returned);
    assert_eq!(returned.active, one.active);
    assert_eq!(harness.describe_streams().group_epoch, epoch, "expected no rebalance");
    one.epoch = 1;
    assert_eq!(harness.rejected_heartbeat(one.short()).0, ErrorCode::FencedInstanceId);
    harness.settle_threads(&mut [&mut returned, &mut two]);
}

#[test]
fn the_first_assignment_waits_for_more_members() {
    let mut harness = Harness::new(Config::default());
    harness.set_topics(&TOPICS);
    let mut one = Thread::new("one", "p1");
    let mut two = Thread::new("two", "p2");
    assert_eq!((harness.send_heartbeat(&mut one), one.active.len()), (vec![5], 0));
    harness.advance(2_999);
    assert_eq!((harness.send_heartbeat(&mut two), two.active.len()), (vec![5], 0));
    harness.advance(1);
    assert_eq!(harness.describe_streams().group_state, "Reconciling");
    assert_eq!(
        (harness.send_heartbeat(&mut one), harness.send_heartbeat(&mut two)),
        (vec![], vec![])
    );
    assert_eq!((one.active.len(), two.active.len()), (4, 4));
}

#[test]
fn an_application_shuts_down_together() {
    let mut harness = harness();
    let mut one = Thread::new("one", "p1");
    let mut two = Thread::new("two", "p2");
    harness.settle_threads(&mut [&mut one, &mut two]);
    one.epoch = -1;
    let request = StreamsGroupHeartbeatRequest { shutdown_application: true, ..one.short() };
    harness.streams_heartbeat(request);
    assert_eq!(harness.send_heartbeat(&mut two), [4]);
    two.epoch = -1;
    harness.streams_heartbeat(two.short());
    assert_eq!(harness.describe_streams().group_state, "Empty");
    two.epoch = 0;
    assert!(harness.send_heartbeat(&mut two).is_empty());
}

#[test]
fn lost_responses_cost_no_tasks() {
    let mut harness = harness();
    let mut one = Thread::new("one", "p1");
    let mut two = Thread::new("two", "p2");
    harness.settle_threads(&mut [&mut one]);
    harness.send_heartbeat(&mut two);
    // Each thread misses the response that changes its tasks.
    harness.streams_heartbeat(one.full());
    harness.send_heartbeat(&mut one);
    assert_eq!(one.active.len(), 4);
    harness.send_heartbeat(&mut one);
    harness.streams_heartbeat(two.full());
    harness.settle_threads(&mut [&mut one, &mut two]);
    assert_eq!((one.active.len(), two.active.len()), (4, 4));
}

#[test]
fn invalid_requests_are_rejected_in_the_order_of_kafka() {
    let mut harness = harness();
    let mut thread = Thread::new("m", "p");
    harness.settle_threads(&mut [&mut thread]);
    let joining = || Thread::new("m", "p").joining();
    let topology = |partitions| {
        let mut request = joining();
        let topology = request.topology.as_mut().expect("a topology");
        topology.subtopologies[1].state_changelog_topics[0].partitions = partitions;
        request
    };
    let text = |text: &str| Some(text.to_owned());
    let invalid = ErrorCode::InvalidRequest;
    let cases = [
        (
            StreamsGroupHeartbeatRequest { member_id: String::new(), ..joining() },
            invalid,
            "MemberId can't be empty.",
        ),
        (
            StreamsGroupHeartbeatRequest { group_id: " ".to_owned(), ..joining() },
            invalid,
            "GroupId can't be empty.",
        ),
        (
            StreamsGroupHeartbeatRequest { instance_id: text(""), ..joining() },
            invalid,
            "InstanceId can't be empty.",
        ),
        (
            StreamsGroupHeartbeatRequest { rack_id: text(""), ..joining() },
            invalid,
            "RackId can't be empty.",
        ),
        (
            StreamsGroupHeartbeatRequest { rebalance_timeout_ms: -1, ..joining() },
            invalid,
            "RebalanceTimeoutMs must be provided in first request.",
        ),
        (
            StreamsGroupHeartbeatRequest { active_tasks: None, ..joining() },
            invalid,
            "ActiveTasks must be empty when (re-)joining.",
        ),
        (
            StreamsGroupHeartbeatRequest { topology: None, ..joining() },
            invalid,
            "Topology must be non-null when (re-)joining.",
        ),
        (
            topology(2),
            ErrorCode::StreamsInvalidTopology,
            "Changelog topic app-counts-changelog must have an undefined partition count, but it is set to 2.",
        ),
        (
            StreamsGroupHeartbeatRequest { member_epoch: -3, ..thread.short() },
            invalid,
            "MemberEpoch is -3, but must be greater than or equal to -2.",
        ),
        (
            StreamsGroupHeartbeatRequest { member_epoch: -2, ..thread.short() },
            invalid,
            "InstanceId can't be null.",
        ),
        (
            StreamsGroupHeartbeatRequest { active_tasks: Some(Vec::new()), ..thread.short() },
            invalid,
            "If one task-type is non-null, all must be non-null.",
        ),
        (
            StreamsGroupHeartbeatRequest { member_epoch: 1, ..joining() },
            invalid,
            "Topology can only be provided when (re-)joining.",
        ),
        (
            StreamsGroupHeartbeatRequest { group_id: "other".to_owned(), ..thread.short() },
            ErrorCode::GroupIdNotFound,
            "Streams group other not found.",
        ),
        (
            StreamsGroupHeartbeatRequest { member_id: "other".to_owned(), ..thread.short() },
            ErrorCode::UnknownMemberId,
            "Member other is not a member of group group.",
        ),
        (
            StreamsGroupHeartbeatRequest { member_epoch: 9, ..thread.short() },
            ErrorCode::FencedMemberEpoch,
            "The streams group member has a greater member epoch (9) than the one known by the group coordinator (2). \
             The member must abandon all its partitions and rejoin.",
        ),
    ];
    for (request, code, message) in cases {
        assert_eq!(harness.rejected_heartbeat(request), (code, message.to_owned()));
    }
    thread.active.insert("1_4".to_owned());
    let message = "Task 4 for subtopology 1 is invalid. Number of tasks for this subtopology: 4";
    assert_eq!(harness.rejected_heartbeat(thread.full()), (invalid, message.to_owned()));
    thread.active = BTreeSet::from(["7_0".to_owned()]);
    let message = "Subtopology 7 does not exist in the topology.";
    assert_eq!(harness.rejected_heartbeat(thread.full()), (invalid, message.to_owned()));
}

#[test]
fn empty_classic_group_is_replaced() {
    let mut harness = harness();
    assert_eq!(harness.commit("", -1, 5), ErrorCode::None);
    let mut thread = Thread::new("m", "p");
    harness.settle_threads(&mut [&mut thread]);
    assert_eq!(harness.committed(), [("topic".to_owned(), 0, 5)], "the offsets should be kept");
    thread.epoch = -1;
    harness.streams_heartbeat(thread.short());
    harness.join_new();
    thread.epoch = 0;
    let rejected = harness.rejected_heartbeat(thread.joining());
    let message = "Group group is not a streams group.".to_owned();
    assert_eq!(rejected, (ErrorCode::GroupIdNotFound, message));
}
