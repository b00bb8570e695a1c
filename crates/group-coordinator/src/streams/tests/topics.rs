//! Tests topologies and their topics.

use super::*;

/// Returns the status codes and details in a heartbeat response.
fn statuses(heartbeat: &StreamsHeartbeat) -> Vec<(i8, &str)> {
    let statuses = heartbeat.response.status.iter().flatten();
    statuses.map(|status| (status.status_code, status.status_detail.as_str())).collect()
}

#[test]
fn tasks_wait_for_their_topics() {
    let mut harness = harness();
    harness.set_topics(&[]);
    let mut thread = Thread::new("m", "p");
    let missing = harness.streams_heartbeat(thread.joining());
    assert_eq!(statuses(&missing), [(1, "Source topics in are missing.")]);
    assert!(missing.missing_topics.is_empty());
    assert_eq!(harness.describe_streams().group_state, "NotReady");
    thread.take(&missing);
    harness.set_topics(&TOPICS[..1]);
    let missing = harness.streams_heartbeat(thread.full());
    let detail = "Internal topics are missing: app-by-key-repartition, app-counts-changelog";
    let mut names: Vec<&str> =
        missing.missing_topics.iter().map(|topic| topic.name.as_str()).collect();
    names.sort_unstable();
    assert_eq!(names, [TOPICS[1].0, TOPICS[2].0]);
    let found = statuses(&missing);
    assert_eq!((found.len(), found[0].0, found[0].1.len()), (1, 3, detail.len()));
    assert!(missing.missing_topics.iter().all(|topic| topic.num_partitions == 4));
    thread.take(&missing);
    harness.set_topics(&TOPICS);
    let ready = harness.streams_heartbeat(thread.full());
    assert_eq!(statuses(&ready), []);
    thread.take(&ready);
    assert_eq!(thread.active.len(), 8);
    harness.settle_threads(&mut [&mut thread]);
    harness.set_topics(&[TOPICS[0], TOPICS[1], ("app-counts-changelog", 5)]);
    let detail = "Existing topic app-counts-changelog has different number of partitions: expected 4, found 5";
    let wrong = harness.streams_heartbeat(thread.full());
    assert_eq!(statuses(&wrong), [(2, detail)]);
    thread.take(&wrong);
    assert!(thread.active.is_empty());
}

#[test]
fn repartition_topics_keep_their_count_when_the_source_grows() {
    let mut harness = harness();
    harness.set_topics(&[("in", 6), TOPICS[1], TOPICS[2]]);
    let mut thread = Thread::new("m", "p");
    let joined = harness.streams_heartbeat(thread.joining());
    assert_eq!(statuses(&joined), []);
    thread.take(&joined);
    harness.settle_threads(&mut [&mut thread]);
    assert_eq!(thread.active.len(), 6 + 4);
}

#[test]
fn members_share_one_topology() {
    let mut harness = harness();
    let mut first = Thread::new("first", "p");
    let mut request = first.joining();
    request.topology.as_mut().expect("a topology").epoch = 3;
    first.take(&harness.streams_heartbeat(request));
    let second = Thread::new("second", "p");
    let stale = harness.streams_heartbeat(second.joining());
    let detail = "The member's topology epoch 0 is behind the group's topology epoch 3.";
    assert_eq!(statuses(&stale), [(0, detail)]);
    let mut request = Thread::new("third", "p").joining();
    let topology = request.topology.as_mut().expect("a topology");
    topology.epoch = 3;
    topology.subtopologies = vec![Subtopology::default()];
    let rejected = harness.rejected_heartbeat(request);
    let message = "Topology updates are not supported yet.".to_owned();
    assert_eq!(rejected, (ErrorCode::InvalidRequest, message));
}

#[test]
fn copartition_groups_with_unknown_topics_are_rejected() {
    use ottla_wire::messages::streams_group_heartbeat_request::CopartitionGroup;
    let mut harness = harness();
    for index in [-1, 1, i16::MAX] {
        let mut request = Thread::new("m", "p").joining();
        let topology = request.topology.as_mut().expect("a topology");
        let group = CopartitionGroup { source_topics: vec![index], ..CopartitionGroup::default() };
        topology.subtopologies[0].copartition_groups.push(group);
        assert_eq!(harness.rejected_heartbeat(request).0, ErrorCode::UnknownServerError);
    }
}
