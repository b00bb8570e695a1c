//! Runs the object storage contract against the directory and in-memory backends. The binary's
//! tests run it against a real bucket.

mod azure;
mod contract;
mod gcs;
mod responses;
mod server;
mod settings;

use std::time::Duration;

use bytes::Bytes;
use ottla_object_store::{
    Environment, Faults, MemoryStore, ObjectStore as _, StoreError, StoreSettings,
};

#[tokio::test]
async fn directory_and_memory_stores_satisfy_the_contract() {
    let directory = tempfile::tempdir().expect("a directory");
    let url = format!("file://{}/not/there/yet", directory.path().display());
    let store = StoreSettings::new(&url, Environment::default()).open().expect("a directory store");
    contract::check(store, 3).await;
    // More objects than fit in one page of a listing.
    contract::check(MemoryStore::new(0, 0), 1500).await;
}

#[tokio::test(start_paused = true)]
async fn a_late_write_outlives_the_deletion_that_followed_it() {
    let store = MemoryStore::new(1, 0);
    let late_max = Duration::from_secs(3600);
    store.set_faults(Faults { late: 1, late_max, ..Faults::default() });
    store.put("a", Bytes::new()).await.expect_err("the response is lost");
    store.set_faults(Faults::default());
    store.delete("a").await.expect("deleted");
    store.start_outage(late_max);
    store.get("a").await.expect_err("the store is unavailable");
    tokio::time::advance(late_max).await;
    assert_eq!(store.get("a").await, Ok(Bytes::new()));
}

#[tokio::test]
async fn dangling_symlink_is_not_an_existing_object() {
    let directory = tempfile::tempdir().expect("a directory");
    let link = directory.path().join("link");
    std::os::unix::fs::symlink(directory.path().join("not-mounted"), &link).expect("a link");
    let url = format!("file://{}", link.display());
    let store = StoreSettings::new(&url, Environment::default()).open().expect("a directory store");
    let outcome = store.put_if_absent("a", Bytes::new()).await;
    assert!(matches!(outcome, Err(StoreError::Failed { .. })), "{outcome:?}");
}
