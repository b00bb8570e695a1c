use ottla_ids::BrokerEpoch;
use ottla_metadata::MetadataDelta;
use ottla_wire::messages::{MetadataRecord, PartitionChangeRecord};

use super::*;
use crate::fixture::{BROKER, Fixture, START_MS, append, batch, config};

const NO_LEADER: i32 = -1;
const SAME_LEADER: i32 = -2;

/// Returns a broker whose compacted replica has one record.
fn with_record() -> Fixture {
    let mut fixture = Fixture::new();
    fixture.create_replicated("t", 1, &[], &[BROKER, 2], &[BROKER, 2]);
    fixture.partition("t", 0).append(batch(&["old"]), append(1)).expect("appended");
    fixture.apply([config("t", "cleanup.policy", Some("compact"))]);
    fixture
}

/// Returns a change after which only broker 2 is in sync.
fn change(fixture: &Fixture, leader: i32, replicas: &[i32], adding: &[i32]) -> MetadataRecord {
    MetadataRecord::PartitionChange(PartitionChangeRecord {
        topic_id: fixture.partition("t", 0).topic_id(),
        partition_id: 0,
        leader,
        isr: Some(vec![2]),
        replicas: Some(replicas.to_vec()),
        adding_replicas: Some(adding.to_vec()),
        ..PartitionChangeRecord::default()
    })
}

fn readdition(fixture: &Fixture, leader: i32) -> Vec<MetadataRecord> {
    vec![change(fixture, leader, &[2], &[]), change(fixture, SAME_LEADER, &[2, BROKER], &[BROKER])]
}

/// Shows the broker only the result of `records`, as a snapshot does.
fn miss(mut fixture: Fixture, records: Vec<MetadataRecord>, restarts: bool) -> Fixture {
    if !restarts {
        fixture.apply(records);
        return fixture;
    }
    fixture.partitions().shutdown(BrokerEpoch(1), START_MS);
    let Fixture { disk, clock, image, broker } = fixture;
    drop(broker);
    let mut delta = MetadataDelta::new(image.as_ref().clone());
    records.iter().for_each(|record| delta.apply(record).expect("a known partition"));
    Fixture::on(disk, clock, &["/data"], delta.image(image.provenance))
}

fn is_set_aside(fixture: &Fixture) -> bool {
    let has_stray = fixture.subdirectories("/data").iter().any(|name| name.ends_with("-stray"));
    let log_end = fixture.partition("t", 0).log_offsets().expect("open").log_end;
    assert_eq!(log_end == 0, has_stray);
    has_stray
}

#[tokio::test]
async fn old_log_of_a_readded_replica_is_set_aside_even_after_another_reassignment() {
    for (restarts, reassignments) in [(true, 0), (false, 0), (true, 1), (false, 1)] {
        let fixture = with_record();
        let mut records = readdition(&fixture, 2);
        records.extend(vec![change(&fixture, SAME_LEADER, &[2, BROKER, 3], &[3]); reassignments]);
        assert!(is_set_aside(&miss(fixture, records, restarts)), "{restarts}, {reassignments}");
    }
}

#[tokio::test]
async fn old_log_is_kept_until_the_partition_has_a_leader() {
    for restarts in [true, false] {
        let fixture = with_record();
        let records = readdition(&fixture, NO_LEADER);
        let mut fixture = miss(fixture, records, restarts);
        assert!(!is_set_aside(&fixture));
        fixture.apply([change(&fixture, 2, &[2, BROKER], &[BROKER])]);
        assert!(is_set_aside(&fixture));
    }
}

#[tokio::test]
async fn log_of_a_replica_that_was_only_absent_is_kept() {
    for restarts in [true, false] {
        let fixture = with_record();
        let records = vec![change(&fixture, 2, &[2, BROKER, 3], &[3])];
        assert!(!is_set_aside(&miss(fixture, records, restarts)));
    }
}

#[tokio::test]
async fn interrupted_copy_is_kept_only_during_the_assignment_that_began_it() {
    let fixture = with_record();
    let records = readdition(&fixture, 2);
    let fixture = miss(fixture, records, true);
    let partition = fixture.partition("t", 0);
    let (_, epoch) = partition.leader();
    let copied = partition.with_log(|log| log.append_as_follower(batch(&["new"]), epoch, START_MS));
    copied.expect("open").expect("appended");
    drop(partition);
    let log_end = |fixture: &Fixture| fixture.partition("t", 0).log_offsets().unwrap().log_end;

    let fixture = miss(fixture, Vec::new(), true);
    assert_eq!(log_end(&fixture), 1);
    let records = readdition(&fixture, 2);
    let fixture = miss(fixture, records, true);
    // The fixture repeats its random names, so the first attempt to set this log aside fails.
    assert_eq!(fixture.partitions().create_missing(START_MS).len(), 1);
    assert_eq!(log_end(&fixture), 0);
}

#[tokio::test]
async fn snapshot_preserves_when_a_replica_was_added() {
    let mut fixture = with_record();
    let topic_id = fixture.partition("t", 0).topic_id();
    let mut records = readdition(&fixture, 2);
    records.push(change(&fixture, SAME_LEADER, &[2, BROKER, 3], &[3]));
    fixture.apply(records);
    let known = fixture.image.partition(topic_id, 0).expect("the partition exists");
    let new_replicas = |partition: &PartitionImage| -> Vec<_> {
        partition.new_replicas.iter().map(|(id, epoch)| (id.0, epoch.0)).collect()
    };
    let mut record = known.to_record(topic_id, 0);
    assert_eq!(new_replicas(&PartitionImage::from_record(&record)), [(BROKER, 2), (3, 3)]);
    record.unknown_tagged_fields.clear();
    assert_eq!(new_replicas(&PartitionImage::from_record(&record)), [(3, 3)], "Kafka's snapshot");
}
