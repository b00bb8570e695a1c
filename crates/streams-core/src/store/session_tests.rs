//! Tests that a growing session costs the same work for each record.

use std::ops::Bound::Unbounded;

use super::test_disk::Disk;
use crate::task::InputRecord;
use crate::topology::TaskOptions;
use crate::windows::SessionWindows;
use crate::{StreamsBuilder, StreamsConfig};

#[test]
fn scans_do_not_visit_the_earlier_windows_of_a_session() {
    for cache_bytes in ["0", "10000000"] {
        let config = StreamsConfig::new([
            ("application.id", "app"),
            ("statestore.cache.max.bytes", cache_bytes),
        ]);
        let builder = StreamsBuilder::new(&config);
        let windows = SessionWindows::of_inactivity_gap_with_no_grace(10_000_i64).expect("valid");
        builder.stream::<String, String>("in").group_by_key().windowed_by(windows).count();
        let topology = builder.build().expect("a topology");
        let mut task = topology.start(&config, &TaskOptions::default()).expect("a task");
        let name = task.stores_on_disk().remove(0);
        let disk = Disk::default();
        task.keep_on_disk(&name, Box::new(disk.clone()));
        for offset in 1..=1000 {
            let record = InputRecord {
                topic: "in".into(),
                partition: 0,
                offset,
                timestamp: offset,
                key: Some("hot".into()),
                value: Some("bid".into()),
                headers: Vec::new(),
            };
            task.add_record(record).expect("added");
            assert!(task.process().expect("processed"));

            // These iterators yield every entry that they visit.
            let mut context = task.context();
            let store = context.slot(0);
            let cached = store.cache.iter().flat_map(|cache| cache.range(..)).count();
            let changed = store.rows.changed.range((Unbounded, Unbounded)).count();
            assert_eq!(cached + changed, 1, "record {offset} with a cache of {cache_bytes}");

            if offset % 250 == 0 {
                task.commit().expect("committed");
                let changes = task.take_changes(&name).expect("readable");
                let tombstones = changes.iter().filter(|(_, value)| value.is_none()).count();
                assert_eq!(tombstones, usize::from(offset > 250), "only stored rows need one");
                disk.write(changes);
            }
        }
    }
}
