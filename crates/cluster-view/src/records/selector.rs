//! Decodes, masks, filters and counts a topic's records.

use ottla_client::{ConsumerRecord, Error};
use ottla_serializers::avro::TopLevelBytes;
use ottla_serializers::{Field, RegistryClientConfig};

use super::decode::{Format, decode};
use super::masks::MaskedFields;
use super::record::{Content, Header, Record};
use super::schemas::SchemaCache;
use crate::format::pluralize;

/// Record counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RecordCounts {
    pub read: u64,
    pub matched: u64,
    pub undecoded: u64,
}

/// A record predicate.
pub trait RecordFilter: Send + Sync {
    /// Returns whether the filter matches all records.
    fn is_empty(&self) -> bool;

    /// Tests a record, which is already masked.
    ///
    /// # Errors
    /// Fails if there is not enough memory for the test.
    fn matches(&mut self, record: &Record) -> Result<bool, String>;

    /// Returns warnings about parts of the filter that could not be evaluated for the `tested`
    /// records so far.
    fn warnings(&self, tested: u64) -> Vec<String>;
}

/// Converts consumed records to display records.
pub struct Selector {
    /// Counts so far. A resumed search initializes them with its earlier counts.
    pub counts: RecordCounts,
    filter: Box<dyn RecordFilter>,
    /// Records that this filter has seen.
    tested: u64,
    format: Format,
    masked: MaskedFields,
    key_schemas: SchemaCache,
    value_schemas: SchemaCache,
    /// The most recent decoding error.
    error: Option<String>,
    outage: Option<String>,
}

impl Selector {
    /// Creates a selector. `format` applies to values; the key format is always detected. The value
    /// format is also detected if the topic has masks, because masking needs structured data.
    #[must_use]
    pub fn new(
        topic: &str,
        registry: Option<RegistryClientConfig>,
        format: Format,
        masked: MaskedFields,
        filter: impl RecordFilter + 'static,
    ) -> Self {
        Self {
            counts: RecordCounts::default(),
            filter: Box::new(filter),
            tested: 0,
            format: if masked.is_empty() { format } else { Format::Auto },
            masked,
            key_schemas: SchemaCache::new(registry.clone(), topic, Field::Key),
            value_schemas: SchemaCache::new(registry, topic, Field::Value),
            error: None,
            outage: None,
        }
    }

    /// Sets whether a value of the Avro schema `"bytes"` has a length.
    #[must_use]
    pub fn with_legacy_avro_bytes(mut self, is_legacy: bool) -> Self {
        for schemas in [&mut self.key_schemas, &mut self.value_schemas] {
            schemas.top_level_bytes = TopLevelBytes::from_legacy(is_legacy);
        }
        self
    }

    /// Returns the record in display form if it matches the filter.
    ///
    /// # Errors
    /// Fails if the filter cannot test the record.
    pub async fn select(&mut self, consumed: &ConsumerRecord) -> Result<Option<Record>, Error> {
        // Decoding is CPU-bound, so yield to the other tasks on this thread.
        tokio::task::coop::consume_budget().await;
        let ConsumerRecord { partition, offset, timestamp, key, value, headers, .. } = consumed;
        let mut key = decode(key.as_ref(), headers, Format::Auto, &mut self.key_schemas).await;
        self.masked.apply_to_key(&mut key);
        let mut value = decode(value.as_ref(), headers, self.format, &mut self.value_schemas).await;
        self.masked.apply(&mut value);
        for (payload, schemas) in [(&key, &self.key_schemas), (&value, &self.value_schemas)] {
            if let Some(outage) = schemas.outage().filter(|_| payload.error.is_some()) {
                self.outage = Some(outage.to_owned());
            }
        }
        let headers = headers
            .iter()
            .map(|header| {
                let mut value = header.value.as_ref().map_or(Content::Null, Content::text_or_bytes);
                self.masked.apply_to_header(&mut value);
                let size = header.key.len() + header.value.as_deref().map_or(0, <[u8]>::len);
                Header { name: String::from_utf8_lossy(&header.key).into_owned(), value, size }
            })
            .collect();
        let record = Record {
            partition: *partition,
            offset: *offset,
            timestamp_ms: *timestamp,
            key,
            value,
            headers,
        };
        if let Some(problem) = record.error() {
            self.counts.undecoded += 1;
            self.error = Some(problem.to_owned());
        }
        let matches = self.filter.matches(&record).map_err(|detail| Error::Misuse { detail })?;
        self.tested += 1;
        self.counts.read += 1;
        self.counts.matched += u64::from(matches);
        Ok(matches.then_some(record))
    }

    /// Returns the reason if a record could not be decoded because the registry was unavailable.
    /// The same search would then have another result later.
    #[must_use]
    pub fn registry_outage(&self) -> Option<&str> {
        self.outage.as_deref()
    }

    /// Returns whether a filter is set.
    #[must_use]
    pub fn has_filter(&self) -> bool {
        !self.filter.is_empty()
    }

    /// Returns warnings about why records may be missing from the result.
    #[must_use]
    pub fn warnings(&self) -> Vec<String> {
        let mut warnings = self.filter.warnings(self.tested);
        if self.counts.undecoded > 0 {
            let reason = self.error.as_ref().map(|problem| format!(" (last error: {problem})"));
            let records = pluralize(self.counts.undecoded, "record");
            warnings.push(format!("{records} could not be decoded{}.", reason.unwrap_or_default()));
        }
        warnings
    }
}
