//! Tests for logs with damaged segments.

use std::io::IoSlice;
use std::path::Path;

use ottla_ids::BrokerEpoch;
use ottla_metadata::directory;
use ottla_wire::Uuid;
use ottla_wire::messages::{MetadataRecord, PartitionChangeRecord};
use ottla_world::{Disk, OpenMode};

use crate::fixture::{BROKER, Fixture, START_MS, append, batch};

/// Restarts a broker whose replica of `t` has a damaged segment without an index.
fn damaged(isr: &[i32]) -> (Fixture, Uuid) {
    let mut fixture = Fixture::new();
    let id = fixture.create_replicated("t", 1, &[], &[BROKER, 2], isr);
    fixture.partition("t", 0).append(batch(&["x"]), append(1)).expect("appended");
    fixture.partitions().shutdown(BrokerEpoch(1), START_MS);
    let Fixture { disk, clock, image, broker } = fixture;
    drop(broker);
    let segment = Path::new("/data/t-0/00000000000000000000.log");
    let file = disk.open(segment, OpenMode::Write).expect("a segment");
    file.write_at(&[IoSlice::new(b"?")], 30).expect("written");
    disk.remove_file(&segment.with_extension("index")).expect("an index");
    (Fixture::on(disk, clock, &["/data"], image.as_ref().clone()), id)
}

fn failing(fixture: &Fixture) -> Vec<&'static str> {
    fixture.partitions().jobs().failing().iter().map(|job| job.kind.name).collect()
}

#[tokio::test]
async fn damaged_log_is_replaced_once_another_broker_leads() {
    let (mut fixture, topic_id) = damaged(&[BROKER, 2]);
    assert_eq!(fixture.partitions().create_missing(START_MS), []);
    let reported = fixture.partitions().next_assignments().expect("a report");
    assert_eq!(reported[0].id, directory::LOST);

    fixture.apply([MetadataRecord::PartitionChange(PartitionChangeRecord {
        topic_id,
        partition_id: 0,
        leader: 2,
        isr: Some(vec![2]),
        ..PartitionChangeRecord::default()
    })]);
    assert_eq!(fixture.partitions().create_missing(START_MS).len(), 1);
    assert_eq!(fixture.partition("t", 0).log_offsets().expect("online").log_end, 0);
    assert_eq!(failing(&fixture), ["log-damage"]);

    let stray = fixture.subdirectories("/data").into_iter().find(|name| name.ends_with("-stray"));
    fixture.disk.remove_dir_all(&Path::new("/data").join(stray.expect("kept"))).expect("removed");
    fixture.partitions().remove_deleted(START_MS);
    assert!(failing(&fixture).is_empty());
}

#[tokio::test]
async fn only_complete_copy_stays_in_place() {
    let (fixture, _) = damaged(&[BROKER]);
    assert_eq!(fixture.partitions().create_missing(START_MS), []);
    assert_eq!(fixture.partitions().next_assignments(), None);
    assert_eq!(fixture.subdirectories("/data"), ["t-0"]);
    assert_eq!(failing(&fixture), ["log-open"]);
}
