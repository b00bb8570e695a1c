//! Restores that must be rejected, and nodes that must not modify a bucket.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use tokio::runtime::Runtime;

use super::fixture::{
    DISKLESS, SNAPSHOTS, append, assert_contains_all, copy, node, restore, store, store_directory,
    tool, topic_id, url, values, wait_until_uploaded,
};
use crate::harness::client::Client;
use crate::harness::node::Setup;
use crate::harness::wait::until_true;
use crate::tiered::fixture::{TIERED, TOPIC, files, wait_until_offloaded, write};

/// Returns a stopped node, and the IDs of its tiered topic and of `ledger`.
fn stopped() -> (Setup, [String; 2]) {
    let setup = node("");
    let running = setup.start();
    let mut client = Client::connect(running.address);
    client.create_topic(TOPIC, 1, &TIERED);
    client.create_topic("ledger", 1, &[SNAPSHOTS]);
    append(&mut client, "ledger", &["kept"]);
    write(&mut client, 0..120);
    wait_until_offloaded(&mut client, 120);
    write(&mut client, 120..125);
    wait_until_uploaded(&store(&store_directory(&setup)), running.address, |_| true);
    let ids = [TOPIC, "ledger"].map(|topic| topic_id(running.address, topic));
    running.stop();
    (setup, ids)
}

/// Returns all objects in a bucket.
fn objects(root: &Path) -> [BTreeSet<String>; 3] {
    [files(root), files(&root.join("metadata")), files(&root.join("snapshots"))]
}

/// Returns the objects under `directory` that `is_selected` selects by name and content.
fn chosen(directory: &Path, is_selected: impl Fn(&str, &[u8]) -> bool) -> Vec<PathBuf> {
    let content = |name: &String| fs::read(directory.join(name)).expect("the read succeeds");
    let names = files(directory).into_iter().filter(|name| is_selected(name, &content(name)));
    names.map(|name| directory.join(name)).collect()
}

#[test]
fn restore_names_what_is_wrong_and_can_be_run_again() {
    let (setup, [tiered, ledger]) = stopped();
    let root = store_directory(&setup);
    assert_contains_all(
        &restore(&node(""), &[]).expect_err("restoring from an empty store should fail"),
        &["has no image", "hint"],
    );
    assert_contains_all(
        &restore(&setup, &[]).expect_err("restoring over existing data should fail"),
        &["is not empty", "hint"],
    );
    assert!(setup.data.join(".kafka_cleanshutdown").exists());
    fs::remove_dir_all(&setup.data).expect("the removal succeeds");
    let image = chosen(&root.join("metadata"), |_, _| true).pop();
    let has_record = |_: &str, content: &[u8]| content.windows(4).any(|part| part == b"kept");
    let piece = chosen(&root.join("snapshots").join(ledger), has_record).pop();
    for object in [image, piece].map(|object| object.expect("an object")) {
        let whole = fs::read(&object).expect("the read succeeds");
        let mut damaged = whole.clone();
        *damaged.last_mut().expect("a byte") ^= 1;
        fs::write(&object, damaged).expect("the write succeeds");
        assert_contains_all(
            &restore(&setup, &[]).expect_err("restoring corrupt data should fail"),
            &[&url(&object), "hint"],
        );
        fs::write(&object, whole).expect("the write succeeds");
    }
    let manifests =
        chosen(&root.join("snapshots").join(&tiered), |name, _| name.contains("manifest"));
    let aside = |path: &Path| {
        path.with_file_name(format!(".{}", path.file_name().expect("a name").display()))
    };
    manifests.iter().for_each(|path| fs::rename(path, aside(path)).expect("moved"));
    assert_contains_all(
        &restore(&setup, &[]).expect_err("restoring without a manifest should fail"),
        &[&tiered, "has lost its manifest"],
    );
    manifests.iter().for_each(|path| fs::rename(aside(path), path).expect("moved"));
    // The last restore stopped halfway, as if it had been killed.
    assert_contains_all(&setup.fail().output, &["a restore into it has not finished"]);
    let segments = root.join(format!("{TOPIC}-{tiered}"));
    let second = chosen(&segments, |name, _| name.starts_with(&format!("0/{:020}", 20)));
    let records = second
        .iter()
        .find(|path| path.extension().is_some_and(|end| end == "log"))
        .expect("a segment");
    fs::remove_file(records).expect("the removal succeeds");
    assert_contains_all(
        &restore(&setup, &[]).expect_err("restoring a log with a gap should fail"),
        &[&url(records), "--skip-damaged"],
    );
    let output = restore(&setup, &["--skip-damaged"]).expect("restored");
    assert_contains_all(&output, &[&url(records), "the offsets 20 to 39"]);
    let restored = setup.start();
    let runtime = Runtime::new().expect("the runtime starts");
    assert_eq!(values(&runtime, restored.address, "ledger"), ["kept"]);
    assert_eq!(values(&runtime, restored.address, TOPIC).len(), 105);
}

#[test]
fn nodes_of_other_histories_leave_a_store_alone() {
    let (lost, _) = stopped();
    let root = store_directory(&lost);
    let key = "ottla.remote.storage.url";
    let before = objects(&root);
    let new = node("").set(key, url(&root));
    assert_contains_all(
        &new.fail().output,
        &["but this is cluster", "ottla storage restore --from"],
    );
    // The same cluster ID, without the metadata.
    fs::remove_dir_all(&new.data).expect("the removal succeeds");
    fs::create_dir(&new.data).expect("a directory");
    fs::copy(lost.data.join("meta.properties"), new.data.join("meta.properties")).expect("copied");
    assert_contains_all(
        &new.fail().output,
        &["a different history", "ottla storage restore --from"],
    );
    // A node that has its own topics does start.
    let own = new.set(key, url(&root.with_file_name("other")));
    let running = own.start();
    Client::connect(running.address).create_topic("ledger", 1, &[SNAPSHOTS]);
    running.stop();
    let own = own.set(key, url(&root));
    let running = own.start();
    running.wait_for_output("this node writes no snapshots");
    append(&mut Client::connect(running.address), "ledger", &["other"]);
    running.stop();
    assert_eq!(objects(&root), before);

    let kept = lost.directory().join("kept");
    fs::rename(&lost.data, &kept).expect("moved");
    restore(&lost, &[]).expect("restored");
    let restored = lost.start();
    wait_until_uploaded(&store(&root), restored.address, |_| false);
    restored.kill();
    fs::remove_dir_all(&lost.data).expect("the removal succeeds");
    fs::rename(&kept, &lost.data).expect("moved");
    assert_contains_all(
        &lost.fail().output,
        &["another cluster was restored", "keep this node down"],
    );
}

#[test]
fn original_cluster_serves_its_diskless_topics_once_a_restore_is_declared_abandoned() {
    for has_images in [true, false] {
        let original = node("");
        let running = original.start();
        let mut client = Client::connect(running.address);
        client.create_topic("orders", 1, &[DISKLESS]);
        append(&mut client, "orders", &["first"]);
        running.stop();

        let root = store_directory(&original);
        let images = root.join("metadata");
        let trial = node(if has_images { "" } else { "ottla.remote.snapshot.interval.ms=-1" });
        std::os::unix::fs::symlink(&root, store_directory(&trial)).expect("a link");
        restore(&trial, &[]).expect("restored");
        let restored = trial.start();
        append(&mut Client::connect(restored.address), "orders", &["trial"]);
        until_true("the images are deleted", || {
            has_images || files(&images).iter().all(|name| !name.ends_with(".checkpoint"))
        });
        restored.stop();

        if has_images {
            assert_contains_all(&original.fail().output, &["has been abandoned, delete"]);
        } else {
            let running = original.start();
            running.wait_for_output("object storage is ahead of this cluster's metadata");
            running.stop();
        }
        fs::remove_dir_all(&images).expect("the removal succeeds");
        let running = original.start();
        append(&mut Client::connect(running.address), "orders", &["second"]);
        let runtime = Runtime::new().expect("the runtime starts");
        assert_eq!(values(&runtime, running.address, "orders"), ["first", "trial", "second"]);
    }
}

#[test]
fn running_cluster_is_restored_only_from_a_copy_of_its_bucket() {
    let living = node("");
    let running = living.start();
    let mut client = Client::connect(running.address);
    client.create_topic("orders", 1, &[DISKLESS]);
    append(&mut client, "orders", &["first"]);
    wait_until_uploaded(&store(&store_directory(&living)), running.address, |_| true);

    let trial = node("");
    std::os::unix::fs::symlink(store_directory(&living), store_directory(&trial)).expect("a link");
    assert_contains_all(
        &restore(&trial, &[]).expect_err("the process is running"),
        &["still running", "--force"],
    );
    assert!(!trial.data.exists());
    restore(&trial, &["--dry-run"]).expect("a report");
    restore(&trial, &["--force"]).expect("a forced restore should succeed");
    fs::remove_dir_all(&trial.data).expect("the removal succeeds");
    fs::remove_file(store_directory(&trial)).expect("the removal succeeds");

    // The copy has a fresh heartbeat.
    running.kill();
    copy(&store_directory(&living), &store_directory(&trial));
    let running = living.start();
    let identity = store_directory(&trial).join("identity.json");
    let aside = trial.directory().join("aside");
    fs::rename(&identity, &aside).expect("moved");
    assert_contains_all(
        &restore(&trial, &["--force"]).expect_err("restoring a partial copy should fail"),
        &["incomplete bucket"],
    );
    fs::rename(&aside, &identity).expect("moved");
    restore(&trial, &[]).expect("restored");
    let restored = trial.start();
    let runtime = Runtime::new().expect("the runtime starts");
    for (address, value) in [(restored.address, "trial"), (running.address, "second")] {
        append(&mut Client::connect(address), "orders", &[value]);
        assert_eq!(values(&runtime, address, "orders"), ["first", value]);
    }
}

#[test]
fn turning_snapshots_off_deletes_the_images_with_their_credentials() {
    let setup = node("");
    let running = setup.start();
    let images = store_directory(&setup).join("metadata");
    tool(
        &setup,
        "configs --alter --entity-type users --entity-name ann --add-config SCRAM-SHA-256=[password=secret]",
    );
    wait_until_uploaded(&store(&store_directory(&setup)), running.address, |_| false);
    running.stop();

    let setup = setup.set("ottla.remote.snapshot.interval.ms", -1);
    let running = setup.start();
    until_true("the images are deleted", || files(&images).is_empty());
    running.stop();
    assert_contains_all(
        &restore(&setup, &["--dry-run"])
            .expect_err("restoring without metadata images should fail"),
        &["has no image"],
    );
}

#[test]
fn node_does_not_start_when_it_cannot_tell_whether_a_restore_has_finished() {
    let setup = Setup::new();
    setup.start().stop();
    let marker = setup.data.join("ottla-restore-unfinished");
    // A symlink loop causes an I/O error, even for root.
    std::os::unix::fs::symlink(&marker, &marker).expect("a link");
    assert_contains_all(&setup.fail().output, &["cannot open log directory", "symbolic links"]);
}
