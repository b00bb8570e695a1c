//! Tests a table's writers against in-memory object storage, with a paused clock.

mod rows;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_client::Uuid;
use ottla_file_formats::parquet::Value;
use ottla_iceberg::maintenance::MaintenanceLimits;
use ottla_iceberg::{Mode, Record};
use ottla_object_store::{Faults, MemoryStore, ObjectStore as _};
use ottla_supervision::{JobKind, JobMonitor};
use ottla_world::Random as _;
use ottla_world::memory::{ManualClock, SeededRandom};
use tokio::time::{advance, timeout};

use crate::catalog::{BucketCatalog, Catalog as _, now_ms};
use crate::error::Error;
use crate::files::TableDirectory;
use crate::topics::TableTopic;
use crate::writing::memory::MemoryBudget;
use crate::writing::table::Table;

const DIRECTORY: &str = "iceberg/topics/t";

/// Limits that give every maintenance round something to do.
const EAGER: MaintenanceLimits = MaintenanceLimits {
    file_bytes: 1 << 20,
    files_per_merge: 2,
    manifests_max: 2,
    snapshot_age_ms: 0,
    snapshots_max: 1,
};

async fn open(store: &Arc<MemoryStore>) -> Result<Table, Error> {
    open_with(store, &JobMonitor::new(Arc::new(ManualClock::new(0)))).await
}

async fn open_with(store: &Arc<MemoryStore>, jobs: &JobMonitor) -> Result<Table, Error> {
    let topic =
        TableTopic::read("t", Uuid::default(), 1, |_| Some("raw")).expect("Iceberg is enabled");
    let catalog = Arc::new(BucketCatalog::new(store.clone()));
    Table::open(store.clone(), catalog, Arc::new(MemoryBudget::new(1 << 30)), &topic, jobs).await
}

/// Appends the next records of the topic, whose values are their offsets, and commits them.
async fn write(table: &mut Table, count: i64) -> Result<i64, Error> {
    let first = table.writer.next_offset(0).unwrap_or_default();
    for offset in first..first + count {
        let value = offset.to_be_bytes();
        table.append(&Record { offset, value: Some(&value), ..Record::default() }).await?;
    }
    table.commit().await.map(|()| first + count)
}

/// Checks that the rows are a prefix of the topic without duplicates, and returns their count.
async fn checked_rows(store: &Arc<MemoryStore>) -> i64 {
    let version = BucketCatalog::new(store.clone()).load("t").await.expect("loaded");
    let rows = rows::rows(&**store, &version.expect("a table").table).await;
    let row = |offset: i64| (0, offset, vec![Value::Bytes(offset.to_be_bytes().to_vec())]);
    assert_eq!(rows, (0..rows.len() as i64).map(row).collect::<Vec<_>>());
    rows.len() as i64
}

/// Runs a writer that is killed repeatedly. Returns the highest offset whose commit was
/// acknowledged.
async fn run_crashing_writer(store: &Arc<MemoryStore>, dice: &SeededRandom) -> i64 {
    let mut committed = 0;
    for _ in 0..5 {
        let life = async {
            let mut table = open(store).await?;
            for _ in 0..3 {
                committed = committed.max(write(&mut table, 1 + dice.below(3) as i64).await?);
                if dice.below(2) == 0 {
                    table.run_maintenance(&EAGER).await?;
                }
            }
            Ok::<(), Error>(())
        };
        if let Ok(Err(error @ Error::Table(ottla_iceberg::Error::Invalid { .. }))) =
            timeout(Duration::from_millis(dice.below(8000)), life).await
        {
            panic!("{error}");
        }
    }
    committed
}

#[tokio::test(start_paused = true)]
async fn two_writers_that_are_killed_on_a_failing_store_write_each_record_once() {
    let seeds = ottla_sim_support::seeds(20);
    let rounds = i64::try_from(seeds.end - seeds.start).expect("the round count fits in an i64");
    let mut all = 0;
    for seed in seeds {
        let _seed = ottla_sim_support::SeedGuard(seed);
        let store = MemoryStore::new(seed, now_ms());
        let dice = SeededRandom::new(!seed);
        let delay_max = Duration::from_millis(100);
        let late_max = Duration::from_secs(3);
        let one_in = 40;
        store.set_faults(Faults {
            delay_max,
            lost_request: one_in,
            lost_response: one_in,
            late: one_in,
            repeated: one_in,
            late_max,
        });
        let (first, second) =
            tokio::join!(run_crashing_writer(&store, &dice), run_crashing_writer(&store, &dice));
        store.set_faults(Faults::default());
        advance(late_max).await;
        let end = write(&mut open(&store).await.expect("opened"), 1).await.expect("committed");
        assert_eq!(checked_rows(&store).await, end);
        assert!(
            first.max(second) < end,
            "committed offsets {first} and {second} should be below end offset {end}"
        );
        all += end;
    }
    assert!(rounds == 1 || all > 3 * rounds, "only {all} rows were written");
}

#[tokio::test(start_paused = true)]
async fn a_writer_whose_next_version_was_deleted_as_old_commits_nothing() {
    let store = MemoryStore::new(0, now_ms());
    let catalog = BucketCatalog::new(store.clone());
    let old = catalog.open("t", Mode::Raw).await.expect("created");
    let nothing = ottla_iceberg::Commit::default();
    let mut newest = old.clone();
    for _ in 0..110 {
        newest = catalog.commit("t", &newest, &nothing).await.expect("accepted");
    }
    let version = |number| format!("{DIRECTORY}/metadata/v{number}.metadata.json");
    assert!(!store.keys().contains(&version(2)));
    assert!(catalog.commit("t", &old, &nothing).await.is_err());
    // A delayed retry may recreate the old version that it originally wrote.
    store.put(&version(1), old.table.to_bytes().into()).await.expect("written");
    assert!(catalog.commit("t", &old, &nothing).await.is_err());
    let hint = store.get(&format!("{DIRECTORY}/metadata/version-hint.text")).await;
    assert_eq!(hint, Ok("111".into()));
    assert_eq!(catalog.open("t", Mode::Raw).await.expect("loaded").location, newest.location);
}

#[tokio::test(start_paused = true)]
async fn store_that_ignores_conditional_writes_gets_no_table() {
    let store = MemoryStore::new(0, now_ms());
    store.ignore_conditions();
    let error = open(&store).await.err().expect("an error").to_string();
    assert!(error.contains("ignores conditional writes"), "{error}");
    assert_eq!(store.keys(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn commit_survives_a_long_object_storage_outage() {
    let store = MemoryStore::new(0, now_ms());
    let mut table = open(&store).await.expect("opened");
    store.start_outage(Duration::from_hours(5));
    write(&mut table, 3).await.expect("committed");
    assert_eq!(checked_rows(&store).await, 3);
}

#[tokio::test(start_paused = true)]
async fn maintenance_keeps_live_and_unrelated_files() {
    let store = MemoryStore::new(0, now_ms() - 4 * 24 * 60 * 60 * 1000);
    let others =
        ["iceberg/topics/t-2/data/a.parquet", "iceberg/topics/t0/data/a.parquet", "t-id/0"];
    for key in others.into_iter().chain(["iceberg/topics/t/data/orphan.parquet"]) {
        store.put(key, Bytes::new()).await.expect("written");
    }
    let mut table = open(&store).await.expect("opened");
    for _ in 0..4 {
        write(&mut table, 2).await.expect("committed");
    }
    table.run_maintenance(&EAGER).await.expect("maintenance succeeds");
    table.delete_orphans().await.expect("deleted");
    assert_eq!(checked_rows(&store).await, 8);
    let keys = store.keys();
    let data = keys.iter().filter(|key| key.starts_with(&format!("{DIRECTORY}/data/")));
    assert_eq!(data.count(), 1, "{keys:#?}");
    assert!(others.iter().all(|other| keys.iter().any(|key| key == other)), "{keys:#?}");
    let names = BucketCatalog::new(store.clone()).names().await.expect("listed");
    assert_eq!(names, ["t", "t-2", "t0"]);
    for location in ["memory:///", "memory:///iceberg/topics", "s3://other/iceberg/topics/t"] {
        assert!(TableDirectory::new(store.clone(), location).is_err(), "{location}");
    }
}

#[tokio::test(start_paused = true)]
async fn table_whose_directory_was_deleted_is_recreated() {
    let store = MemoryStore::new(0, now_ms());
    let mut table = open(&store).await.expect("opened");
    write(&mut table, 2).await.expect("committed");
    for key in store.keys() {
        store.delete(&key).await.expect("deleted");
    }
    write(&mut table, 2).await.expect_err("the table is gone");
    write(&mut open(&store).await.expect("opened"), 5).await.expect("committed");
    assert_eq!(checked_rows(&store).await, 5);
}

#[tokio::test(start_paused = true)]
async fn table_that_lost_its_metadata_files_is_not_replaced_by_an_empty_one() {
    let store = MemoryStore::new(0, now_ms());
    write(&mut open(&store).await.expect("opened"), 2).await.expect("committed");
    for key in store.keys().iter().filter(|key| key.ends_with(".json")) {
        store.delete(key).await.expect("deleted");
    }
    let before = store.keys();
    let error = open(&store).await.err().expect("an error").to_string();
    assert!(error.contains("has lost its metadata files"), "{error}");
    assert_eq!(store.keys(), before);
}

#[tokio::test(start_paused = true)]
async fn commit_that_waits_for_the_store_is_a_failing_job_until_it_succeeds() {
    let store = MemoryStore::new(0, now_ms());
    let clock = Arc::new(ManualClock::new(0));
    let jobs = JobMonitor::new(clock.clone());
    let mut table = open_with(&store, &jobs).await.expect("opened");
    store.start_outage(Duration::from_hours(1));
    let mut writing = std::pin::pin!(write(&mut table, 3));
    assert!(timeout(Duration::from_mins(10), &mut writing).await.is_err());
    clock.advance(JobKind::GRACE);
    let failing = jobs.failing();
    assert_eq!(failing[0].kind.name, "iceberg-commit");
    assert_eq!(failing[0].subjects, ["t"]);
    writing.await.expect("committed");
    assert_eq!(jobs.failing(), []);
}
