//! Warns about a watermark over another query's output.
//!
//! Watermarks do not pass through topics, and a query's tasks can be at very different event times.
//! Whether the output is still in order also depends on the data, such as the partitioner of the
//! original producer, so every such pair of queries gets a warning.

use std::collections::BTreeSet;

use super::{Engine, RunningQuery};
use crate::catalog::Source;
use crate::parser::syntax::SourceKind;

impl Engine {
    /// Returns the warnings for the user who has started a query, as a reader and as a writer.
    pub fn query_warnings(&self, id: &str) -> BTreeSet<String> {
        let mut warnings = BTreeSet::new();
        let Some(started) = self.running.get(id) else { return warnings };
        for (reader_id, reader) in self.running.iter().filter(|(_, query)| query.uses_watermark) {
            let sources = reader.reads.iter().filter_map(|name| self.catalog.sources.get(name));
            for stream in sources.filter(|source| source.kind == SourceKind::Stream) {
                if self.writes_to(started, stream) || reader_id == id && self.is_result(stream) {
                    warnings.insert(format!(
                        "Query {reader_id} may drop rows of {} as late, because a query can write \
                         that stream far out of time order, especially while it reads a backlog. \
                         Combine the queries in one view, or increase the watermark's delay \
                         to cover the disorder. DESCRIBE {} EXTENDED shows the number of late rows.",
                        stream.name, reader.writes
                    ));
                }
            }
        }
        warnings
    }

    fn is_result(&self, stream: &Source) -> bool {
        stream.query.is_some() || self.running.values().any(|query| self.writes_to(query, stream))
    }

    fn writes_to(&self, query: &RunningQuery, stream: &Source) -> bool {
        let sink = self.catalog.sources.get(&query.writes);
        // The query of a source table only fills its store.
        sink.is_some_and(|sink| !sink.is_read_only && sink.format.topic == stream.format.topic)
    }
}
