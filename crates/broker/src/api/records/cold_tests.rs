//! Tests for reads of records that are not in the page cache.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use ottla_log::{Log, page_cache};
use ottla_replicas::Partition;
use ottla_wire::ErrorCode;
use ottla_wire::messages::FetchRequest;
use ottla_wire::records::BatchViews;
use ottla_world::memory::Faults;
use tokio::runtime::Handle;

use super::data_tests::{fetch_request, fetched_partitions};
use super::fetch::fetch;
use super::tiered_tests::listed;
use crate::fixture::{BROKER, Fixture, START_MS, append, batch, context};

const CONSUMER: i32 = -1;
const FOLLOWER: i32 = 2;
/// An offset that only the index file and the segment can locate.
const OLD_OFFSET: i64 = 300;

fn filled() -> Fixture {
    let mut fixture = Fixture::new();
    let configs = [("index.interval.bytes", "1")];
    fixture.create_replicated("a", 1, &configs, &[BROKER, FOLLOWER], &[BROKER]);
    for _ in 0..1100 {
        produce(&fixture.partition("a", 0));
    }
    fixture
}

pub(super) fn produce(partition: &Arc<Partition>) {
    partition.append(batch(&["x"]), append(1)).expect("a valid batch");
}

/// Runs `read` on the runtime's only worker, with an empty page cache. Each read from the disk lasts
/// until another task has called `meanwhile`, which needs the worker and the partition's lock.
pub(super) async fn read_cold<Read: Future<Output: Send> + Send + 'static>(
    fixture: Fixture,
    meanwhile: fn(&Arc<Partition>),
    read: impl FnOnce(Arc<Fixture>) -> Read,
) -> Read::Output {
    let waits = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&waits);
    let partition = fixture.partition("a", 0);
    let runtime = Handle::current();
    fixture.disk.evict(move || {
        if IS_READER.try_with(|()| ()).is_err() {
            return;
        }
        counter.fetch_add(1, Ordering::Relaxed);
        let partition = Arc::clone(&partition);
        let (done, is_done) = mpsc::channel();
        runtime.spawn(async move {
            meanwhile(&partition);
            done.send(())
        });
        is_done.recv_timeout(Duration::from_secs(30)).expect("the reader blocks no other task");
    });
    let fixture = Arc::new(fixture);
    let found = tokio::spawn(IS_READER.scope((), read(Arc::clone(&fixture)))).await;
    assert!(waits.load(Ordering::Relaxed) > 0, "nothing was read from the disk");
    found.expect("the reader completes")
}

tokio::task_local! {
    static IS_READER: ();
}

/// Fetches without a wait time, and returns the offset of the first batch.
async fn fetch_old(fixture: Arc<Fixture>, replica_id: i32) -> Result<i64, ErrorCode> {
    let request = FetchRequest { replica_id, ..fetch_request(&[("a", OLD_OFFSET)]) };
    let output = fetch(&fixture.broker, &context(12), request).await;
    fixture.disk.evict(|| ());
    let (_, data, records) = fetched_partitions(&output).remove(0);
    let first = BatchViews::new(&records).next().ok_or(ErrorCode::from_code(data.error_code))?;
    Ok(first.expect("a valid batch").header().base_offset)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn cold_fetch_does_not_block_a_producer() {
    for replica in [CONSUMER, FOLLOWER] {
        let found = read_cold(filled(), produce, |fixture| fetch_old(fixture, replica)).await;
        assert_eq!(found, Ok(OLD_OFFSET));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn cold_lookup_by_timestamp_does_not_block_a_producer() {
    let list = |fixture: Arc<Fixture>| async move { listed(&fixture, 0).await };
    assert_eq!(read_cold(filled(), produce, list).await, (ErrorCode::None, 0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn cold_fetch_does_not_return_records_that_were_removed_during_its_wait() {
    let truncate: fn(&Arc<Partition>) = |partition| {
        let truncate = |log: &mut Log| log.truncate_to(10, START_MS).expect("a healthy disk");
        partition.with_log(truncate);
    };
    let delete: fn(&Arc<Partition>) = |partition| {
        partition.delete_records(-1).expect("a leader");
    };
    for remove in [truncate, delete] {
        let found = read_cold(filled(), remove, |fixture| fetch_old(fixture, CONSUMER)).await;
        assert_eq!(found, Err(ErrorCode::OffsetOutOfRange));
    }
}

#[tokio::test]
async fn cold_fetch_completes_if_loading_does_not_help() {
    let fixture = Arc::new(filled());
    fixture.disk.set_cache_misses(1);
    assert_eq!(fetch_old(Arc::clone(&fixture), CONSUMER).await, Ok(OLD_OFFSET));
    fixture.disk.set_faults(Faults { read_error_one_in: 1, ..Faults::default() });
    assert_eq!(fetch_old(fixture, CONSUMER).await, Err(ErrorCode::KafkaStorageError));
}

#[tokio::test]
async fn change_to_a_log_during_a_lookup_does_not_miss() {
    let fixture = filled();
    fixture.disk.set_cache_misses(1);
    let partition = fixture.partition("a", 0);
    let truncate = || partition.with_log(|log| log.truncate_to(10, START_MS).is_ok());
    assert_eq!(page_cache::look_up(truncate).await, Some(true));
}

#[tokio::test]
async fn wide_fetch_loads_few_partitions_beyond_those_that_it_returns() {
    let mut fixture = Fixture::new();
    let names: Vec<String> = (0..50).map(|number| format!("t{number}")).collect();
    for name in &names {
        fixture.create(name, 1, &[]);
        (0..70).for_each(|_| produce(&fixture.partition(name, 0)));
    }
    let topics: Vec<_> = names.iter().map(|name| (name.as_str(), 0)).collect();
    for (max_bytes, returned, loaded) in [(1, 1, 17), (i32::MAX, 50, 50)] {
        let (wait, waits) = mpsc::channel();
        fixture.disk.evict(move || wait.send(()).unwrap_or_default());
        let request = FetchRequest { max_bytes, ..fetch_request(&topics) };
        let output = fetch(&fixture.broker, &context(12), request).await;
        assert_eq!((output.slices.len(), waits.try_iter().count()), (returned, loaded));
    }
    let last = fixture.partition("t49", 0);
    assert_eq!(last.counters().fetch_requests.load(Ordering::Relaxed), 2);
}
