//! One client's series on the metrics page, with names and labels that are valid for Prometheus.
//! Performs no I/O.
//!
//! Each push replaces the previous series. Delta sums are the exception: they accumulate, and are
//! kept even if a push omits them.

use std::collections::BTreeMap;

use super::client::Client;
use super::otlp::{ATTRIBUTES_MAX, MetricKind, Point};

/// Size limit for all clients' series, approximately as rendered on the page.
pub(super) const PAGE_BYTES_MAX: usize = 16 << 20;

/// Size limit for one client, enough for about 2,500 series.
pub(super) const CLIENT_BYTES_MAX: usize = 512 << 10;

/// Overhead charged per series on top of its key and client ID. This bounds the number of series.
const SERIES_BYTES: usize = 96;

/// Maximum combined length of a metric's name and attributes.
const KEY_BYTES_MAX: usize = 1_024;

/// The labels that identify a client.
pub(super) const CLIENT_LABELS: [&str; 2] = ["client_id", "client_instance_id"];

/// Separates the parts of a key, which never contain control characters.
const SEPARATOR: char = '\0';

/// A metric name followed by its sorted label names and values.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SeriesKey(Box<str>);

/// The value of a series.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sample {
    pub(super) kind: MetricKind,
    pub(super) value: f64,
}

/// A client's series.
pub(super) struct ClientSeries {
    /// The sender of the last push.
    pub(super) client: Client,
    pub(super) samples: BTreeMap<SeriesKey, Sample>,
    /// Size charged for `samples`.
    pub(super) bytes: usize,
}

/// The points from one push that fit within the per-client limit.
#[derive(Default)]
pub(super) struct Update {
    samples: Vec<(SeriesKey, Sample)>,
    bytes: usize,
    omitted: u64,
}

impl Update {
    pub(super) fn add(&mut self, point: &Point<'_>) {
        // The Java clients report an average with no samples as NaN.
        if !point.value.is_finite() || point.kind.is_counter && point.value < 0.0 {
            return;
        }
        match (self.bytes < CLIENT_BYTES_MAX).then(|| SeriesKey::from_point(point)).flatten() {
            Some(key) => {
                self.bytes += key.0.len() + SERIES_BYTES;
                self.samples.push((key, Sample { kind: point.kind, value: point.value }));
            }
            None => self.omitted += 1,
        }
    }

    /// Returns the client's series after this push, limited to `bytes_left` bytes, and the number of
    /// points omitted.
    pub(super) fn apply(
        self,
        client: Client,
        before: Option<&ClientSeries>,
        bytes_left: usize,
    ) -> (Option<ClientSeries>, u64) {
        let Self { samples, mut omitted, .. } = self;
        let bytes_left = bytes_left.min(CLIENT_BYTES_MAX);
        let mut series = ClientSeries { client, samples: BTreeMap::new(), bytes: 0 };
        for (key, mut sample) in samples {
            let last = series.samples.get(&key).or_else(|| before?.samples.get(&key));
            if let Some(last) = last.filter(|last| sample.kind.is_delta && last.kind == sample.kind)
            {
                sample.value = (sample.value + last.value).clamp(f64::MIN, f64::MAX);
            }
            omitted += u64::from(!series.insert(key, sample, bytes_left));
        }
        for (key, sample) in before.iter().flat_map(|before| &before.samples) {
            if sample.kind.is_delta && !series.samples.contains_key(key) {
                series.insert(key.clone(), *sample, bytes_left);
            }
        }
        (Some(series).filter(|series| !series.samples.is_empty()), omitted)
    }
}

impl ClientSeries {
    /// Returns false if there is no room.
    fn insert(&mut self, key: SeriesKey, sample: Sample, bytes_left: usize) -> bool {
        if !self.samples.contains_key(&key) {
            let bytes = key.0.len() + SERIES_BYTES + self.client.id.as_ref().map_or(0, String::len);
            if self.bytes + bytes > bytes_left {
                return false;
            }
            self.bytes += bytes;
        }
        self.samples.insert(key, sample);
        true
    }
}

impl SeriesKey {
    /// Builds the key for a point. Returns `None` if it is too long.
    fn from_point(point: &Point<'_>) -> Option<Self> {
        let attributes = point.attributes.iter().map(|(name, value)| name.len() + value.len());
        if point.name.len() + attributes.sum::<usize>() > KEY_BYTES_MAX
            || point.attributes.len() > ATTRIBUTES_MAX
        {
            return None;
        }
        let mut key =
            identifier(point.name.strip_prefix("org.apache.kafka.").unwrap_or(point.name));
        if point.kind.is_counter {
            // The page appends this suffix to every counter name.
            key.truncate(key.trim_end_matches("_total").len());
        }
        // Prometheus treats an empty label as absent. Names that do not start with a letter are
        // invalid or reserved.
        let labels: BTreeMap<String, &str> = point
            .attributes
            .iter()
            .map(|(name, value)| (identifier(name), &**value))
            .filter(|(name, value)| {
                name.starts_with(|first: char| first.is_ascii_alphabetic())
                    && !CLIENT_LABELS.contains(&name.as_str())
                    && !value.is_empty()
            })
            .collect();
        for (name, value) in labels {
            key = format!("{key}{SEPARATOR}{name}{SEPARATOR}{}", printable(value));
        }
        Some(Self(key.into()))
    }

    pub(super) fn name(&self) -> &str {
        self.0.split(SEPARATOR).next().unwrap_or_default()
    }

    pub(super) fn labels(&self) -> impl Iterator<Item = (&str, &str)> {
        let mut parts = self.0.split(SEPARATOR).skip(1);
        std::iter::from_fn(move || parts.next().zip(parts.next()))
    }
}

/// Replaces control characters with spaces.
pub(super) fn printable(text: &str) -> String {
    text.replace(char::is_control, " ")
}

fn identifier(name: &str) -> String {
    name.replace(|character: char| !character.is_ascii_alphanumeric(), "_")
}
