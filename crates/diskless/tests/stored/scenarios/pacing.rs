//! Tests for the latency and the number of writes under continuous load, in simulated time.
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::{acknowledged, broker, fail_over, produce};
use crate::node::{Kind, World};

const RUN_MS: u64 = 20_000;
const RECORD_INTERVAL_MS: u64 = 5;

#[derive(Debug)]
struct Measured {
    p50_ms: u128,
    p99_ms: u128,
    writes: u64,
}

/// Produces continuously. `write_ms` returns the duration of the nth write.
async fn measure(in_flight_max: u8, interval_ms: u64, write_ms: fn(u64) -> u64) -> Measured {
    let mut world = World::new(1, &[Kind::Plain], 1 << 20);
    world.in_flight_max = in_flight_max;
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
            node.journal.upload(Duration::from_millis(interval_ms)).await.unwrap();
            for offset in latencies_ms.len() as u64..acknowledged(&world, 0) as u64 {
                latencies_ms.push(
                    started_at.elapsed().as_millis() - u128::from(offset * RECORD_INTERVAL_MS),
                );
            }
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
    let percentile = |percent: usize| latencies_ms[latencies_ms.len() * percent / 100];
    Measured {
        p50_ms: percentile(50),
        p99_ms: percentile(99),
        writes: writes.load(Ordering::Relaxed),
    }
}

#[tokio::test(start_paused = true)]
async fn hedges_shorten_the_tail_and_pipelining_shortens_the_median() {
    let write_ms = |number| if number % 50 == 0 { 500 } else { 50 };
    let serial = measure(1, 10, write_ms).await;
    assert!(serial.p99_ms <= 150 && serial.writes <= RUN_MS / 50, "{serial:?}");
    let pipelined = measure(3, 10, write_ms).await;
    assert!(pipelined.p50_ms <= 65 && pipelined.p99_ms <= 150, "{pipelined:?}");
}

#[tokio::test(start_paused = true)]
async fn uploads_and_hedges_together_respect_the_interval() {
    let measured =
        measure(4, 40, |number| if number > 20 && number % 3 == 0 { 100 } else { 5 }).await;
    // Up to ten hedges have not been repaid.
    assert!(measured.writes <= RUN_MS / 40 + 11, "{measured:?}");
}
