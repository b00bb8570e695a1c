//! Decodes, masks and filters the records of a topic, and counts them.

use ottla_client::ConsumerRecord;
use ottla_serializers::{Field, RegistryClientConfig};

use super::decode::{Format, decode};
use super::filter::Filter;
use super::masks::MaskedFields;
use super::record::{Content, Header, Record};
use super::schemas::Schemas;
use crate::figures::counted;

/// Numbers of records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    pub read: u64,
    pub matched: u64,
    pub undecoded: u64,
}

/// The way from consumed records to shown ones.
pub struct Selector {
    /// Counts so far. A search that goes on sets those of its first part.
    pub tally: Tally,
    filter: Filter,
    /// Records that this filter has seen.
    tested: u64,
    format: Format,
    masked: MaskedFields,
    key_schemas: Schemas,
    value_schemas: Schemas,
    /// Reason for the last record that could not be decoded.
    problem: Option<String>,
}

impl Selector {
    /// `format` is that of values; keys are guessed. So are values with masks: other formats have no fields.
    #[must_use]
    pub fn new(
        topic: &str,
        registry: Option<RegistryClientConfig>,
        format: Format,
        masked: MaskedFields,
        filter: Filter,
    ) -> Self {
        Self {
            tally: Tally::default(),
            filter,
            tested: 0,
            format: if masked.is_empty() { format } else { Format::Auto },
            masked,
            key_schemas: Schemas::new(registry.clone(), topic, Field::Key),
            value_schemas: Schemas::new(registry, topic, Field::Value),
            problem: None,
        }
    }

    /// The record as it is shown, if it passes the filter.
    pub async fn select(&mut self, consumed: &ConsumerRecord) -> Option<Record> {
        // Decoding is work without a wait, and other tasks share the thread.
        tokio::task::coop::consume_budget().await;
        let ConsumerRecord { partition, offset, timestamp, key, value, headers, .. } = consumed;
        let mut key = decode(key.as_ref(), headers, Format::Auto, &mut self.key_schemas).await;
        self.masked.apply_to_key(&mut key);
        let mut value = decode(value.as_ref(), headers, self.format, &mut self.value_schemas).await;
        self.masked.apply(&mut value);
        let headers = headers.iter().map(|header| {
            let mut value = header.value.as_ref().map_or(Content::Null, Content::text_or_bytes);
            self.masked.apply_to_header(&mut value);
            Header { name: String::from_utf8_lossy(&header.key).into_owned(), value }
        });
        let headers = headers.collect();
        let record = Record {
            partition: *partition,
            offset: *offset,
            timestamp_ms: *timestamp,
            key,
            value,
            headers,
        };
        if let Some(problem) = record.problem() {
            self.tally.undecoded += 1;
            self.problem = Some(problem.to_owned());
        }
        let matches = self.filter.matches(&record);
        self.tested += 1;
        self.tally.read += 1;
        self.tally.matched += u64::from(matches);
        matches.then_some(record)
    }

    /// True unless all records pass.
    #[must_use]
    pub fn filters(&self) -> bool {
        !self.filter.is_empty()
    }

    /// Sentences on why records may be missing from the result.
    #[must_use]
    pub fn doubts(&self) -> Vec<String> {
        let mut doubts = self.filter.doubts(self.tested);
        if self.tally.undecoded > 0 {
            let reason = self.problem.as_ref().map(|problem| format!(" (the last: {problem})"));
            let records = counted(self.tally.undecoded, "record");
            doubts.push(format!("{records} could not be decoded{}.", reason.unwrap_or_default()));
        }
        doubts
    }
}
