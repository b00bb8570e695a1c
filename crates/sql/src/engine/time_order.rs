//! Predicts whether a query writes each partition of its stream in time order.
//!
//! Watermarks do not pass through topics, and a query's tasks can be at very different event times.
//! A partition that mixes their rows can therefore be out of order by more than any fixed delay.

use std::collections::BTreeSet;

use super::Engine;
use super::versions::is_stateless;
use crate::catalog::Source;
use crate::executor::WATERMARK_DELAY;
use crate::parser::syntax::{Query, SourceKind};
use crate::standard::plan::{Operation, Plan};

impl Engine {
    /// Returns a warning for each stream of a plan that other queries may write out of order.
    pub(super) fn disorder_warnings(&self, plan: &Plan) -> Vec<String> {
        let streams = plan.sources().filter(|source| self.may_be_disordered(source));
        let names: BTreeSet<_> = streams.map(|source| &source.name).collect();
        let warning = |name| {
            format!(
                "This query may drop rows of {name} as late, because another query can write that \
                 stream far out of time order, especially while it reads a backlog. Combine the \
                 queries in one statement with WITH, or set {WATERMARK_DELAY} to cover the \
                 disorder. DESCRIBE ... EXTENDED shows the number of late rows."
            )
        };
        names.into_iter().map(warning).collect()
    }

    /// Returns true if a ksqlDB query's output is as ordered as the records of outside producers.
    pub(super) fn is_ksqldb_ordered(&self, query: &Query, sink: &Source) -> bool {
        self.query_sources(query).iter().all(|source| {
            let has_one_writer = self.partition_count(source) == 1
                || is_stateless(query) && self.keeps_partitions(query, source, sink);
            has_one_writer && !self.may_be_disordered(source)
        })
    }

    /// Like [`is_ksqldb_ordered`](Self::is_ksqldb_ordered), for a standard query.
    pub(super) fn is_standard_ordered(
        &self,
        query: &Query,
        plan: &Plan,
        tasks: i32,
        sink: &Source,
    ) -> bool {
        let has_one_writer = tasks == 1 || !sink.has_key() && self.partition_count(sink) == tasks;
        let mut node = plan.result();
        loop {
            match &node.operation {
                Operation::Filter(_) | Operation::Project(_) | Operation::TableFunctions(_) => {}
                Operation::Lookup(..) if tasks == 1 => {}
                Operation::Scan(scan) => {
                    return (has_one_writer || self.keeps_partitions(query, &scan.source, sink))
                        && !self.may_be_disordered(&scan.source);
                }
                Operation::Aggregate(_) | Operation::FirstRow(..) | Operation::Over(_) => {
                    return has_one_writer;
                }
                _ => return false,
            }
            node = &plan.nodes[node.inputs[0]];
        }
    }

    /// Returns true if the keys of a stateless query lead each row to its original partition.
    fn keeps_partitions(&self, query: &Query, source: &Source, sink: &Source) -> bool {
        sink.has_key()
            && query.partition_by.is_none()
            && source.format.key.kind == sink.format.key.kind
            && self.partition_count(source) == self.partition_count(sink)
    }

    fn may_be_disordered(&self, source: &Source) -> bool {
        let mut writers = self.running.values().filter(|query| {
            let sink = self.catalog.sources.get(&query.writes);
            sink.is_some_and(|sink| {
                sink.kind == SourceKind::Stream && sink.format.topic == source.format.topic
            })
        });
        source.kind == SourceKind::Stream
            && writers.next().is_some_and(|first| !first.is_ordered || writers.next().is_some())
    }
}
