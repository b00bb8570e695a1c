//! Tests for fetch session creation, updates and eviction.

use std::sync::Arc;

use ottla_ids::LeaderEpoch;
use ottla_wire::{ErrorCode, Uuid};

use super::cache::{EVICTION_MS, PARTITIONS_MAX, SessionCounts};
use super::*;
use crate::partition::PartitionRequest;

const ID: Uuid = Uuid::from_bytes([7; 16]);

fn name(topic: &str, partition: i32) -> PartitionKey {
    PartitionKey { topic: TopicKey::Name(topic.into()), partition }
}

fn id(partition: i32) -> PartitionKey {
    PartitionKey { topic: TopicKey::Id(ID), partition }
}

fn at(fetch_offset: i64) -> PartitionRequest {
    PartitionRequest {
        fetch_offset,
        log_start_offset: -1,
        bytes_max: 1000,
        current_leader_epoch: None,
        last_fetched_epoch: None,
    }
}

fn request(session_id: i32, epoch: i32, partitions: &[(PartitionKey, i64)]) -> SessionRequest {
    let partitions =
        partitions.iter().map(|(key, offset)| (key.clone(), at(*offset))).collect::<Vec<_>>();
    SessionRequest {
        session_id,
        epoch,
        uses_topic_ids: partitions.first().is_some_and(|(key, _)| key.topic.is_id()),
        is_from_follower: false,
        scope: 0,
        received_at: ottla_time::MonotonicTime::ZERO,
        partitions,
        forgotten: Vec::new(),
    }
}

fn resolve(topic: &TopicKey) -> Option<Arc<str>> {
    match topic {
        TopicKey::Name(name) => Some(Arc::clone(name)),
        TopicKey::Id(id) => (*id == ID).then(|| "seven".into()),
    }
}

const QUIET: ReportedState = ReportedState {
    high_watermark: 10,
    log_start_offset: 0,
    has_records: false,
    has_error: false,
    is_urgent: false,
};

impl SessionResponse for ReportedState {
    fn reported_state(&self) -> Option<ReportedState> {
        Some(*self)
    }

    fn idle_read(&self) -> Option<IdleRead<'_>> {
        None
    }
}

/// Sends a request and responds for each partition with the state returned by `state_for`. Returns the
/// session ID and the partitions in the response.
fn round(
    sessions: &FetchSessions,
    request: SessionRequest,
    now_ms: i64,
    state_for: impl Fn(&PartitionKey) -> ReportedState,
) -> Result<(i32, Vec<PartitionKey>), ErrorCode> {
    let mut context = sessions.open(request, now_ms, resolve)?;
    let to_read = context.take_partitions_to_read();
    let mut responses: Vec<(PartitionKey, ReportedState)> =
        to_read.iter().map(|to_read| (to_read.key.clone(), state_for(&to_read.key))).collect();
    let mut next = now_ms.cast_unsigned() << 33;
    let random = || {
        next = next.wrapping_add(1 << 33);
        next
    };
    let closed = sessions.close(context, &mut responses, now_ms, random);
    let keys = responses.into_iter().map(|(key, _)| key).collect();
    closed.map(|session_id| (session_id, keys)).map_err(|(code, _)| code)
}

fn counts(sessions: &FetchSessions) -> (usize, usize, u64) {
    let SessionCounts { sessions, partitions, evictions } = sessions.counts();
    (sessions, partitions, evictions)
}

#[test]
fn epochs_follow_each_other_and_wrap() {
    for (epoch, next) in [(0, 1), (1, 2), (i32::MAX - 1, i32::MAX), (i32::MAX, 1), (-1, -1)] {
        assert_eq!(next_epoch(epoch), next, "after {epoch}");
    }
}

#[test]
fn incremental_responses_hold_only_changes() {
    let changes = [
        ("nothing", QUIET, false),
        ("records", ReportedState { has_records: true, ..QUIET }, true),
        ("a high watermark", ReportedState { high_watermark: 11, ..QUIET }, true),
        ("a log start", ReportedState { log_start_offset: 1, ..QUIET }, true),
        ("an error", ReportedState { has_error: true, ..QUIET }, true),
        ("a diverging epoch", ReportedState { is_urgent: true, ..QUIET }, true),
    ];
    for (what, state, is_mentioned) in changes {
        let sessions = FetchSessions::new(10);
        let full = request(0, 0, &[(name("a", 0), 0), (name("a", 1), 0)]);
        let (session, mentioned) = round(&sessions, full, 0, |_| QUIET).expect("a new session");
        assert_ne!(session, NO_SESSION);
        assert_eq!(mentioned, [name("a", 0), name("a", 1)]);
        let state_for = |key: &PartitionKey| if key.partition == 1 { state } else { QUIET };
        let (same, mentioned) =
            round(&sessions, request(session, 1, &[]), 0, state_for).expect("an open session");
        assert_eq!(same, session);
        let expected = if is_mentioned { vec![name("a", 1)] } else { vec![] };
        assert_eq!(mentioned, expected, "{what}");
    }
}

#[test]
fn partitions_are_included_again_after_an_error() {
    let sessions = FetchSessions::new(10);
    let full = request(0, 0, &[(name("a", 0), 0)]);
    let (session, _) = round(&sessions, full, 0, |_| QUIET).expect("a new session");
    let error = |_: &PartitionKey| ReportedState { has_error: true, ..QUIET };
    round(&sessions, request(session, 1, &[]), 0, error).expect("an open session");
    let (_, mentioned) =
        round(&sessions, request(session, 2, &[]), 0, |_| QUIET).expect("an open session");
    assert_eq!(mentioned, [name("a", 0)]);
}

fn from_follower(leader_epoch: i32) -> PartitionRequest {
    PartitionRequest {
        log_start_offset: 0,
        current_leader_epoch: Some(LeaderEpoch(leader_epoch)),
        ..at(10)
    }
}

#[test]
fn follower_is_sent_the_offsets_again_after_a_diverging_epoch() {
    let mut session = session::Session::new(true);
    session.set(&id(0), None, from_follower(1));
    assert!(session.update(&id(0), &ReportedState { is_urgent: true, ..QUIET }));
    assert!(session.update(&id(0), &QUIET));
    assert!(!session.update(&id(0), &QUIET));
}

#[test]
fn follower_is_sent_the_offsets_again_in_a_new_leader_epoch() {
    let mut session = session::Session::new(true);
    session.set(&id(0), None, from_follower(1));
    assert!(session.update(&id(0), &QUIET));
    session.set(&id(0), None, from_follower(1));
    assert!(!session.update(&id(0), &QUIET));
    session.set(&id(0), None, from_follower(2));
    assert!(session.update(&id(0), &QUIET));
}

#[test]
fn wrong_ids_epochs_and_kinds_of_names_are_rejected() {
    let sessions = FetchSessions::new(10);
    let full = request(0, 0, &[(name("a", 0), 0)]);
    let (session, _) = round(&sessions, full, 0, |_| QUIET).expect("a new session");
    let by_id = SessionRequest { uses_topic_ids: true, ..request(session, 1, &[]) };
    let cases = [
        (request(session + 1, 1, &[]), ErrorCode::FetchSessionIdNotFound),
        (request(0, 1, &[]), ErrorCode::FetchSessionIdNotFound),
        (request(session, 2, &[]), ErrorCode::InvalidFetchSessionEpoch),
        (request(session, i32::MIN, &[]), ErrorCode::InvalidFetchSessionEpoch),
        (by_id, ErrorCode::FetchSessionTopicIdError),
    ];
    for (request, expected) in cases {
        assert_eq!(round(&sessions, request, 0, |_| QUIET), Err(expected));
    }
    // None of those requests advanced the session epoch.
    round(&sessions, request(session, 1, &[]), 0, |_| QUIET).expect("an open session");
    let again = round(&sessions, request(session, 1, &[]), 0, |_| QUIET);
    assert_eq!(again, Err(ErrorCode::InvalidFetchSessionEpoch));
}

#[test]
fn overtaken_requests_are_rejected() {
    let sessions = FetchSessions::new(10);
    let full = request(0, 0, &[(name("a", 0), 0)]);
    let (session, _) = round(&sessions, full, 0, |_| QUIET).expect("a new session");
    let first = sessions.open(request(session, 1, &[]), 0, resolve).expect("an open session");
    round(&sessions, request(session, 2, &[]), 0, |_| QUIET).expect("the next epoch");
    let mut responses: Vec<(PartitionKey, ReportedState)> = Vec::new();
    let closed = sessions.close(first, &mut responses, 0, || 0);
    assert_eq!(closed, Err((ErrorCode::InvalidFetchSessionEpoch, session)));
}

#[test]
fn sessions_add_change_and_forget_partitions() {
    let sessions = FetchSessions::new(10);
    let full = request(0, 0, &[(name("a", 0), 0), (name("a", 1), 0)]);
    let (session, _) = round(&sessions, full, 0, |_| QUIET).expect("a new session");
    let changed = request(session, 1, &[(name("a", 0), 5), (name("b", 0), 6)]);
    let mut context = sessions.open(changed, 0, resolve).expect("an open session");
    let to_read = context.take_partitions_to_read();
    let to_read: Vec<_> =
        to_read.into_iter().map(|to_read| (to_read.key, to_read.request.fetch_offset)).collect();
    assert_eq!(to_read, [(name("a", 0), 5), (name("a", 1), 0), (name("b", 0), 6)]);
    assert_eq!(counts(&sessions), (1, 3, 0));
    let forget = SessionRequest {
        forgotten: vec![name("a", 0), name("a", 1), name("missing", 9)],
        ..request(session, 2, &[])
    };
    let (_, mentioned) = round(&sessions, forget, 0, |_| QUIET).expect("an open session");
    assert_eq!(mentioned, [name("b", 0)]);
    // Removing the last partition closes the session.
    let forget = SessionRequest { forgotten: vec![name("b", 0)], ..request(session, 3, &[]) };
    assert_eq!(round(&sessions, forget, 0, |_| QUIET), Ok((NO_SESSION, vec![])));
    assert_eq!(counts(&sessions), (0, 0, 0));
}

#[test]
fn full_requests_close_their_session() {
    let partitions = [(name("a", 0), 0)];
    for (epoch, opens_another) in [(INITIAL_EPOCH, true), (FINAL_EPOCH, false)] {
        let sessions = FetchSessions::new(10);
        let full = request(0, 0, &partitions);
        let (session, _) = round(&sessions, full, 0, |_| QUIET).expect("a new session");
        let closing = request(session, epoch, &partitions);
        let (next, _) = round(&sessions, closing, 1, |_| QUIET).expect("full requests work");
        assert_eq!(next != NO_SESSION, opens_another);
        let gone = round(&sessions, request(session, 1, &[]), 0, |_| QUIET);
        assert_eq!(gone, Err(ErrorCode::FetchSessionIdNotFound));
    }
}

#[test]
fn partitions_with_records_are_served_last() {
    let sessions = FetchSessions::new(10);
    let full = request(0, 0, &[(name("a", 0), 0), (name("a", 1), 0), (name("a", 2), 0)]);
    let (session, _) = round(&sessions, full, 0, |_| QUIET).expect("a new session");
    let state_for = |key: &PartitionKey| ReportedState { has_records: key.partition == 0, ..QUIET };
    round(&sessions, request(session, 1, &[]), 0, state_for).expect("an open session");
    let mut context = sessions.open(request(session, 2, &[]), 0, resolve).expect("open");
    let order: Vec<_> = context
        .take_partitions_to_read()
        .into_iter()
        .map(|to_read| to_read.key.partition)
        .collect();
    assert_eq!(order, [1, 2, 0]);
}

#[test]
fn topic_ids_get_names_once_they_are_known() {
    let unknown = PartitionKey { topic: TopicKey::Id(Uuid::from_bytes([9; 16])), partition: 0 };
    let sessions = FetchSessions::new(10);
    let full = request(0, 0, &[(id(0), 0), (unknown.clone(), 0)]);
    let mut context = sessions.open(full, 0, resolve).expect("full requests work");
    let names: Vec<_> =
        context.take_partitions_to_read().into_iter().map(|to_read| to_read.topic).collect();
    assert_eq!(names, [Some("seven".into()), None]);
    let mut responses = vec![(id(0), QUIET), (unknown, ReportedState { has_error: true, ..QUIET })];
    let session = sessions.close(context, &mut responses, 0, || 5 << 33).expect("a new session");
    let next = SessionRequest { uses_topic_ids: true, ..request(session, 1, &[]) };
    let mut context = sessions.open(next, 0, |_| Some("found".into())).expect("open");
    let names: Vec<_> =
        context.take_partitions_to_read().into_iter().map(|to_read| to_read.topic).collect();
    assert_eq!(names, [Some("seven".into()), Some("found".into())]);
}

#[test]
fn last_duplicate_partition_wins() {
    let sessions = FetchSessions::new(10);
    let twice = request(0, -1, &[(name("a", 0), 1), (name("a", 1), 2), (name("a", 0), 3)]);
    let mut context = sessions.open(twice, 0, resolve).expect("full requests work");
    let to_read = context.take_partitions_to_read();
    let to_read: Vec<_> =
        to_read.into_iter().map(|to_read| (to_read.key, to_read.request.fetch_offset)).collect();
    assert_eq!(to_read, [(name("a", 0), 3), (name("a", 1), 2)]);
}

/// Opens a follower or consumer session with `size` partitions at `now_ms`.
fn open(sessions: &FetchSessions, size: i32, now_ms: i64, is_from_follower: bool) -> i32 {
    let partitions: Vec<_> = (0..size).map(|index| (name("a", index), 0)).collect();
    let full = SessionRequest { is_from_follower, ..request(0, 0, &partitions) };
    round(sessions, full, now_ms, |_| QUIET).expect("full requests work").0
}

#[test]
fn full_caches_evict_stale_or_smaller_sessions() {
    let old = EVICTION_MS + 1;
    // Each case lists the cached session (partitions, is follower, creation time, last use), the
    // new fetcher, and whether it gets a session.
    let cases = [
        ("a young session stays", 1, false, 0, 0, (9, false, 10), false),
        ("a stale session goes", 9, false, 0, 0, (1, false, old), true),
        ("an old smaller one goes", 1, false, 0, old, (9, false, old + 1), true),
        ("an old larger one stays", 9, false, 0, old, (1, false, old + 1), false),
        ("a young consumer gives way to a follower", 9, false, 0, 0, (1, true, 10), true),
        ("a young follower stays for a follower", 1, true, 0, 0, (9, true, 10), false),
        ("an old follower stays for a consumer", 1, true, 0, old, (9, false, old + 1), false),
        ("an old smaller follower gives way", 1, true, 0, old, (9, true, old + 1), true),
    ];
    for (what, size, follower, opened_ms, used_ms, (next_size, next_follower, now), works) in cases
    {
        let sessions = FetchSessions::new(1);
        let first = open(&sessions, size, opened_ms, follower);
        assert_ne!(first, NO_SESSION);
        if used_ms > opened_ms {
            let again = request(first, 1, &[]);
            round(&sessions, again, used_ms, |_| QUIET).expect("an open session");
        }
        let second = open(&sessions, next_size, now, next_follower);
        assert_eq!(second != NO_SESSION, works, "{what}");
        let partitions = if works { next_size } else { size };
        let partitions = usize::try_from(partitions).expect("within the size limit");
        assert_eq!(counts(&sessions), (1, partitions, u64::from(works)), "{what}");
    }
}

#[test]
fn without_slots_there_are_no_sessions() {
    let sessions = FetchSessions::new(0);
    assert_eq!(open(&sessions, 1, 0, false), NO_SESSION);
}

#[test]
fn partitions_of_all_sessions_are_bounded() {
    let sessions = FetchSessions::new(10);
    let half = i32::try_from(PARTITIONS_MAX / 2).expect("within the size limit");
    let first = open(&sessions, half, 0, false);
    assert_ne!(first, NO_SESSION);
    assert_eq!(open(&sessions, half + 1, 0, false), NO_SESSION);
    let second = open(&sessions, half, 0, false);
    assert_ne!(second, NO_SESSION);
    // The second session grows past the limit. Its request succeeds, but the session is dropped.
    let more = request(second, 1, &[(name("more", 0), 0)]);
    round(&sessions, more, 1, |_| QUIET).expect("an open session");
    assert_eq!(counts(&sessions), (1, PARTITIONS_MAX / 2, 1));
    let again = request(second, 2, &[]);
    assert_eq!(round(&sessions, again, 2, |_| QUIET), Err(ErrorCode::FetchSessionIdNotFound));
    // The first session still works, and is evicted once it is idle.
    round(&sessions, request(first, 1, &[]), 3, |_| QUIET).expect("an open session");
    assert_ne!(open(&sessions, half + 1, EVICTION_MS + 4, false), NO_SESSION);
}

#[test]
fn idle_sessions_expire_unless_a_request_is_waiting() {
    let sessions = FetchSessions::new(10);
    let [abandoned, used, waiting] = [1, 2, 4].map(|size| open(&sessions, size, 0, false));
    round(&sessions, request(used, 1, &[]), 1, |_| QUIET).expect("an open session");
    let _request = sessions.open(request(waiting, 1, &[]), 0, |_| None).expect("an open session");
    sessions.expire(super::cache::EXPIRATION_MS + 1);
    assert_eq!(counts(&sessions), (2, 6, 0));
    let late = round(&sessions, request(abandoned, 1, &[]), 2, |_| QUIET);
    assert_eq!(late, Err(ErrorCode::FetchSessionIdNotFound));
}
