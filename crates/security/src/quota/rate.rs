//! A windowed rate, and the throttle time that brings it back under a limit.

/// The number and length of the windows over which a rate is measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Windows {
    /// `quota.window.num`
    pub count: u32,
    /// `quota.window.size.seconds`, in milliseconds.
    pub size_ms: i64,
}

impl Default for Windows {
    /// Returns Kafka's defaults.
    fn default() -> Self {
        Self { count: 11, size_ms: 1000 }
    }
}

impl Windows {
    /// Returns the total length of all windows in milliseconds. A counter that is idle for this
    /// long is empty.
    #[must_use]
    pub fn span_ms(self) -> i64 {
        i64::from(self.count) * self.size_ms
    }
}

/// A rate, stored as one sum per window.
#[derive(Clone, Debug, Default)]
pub struct Rate {
    /// Holds up to one more sample than there are windows, because the oldest sample overlaps the
    /// start of the span.
    samples: Vec<Sample>,
    current: usize,
}

#[derive(Clone, Copy, Debug)]
struct Sample {
    start_ms: i64,
    last_event_ms: i64,
    sum: f64,
}

impl Sample {
    const fn new(now_ms: i64) -> Self {
        Self { start_ms: now_ms, last_event_ms: now_ms, sum: 0.0 }
    }
}

impl Rate {
    /// Adds a value to the current window. A negative value reverses an earlier value.
    pub fn record(&mut self, value: f64, windows: Windows, now_ms: i64) {
        if self.samples.is_empty() {
            self.samples.push(Sample::new(now_ms));
        } else if now_ms - self.samples[self.current].start_ms >= windows.size_ms {
            self.current = (self.current + 1) % (windows.count as usize + 1);
            if self.current >= self.samples.len() {
                self.current = self.samples.len();
                self.samples.push(Sample::new(now_ms));
            } else {
                self.samples[self.current] = Sample::new(now_ms);
            }
        }
        let sample = &mut self.samples[self.current];
        sample.sum += value;
        sample.last_event_ms = now_ms;
    }

    /// Returns the rate per second.
    pub fn per_second(&mut self, windows: Windows, now_ms: i64) -> f64 {
        let elapsed_ms = self.elapsed_ms(windows, now_ms);
        let sum: f64 = self.samples.iter().map(|sample| sample.sum).sum();
        sum * 1000.0 / elapsed_ms as f64
    }

    /// Returns the milliseconds until the rate falls back to `limit`, or zero if it is within the
    /// limit.
    pub fn throttle_time_ms(&mut self, limit: f64, windows: Windows, now_ms: i64) -> i64 {
        let rate = self.per_second(windows, now_ms);
        if rate <= limit {
            return 0;
        }
        let elapsed_ms = self.elapsed_ms(windows, now_ms);
        ((rate - limit) / limit * elapsed_ms as f64).round() as i64
    }

    /// Returns whether nothing was recorded within the windows.
    #[must_use]
    pub fn is_idle(&self, windows: Windows, now_ms: i64) -> bool {
        self.samples.iter().all(|sample| now_ms - sample.last_event_ms >= windows.span_ms())
    }

    /// Returns the time since the oldest window began. The result is at least `count - 1` windows,
    /// which allows a new client to burst.
    fn elapsed_ms(&mut self, windows: Windows, now_ms: i64) -> i64 {
        for sample in &mut self.samples {
            if now_ms - sample.last_event_ms >= windows.span_ms() {
                *sample = Sample::new(now_ms);
            }
        }
        let oldest = self.samples.iter().map(|sample| sample.start_ms).min().unwrap_or(now_ms);
        let elapsed = now_ms - oldest;
        let missing = i64::from(windows.count) - 1 - elapsed / windows.size_ms;
        (elapsed + missing.max(0) * windows.size_ms).max(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WINDOWS: Windows = Windows { count: 11, size_ms: 1000 };

    #[test]
    fn new_clients_may_burst_ten_seconds_worth() {
        let mut rate = Rate::default();
        rate.record(1000.0, WINDOWS, 5000);
        assert_eq!(rate.throttle_time_ms(100.0, WINDOWS, 5000), 0);
        rate.record(1.0, WINDOWS, 5000);
        // (100.1 - 100) / 100 * 10 s
        assert_eq!(rate.throttle_time_ms(100.0, WINDOWS, 5000), 10);
        rate.record(999.0, WINDOWS, 5000);
        assert_eq!(rate.throttle_time_ms(100.0, WINDOWS, 5000), 10_000);
    }

    #[test]
    fn rates_of_a_client_that_obeys_its_delays_approach_the_limit() {
        let mut rate = Rate::default();
        let mut now = 0;
        let mut sent = 0.0;
        while now < 60_000 {
            rate.record(5000.0, WINDOWS, now);
            sent += if now >= 20_000 { 5000.0 } else { 0.0 };
            now += 1 + rate.throttle_time_ms(10_000.0, WINDOWS, now);
        }
        let mean = sent / 40.0;
        assert!((8000.0..=12_000.0).contains(&mean), "{mean} per second");
    }

    #[test]
    fn old_windows_no_longer_count() {
        let mut rate = Rate::default();
        rate.record(10_000.0, WINDOWS, 0);
        assert!(!rate.is_idle(WINDOWS, 10_999));
        assert!(rate.is_idle(WINDOWS, 11_000));
        assert_eq!(rate.per_second(WINDOWS, 11_000), 0.0);
        rate.record(100.0, WINDOWS, 11_000);
        assert_eq!(rate.per_second(WINDOWS, 11_000), 10.0);
        rate.record(-100.0, WINDOWS, 11_000);
        assert_eq!(rate.per_second(WINDOWS, 11_000), 0.0);
    }
}
