//! Open-loop load: sends requests at a fixed rate, regardless of the responses.
//!
//! In `open_loop`, one thread sends requests and another reads responses. Request `n` is scheduled
//! for `start + n / rate`, and `n` is its correlation ID, so the response alone is enough to compute
//! the latency. `batching_loop` keeps the same schedule with one request in flight, by combining
//! everything that is due.

use crate::connections::{LoadConnection, Poller};
use crate::peer::RESPONSE_TIMEOUT;
use crate::template::now_ns;
use anyhow::{Result, bail, ensure};
use hdrhistogram::Histogram;
use serde_json::{Value, json};
use std::io::Write;
use std::iter;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

/// Frames up to this size are read in one go.
pub const SCRATCH_BYTES: usize = 64 * 1024;

/// Rate and duration of the load.
#[derive(Clone, Copy, Debug, clap::Args)]
pub struct Pace {
    /// Requests per second across all connections; 0 sends as fast as responses arrive
    #[arg(long, default_value_t = 0)]
    pub rate: u64,
    #[arg(long, default_value_t = 10.0)]
    pub seconds: f64,
    /// Warm-up period in seconds, excluded from the latencies
    #[arg(long, default_value_t = 0.0)]
    pub warm_up: f64,
}

impl Pace {
    /// Returns the number of items in the whole run.
    pub fn count(&self) -> u64 {
        (self.seconds * self.rate as f64) as u64
    }
}

/// A sequence of encoded requests.
pub trait Frames: Send {
    /// Returns the frame with correlation ID `number`, scheduled for `due_ns`.
    fn frame(&mut self, number: u64, due_ns: u64) -> Result<&[u8]>;

    /// Returns whether the run should end early, after the next frame.
    fn should_stop(&self) -> bool {
        false
    }
}

/// Latencies and counts for a run.
#[derive(Debug)]
pub struct RunStats {
    pub requests: u64,
    pub latencies: Histogram<u64>,
    pub seconds: f64,
}

impl RunStats {
    /// Returns the measurements that all reports include.
    pub fn report(&self) -> Value {
        let latency = |quantile| self.latencies.value_at_quantile(quantile) as f64 / 1000.0;
        json!({
            "requests": self.requests,
            "seconds": self.seconds,
            "p50_us": latency(0.5),
            "p99_us": latency(0.99),
            "p999_us": latency(0.999),
            "max_us": self.latencies.max() as f64 / 1000.0,
        })
    }
}

/// Creates a histogram for latencies in nanoseconds.
pub fn histogram() -> Result<Histogram<u64>> {
    Ok(Histogram::new_with_bounds(1, 600_000_000_000, 3)?)
}

/// Pauses before another attempt to reach a server that is not ready. The pause is 2% of the time
/// since `started_at`, but at least `minimum`, which bounds both the measurement error and the load
/// on a slow server.
pub fn back_off(started_at: Instant, minimum: Duration) {
    thread::sleep(minimum.max(started_at.elapsed() / 50));
}

/// Sends each request at its scheduled time, round-robin across the connections. `check` validates
/// a response without its length prefix, and returns its correlation ID.
pub fn open_loop(
    pace: &Pace,
    mut connections: Vec<LoadConnection>,
    mut frames: impl Frames,
    check: impl Fn(&[u8]) -> Result<u32>,
) -> Result<RunStats> {
    let mut streams = Vec::new();
    for connection in &connections {
        streams.push(connection.stream.try_clone()?);
    }
    let planned = pace.count();
    let request_count = AtomicU64::new(planned);
    let interval_ns = 1e9 / pace.rate as f64;
    let start_ns = now_ns() + 5_000_000;
    let due_ns = |number: u64| start_ns + (number as f64 * interval_ns) as u64;
    let warm_ns = start_ns + Duration::from_secs_f64(pace.warm_up).as_nanos() as u64;
    let sent = AtomicU64::new(0);
    let mut latencies = histogram()?;
    let mut poller = Poller::new(&connections)?;
    let mut scratch = vec![0; SCRATCH_BYTES];
    let mut response_count = 0;
    thread::scope(|scope| {
        let sender = scope.spawn(|| -> Result<()> {
            for number in 0..planned {
                let due = due_ns(number);
                let now = now_ns();
                if now < due {
                    thread::sleep(Duration::from_nanos(due - now));
                }
                let is_last = frames.should_stop();
                if is_last {
                    request_count.store(number + 1, Ordering::Release);
                }
                let index = usize::try_from(number)? % streams.len();
                streams[index].write_all(frames.frame(number, due)?)?;
                sent.store(number + 1, Ordering::Release);
                if is_last {
                    break;
                }
            }
            Ok(())
        });
        let expected = || request_count.load(Ordering::Acquire);
        while response_count < expected() {
            let indexes = poller.ready(RESPONSE_TIMEOUT)?;
            let has_sender_failed =
                sender.is_finished() && sent.load(Ordering::Acquire) < expected();
            if indexes.is_empty() || has_sender_failed {
                bail!("only {response_count} of {} requests received a response", expected());
            }
            for index in indexes {
                let connection = &mut connections[index];
                connection.read(&mut scratch)?;
                response_count += connection.frames(|frame| {
                    let due = due_ns(u64::from(check(frame)?));
                    if due >= warm_ns {
                        latencies.saturating_record(now_ns().saturating_sub(due));
                    }
                    Ok(())
                })? as u64;
            }
        }
        sender.join().unwrap_or_else(|_| bail!("the sender panicked"))
    })?;
    let seconds = now_ns().saturating_sub(start_ns) as f64 / 1e9;
    Ok(RunStats { requests: response_count, latencies, seconds })
}

/// Schedules items at a fixed rate, and repeatedly passes the scheduled times of all items that are
/// due to `send`, at most once per `interval`. An item's latency ends when `send` returns.
pub fn batching_loop(
    pace: &Pace,
    interval: Duration,
    mut send: impl FnMut(&[u64]) -> Result<()>,
) -> Result<RunStats> {
    ensure!(pace.rate > 0, "the rate must be positive");
    let start_ns = now_ns();
    let warm_ns = start_ns + Duration::from_secs_f64(pace.warm_up).as_nanos() as u64;
    let count = pace.count();
    let mut schedule =
        (0..count).map(|number| start_ns + number * 1_000_000_000 / pace.rate).peekable();
    let mut stats = RunStats { requests: 0, latencies: histogram()?, seconds: 0.0 };
    let mut earliest_ns = start_ns;
    while let Some(first_ns) = schedule.next() {
        thread::sleep(Duration::from_nanos(first_ns.max(earliest_ns).saturating_sub(now_ns())));
        let sent_ns = now_ns();
        earliest_ns = sent_ns + interval.as_nanos() as u64;
        let mut batch = vec![first_ns];
        batch.extend(iter::from_fn(|| schedule.next_if(|due_ns| *due_ns <= sent_ns)));
        send(&batch)?;
        let completed_ns = now_ns();
        for due_ns in batch.into_iter().filter(|due_ns| *due_ns >= warm_ns) {
            stats.latencies.saturating_record(completed_ns.saturating_sub(due_ns));
        }
        stats.requests += 1;
    }
    stats.seconds = now_ns().saturating_sub(start_ns) as f64 / 1e9;
    Ok(stats)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn items_that_are_due_together_share_a_batch_and_each_has_a_latency() {
        let pace = Pace { rate: 100_000, seconds: 0.001, warm_up: 0.0 };
        let mut sent = Vec::new();
        let stats = batching_loop(&pace, Duration::from_millis(1), |batch| {
            sent.extend_from_slice(batch);
            Ok(())
        })
        .unwrap();
        assert!(stats.requests <= 2);
        assert_eq!(stats.latencies.len(), 100);
        assert!(sent.windows(2).all(|pair| pair[1] - pair[0] == 10_000));
    }
}
