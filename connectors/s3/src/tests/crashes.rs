//! Tests that each record is stored exactly once despite failures.

use std::collections::BTreeSet;
use std::time::Duration;

use super::*;

const RECORDS: i64 = 120;

/// A deterministic pseudorandom number generator.
struct Rng(u64);

impl Rng {
    fn below(&mut self, end: i64) -> i64 {
        self.0 =
            self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as i64 % end
    }
}

fn layout(padding: u64) -> String {
    format!(
        "{PARTITIONER}.FieldPartitioner partition.field.name=kind filename.offset.zero.pad.width={padding}"
    )
}

/// Starts a task whose rotation settings differ from its predecessor's.
fn start(store: &Arc<MemoryStore>, rng: &mut Rng, padding: u64, committed: i64) -> Sink {
    let settings = format!(
        "{} rotate.schedule.interval.ms=1000 flush.size={} schema.compatibility={}",
        layout(padding),
        1 + rng.below(25),
        ["NONE", "BACKWARD"][rng.below(2) as usize]
    );
    Sink::on(store, &settings, committed).with_topic_id("new")
}

async fn run(seed: u64) {
    let store = MemoryStore::new(seed, 0);
    let mut rng = Rng(seed);
    let padding = seed % 2 * 10;
    let topic: Vec<_> = (0..RECORDS)
        .map(|id| match id % 17 {
            16 => tombstone(),
            _ => record(id, 1 + rng.below(2) as i32, ["a", "a", "b"][rng.below(3) as usize]),
        })
        .collect();
    // Two runs in three follow a deleted topic, which was archived with or without markers.
    let mut old = Sink::on(&store, &format!("{} flush.size=5", layout(padding)), 0);
    if seed % 3 == 1 {
        old = old.with_topic_id("old");
    }
    let old_count = [0, 50, 50][seed as usize % 3];
    old.put(plain(RECORDS..RECORDS + old_count)).await;
    tokio::time::advance(Duration::from_secs(1)).await;
    store.set_faults(Faults { lost_request: 25, lost_response: 25, ..Faults::default() });
    let mut committed = 0;
    let mut batch_length = 0;
    let mut rejected = BTreeSet::new();
    let mut sink = start(&store, &mut rng, padding, committed);
    while committed < RECORDS {
        if batch_length == 0 {
            batch_length = (1 + rng.below(20)).min(RECORDS - sink.reached);
        }
        let batch = &topic[sink.reached as usize..][..batch_length as usize];
        if let Some(offsets) = sink.attempt(batch).await {
            rejected.extend(offsets);
            batch_length = 0;
        }
        sink.now_ms.fetch_add(rng.below(600), Ordering::Relaxed);
        if let Err(error) = sink.task.tick().await {
            assert!(error.is_retriable(), "{error}");
        }
        match rng.below(12) {
            0..3 => committed = sink.committable().await.unwrap_or(committed),
            3 => {
                sink = start(&store, &mut rng, padding, committed);
                batch_length = 0;
            }
            4 => {
                sink.task.assigned(&[partition()], &[partition()]).await.unwrap();
                sink = sink.with_topic_id("new");
                sink.reached = committed;
                batch_length = 0;
            }
            _ => {}
        }
    }
    store.set_faults(Faults::default());
    let mut ids = Vec::new();
    for key in store.keys() {
        ids.extend(sink.text(&key).await.lines().map(id_in));
    }
    assert!(rejected.iter().copied().eq((16..RECORDS).step_by(17)), "{rejected:?}");
    ids.extend(rejected);
    ids.sort_unstable();
    assert!(ids.into_iter().eq(0..RECORDS + old_count), "{:#?}", store.keys());
}

#[tokio::test(start_paused = true)]
async fn each_record_is_stored_once_across_crashes_failures_and_reconfiguration() {
    for seed in 0..30 {
        println!("seed {seed}");
        run(seed).await;
    }
}

#[tokio::test]
async fn upload_of_a_crashed_task_is_aborted() {
    let mut first = Sink::new("flush.size=10");
    first.put(plain(0..19)).await;
    assert_eq!(first.store.unfinished_uploads(), ["topics/t/partition=0/t+0+0000000010.json"]);
    let mut second = Sink::on(&first.store, "flush.size=10", 0);
    second.put(plain(0..20)).await;
    assert_eq!((second.keys().len(), second.store.unfinished_uploads()), (2, Vec::new()));
}

#[tokio::test]
async fn zombie_task_does_not_overwrite_a_larger_object() {
    let mut old = Sink::new("rotate.schedule.interval.ms=1000");
    old.put(plain(0..1)).await;
    Sink::on(&old.store, "", 0).put(plain(0..3)).await;
    old.now_ms.store(1000, Ordering::Relaxed);
    let error = old.task.tick().await.expect_err("the stale task should fail");
    assert!(!error.is_retriable() && error.message.contains("another task"), "{error}");
    assert_eq!(old.objects().await, ["partition=0/0: 0 1 2"]);
}

#[tokio::test]
async fn truncated_log_rotates_the_open_files() {
    let mut sink = Sink::new("");
    sink.put(plain(0..7)).await;
    sink.reached = 0;
    sink.put(plain(10..13)).await;
    let objects = ["partition=0/0: 10 11 12", "partition=0/3: 3 4 5", "partition=0/6: 6"];
    assert_eq!(sink.objects().await, objects);
}
