//! Each test shows a history that violates a property, most of them next to a legal history.

use std::time::Duration;

use ottla_wire::TopicPartition;

use super::*;

const TOPIC: &str = "t";
const GROUP: GroupId = GroupId(0);
const CLIENT: Session = Session { id: 0, started_at: Duration::ZERO };
/// A session that starts after every recreation.
const SCANNER: Session = Session { id: 1, started_at: Duration::from_hours(1) };

struct Fixture {
    model: Model,
    now: Duration,
}

impl Fixture {
    fn new() -> Self {
        let mut model = Model::default();
        model.add_topic(TOPIC);
        Self { model, now: Duration::ZERO }
    }

    fn apply(&mut self, event: Event) -> &mut Self {
        self.now += Duration::from_secs(1);
        self.model.apply(self.now, event);
        self
    }

    fn produce(&mut self, offset: i64, value: u64) -> &mut Self {
        self.produce_as(offset, value, write())
    }

    fn produce_as(&mut self, offset: i64, value: u64, write: Write) -> &mut Self {
        let value = Value(value);
        self.apply(Event::Sent(value, write)).apply(Event::Acknowledged { value, offset })
    }

    fn end_transaction(&mut self, outcome: Outcome) -> &mut Self {
        self.apply(Event::CommitRequested { transaction: 0 });
        self.apply(Event::TransactionEnded { transaction: 0, outcome })
    }

    fn poll(&mut self, position: i64, offset: i64, value: u64) -> &mut Self {
        self.apply(Event::Read(Read { position: Some(position), ..read(offset, value) }))
    }

    fn scan(&mut self, start: i64, records: &[(i64, u64)]) -> &mut Self {
        let session = Session { id: self.now.as_secs(), ..SCANNER };
        for &(offset, value) in records {
            self.apply(Event::Read(Read { session, group: None, ..read(offset, value) }));
        }
        self.apply(Event::Scanned(partition(), Scan { session, offsets: start..10 }))
    }

    fn request_deletion(&mut self, offset: i64) -> &mut Self {
        self.apply(Event::DeletionRequested { session: CLIENT, partition: partition(), offset })
    }

    fn delete(&mut self, offset: i64) -> &mut Self {
        self.request_deletion(offset);
        self.apply(Event::DeletionAnswered { session: CLIENT, is_on_all_replicas: true })
    }

    fn recreate(&mut self) -> &mut Self {
        self.apply(Event::RecreationStarted { topic: TOPIC.into() });
        self.apply(Event::RecreationFinished { topic: TOPIC.into() })
    }

    fn commit(&mut self, offset: i64, outcome: Outcome) -> &mut Self {
        let interval = self.now..self.now + Duration::from_secs(1);
        let commit = Commit { group: GROUP, offset, interval, outcome };
        self.apply(Event::OffsetCommitted(partition(), commit))
    }

    fn fetch_offset(&mut self, offset: Option<i64>) -> &mut Self {
        self.apply(Event::OffsetFetched { group: GROUP, partition: partition(), offset })
    }

    #[track_caller]
    fn passes(&mut self) -> &mut Self {
        assert_eq!(properties::check(&self.model), Ok(()));
        self
    }

    #[track_caller]
    fn violates(&self, property: &str) {
        assert_eq!(properties::check(&self.model).unwrap_err().property, property);
    }
}

fn partition() -> TopicPartition {
    TopicPartition::new(TOPIC, 0)
}

fn write() -> Write {
    Write {
        session: CLIENT,
        partition: partition(),
        is_idempotent: true,
        transaction: None,
        source: None,
    }
}

fn transactional() -> Write {
    Write { transaction: Some(0), ..write() }
}

fn read(offset: i64, value: u64) -> Read {
    Read {
        session: CLIENT,
        group: Some(GROUP),
        partition: partition(),
        offset,
        value: Value(value),
        reads_committed: true,
        position: None,
    }
}

#[test]
fn unsent_value_is_reported_even_if_loss_is_permitted() {
    Fixture::new().apply(Event::LossPermitted).poll(0, 0, 1).violates("record integrity");
}

#[test]
fn offset_is_reused_only_after_recreation_or_permitted_loss() {
    Fixture::new().produce(0, 1).produce(0, 2).violates("one value per offset");
    Fixture::new().produce(0, 1).recreate().produce(0, 2).produce(0, 3).passes();
    Fixture::new().produce(0, 1).apply(Event::LossPermitted).produce(0, 2).passes();
}

#[test]
fn diskless_topic_keeps_its_records_even_if_loss_is_permitted() {
    let mut fixture = Fixture::new();
    fixture.model.topic_mut(TOPIC).is_always_diskless = true;
    fixture.apply(Event::LossPermitted).produce(0, 1).scan(0, &[]).violates("no unseen write");
}

#[test]
fn only_an_unacknowledged_or_deleted_record_justifies_an_epoch_bump() {
    let is_justified =
        |fixture: &Fixture| properties::justified_epoch_bump(&fixture.model, TOPIC).is_ok();
    assert!(!is_justified(Fixture::new().produce(0, 1)));
    assert!(is_justified(Fixture::new().produce(0, 1).delete(1)));
    assert!(is_justified(Fixture::new().apply(Event::Sent(Value(1), write()))));
}

#[test]
fn only_plain_producers_may_duplicate() {
    Fixture::new().produce(0, 1).poll(1, 1, 1).violates("no duplicate");
    let plain = Write { is_idempotent: false, ..write() };
    Fixture::new().produce_as(0, 1, plain).poll(1, 1, 1).passes();
}

#[test]
fn only_batches_behind_a_deleted_batch_may_be_repeated() {
    let mut history = Fixture::new();
    history.delete(1).poll(1, 1, 2).produce(2, 1).produce(3, 2).passes();
    Fixture::new().produce(0, 1).delete(1).poll(1, 1, 2).produce(2, 2).violates("no duplicate");
}

#[test]
fn reordered_sends_are_reported() {
    Fixture::new().produce(1, 1).produce(0, 2).violates("producer order");
}

#[test]
fn poll_must_not_go_back() {
    Fixture::new().produce(0, 1).poll(0, 0, 1).passes().poll(1, 0, 1).violates("poll order");
}

#[test]
fn poll_may_skip_only_deleted_records() {
    Fixture::new().produce(0, 1).produce(1, 2).poll(0, 1, 2).violates("no lost write");
    Fixture::new().produce(0, 1).produce(1, 2).request_deletion(1).poll(0, 1, 2).passes();
}

#[test]
fn scan_must_find_acknowledged_records() {
    Fixture::new().produce(0, 1).scan(0, &[]).violates("no unseen write");
    Fixture::new().apply(Event::Sent(Value(1), write())).scan(0, &[]).passes();
}

#[test]
fn only_an_unacknowledged_record_may_appear_after_the_scan() {
    let read_later = |offset| {
        let session = Session { id: 99, started_at: SCANNER.started_at + Duration::from_secs(1) };
        Event::Read(Read { session, ..read(offset, 1) })
    };
    let sent = || Event::Sent(Value(1), write());
    Fixture::new().apply(sent()).scan(0, &[]).apply(read_later(10)).passes();
    Fixture::new().apply(sent()).scan(0, &[]).apply(read_later(9)).violates("no unseen write");
    Fixture::new().apply(sent()).poll(10, 10, 1).scan(0, &[]).violates("no unseen write");
    Fixture::new().produce(10, 1).scan(0, &[]).apply(read_later(10)).violates("no unseen write");
}

#[test]
fn failed_send_must_not_be_read() {
    let mut history = Fixture::new();
    history.apply(Event::Sent(Value(1), write())).poll(0, 0, 1).passes();
    history.apply(Event::SendFailed(Value(1))).violates("no aborted read");
}

#[test]
fn aborted_record_is_visible_only_to_read_uncommitted() {
    let mut history = Fixture::new();
    history.produce_as(0, 1, transactional()).end_transaction(Outcome::Failed);
    history.apply(Event::Read(Read { reads_committed: false, ..read(0, 1) })).passes();
    history.poll(0, 0, 1).violates("no aborted read");
}

#[test]
fn open_transaction_must_not_be_read() {
    let mut history = Fixture::new();
    history.produce_as(0, 1, transactional()).poll(0, 0, 1);
    history.end_transaction(Outcome::Ok).violates("no early read");
}

#[test]
fn transaction_with_unknown_outcome_is_atomic() {
    let mut history = Fixture::new();
    history.produce_as(0, 1, transactional()).produce_as(1, 2, transactional());
    history.end_transaction(Outcome::Unknown).scan(0, &[]).passes();
    history.scan(0, &[(0, 1)]).violates("no torn transaction");
}

#[test]
fn compaction_keeps_the_latest_value() {
    assert_eq!(Value(2).key(), Value(7).key());
    let mut history = Fixture::new();
    history.model.topics.get_mut(TOPIC).unwrap().is_compacted = true;
    history.produce(0, 2).produce(1, 7).scan(0, &[(1, 7)]).passes();
    history.scan(0, &[(0, 2)]).violates("latest value per key");
}

#[test]
fn only_deletions_in_flight_apply_to_a_recreated_topic() {
    Fixture::new().delete(5).recreate().scan(5, &[]).violates("no unrequested deletion");
    Fixture::new().request_deletion(5).recreate().scan(5, &[]).passes();
}

#[test]
fn acknowledged_deletion_is_permanent() {
    Fixture::new().delete(5).scan(5, &[]).passes().scan(4, &[]).violates("no lost deletion");
}

#[test]
fn only_a_delayed_commit_may_replace_the_latest_commit() {
    let mut history = Fixture::new();
    history.commit(1, Outcome::Unknown).commit(2, Outcome::Ok).commit(3, Outcome::Ok);
    history.fetch_offset(Some(3)).fetch_offset(Some(1)).passes();
    history.fetch_offset(Some(2)).violates("no lost commit");
    Fixture::new().commit(1, Outcome::Ok).fetch_offset(None).violates("no lost commit");
}

#[test]
fn accepted_record_must_not_be_acquired_again() {
    let accept = |acquired_after| Event::Accepted { read: read(0, 1), acquired_after };
    let mut history = Fixture::new();
    history.apply(accept(Duration::ZERO)).apply(accept(Duration::ZERO)).passes();
    history.apply(accept(history.now)).violates("no redelivery after accept");
}

#[test]
fn group_must_receive_every_record() {
    let mut history = Fixture::new();
    history.produce(0, 1).scan(0, &[(0, 1)]);
    assert!(properties::all_delivered(&history.model, GROUP, TOPIC).is_err());
    history.poll(0, 0, 1);
    assert_eq!(properties::all_delivered(&history.model, GROUP, TOPIC), Ok(()));
}

#[test]
fn group_may_miss_a_record_that_is_compacted_after_the_scan() {
    let mut history = Fixture::new();
    history.produce(0, 2).produce(1, 7).scan(0, &[(0, 2), (1, 7)]).poll(1, 1, 7);
    assert!(properties::all_delivered(&history.model, GROUP, TOPIC).is_err());
    history.model.topics.get_mut(TOPIC).unwrap().is_compacted = true;
    assert_eq!(properties::all_delivered(&history.model, GROUP, TOPIC), Ok(()));
}

#[test]
fn group_may_miss_a_record_only_if_its_successor_was_permitted_to_be_lost() {
    for (later, is_loss_permitted, passes) in [(7, true, true), (7, false, false), (8, true, false)]
    {
        let mut history = Fixture::new();
        history.model.add_topic(TOPIC).is_compacted = true;
        history.model.is_loss_permitted = is_loss_permitted;
        history.produce(0, 2).produce(1, later).scan(0, &[(0, 2)]);
        assert_eq!(properties::all_delivered(&history.model, GROUP, TOPIC).is_ok(), passes);
    }
}

#[test]
fn record_is_copied_exactly_once() {
    let source = Source { group: GROUP, partition: partition(), offset: 0 };
    let copy =
        Write { source: Some(source), partition: TopicPartition::new(TOPIC, 1), ..transactional() };
    let mut history = Fixture::new();
    history.produce(0, 1).scan(0, &[(0, 1)]).produce_as(0, 2, copy.clone());
    assert!(properties::all_copied(&history.model, GROUP, TOPIC).is_err());
    history.end_transaction(Outcome::Ok).passes();
    assert_eq!(properties::all_copied(&history.model, GROUP, TOPIC), Ok(()));
    history.produce_as(1, 3, copy).violates("exactly-once copy");
}

#[test]
fn restore_empties_only_topics_outside_the_bucket() {
    let restored = |keeps_records| Event::Restored { topic: TOPIC.into(), keeps_records };
    Fixture::new().produce(0, 1).apply(restored(true)).scan(0, &[]).violates("no unseen write");
    Fixture::new().produce(0, 1).apply(restored(false)).scan(1, &[]).passes();
}

#[test]
fn restore_from_an_old_snapshot_lowers_commits_to_its_end() {
    let mut history = Fixture::new();
    history.commit(9, Outcome::Ok);
    history.apply(Event::Restored { topic: TOPIC.into(), keeps_records: false }).produce(5, 1);
    history.fetch_offset(Some(5)).passes().fetch_offset(Some(4)).violates("no lost commit");
}

#[test]
fn consumer_may_skip_only_expired_records() {
    let mut fixture = Fixture::new();
    fixture.apply(Event::ExpiryPermitted { topic: TOPIC.into() });
    fixture.produce(0, 0).produce(1, 1).produce(2, 2).poll(0, 2, 2).passes();
    fixture.model.expiry_limits.insert(partition(), 2);
    fixture.passes();
    fixture.model.expiry_limits.insert(partition(), 1);
    fixture.violates("no lost write");
}

#[test]
fn unconfirmed_deletion_leaves_no_gap() {
    let mut history = Fixture::new();
    history.produce(0, 1).produce(1, 2).produce(2, 3).request_deletion(2);
    history.scan(2, &[(2, 3)]).passes();
    history.scan(0, &[(0, 1), (2, 3)]).violates("no unseen write");
}

#[test]
fn tombstone_vanishes_only_with_the_earlier_values_of_its_key() {
    assert!(Value(17).is_tombstone() && Value(17).key() == Value(2).key());
    let mut history = Fixture::new();
    history.model.topic_mut(TOPIC).is_compacted = true;
    history.produce(0, 2).produce(1, 17).scan(0, &[]).violates("latest value per key");
    history.apply(Event::TombstonesExpire { topic: TOPIC.into() }).passes();
    history.scan(0, &[(0, 2)]).violates("deleted key stays deleted");
    history.produce(2, 22).scan(0, &[]).violates("latest value per key");
}
