//! The replicas of a compacted topic agree on its deletions.

use ottla_wire::records::{BatchBuilder, BatchOptions};

use crate::harness::client::{now_ms, produce_request};
use crate::harness::cluster::{Cluster, Voters};
use crate::harness::wait::until;

const TOPIC: &str = "compacted";
const DELETED_KEY: &str = "deleted-key";

fn put(cluster: &Cluster, key: &str, value: Option<&str>) {
    until("a record is written", || {
        let mut builder = BatchBuilder::new(BatchOptions::default());
        builder
            .append(now_ms(), Some(key.as_bytes()), value.map(str::as_bytes), &[])
            .expect("a small record");
        let request = produce_request(TOPIC, builder.build().expect("a small batch").freeze());
        let response = cluster.client(cluster.leader(TOPIC, 0)).call(&request, 9).ok()?;
        (response.responses[0].partition_responses[0].error_code == 0).then_some(())
    });
}

/// Returns true if a file of the replica contains `text`, or `None` if the files are changing.
fn stores(cluster: &Cluster, id: i32, text: &str) -> Option<bool> {
    let mut is_found = false;
    for entry in std::fs::read_dir(cluster.data(id).join(format!("{TOPIC}-0"))).ok()? {
        let path = entry.ok()?.path();
        if path.file_name()?.to_str()?.contains(".log") {
            is_found |= String::from_utf8_lossy(&std::fs::read(path).ok()?).contains(text);
        }
    }
    Some(is_found)
}

/// Keeps writing until compaction has removed `text` from these replicas.
fn compact_away(cluster: &Cluster, ids: &[i32], text: &str) {
    until(&format!("{text} is compacted away"), || {
        put(cluster, "filler", Some("x"));
        ids.iter().all(|id| stores(cluster, *id, text) == Some(false)).then_some(())
    });
}

#[test]
fn tombstone_waits_for_an_absent_replica_and_is_then_removed_everywhere() {
    let mut cluster = Cluster::start(3, Voters::InLog, "log.cleaner.backoff.ms=100\n");
    let configs = [
        ("cleanup.policy", "compact"),
        ("delete.retention.ms", "0"),
        ("file.delete.delay.ms", "0"),
        ("min.cleanable.dirty.ratio", "0"),
        ("segment.ms", "100"),
    ];
    cluster.client(1).create_replicated(TOPIC, 1, 3, &configs);
    cluster.wait_for_isr_size(TOPIC, 0, 3);
    put(&cluster, DELETED_KEY, Some("old"));
    cluster.stop(3);
    put(&cluster, DELETED_KEY, None);
    for _ in 0..3 {
        put(&cluster, "filler", Some("superseded"));
        compact_away(&cluster, &[1, 2], "superseded");
    }
    for id in [1, 2] {
        until("the tombstone is found", || stores(&cluster, id, DELETED_KEY)?.then_some(()));
    }
    cluster.restart(3);
    compact_away(&cluster, &[1, 2, 3], DELETED_KEY);
}
