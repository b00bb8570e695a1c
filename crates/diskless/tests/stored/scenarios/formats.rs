//! Pins the encoding of format version 1. Existing buckets contain it, so any change needs a new
//! version and a reader for this version.
use ottla_diskless::Error;
use ottla_object_store::ObjectStore;
use ottla_wire::records::crc32c;

use super::{broker, fail_over, journal_one, lead};
use crate::node::{Kind, World, partition};

/// Returns an object's length and a checksum that excludes the trailing CRC. Including it would
/// give every frame the same checksum.
async fn fingerprint(world: &World, key: &str) -> (usize, u32) {
    let bytes = world.store.get(key).await.unwrap();
    (bytes.len(), crc32c(&bytes[..bytes.len() - 4]))
}

#[tokio::test(start_paused = true)]
async fn manifests_entries_and_fences_keep_their_bytes() {
    let world = World::new(1, &[Kind::Plain], 1000);
    let first = broker(&world, 1);
    let second = broker(&world, 2);
    let _former = fail_over(&first, 0, 3).await;
    journal_one(&first, 0).await;
    let _leader = fail_over(&second, 0, 4).await;
    let manifests = world.keys("/manifest-");
    let journal = world.keys("wal/1/1/0");
    let mut found = Vec::new();
    for key in manifests.iter().chain(&journal) {
        found.push(fingerprint(&world, key).await);
    }
    assert_eq!(found, [(251, 786_929_474), (171, 4_180_168_385), (62, 2_879_920_714)]);
}

#[tokio::test(start_paused = true)]
async fn a_manifest_of_a_later_version_is_neither_read_nor_replaced() {
    let world = World::new(1, &[Kind::Plain], 1000);
    let mut bytes = b"OTSM\0\x02\0\0\0\0".to_vec();
    bytes.extend(crc32c(&bytes).to_be_bytes());
    let key = format!("snapshots/{}/0/manifest-{:020}", partition(0).topic_id, 1);
    world.store.put(&key, bytes.into()).await.unwrap();
    let outcome = lead(&broker(&world, 1), 0).snapshot().await;
    assert!(matches!(outcome, Err(Error::UnsupportedVersion { version: 2, .. })));
}
