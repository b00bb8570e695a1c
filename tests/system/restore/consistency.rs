//! Partition snapshots that are older than the coordinator snapshots and the remote segments, or
//! newer than the metadata.

use std::fs;
use std::time::{Duration, SystemTime};

use tokio::runtime::Runtime;

use super::fixture::{
    DISKLESS, SNAPSHOTS, append, assert_contains_all, begin, commit, committed, copy, node,
    restore, store, store_directory, topic_id, values, wait_until_uploaded,
};
use crate::harness::client::Client;
use crate::harness::wait::until_true;
use crate::tiered::fixture::{
    EARLIEST, TIERED, TOPIC, files, offset_at, read, wait_until_offloaded, write,
};

#[test]
fn older_snapshots_are_made_to_fit_transactions_offsets_and_segments() {
    let setup = node("");
    let runtime = Runtime::new().expect("the runtime starts");
    let lost = setup.start();
    let root = store_directory(&setup);
    let address = lost.address;
    let mut client = Client::connect(lost.address);
    client.create_topic(TOPIC, 1, &TIERED);
    client.create_topic("ledger", 1, &[SNAPSHOTS]);
    let ids = [TOPIC, "ledger"].map(|topic| topic_id(address, topic));
    write(&mut client, 0..105);
    wait_until_offloaded(&mut client, 105);
    let committing = runtime.block_on(begin(address, "committing", "ledger", "committed"));
    let aborting = runtime.block_on(begin(address, "aborting", "ledger", "aborted"));
    wait_until_uploaded(&store(&root), address, |_| true);
    lost.stop();
    let earlier = setup.directory().join("earlier");
    copy(&root.join("snapshots"), &earlier);
    let lost = setup.start();
    let mut client = Client::connect(address);
    runtime.block_on(committing.commit_transaction()).expect("the commit succeeds");
    runtime.block_on(aborting.abort_transaction()).expect("the abort succeeds");
    let end = append(&mut client, "ledger", &["a", "b", "c", "d"]) + 4;
    commit(&setup, "ahead", "ledger", end);
    write(&mut client, 105..305);
    wait_until_offloaded(&mut client, 305);
    wait_until_uploaded(&store(&root), address, |_| true);
    lost.stop();
    fs::remove_dir_all(&setup.data).expect("the removal succeeds");
    ids.iter().for_each(|id| copy(&earlier.join(id), &root.join("snapshots").join(id)));
    // The first segment has since expired, and one upload is incomplete.
    let segments = root.join(format!("{TOPIC}-{}/0", ids[0]));
    for name in files(&segments).iter().filter(|name| name.starts_with(&"0".repeat(20))) {
        fs::remove_file(segments.join(name)).expect("the removal succeeds");
    }
    let unfinished = segments.join(format!("{:020}-AAAAAAAAQACAAAAAAAAAAQ.log", 300));
    fs::write(&unfinished, "half").expect("the write succeeds");

    let output = restore(&setup, &[]).expect("restored");
    assert_contains_all(
        &output,
        &["1 committed, 1 aborted", "log end offset: ahead", "the offsets 0 to 19"],
    );
    let _restored = setup.start();
    let mut client = Client::connect(address);
    assert_eq!(values(&runtime, address, "ledger"), ["committed"]);
    assert_eq!(committed(&setup, "ahead", "ledger"), Some(append(&mut client, "ledger", &["e"])));
    until_true("the log starts at its first segment", || offset_at(&mut client, EARLIEST) == 20);
    let end = client.end_offset(TOPIC);
    assert!(end >= 240, "segments after the snapshot were not adopted: {end}");
    write(&mut client, end..end + 100);
    wait_until_offloaded(&mut client, end + 100);
    read(&mut client, 20..end + 100);
    until_true("the unfinished copy is deleted", || !unfinished.exists());
}

#[test]
fn diskless_topic_that_was_just_created_loses_nothing() {
    let setup = node("ottla.remote.snapshot.interval.ms=3600000");
    let lost = setup.start();
    let mut client = Client::connect(lost.address);
    // After this many metadata images, the controller delays the next one.
    (0..35).for_each(|_| {
        wait_until_uploaded(&store(&store_directory(&setup)), lost.address, |_| false)
    });
    client.create_topic("orders", 1, &[DISKLESS]);
    append(&mut client, "orders", &["acknowledged"]);
    lost.kill();
    fs::remove_dir_all(&setup.data).expect("the removal succeeds");
    restore(&setup, &[]).expect("restored");
    let restored = setup.start();
    let runtime = Runtime::new().expect("the runtime starts");
    assert_eq!(values(&runtime, restored.address, "orders"), ["acknowledged"]);
}

#[test]
fn segments_that_a_restore_from_a_backup_discarded_do_not_come_back() {
    let setup = node("");
    let running = setup.start();
    let mut client = Client::connect(running.address);
    client.create_topic(TOPIC, 1, &TIERED);
    write(&mut client, 0..105);
    wait_until_offloaded(&mut client, 105);
    let segments =
        store_directory(&setup).join(format!("{TOPIC}-{}", topic_id(running.address, TOPIC)));
    running.stop();
    let backup = setup.directory().join("backup");
    copy(&setup.data, &backup);

    let running = setup.start();
    let mut client = Client::connect(running.address);
    let discarded_value = "m".repeat(1000);
    for _ in 0..60 {
        append(&mut client, TOPIC, &[discarded_value.as_str(); 5]);
    }
    wait_until_offloaded(&mut client, 405);
    running.stop();
    let earlier = SystemTime::now() - Duration::from_secs(3600);
    for name in files(&segments) {
        let file = fs::File::open(segments.join(name)).expect("the read succeeds");
        file.set_modified(earlier).expect("the file opens");
    }

    copy(&backup, &setup.data);
    fs::remove_dir_all(store_directory(&setup).join("metadata")).expect("the removal succeeds");
    let running = setup.start();
    let mut client = Client::connect(running.address);
    write(&mut client, 105..205);
    wait_until_offloaded(&mut client, 205);
    wait_until_uploaded(&store(&store_directory(&setup)), running.address, |_| true);
    running.stop();

    fs::remove_dir_all(&setup.data).expect("the removal succeeds");
    restore(&setup, &[]).expect("restored");
    let restored = setup.start();
    let mut client = Client::connect(restored.address);
    assert_eq!(client.end_offset(TOPIC), 205);
    read(&mut client, 0..205);
}
