//! Meters for the rate and size of events, and metrics in the format that Kafka Streams reports.

/// Sample length in milliseconds. Rates and averages cover the last two samples, as with Kafka's
/// defaults.
const SAMPLE_MS: i64 = 30_000;

/// A snapshot of a metric.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Metric {
    /// Group, such as `stream-thread-metrics`.
    pub group: &'static str,
    /// Name, such as `process-total`.
    pub name: String,
    /// Name-value pairs that identify what is measured, such as `thread-id`.
    pub tags: Vec<(&'static str, String)>,
    /// The value when the snapshot was taken.
    pub value: MetricValue,
}

/// [`Metric`] value.
#[derive(Clone, Debug, PartialEq)]
pub enum MetricValue {
    /// A measurement.
    Number(f64),
    /// A state or a name.
    Text(String),
}

impl Metric {
    /// Creates a numeric metric.
    pub fn number(
        group: &'static str,
        name: impl Into<String>,
        tags: &[(&'static str, String)],
        value: f64,
    ) -> Self {
        Self { group, name: name.into(), tags: tags.to_vec(), value: MetricValue::Number(value) }
    }

    /// Creates a string metric.
    pub fn text(
        group: &'static str,
        name: impl Into<String>,
        tags: &[(&'static str, String)],
        value: impl Into<String>,
    ) -> Self {
        let value = MetricValue::Text(value.into());
        Self { group, name: name.into(), tags: tags.to_vec(), value }
    }
}

/// Tracks events that each have a size, such as a duration in milliseconds or a byte count.
#[derive(Clone, Copy, Debug)]
pub struct Meter {
    events: u64,
    sum: f64,
    /// The previous sample and the current sample.
    samples: [Sample; 2],
}

#[derive(Clone, Copy, Debug)]
struct Sample {
    started_at: i64,
    events: f64,
    /// Number of recordings, each of which may cover many events.
    calls: f64,
    sum: f64,
    min: f64,
    max: f64,
}

impl Sample {
    fn new(started_at: i64) -> Self {
        let min = f64::INFINITY;
        let max = f64::NEG_INFINITY;
        Self { started_at, events: 0.0, calls: 0.0, sum: 0.0, min, max }
    }
}

impl Meter {
    /// Creates a meter that starts at `now`, in milliseconds.
    pub fn new(now: i64) -> Self {
        Self { events: 0, sum: 0.0, samples: [Sample::new(now); 2] }
    }

    /// Records one event of the given size.
    #[inline]
    pub fn record(&mut self, size: f64, now: i64) {
        self.record_many(1, size, now);
    }

    /// Records several events with a single size measurement.
    #[inline]
    pub fn record_many(&mut self, events: u64, size: f64, now: i64) {
        self.roll(now);
        self.events += events;
        self.sum += size;
        let sample = &mut self.samples[1];
        sample.events += number(events);
        sample.calls += 1.0;
        sample.sum += size;
        if size < sample.min {
            sample.min = size;
        }
        if size > sample.max {
            sample.max = size;
        }
    }

    /// Starts a new sample if the current sample has expired.
    #[inline]
    fn roll(&mut self, now: i64) {
        let age = now - self.samples[1].started_at;
        if age >= SAMPLE_MS {
            self.begin_sample(age, now);
        }
    }

    fn begin_sample(&mut self, age: i64, now: i64) {
        if age >= 2 * SAMPLE_MS {
            self.samples = [Sample::new(now); 2];
        } else {
            self.samples = [self.samples[1], Sample::new(now)];
        }
    }

    /// Returns the total number of events.
    pub fn events(&self) -> u64 {
        self.events
    }

    /// Returns the total number of events as a metric value.
    pub fn total(&self) -> f64 {
        number(self.events)
    }

    /// Returns the sum of all recorded sizes.
    pub fn sum(&self) -> f64 {
        self.sum
    }

    /// Returns the number of events per second.
    pub fn rate(&mut self, now: i64) -> f64 {
        self.per_second(now, |sample| sample.events)
    }

    /// Returns the recorded size per second.
    pub fn sum_rate(&mut self, now: i64) -> f64 {
        self.per_second(now, |sample| sample.sum)
    }

    /// Returns the average, minimum and maximum size, or NaN if there are no recent events.
    pub fn sizes(&mut self, now: i64) -> [f64; 3] {
        self.roll(now);
        let [last, current] = self.samples;
        let calls = last.calls + current.calls;
        if calls == 0.0 {
            return [f64::NAN; 3];
        }
        let average = (last.sum + current.sum) / calls;
        [average, last.min.min(current.min), last.max.max(current.max)]
    }

    fn per_second(&mut self, now: i64, measure: impl Fn(&Sample) -> f64) -> f64 {
        self.roll(now);
        let [last, current] = &self.samples;
        let elapsed = u64::try_from((now - last.started_at).max(SAMPLE_MS)).unwrap_or_default();
        (measure(last) + measure(current)) * 1000.0 / number(elapsed)
    }
}

/// Converts a count to a metric value.
#[expect(clippy::cast_precision_loss, reason = "metrics are floating-point numbers")]
pub fn number(count: u64) -> f64 {
    count as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_cover_the_last_two_samples() {
        let mut meter = Meter::new(0);
        meter.record_many(600, 4.0, 1_000);
        meter.record_many(300, 2.0, 31_000);
        assert_eq!(meter.total(), 900.0);
        assert_eq!(meter.sizes(60_000), [3.0, 2.0, 4.0]);
        let rate = meter.rate(60_000);
        assert!((14.0..16.0).contains(&rate), "{rate}");
        assert_eq!((meter.total(), meter.rate(200_000)), (900.0, 0.0));
        assert!(meter.sizes(200_000)[0].is_nan());
    }
}
