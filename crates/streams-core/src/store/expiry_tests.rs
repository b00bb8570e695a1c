//! Tests that deletion of expired rows from disk keeps up with any write rate.

use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;

use super::builder::{StoreShape, StoreSpec};
use super::instance::StoreInstance;
use super::layout::EntryKey;
use super::rows::StoredRows as _;
use super::test_disk::Disk;
use super::{StoreSupplier, Stores};
use crate::serde::Basic;

/// Rows written per commit.
const ROWS: i64 = 20_000;

/// Opens a store with nothing in memory, as after a restart.
fn open(supplier: &StoreSupplier, disk: &Disk) -> StoreInstance {
    let serde = <Bytes as Basic>::serde();
    let spec = StoreSpec::new(supplier.clone(), None, None);
    let mut slot = StoreInstance::new(&spec, Arc::clone(&serde), serde, "t".into());
    slot.rows.attach_disk(Box::new(disk.clone()));
    slot
}

/// Writes one row per millisecond for 100 commits, restarting along the way. Returns the peak
/// number of rows on disk.
fn peak_rows(supplier: &StoreSupplier, put: impl Fn(&mut StoreInstance, i64)) -> usize {
    let disk = Disk::default();
    let mut slot = open(supplier, &disk);
    let mut peak = 0;
    for commit in 0..100 {
        if commit == 50 {
            slot = open(supplier, &disk);
        }
        (commit * ROWS..(commit + 1) * ROWS).for_each(|time| put(&mut slot, time));
        disk.write(slot.take_changes().expect("readable"));
        peak = peak.max(disk.approximate_len());
    }
    peak
}

#[test]
fn expired_windows_are_deleted_at_any_write_rate() {
    // With 60-second retention and 60-second segments, 6 commits' worth of rows are live and 3
    // commits' worth expire at once.
    let put = |slot: &mut StoreInstance, time: i64| {
        let (layout, _) = slot.windows().expect("windows");
        let key = Bytes::copy_from_slice(&(time % 1000).to_be_bytes());
        let key = layout.encode(&EntryKey { key, time, second: 0 });
        assert!(slot.store(&key, Some(Bytes::from_static(b"v"))));
    };
    let windows = Stores::persistent_window_store("w", 60_000, 60_000, false).expect("valid");
    let peak = peak_rows(&windows, put);
    assert!(peak < 12 * ROWS as usize, "{peak} rows on disk");
}

#[test]
fn expired_versions_of_idle_keys_are_deleted() {
    let supplier = Stores::persistent_versioned_key_value_store("v", 60_000).expect("valid");
    let StoreShape::Versioned { retention } = supplier.shape else { panic!("{supplier:?}") };
    // Every 20 milliseconds, a key is written. Each key is deleted a second later.
    let peak = peak_rows(&supplier, |slot, time| {
        slot.rows.observed_time = time;
        if time % 20 != 0 {
            return;
        }
        for (time, value) in [(time, Some(Bytes::from_static(b"v"))), (time - 1000, None)] {
            let key = Bytes::copy_from_slice(&time.to_be_bytes());
            let observed_time = slot.rows.observed_time;
            slot.rows
                .put_version(&key, value, observed_time, observed_time - retention)
                .expect("written");
        }
    });
    // Three commits' worth of values and tombstones are live.
    assert!(peak < 14 * ROWS as usize / 20, "{peak} versions on disk");
}

#[test]
fn expiry_sweep_keeps_queryable_versions() {
    let supplier = Stores::persistent_versioned_key_value_store("v", 100).expect("valid");
    let disk = Disk::default();
    let mut slot = open(&supplier, &disk);
    let value = |text: &'static str| Some(Bytes::from_static(text.as_bytes()));
    let keys = ["kept", "changed", "deleted", "late"].map(|key| Bytes::from_static(key.as_bytes()));
    let puts = [
        (0, 1, value("a")),
        (1, 1, value("a")),
        (1, 150, value("b")),
        (1, 950, value("c")),
        (2, 1, value("a")),
        (2, 150, None),
        (3, 1, value("a")),
        (3, 950, None),
    ];
    for (key, time, value) in puts {
        slot.rows.put_version(&keys[key], value, time, time - 100).expect("written");
    }
    slot.rows.observed_time = 1000;
    disk.write(slot.take_changes().expect("readable"));
    for _ in 0..4 {
        // Writes to other keys advance the sweep.
        for number in 0..10_u8 {
            let key = Bytes::copy_from_slice(&[number]);
            slot.rows.put_version(&key, value("n"), 1000, 900).expect("written");
        }
        disk.write(slot.take_changes().expect("readable"));
    }
    let rows: Vec<_> = disk
        .range((Bound::Unbounded, Bound::Unbounded))
        .map(|row| String::from_utf8_lossy(&row.expect("readable").0).into_owned())
        .collect();
    let versions = keys.map(|key| {
        let key = String::from_utf8_lossy(&key).into_owned();
        rows.iter().filter(|store_key| store_key.contains(&key)).count()
    });
    assert_eq!(versions, [1, 2, 0, 2]);
}
