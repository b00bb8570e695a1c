//! Co-partitioning checks. A join requires partitions with the same number to hold the same keys.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_streams_core::ErrorKind;
use ottla_streams_core::topology::{PartitionCounts, TaskPlan};

use super::{Engine, PersistentQuery};
use crate::error::{Error, Result, refuse};
use crate::plan::JoinInputs;

impl Engine {
    /// Returns the source topics for any of a query's joins whose sides are not co-partitioned.
    /// Only version 1 plans have such joins. The query misses matches if one of these topics has
    /// more than one partition.
    pub fn mispartitioned_topics(&self, id: &str) -> &[String] {
        self.layouts.get(id).map_or(&[], |layout| &layout.mispartitioned_topics)
    }

    /// Returns the inputs of the query's joins that depend on a producer's partitioner.
    pub fn join_inputs(&self, id: &str) -> &[JoinInputs] {
        self.layouts.get(id).map_or(&[], |layout| &layout.join_inputs)
    }

    /// Rejects a query that joins topics with different partition counts.
    ///
    /// This check is separate from [`execute`](Self::execute), because an accepted statement must
    /// stay valid when partitions are added to a topic.
    pub fn check_partitions(&self, query: &PersistentQuery) -> Result<()> {
        let to_error = |error: ottla_streams_core::Error| Error::new(error.message().to_owned());
        let counts: PartitionCounts = self
            .topics
            .iter()
            .map(|(name, size)| (Arc::from(&name[..]), size.partitions))
            .collect();
        let topics = query.topology.topics(&query.config).map_err(to_error)?;
        let Err(error) = TaskPlan::new(&topics, &counts) else { return Ok(()) };
        if error.kind() != ErrorKind::Topology {
            return Ok(());
        }
        let reads = self.running.get(&query.id).map_or(&[][..], |running| &running.reads);
        let mismatch = |group: &BTreeSet<Arc<str>>| {
            let mut joined = reads.iter().filter_map(|name| {
                let topic = &self.catalog.sources.get(name)?.format.topic;
                let size = self.topics.get(topic).filter(|_| group.contains(&topic[..]))?;
                Some((name, size.partitions))
            });
            let first = joined.next()?;
            Some((first, joined.find(|(_, partitions)| *partitions != first.1)?))
        };
        let mut groups = topics.iter().flat_map(|topics| &topics.copartitioned);
        let Some(((first, first_count), (second, second_count))) = groups.find_map(mismatch) else {
            return Err(to_error(error));
        };
        refuse!(
            "Can't join `{first}` with `{second}` since the number of partitions don't match. `{first}` partitions = {first_count}; \
             `{second}` partitions = {second_count}. Please repartition either one so that the number of partitions match."
        )
    }
}
