//! Tests that background failures are reported to the job monitor and cleared again.

use std::path::Path;

use ottla_supervision::JobKind;
use ottla_world::Disk;
use ottla_world::memory::Faults;

use crate::fixture::{Fixture, START_MS, append, batch};

/// Returns the jobs that are failing after the grace period, each with its first subject.
fn failing(fixture: &Fixture) -> Vec<String> {
    fixture.clock.advance(JobKind::GRACE);
    let jobs = fixture.partitions().jobs().failing().into_iter();
    jobs.map(|job| format!("{}: {}", job.kind.name, job.subjects[0])).collect()
}

#[tokio::test]
async fn creation_and_checkpoints_are_listed_while_the_disk_is_full() {
    let mut fixture = Fixture::new();
    fixture.create("a", 1, &[]);
    let space = fixture.disk.space(Path::new("/data")).expect("a disk");
    let capacity_bytes = space.total_bytes - space.free_bytes;
    fixture.disk.set_faults(Faults { capacity_bytes, ..Faults::default() });
    let deleted = fixture.create("b", 1, &[]);
    fixture.create("c", 1, &[]);
    fixture.partitions().checkpoint_high_watermarks();
    assert_eq!(
        failing(&fixture),
        ["log-checkpoint: high watermarks in /data", "log-creation: b-0"]
    );

    fixture.disk.set_faults(Faults::default());
    fixture.delete(deleted);
    fixture.partitions().create_missing(START_MS);
    fixture.partitions().checkpoint_high_watermarks();
    assert!(failing(&fixture).is_empty());
}

#[tokio::test]
async fn failed_flush_is_listed_until_its_topic_is_deleted() {
    let mut fixture = Fixture::new();
    let id = fixture.create("a", 1, &[]);
    let partition = fixture.partition("a", 0);
    partition.append(batch(&["x"]), append(1)).expect("appended");
    fixture.disk.set_faults(Faults { sync_error_one_in: 1, ..Faults::default() });
    partition.flush(START_MS);
    assert_eq!(failing(&fixture), ["log-flush: a-0"]);

    fixture.disk.set_faults(Faults::default());
    fixture.delete(id);
    assert!(failing(&fixture).is_empty());
}

#[tokio::test]
async fn failed_append_is_listed_with_its_original_cause() {
    let mut fixture = Fixture::new();
    fixture.create("a", 1, &[]);
    let partition = fixture.partition("a", 0);
    fixture.disk.set_faults(Faults { write_error_one_in: 1, ..Faults::default() });
    assert!(partition.append(batch(&["x"]), append(1)).is_err());
    assert_eq!(failing(&fixture), ["log-flush: a-0"]);

    partition.flush(START_MS);
    let jobs = fixture.partitions().jobs().failing();
    assert!(jobs[0].last_error.starts_with("cannot "), "{}", jobs[0].last_error);
}

#[tokio::test]
async fn failed_retention_and_removal_are_listed() {
    let mut fixture = Fixture::new();
    // One segment, because a roll would queue a flush that fails as well.
    fixture.create("a", 1, &[("retention.ms", "1000")]);
    fixture.partition("a", 0).append(batch(&["x"]), append(1)).expect("appended");
    let deleted = fixture.create("b", 1, &[]);
    fixture.disk.set_faults(Faults { directory_error_one_in: 1, ..Faults::default() });
    fixture.partitions().run_retention(START_MS + 60_000);
    fixture.delete(deleted);
    assert_eq!(failing(&fixture), ["log-deletion: b-0", "log-retention: a-0"]);
}
