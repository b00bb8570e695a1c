//! Tests that background work waits neither for other directories nor for quiet partitions.

use std::sync::{Arc, mpsc};
use std::time::Duration;

use ottla_metadata::MetadataImage;
use ottla_world::memory::{ManualClock, MemoryDisk};

use crate::fixture::{Fixture, START_MS, append, batch};
use crate::partition::Partition;

/// Runs `work` while another thread holds the partition's lock.
fn while_locked(partition: &Partition, work: impl FnOnce() + Send) {
    let (done, is_done) = mpsc::channel();
    std::thread::scope(|scope| {
        let outcome = partition.with_log(|_| {
            scope.spawn(move || {
                work();
                done.send(())
            });
            is_done.recv_timeout(Duration::from_secs(60))
        });
        assert_eq!(outcome, Some(Ok(())), "the work should not need the lock");
    });
}

#[tokio::test]
async fn frequent_work_does_not_visit_a_quiet_partition() {
    let mut fixture = Fixture::new();
    fixture.create("a", 1, &[]);
    let partition = fixture.partition("a", 0);
    partition.append(batch(&["x"]), append(1)).expect("appended");
    let replicas = fixture.partitions();
    let work = || {
        assert!(replicas.checkpoint_high_watermarks_in(0));
        assert!(replicas.checkpoint_recovery_points_in(0));
        assert!(replicas.checkpoint_log_starts_in(0));
        replicas.remove_deleted_in(0, START_MS);
        replicas.resume_full_logs_in(0, START_MS);
    };
    while_locked(&partition, work);
    assert_eq!(fixture.text("/data/replication-offset-checkpoint"), "0\n1\na 0 1\n");
    let operations = fixture.disk.operations();
    work();
    assert_eq!(fixture.disk.operations(), operations, "nothing has changed");
}

#[tokio::test]
async fn stuck_directory_delays_no_flush_or_retention_in_another() {
    let clock = Arc::new(ManualClock::new(START_MS));
    let mut fixture = Fixture::on(MemoryDisk::new(1), clock, &["/a", "/b"], MetadataImage::empty());
    fixture.create("t", 2, &[("retention.ms", "1")]);
    let [stuck, healthy] = [0, 1].map(|index| fixture.partition("t", index));
    healthy.append(batch(&["x"]), append(1)).expect("appended");
    let replicas = fixture.partitions();
    while_locked(&stuck, || {
        stuck.request_flush();
        healthy.request_flush();
        while healthy.with_log(|log| log.recovery_point()) == Some(0) {
            std::thread::yield_now();
        }
        replicas.run_retention_in(healthy.directory(), START_MS + 60_000);
    });
    assert_eq!(healthy.log_offsets().expect("online").log_start, 1);
}
