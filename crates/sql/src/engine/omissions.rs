//! Warns about a continuous query whose result can lack rows that a one-time query would return.
//!
//! The warning is derived from a new plan and is not stored, so it has no effect on the query.

use std::collections::BTreeSet;

use super::Engine;
use crate::parser::syntax::Query;
use crate::plan::{REPARTITION_SOURCES, Relation};

/// The ways in which a query can omit rows.
struct Omissions {
    assumes_partitioner: bool,
    reads_table_as_of_time: bool,
}

impl Engine {
    /// Returns the warning for a push query, if it can omit rows.
    pub fn push_omissions(&self, query: &Query) -> Option<String> {
        let planned = self.planner().plan_for_client(query).ok()?;
        let mut omissions = self.ksqldb_omissions(query, &planned.rows);
        // A push query joins topics with different partition counts in one task.
        let joined = self.directly_joined(query, &planned.rows);
        omissions.assumes_partitioner &= joined.len() == 1;
        omissions.warning()
    }

    /// Returns the warning for the running query with this ID and text, if it can omit rows.
    pub fn persistent_omissions(&self, id: &str, query: &Query) -> Option<String> {
        let planned = self.planner().plan_for_client(query).ok()?;
        let mut omissions = self.ksqldb_omissions(query, &planned.rows);
        omissions.assumes_partitioner &= !self.join_inputs(id).is_empty();
        omissions.warning()
    }

    fn ksqldb_omissions(&self, query: &Query, rows: &Relation) -> Omissions {
        Omissions {
            assumes_partitioner: self.directly_joined(query, rows).iter().any(|count| *count > 1),
            reads_table_as_of_time: rows.looks_up_table(),
        }
    }

    /// Returns the partition counts of the topics that are joined as their producers partitioned
    /// them.
    fn directly_joined(&self, query: &Query, rows: &Relation) -> BTreeSet<i32> {
        let topics = rows.directly_joined_topics();
        let sources = self.query_sources(query);
        let joined = sources.iter().filter(|source| topics.contains(&&source.format.topic[..]));
        joined.map(|source| self.partition_count(source)).collect()
    }
}

impl Omissions {
    fn warning(&self) -> Option<String> {
        let mut causes = Vec::new();
        if self.assumes_partitioner {
            causes.push(format!(
                "its join assumes that all producers use Java's default partitioner (otherwise, \
                 set {REPARTITION_SOURCES}=true)"
            ));
        }
        if self.reads_table_as_of_time {
            causes.push("a stream's row does not match table rows that arrive later".to_owned());
        }
        (!causes.is_empty()).then(|| {
            let causes = causes.join(", and ");
            format!("This query can omit rows: {causes}. A materialized view keeps all rows.")
        })
    }
}
