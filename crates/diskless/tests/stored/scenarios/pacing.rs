//! Tests for the latency and the number of writes under continuous load, in simulated time.
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ottla_object_store::Faults;
use tokio::time::{Instant, sleep, sleep_until};

use super::{acknowledged, broker, fail_over, journal_one, produce};
use crate::node::{Kind, World};

const RUN_MS: u64 = 20_000;
const RECORD_INTERVAL_MS: u64 = 5;

#[derive(Debug)]
struct Measured {
    p99_ms: u128,
    writes: u64,
}

/// Produces continuously. `write_ms` returns the duration of the nth write.
async fn measure(interval_ms: u64, write_ms: fn(u64) -> u64) -> Measured {
    let world = World::new(1, &[Kind::Plain], 1 << 20);
    let node = broker(&world, 1);
    let _leader = fail_over(&node, 0, 0).await;
    let writes = Arc::new(AtomicU64::new(0));
    let counter = Arc::clone(&writes);
    node.link.delay_journal_writes(move || {
        let number = counter.fetch_add(1, Ordering::Relaxed) + 1;
        (Duration::from_millis(write_ms(number)), Duration::ZERO)
    });
    let started_at = Instant::now();
    let mut latencies_ms = Vec::new();
    let uploads = async {
        loop {
            node.journal.wait().await;
            let upload_started_at = Instant::now();
            node.journal.upload().await.unwrap();
            for offset in latencies_ms.len() as u64..acknowledged(&world, 0) as u64 {
                latencies_ms.push(
                    started_at.elapsed().as_millis() - u128::from(offset * RECORD_INTERVAL_MS),
                );
            }
            let interval = node.journal.upload_interval(Duration::from_millis(interval_ms));
            sleep_until(upload_started_at + interval).await;
        }
    };
    let producer = async {
        for _ in 0..RUN_MS / RECORD_INTERVAL_MS {
            produce(&node, 0, 0, 1);
            sleep(Duration::from_millis(RECORD_INTERVAL_MS)).await;
        }
    };
    tokio::select! {
        biased;
        () = producer => {}
        () = uploads => {}
    }
    latencies_ms.sort_unstable();
    let p99_ms = latencies_ms[latencies_ms.len() * 99 / 100];
    Measured { p99_ms, writes: writes.load(Ordering::Relaxed) }
}

#[tokio::test(start_paused = true)]
async fn hedges_shorten_the_tail() {
    let measured = measure(10, |number| if number % 50 == 0 { 500 } else { 50 }).await;
    assert!(measured.p99_ms <= 150 && measured.writes <= RUN_MS / 50, "{measured:?}");
}

#[tokio::test(start_paused = true)]
async fn uploads_and_hedges_together_respect_the_interval() {
    let measured = measure(40, |number| if number > 20 && number % 3 == 0 { 35 } else { 5 }).await;
    // Up to ten hedges have not been repaid.
    assert!(measured.writes <= RUN_MS / 40 + 11, "{measured:?}");
}

#[tokio::test(start_paused = true)]
async fn failed_upload_does_not_wait_for_a_hanging_hedge() {
    let world = World::new(1, &[Kind::Plain], 1 << 20);
    let node = broker(&world, 1);
    let _leader = fail_over(&node, 0, 0).await;
    for _ in 0..10 {
        journal_one(&node, 0).await;
    }
    let mut delays = [300, 30_000].map(Duration::from_millis).into_iter();
    node.link.delay_journal_writes(move || (delays.next().unwrap_or_default(), Duration::ZERO));
    world.store.set_faults(Faults { lost_response: 1, ..Faults::default() });
    produce(&node, 0, 0, 1);
    let started_at = Instant::now();
    node.journal.upload().await.unwrap_err();
    world.store.set_faults(Faults::default());
    node.journal.upload().await.unwrap();
    assert_eq!(acknowledged(&world, 0), 11);
    assert!(started_at.elapsed() < Duration::from_secs(1), "{:?}", started_at.elapsed());
}

#[tokio::test(start_paused = true)]
async fn objects_grow_during_a_backlog_unless_writes_are_slow() {
    let world = World::new(1, &[Kind::Plain], 1000);
    let node = broker(&world, 1);
    let _leader = fail_over(&node, 0, 0).await;
    produce(&node, 0, 0, 400);
    let mut kilobytes = Vec::new();
    for write_ms in [150, 150, 1900, 1900, 150] {
        node.link.delay_journal_writes(move || (Duration::from_millis(write_ms), Duration::ZERO));
        let uploaded = node.journal.upload().await.unwrap().unwrap();
        assert!(uploaded.had_backlog);
        kilobytes.push((uploaded.bytes + 500) / 1000);
    }
    assert_eq!(kilobytes, [1, 4, 4, 2, 1]);
    fail_over(&broker(&world, 2), 0, 1).await;
}
