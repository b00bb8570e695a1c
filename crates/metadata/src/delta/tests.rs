use ottla_ids::LeaderEpoch;
use ottla_wire::messages::*;

use super::*;
use crate::image::tests::{TOPIC, broker, config, everything, image_of, partition, topic};
use crate::replayer::Replayer;

fn at(offset: i64) -> Provenance {
    Provenance { offset, epoch: LeaderEpoch(1), timestamp_ms: offset * 10 }
}

fn delta_of(base: &MetadataImage, records: &[MetadataRecord]) -> MetadataDelta {
    let mut delta = MetadataDelta::new(base.clone());
    for record in records {
        delta.apply(record).expect("the record applies cleanly");
    }
    delta
}

fn remove(id: Uuid) -> MetadataRecord {
    RemoveTopicRecord { topic_id: id, ..Default::default() }.into()
}

#[test]
fn deltas_name_what_their_records_changed() {
    let base = image_of(&everything());
    let new = Uuid::from_halves(6, 6);
    let change =
        PartitionChangeRecord { topic_id: TOPIC, partition_id: 1, leader: 1, ..Default::default() };
    let delta = delta_of(
        &base,
        &[
            change.into(),
            topic("c", new),
            partition(new, 0, &[1]),
            config(2, "c", "retention.ms", Some("5")),
            broker(3),
        ],
    );
    let changes = delta.changes();
    let kinds: Vec<_> = changes
        .topics
        .iter()
        .map(|(id, change)| (*id, change.kind, change.partitions.clone()))
        .collect();
    let expected = vec![
        (new, TopicChangeKind::Created, BTreeSet::from([0])),
        (TOPIC, TopicChangeKind::Changed, BTreeSet::from([1])),
    ];
    assert_eq!(kinds, expected);
    assert_eq!(changes.configs, BTreeSet::from([ConfigResource::topic("c")]));
    assert_eq!(changes.brokers, BTreeSet::from([NodeId(3)]));
    assert!(!changes.features && !changes.acls);
    let image = delta.image(at(50));
    assert_eq!(image.provenance, at(50));
    assert_eq!(image.partition(TOPIC, 1).map(|partition| partition.leader), Some(NodeId(1)));
    assert_eq!(delta.base(), &base);
}

#[test]
fn topics_created_and_deleted_within_a_delta_leave_no_change() {
    let base = image_of(&everything());
    let new = Uuid::from_halves(6, 6);
    let records = [
        topic("c", new),
        partition(new, 0, &[1]),
        config(2, "c", "retention.ms", Some("5")),
        remove(new),
    ];
    let delta = delta_of(&base, &records);
    assert!(delta.changes().is_empty(), "{:?}", delta.changes());
    assert_eq!(delta.next(), &base);
}

#[test]
fn recreated_topics_have_a_separate_change() {
    let base = image_of(&everything());
    let new = Uuid::from_halves(6, 6);
    let delta = delta_of(&base, &[remove(TOPIC), topic("b", new), partition(new, 0, &[1])]);
    let kinds: Vec<_> = delta
        .changes()
        .topics
        .iter()
        .map(|(id, change)| (*id, change.kind, &*change.name))
        .collect();
    assert_eq!(
        kinds,
        [(new, TopicChangeKind::Created, "b"), (TOPIC, TopicChangeKind::Deleted, "b")]
    );
    assert_eq!(delta.changes().configs, BTreeSet::from([ConfigResource::topic("b")]));
    assert_eq!(delta.next().topics.id_of("b"), Some(new));
}

#[test]
fn comparison_finds_the_changes_of_the_records() {
    let base = image_of(&everything());
    let new = Uuid::from_halves(6, 6);
    let change =
        PartitionChangeRecord { topic_id: TOPIC, partition_id: 1, leader: 1, ..Default::default() };
    let scenarios: [Vec<MetadataRecord>; 4] = [
        vec![change.into(), topic("c", new), partition(new, 0, &[1]), broker(3)],
        vec![remove(TOPIC), topic("b", new)],
        vec![
            config(4, "1", "log.retention.ms", None),
            config(2, "b", "cleanup.policy", Some("compact")),
        ],
        vec![ClearElrRecord::default().into()],
    ];
    for records in scenarios {
        let applied = delta_of(&base, &records);
        let compared = MetadataDelta::between(base.clone(), applied.next().clone());
        assert_eq!(compared.changes(), applied.changes(), "{records:?}");
    }
}

#[test]
fn metadata_transactions_become_visible_as_a_whole_or_not_at_all() {
    let new = Uuid::from_halves(6, 6);
    let begin: MetadataRecord = BeginTransactionRecord::default().into();
    let end: MetadataRecord = EndTransactionRecord::default().into();
    let abort: MetadataRecord = AbortTransactionRecord::default().into();
    let names = |replayer: &Replayer| -> Vec<String> {
        replayer.image().topics.iter().map(|topic| topic.name.to_string()).collect()
    };
    let feed = |replayer: &mut Replayer, records: &[&MetadataRecord], offset: i64| {
        replayer
            .apply_batch(records.iter().copied(), at(offset))
            .expect("the records apply cleanly")
    };
    let a = topic("a", TOPIC);
    let b = topic("b", new);
    let c = topic("c", Uuid::from_halves(7, 7));

    let mut replayer = Replayer::default();
    let delta =
        feed(&mut replayer, &[&a, &begin, &b], 2).expect("record `a` precedes the transaction");
    assert_eq!(delta.changes().topics.len(), 1);
    assert_eq!(names(&replayer), ["a"]);
    assert!(feed(&mut replayer, &[&c], 3).is_none());
    assert_eq!(names(&replayer), ["a"]);
    let delta = feed(&mut replayer, &[&end], 4).expect("the transaction ended");
    assert_eq!(delta.changes().topics.len(), 2);
    assert_eq!(names(&replayer), ["a", "b", "c"]);
    assert_eq!(replayer.image().provenance, at(4));

    let mut replayer = Replayer::default();
    feed(&mut replayer, &[&a, &begin, &b], 2);
    let delta = feed(&mut replayer, &[&abort, &c], 4).expect("the transaction was aborted");
    assert_eq!(delta.changes().topics.len(), 1);
    assert_eq!(names(&replayer), ["a", "c"]);
}

#[test]
fn snapshots_replace_the_image() {
    let mut replayer = Replayer::new(image_of(&everything()));
    let records = [topic("z", Uuid::from_halves(8, 8))];
    let delta = replayer.load_snapshot(&records, at(99)).expect("the records apply cleanly");
    assert_eq!(replayer.image().provenance, at(99));
    assert_eq!(replayer.image().topics.len(), 1);
    let kinds: Vec<TopicChangeKind> =
        delta.changes().topics.values().map(|change| change.kind).collect();
    assert_eq!(
        kinds,
        [TopicChangeKind::Deleted, TopicChangeKind::Created, TopicChangeKind::Deleted]
    );
    assert!(delta.changes().features && delta.changes().acls);
}
