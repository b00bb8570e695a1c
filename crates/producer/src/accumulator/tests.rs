//! Step-by-step tests of the accumulator's decisions.

mod seeds;

use std::sync::Arc;

use tokio::sync::Semaphore;

use super::*;

const IDENTITY: ProducerIdentity = ProducerIdentity { producer_id: 9, epoch: 0 };

fn config() -> BatchConfig {
    BatchConfig {
        batch_size: 300,
        linger: 5,
        delivery_timeout: 1000,
        request_size_max: 10_000,
        compression: Compression::NONE,
        one_at_a_time: false,
        is_transactional: false,
        partitioning: Partitioning::BuiltIn { ignore_keys: false, adaptive: true },
    }
}

fn add(accumulator: &mut Accumulator, partition: i32, now: Millis) -> AppendResult {
    let memory = Arc::new(Semaphore::new(1)).try_acquire_owned().ok();
    let value = [7; 100];
    let content = RecordContent { timestamp: 1, key: None, value: Some(&value), headers: &[] };
    let key = TopicPartition::new("t", partition);
    let added = accumulator.add(&key, &content, &mut { memory }, now);
    added.expect("valid").expect("memory was reserved")
}

fn drain(
    accumulator: &mut Accumulator,
    now: Millis,
    identity: Option<ProducerIdentity>,
) -> DrainResult {
    let leader = |key: &TopicPartition| (key.partition < 10).then_some(key.partition % 2);
    accumulator.drain(now, &drain_context(&leader, identity))
}

fn drain_context(
    leader: &dyn Fn(&TopicPartition) -> Option<i32>,
    identity: Option<ProducerIdentity>,
) -> DrainContext<'_> {
    DrainContext { leader, may_send: &|_| true, may_write: &|_| true, identity, is_ending: false }
}

fn only(drained: DrainResult) -> SealedBatch {
    let mut batches: Vec<SealedBatch> = drained.by_leader.into_values().flatten().collect();
    assert_eq!(batches.len(), 1);
    batches.remove(0)
}

/// Completes the first batch, so that later batches may be in flight concurrently.
fn begin(accumulator: &mut Accumulator, identity: Option<ProducerIdentity>) {
    accumulator.flushes = 1;
    add(accumulator, 0, 0);
    let first = only(drain(accumulator, 0, identity));
    accumulator.complete(&first);
}

#[test]
fn batches_are_sent_when_full_or_after_linger_ms() {
    let mut accumulator = Accumulator::new(config());
    assert!(add(&mut accumulator, 0, 0).wake);
    let drained = drain(&mut accumulator, 4, None);
    assert!(drained.by_leader.is_empty());
    assert_eq!(drained.next, Some(5));
    assert!(
        !add(&mut accumulator, 0, 4).wake,
        "the batch has room and the sender was already woken"
    );
    let third = add(&mut accumulator, 0, 4);
    assert!(third.wake, "the record did not fit, so it started a new batch");
    assert_eq!(only(drain(&mut accumulator, 4, None)).count, 2, "the first batch is full");
    assert!(drain(&mut accumulator, 4, None).by_leader.is_empty());
    assert_eq!(only(drain(&mut accumulator, 9, None)).count, 1);
    assert!(add(&mut accumulator, 12, 10).wake);
    let drained = drain(&mut accumulator, 20, None);
    assert_eq!(drained.leaderless, vec![TopicPartition::new("t", 12)]);
}

#[test]
fn the_sender_is_woken_once_for_the_batches_that_wait_for_a_broker() {
    let mut accumulator = Accumulator::new(config());
    begin(&mut accumulator, None);
    accumulator.flushes = 0;
    let woken: Vec<bool> = (0..8).map(|_| add(&mut accumulator, 0, 0).wake).collect();
    // Each batch holds two records. The first record starts the linger timer, and the third
    // completes a batch.
    assert_eq!(woken, [true, false, true, false, false, false, false, false]);
    let taken: Vec<Option<Millis>> =
        (0..4).map(|_| drain(&mut accumulator, 1, None).next).collect();
    // Each drain takes one batch. The last batch lingers.
    assert_eq!(taken, [Some(0), Some(0), Some(5), Some(5)]);
}

#[test]
fn records_without_keys_switch_partitions_between_batches() {
    let mut accumulator = Accumulator::new(config());
    let topic: Arc<str> = "t".into();
    let input = PartitionerInput {
        topic: &topic,
        key: None,
        partition_count: 2,
        available: &|| vec![0, 1],
    };
    let mut chosen = Vec::new();
    for random in [0, 0, 0, 0, 1, 1, 1, 1, 0] {
        // A record that does not fit completes the batch and chooses a partition again.
        let value = [7; 100];
        let content = RecordContent { timestamp: 1, key: None, value: Some(&value), headers: &[] };
        let first = accumulator.choose_partition(&input, || random);
        let key = TopicPartition::new("t", first);
        let added = accumulator.add(&key, &content, &mut None, 0).expect("valid");
        let partition = match added {
            Some(_) => first,
            None => {
                let partition = accumulator.choose_partition(&input, || random);
                add(&mut accumulator, partition, 0);
                partition
            }
        };
        chosen.push(partition);
    }
    assert_eq!(chosen, [0, 0, 0, 0, 1, 1, 1, 1, 0]);
}

#[test]
fn requeued_batches_are_not_overtaken() {
    let mut accumulator = Accumulator::new(config());
    begin(&mut accumulator, Some(IDENTITY));
    for now in [0, 10, 20] {
        add(&mut accumulator, 0, now);
        accumulator.flushes = 1;
    }
    accumulator.flushes = 1;
    let first = only(drain(&mut accumulator, 20, Some(IDENTITY)));
    add(&mut accumulator, 0, 21);
    let second = only(drain(&mut accumulator, 21, Some(IDENTITY)));
    add(&mut accumulator, 0, 22);
    assert_eq!(first.base_sequence, Some(1));
    assert_eq!(second.base_sequence, Some(1 + first.count));
    assert!(accumulator.is_next(&first) && !accumulator.is_next(&second));
    // The second batch is rejected as out of order while the first is still in flight.
    let order = second.order.clone();
    let sequence = second.base_sequence;
    accumulator.requeue(&order, vec![second]);
    assert!(drain(&mut accumulator, 23, Some(IDENTITY)).by_leader.is_empty());
    let order = first.order.clone();
    accumulator.requeue(&order, vec![first]);
    let first = only(drain(&mut accumulator, 24, Some(IDENTITY)));
    assert_eq!(first.base_sequence, Some(1));
    assert!(drain(&mut accumulator, 24, Some(IDENTITY)).by_leader.is_empty());
    accumulator.complete(&first);
    let second = only(drain(&mut accumulator, 25, Some(IDENTITY)));
    assert!(accumulator.is_next(&second));
    assert_eq!(second.base_sequence, sequence);
    accumulator.complete(&second);
    let third = only(drain(&mut accumulator, 26, Some(IDENTITY)));
    accumulator.complete(&third);
    assert!(accumulator.is_empty());
}

#[test]
fn batches_in_flight_stay_within_the_number_that_a_broker_remembers() {
    for identity in [Some(IDENTITY), None] {
        let mut accumulator = Accumulator::new(config());
        begin(&mut accumulator, identity);
        let mut send = |now| {
            add(&mut accumulator, 0, now);
            let drained = drain(&mut accumulator, now, identity);
            drained.by_leader.into_values().flatten().next()
        };
        let mut sent: Vec<SealedBatch> = (0..5).filter_map(&mut send).collect();
        assert_eq!(sent.len(), 5);
        assert_eq!(send(5).is_none(), identity.is_some());
        // The first batch is requeued and resent before the others are requeued.
        let first = sent.remove(0);
        let order = first.order.clone();
        accumulator.requeue(&order, vec![first]);
        let first = only(drain(&mut accumulator, 6, identity));
        assert_eq!(first.order, order);
        assert!(drain(&mut accumulator, 6, identity).by_leader.is_empty());
        accumulator.complete(&first);
        let drained = drain(&mut accumulator, 7, identity);
        assert_eq!(drained.by_leader.is_empty(), identity.is_none(), "{identity:?}");
    }
}

/// One batch may be stuck on a dead broker while the others go to the new leader.
#[test]
fn no_batch_evicts_an_in_flight_batch_from_the_broker_cache() {
    let mut accumulator = Accumulator::new(config());
    begin(&mut accumulator, Some(IDENTITY));
    let send = |accumulator: &mut Accumulator, now| {
        add(accumulator, 0, now);
        let drained = drain(accumulator, now, Some(IDENTITY));
        drained.by_leader.into_values().flatten().next()
    };
    let late = send(&mut accumulator, 1).expect("there is capacity");
    for now in 2..6 {
        let later = send(&mut accumulator, now).expect("there is capacity");
        accumulator.complete(&later);
    }
    assert!(send(&mut accumulator, 6).is_none(), "four batches followed the in-flight batch");
    accumulator.complete(&late);
    assert!(send(&mut accumulator, 7).is_some());
}

#[test]
fn sequences_restart_under_the_next_epoch_after_a_gap() {
    let mut accumulator = Accumulator::new(config());
    begin(&mut accumulator, Some(IDENTITY));
    add(&mut accumulator, 0, 0);
    let lost = only(drain(&mut accumulator, 0, Some(IDENTITY)));
    add(&mut accumulator, 0, 1);
    let following = only(drain(&mut accumulator, 1, Some(IDENTITY)));
    add(&mut accumulator, 0, 2);
    accumulator.abandon(&lost);
    let drained = drain(&mut accumulator, 2, Some(IDENTITY));
    assert!(drained.needs_new_epoch && drained.by_leader.is_empty());
    let next = IDENTITY.next().expect("the epoch is not exhausted");
    assert!(drain(&mut accumulator, 3, Some(next)).by_leader.is_empty(), "a batch is in flight");
    let order = following.order.clone();
    accumulator.requeue(&order, vec![following]);
    let following = only(drain(&mut accumulator, 4, Some(next)));
    assert_eq!(following.base_sequence, Some(0));
    assert!(
        drain(&mut accumulator, 4, Some(next)).by_leader.is_empty(),
        "only one batch is in flight until the first is acknowledged"
    );
    accumulator.complete(&following);
    let newest = only(drain(&mut accumulator, 4, Some(next)));
    assert_eq!(newest.base_sequence, Some(1));
}

#[test]
fn possibly_written_batches_keep_their_sequence_until_settled() {
    for following_is_written in [false, true] {
        let mut accumulator = Accumulator::new(config());
        begin(&mut accumulator, Some(IDENTITY));
        let mut send = |now| {
            add(&mut accumulator, 0, now);
            only(drain(&mut accumulator, now, Some(IDENTITY)))
        };
        let mut lost = send(0);
        let mut following = send(1);
        let number = following.base_sequence;
        // The connection closed, so either batch may have been written. The first has expired.
        lost.may_be_written = true;
        following.may_be_written = true;
        let order = following.order.clone();
        accumulator.requeue(&order, vec![following]);
        accumulator.abandon(&lost);
        add(&mut accumulator, 0, 2);
        let drained = drain(&mut accumulator, 2, Some(IDENTITY));
        assert!(!drained.needs_new_epoch);
        let following = only(drained);
        assert_eq!(following.base_sequence, number, "a possibly written batch keeps its sequence");
        let drained = drain(&mut accumulator, 3, Some(IDENTITY));
        assert!(drained.by_leader.is_empty() && !drained.needs_new_epoch);
        assert!(accumulator.is_next(&following));
        let mut identity = IDENTITY;
        if following_is_written {
            accumulator.complete(&following);
        } else {
            accumulator.abandon(&following);
            assert!(drain(&mut accumulator, 4, Some(identity)).needs_new_epoch);
            identity = identity.next().expect("the epoch is not exhausted");
        }
        let newest = only(drain(&mut accumulator, 5, Some(identity)));
        let expected = if following_is_written { number.map(|first| first + 1) } else { Some(0) };
        assert_eq!(newest.base_sequence, expected);
    }
}

#[test]
fn batches_before_a_gap_keep_their_sequence() {
    let mut accumulator = Accumulator::new(config());
    begin(&mut accumulator, Some(IDENTITY));
    let mut send = |now| {
        add(&mut accumulator, 0, now);
        only(drain(&mut accumulator, now, Some(IDENTITY)))
    };
    let mut before = send(0);
    let rejected = send(1);
    before.may_be_written = true;
    let order = before.order.clone();
    let bytes = before.bytes.clone();
    accumulator.requeue(&order, vec![before]);
    accumulator.abandon(&rejected);
    let drained = drain(&mut accumulator, 2, Some(IDENTITY));
    assert!(!drained.needs_new_epoch);
    let before = only(drained);
    assert_eq!(before.bytes, bytes);
    accumulator.complete(&before);
    add(&mut accumulator, 0, 3);
    assert!(drain(&mut accumulator, 3, Some(IDENTITY)).needs_new_epoch);
}

#[test]
fn partitions_without_a_gap_keep_their_sequences_when_the_epoch_is_bumped() {
    let mut accumulator = Accumulator::new(config());
    accumulator.flushes = 1;
    add(&mut accumulator, 0, 0);
    let mut first = only(drain(&mut accumulator, 0, Some(IDENTITY)));
    let next = IDENTITY.next().expect("the epoch is not exhausted");
    first.may_be_written = true;
    let order = first.order.clone();
    let bytes = first.bytes.clone();
    accumulator.requeue(&order, vec![first]);
    add(&mut accumulator, 0, 1);
    let first = only(drain(&mut accumulator, 1, Some(next)));
    assert_eq!(first.bytes, bytes, "a new sequence would duplicate the batch");
    assert!(drain(&mut accumulator, 1, Some(next)).by_leader.is_empty());
    accumulator.complete(&first);
    let second = only(drain(&mut accumulator, 2, Some(next)));
    assert_eq!(second.base_sequence, Some(0));
}

#[test]
fn partition_without_room_is_first_in_the_next_request() {
    let mut accumulator = Accumulator::new(BatchConfig { request_size_max: 200, ..config() });
    accumulator.flushes = 1;
    let mut turns = Vec::new();
    for now in 0..6 {
        for partition in [0, 2] {
            add(&mut accumulator, partition, now);
        }
        turns.push(only(drain(&mut accumulator, now, None)).partition.partition);
    }
    assert_eq!(turns, [0, 2, 0, 2, 0, 2]);
}

#[test]
fn batches_expire_while_waiting_and_in_flight() {
    let mut accumulator = Accumulator::new(config());
    let waiting = add(&mut accumulator, 12, 0).delivery.completion;
    let in_flight = add(&mut accumulator, 0, 100).delivery.completion;
    let batch = only(drain(&mut accumulator, 200, Some(IDENTITY)));
    assert_eq!(accumulator.expire(999), Some(1000));
    assert_eq!(accumulator.expire(1000), Some(1100));
    assert!(waiting.is_complete() && !in_flight.is_complete());
    assert_eq!(accumulator.expire(1100), None);
    assert!(in_flight.is_complete());
    accumulator.abandon(&batch);
    assert!(accumulator.is_empty());
}

#[test]
fn requests_stay_within_their_size_and_reach_every_partition() {
    let mut accumulator = Accumulator::new(BatchConfig { request_size_max: 400, ..config() });
    accumulator.flushes = 1;
    for partition in [0, 2, 4, 6] {
        add(&mut accumulator, partition, 0);
    }
    let mut order = Vec::new();
    while order.len() < 4 {
        let drained = drain(&mut accumulator, 0, None);
        let batches: Vec<i32> = drained
            .by_leader
            .into_values()
            .flatten()
            .map(|batch| batch.partition.partition)
            .collect();
        assert!(!batches.is_empty() && batches.len() <= 2, "{batches:?}");
        order.extend(batches);
    }
    order.sort_unstable();
    assert_eq!(order, vec![0, 2, 4, 6]);
}

#[test]
fn batches_of_an_aborted_transaction_fail_unless_they_may_be_written() {
    let mut accumulator = Accumulator::new(config());
    begin(&mut accumulator, Some(IDENTITY));
    let mut completions = Vec::new();
    let mut send = |now| {
        completions.push(add(&mut accumulator, 0, now).delivery.completion);
        only(drain(&mut accumulator, now, Some(IDENTITY)))
    };
    let rejected = send(0);
    let following = send(1);
    let order = following.order.clone();
    accumulator.requeue(&order, vec![following]);
    let unsent = add(&mut accumulator, 0, 2).delivery.completion;
    accumulator.fail_unwritten(&Error::TransactionAborted);
    assert!(
        unsent.is_complete() && !completions[1].is_complete(),
        "the batch may have been written"
    );
    accumulator.abandon(&rejected);
    accumulator.fail_unwritten(&Error::TransactionAborted);
    assert!(completions[1].is_complete(), "nothing after a gap is written");
    assert!(accumulator.is_empty());
}

#[test]
fn batches_are_not_pipelined_to_a_leader_that_may_not_know_the_producer() {
    for is_new_leader in [false, true] {
        let mut accumulator = Accumulator::new(config());
        begin(&mut accumulator, Some(IDENTITY));
        add(&mut accumulator, 0, 0);
        if !is_new_leader {
            let failed = only(drain(&mut accumulator, 0, Some(IDENTITY)));
            accumulator.requeue(&failed.order.clone(), vec![failed]);
        }
        let leader = |_: &TopicPartition| Some(i32::from(is_new_leader));
        let context = drain_context(&leader, Some(IDENTITY));
        let first = only(accumulator.drain(0, &context));

        add(&mut accumulator, 0, 0);
        assert!(accumulator.drain(0, &context).by_leader.is_empty());
        accumulator.complete(&first);
        assert_eq!(only(accumulator.drain(0, &context)).base_sequence, Some(2));
    }
}

#[test]
fn new_leader_receives_no_batch_until_the_previous_leader_has_responded() {
    let mut accumulator = Accumulator::new(config());
    begin(&mut accumulator, Some(IDENTITY));
    add(&mut accumulator, 0, 0);
    let first = only(drain(&mut accumulator, 0, Some(IDENTITY)));

    add(&mut accumulator, 0, 0);
    let context = drain_context(&|_| Some(1), Some(IDENTITY));
    assert!(accumulator.drain(0, &context).by_leader.is_empty());
    accumulator.complete(&first);
    only(accumulator.drain(0, &context));

    add(&mut accumulator, 0, 0);
    assert!(
        accumulator.drain(0, &context).by_leader.is_empty(),
        "only the previous leader has acknowledged a batch"
    );
}

#[test]
fn pipelining_resumes_after_an_idle_period_once_a_batch_is_acknowledged() {
    let mut accumulator = Accumulator::new(config());
    begin(&mut accumulator, Some(IDENTITY));
    add(&mut accumulator, 0, 5000);
    let first = only(drain(&mut accumulator, 5000, Some(IDENTITY)));
    add(&mut accumulator, 0, 5000);
    assert!(drain(&mut accumulator, 5000, Some(IDENTITY)).by_leader.is_empty());

    // A slow response is not an idle period.
    accumulator.complete(&first);
    only(drain(&mut accumulator, 9000, Some(IDENTITY)));
    add(&mut accumulator, 0, 9000);
    only(drain(&mut accumulator, 9000, Some(IDENTITY)));
}

#[test]
fn filling_builds_the_same_batches_as_adding_each_record() {
    let topic: Arc<str> = "t".into();
    let keys: Vec<u8> = (0..=u8::MAX).collect();
    let record = |index: usize| {
        let key = index.is_multiple_of(3).then(|| &keys[index..=index]);
        let content =
            RecordContent { timestamp: 1, key, value: Some(&keys[..index % 40]), headers: &[] };
        (index.is_multiple_of(7).then_some(2), content)
    };
    let batches = |fills: bool| {
        let mut accumulator = Accumulator::new(config());
        let mut next = 0;
        let mut filled = 0;
        while next < keys.len() {
            let (partition, content) = record(next);
            let available = &|| vec![0, 1, 2];
            let input =
                PartitionerInput { topic: &topic, key: content.key, partition_count: 3, available };
            // Like the producer, reserve memory only after the last batch has declined the record.
            for mut memory in [None, Arc::new(Semaphore::new(1)).try_acquire_owned().ok()] {
                let partition = partition
                    .unwrap_or_else(|| accumulator.choose_partition(&input, || next as u64));
                let key = TopicPartition::new("t", partition);
                if accumulator.add(&key, &content, &mut memory, 0).expect("valid").is_some() {
                    break;
                }
            }
            next += 1;
            if fills {
                let (count, results) = accumulator.fill(&topic, 3, (next..keys.len()).map(record));
                let covered = results
                    .iter()
                    .flat_map(|added| added.delivery.first..=added.delivery.record.index);
                assert_eq!(covered.count(), count, "every record has a delivery");
                next += count;
                filled += count;
            }
        }
        assert_eq!(filled > keys.len() / 2, fills);
        let open = accumulator.queues.into_values().flat_map(|queue| queue.open);
        open.map(|batch| (batch.completion().partition.partition, batch.count(), batch.size()))
            .collect::<Vec<_>>()
    };
    assert_eq!(batches(true), batches(false));
}
