use ottla_wire::Uuid;
use ottla_wire::messages::share_fetch_response::AcquiredRecords;

use super::super::acknowledgements::AckRange;
use super::super::record::AcknowledgeType::{self, Accept, Release};
use super::*;
use crate::fetched::samples::{batch, compressed};

const TOPIC_ID: Uuid = Uuid::from_bytes([7; 16]);

fn sessions(acquire_mode: AcquireMode) -> ShareSessions {
    ShareSessions::new(&ShareConsumerConfig {
        acquire_mode,
        ..ShareConsumerConfig::new("a:1", "g")
    })
}

/// Builds the leader map from pairs of broker ID and partition index.
fn leaders(pairs: &[(i32, i32)]) -> BTreeMap<i32, Partitions> {
    let mut leaders: BTreeMap<i32, Partitions> = BTreeMap::new();
    for &(node, index) in pairs {
        leaders
            .entry(node)
            .or_default()
            .insert(TopicIdPartition::new(TOPIC_ID, index), TopicPartition::new("t", index));
    }
    leaders
}

/// Builds an acknowledgement for one offset acquired in the first session with broker 1.
fn decided(
    index: i32,
    offset: i64,
    kind: AcknowledgeType,
    trigger: AckTrigger,
) -> Acknowledgements {
    let partition = TopicPartition::new("t", index);
    let origin = RecordOrigin { partition, topic_id: TOPIC_ID, node: 1, session: 0 };
    let acks = vec![AckRange { first_offset: offset, last_offset: offset, kind: Some(kind) }];
    Acknowledgements { origin, acks, renewed: None, trigger }
}

/// Responds successfully to a poll's requests and returns a description of them.
fn poll(sessions: &mut ShareSessions, pairs: &[(i32, i32)], now: Instant) -> String {
    let mut requests = sessions.fetches(leaders(pairs), now);
    requests.extend(sessions.acknowledgements());
    let mut words = Vec::new();
    for Request { node, epoch, acknowledged, fetch } in requests {
        words.push(format!("{node}@{epoch}"));
        if let Some(fetch) = fetch {
            words.push(format!("wait={}", fetch.wait_max.as_millis()));
            words.extend(fetch.added.iter().map(|id| format!("+{}", id.partition)));
            words.extend(fetch.forgotten.iter().map(|id| format!("-{}", id.partition)));
        }
        let mut response = Response::default();
        for (id, acks) in acknowledged.0 {
            words.push(format!("{}:{:?}", id.partition, acks.keys()));
            response.acknowledged.insert(id, Ok(()));
        }
        sessions.handle_response(node, epoch, Ok(response), now);
    }
    words.join(" ")
}

#[test]
fn acknowledgements_of_a_poll_go_with_the_fetch_where_they_can() {
    let mut sessions = sessions(AcquireMode::BatchOptimized);
    let now = Instant::now();
    assert_eq!(poll(&mut sessions, &[(1, 0), (1, 1)], now), "1@0 wait=500 +0 +1");
    sessions.queue(decided(0, 5, Accept, AckTrigger::Poll));
    sessions.queue(decided(0, 4, Release, AckTrigger::Unreadable));
    assert_eq!(poll(&mut sessions, &[(1, 0), (1, 1)], now), "1@1 wait=500 0:[4, 5]");
    sessions.queue(decided(0, 6, Accept, AckTrigger::Commit));
    assert_eq!(poll(&mut sessions, &[(1, 0), (1, 1)], now), "1@2 0:[6]");
    sessions.queue(decided(1, 0, Release, AckTrigger::Unreadable));
    assert_eq!(poll(&mut sessions, &[(1, 0)], now), "1@3 1:[0]", "no longer assigned");
    assert_eq!(poll(&mut sessions, &[(1, 0)], now), "1@4 wait=500 -1");
    assert_eq!(
        sessions.take_completed().len(),
        2,
        "only the application's acknowledgements complete"
    );
}

#[test]
fn two_decisions_on_one_offset_go_in_two_requests() {
    let mut sessions = sessions(AcquireMode::BatchOptimized);
    let now = Instant::now();
    poll(&mut sessions, &[(1, 0)], now);
    sessions.queue(decided(0, 5, Release, AckTrigger::Poll));
    sessions.queue(decided(0, 5, Accept, AckTrigger::Poll));
    assert_eq!(poll(&mut sessions, &[(1, 0)], now), "1@1 0:[5]");
    assert_eq!(poll(&mut sessions, &[(1, 0)], now), "1@2 wait=500 0:[5]");
}

#[test]
fn lost_session_fails_its_acknowledgements_and_is_opened_after_a_backoff() {
    let mut sessions = sessions(AcquireMode::BatchOptimized);
    let now = Instant::now();
    poll(&mut sessions, &[(1, 0)], now);
    sessions.queue(decided(0, 1, Accept, AckTrigger::Commit));
    assert_eq!(sessions.acknowledgements().len(), 1);
    sessions.queue(decided(0, 2, Accept, AckTrigger::Commit));
    sessions.handle_response(1, 1, Err(ErrorCode::InvalidShareSessionEpoch.into()), now);
    assert_eq!(poll(&mut sessions, &[(1, 0)], now), "");
    let later = sessions.resumes_at(now).expect("a backoff");
    assert_eq!(poll(&mut sessions, &[(1, 0)], later), "1@0 wait=500 +0");
    sessions.queue(decided(0, 3, Accept, AckTrigger::Commit));
    let completed = sessions.take_completed().into_iter();
    let codes: Vec<_> =
        completed.map(|(_, result)| result.expect_err("the session was lost").code()).collect();
    let lost = Some(ErrorCode::ShareSessionNotFound);
    assert_eq!(codes, [Some(ErrorCode::InvalidShareSessionEpoch), lost, lost]);
}

#[test]
fn record_limit_asks_brokers_in_turn_and_waits_once_all_are_empty() {
    let mut sessions = sessions(AcquireMode::RecordLimit);
    let now = Instant::now();
    let polls = [(); 4].map(|()| poll(&mut sessions, &[(1, 0), (2, 1)], now));
    assert_eq!(polls, ["1@0 wait=0 +0", "2@0 wait=0 +1", "1@1 wait=250", "2@1 wait=250"]);
}

#[test]
fn close_sends_what_is_queued_and_then_the_final_epoch() {
    let mut sessions = sessions(AcquireMode::BatchOptimized);
    let now = Instant::now();
    poll(&mut sessions, &[(1, 0)], now);
    sessions.queue(decided(0, 4, Release, AckTrigger::Unreadable));
    sessions.close();
    assert_eq!([(); 3].map(|()| poll(&mut sessions, &[], now)), ["1@1 0:[4]", "1@-1", ""]);
    assert!(!sessions.is_closing());
}

const LOCK: Duration = Duration::from_secs(30);

/// Builds a response that acquires one partition's offsets up to `last_offset`.
fn response(index: i32, bytes: Vec<u8>, last_offset: i64) -> Response {
    let partition = TopicPartition::new("t", index);
    let range =
        AcquiredRecords { first_offset: 0, last_offset, delivery_count: 1, ..Default::default() };
    let decoder = Decoder::new(partition.clone(), bytes.into(), vec![range], true);
    let fetched = vec![(TopicIdPartition::new(TOPIC_ID, index), partition, Ok(decoder))];
    Response { lock_timeout: Some(LOCK), fetched, ..Response::default() }
}

/// Creates sessions with brokers 1 and 2, which have delivered one record from partitions 1 and 2
/// respectively.
fn with_two_responses(now: Instant) -> ShareSessions {
    let mut sessions = sessions(AcquireMode::BatchOptimized);
    for Request { node, epoch, .. } in sessions.fetches(leaders(&[(1, 1), (2, 2)]), now) {
        sessions.handle_response(node, epoch, Ok(response(node, batch(0, 1, -1), 0)), now);
    }
    sessions
}

/// Takes the next records for a poll and returns the broker that they came from.
fn take(sessions: &mut ShareSessions, now: Instant) -> Option<i32> {
    sessions.refresh_buffer(now);
    sessions.take_acquired().map(|acquired| acquired.origin.node)
}

#[test]
fn records_that_waited_are_renewed_once_before_a_poll_returns_them() {
    let start = Instant::now();
    let mut sessions = with_two_responses(start);
    assert_eq!(take(&mut sessions, start), Some(1));
    let later = start + LOCK * 2 / 3;
    assert_eq!(take(&mut sessions, later), None);
    assert_eq!(poll(&mut sessions, &[(1, 1), (2, 2)], later), "2@1 2:[0]");
    assert_eq!(take(&mut sessions, later + LOCK * 2 / 3), Some(2));
    assert!(
        sessions.take_completed().is_empty(),
        "the application did not request this acknowledgement"
    );
}

#[test]
fn records_whose_renewal_is_rejected_are_returned_only_while_they_are_locked() {
    for (age, expected) in [(LOCK / 2, Some(2)), (LOCK, None)] {
        let start = Instant::now();
        let mut sessions = with_two_responses(start);
        assert_eq!(take(&mut sessions, start), Some(1));
        assert_eq!(take(&mut sessions, start + age), None);
        assert_eq!(sessions.acknowledgements().len(), 1);
        sessions.handle_response(2, 1, Ok(Response::default()), start + age);
        assert_eq!(take(&mut sessions, start + age), expected);
        assert!(sessions.buffer.is_empty());
    }
}

#[test]
fn records_beyond_the_budget_of_a_poll_are_renewed_and_released_on_close() {
    fn offsets(sessions: &mut ShareSessions, now: Instant) -> Vec<i64> {
        sessions.refresh_buffer(now);
        let Some(acquired) = sessions.take_acquired() else { return Vec::new() };
        let (records, _) = sessions.decode(acquired, &mut PollBudget::new(usize::MAX));
        records.iter().map(|record| record.offset).collect()
    }

    let start = Instant::now();
    let mut sessions = sessions(AcquireMode::BatchOptimized);
    assert_eq!(sessions.fetches(leaders(&[(1, 0)]), start).len(), 1);
    sessions.handle_response(1, 0, Ok(response(0, compressed(&[1 << 20; 10]), 9)), start);
    assert_eq!(offsets(&mut sessions, start), [0, 1, 2, 3]);
    assert_eq!(
        poll(&mut sessions, &[(1, 0)], start),
        "",
        "nothing should be fetched while records are buffered"
    );

    let later = start + LOCK / 2;
    assert!(offsets(&mut sessions, later).is_empty());
    assert_eq!(poll(&mut sessions, &[(1, 0)], later), "1@1 0:[4]");
    assert_eq!(offsets(&mut sessions, later), [4, 5, 6, 7]);

    sessions.close();
    assert_eq!(poll(&mut sessions, &[], later), "1@-1");
    assert!(sessions.buffer.is_empty());
}
