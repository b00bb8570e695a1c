//! Delivers query results to a client instead of a topic.

use std::sync::Arc;

use ottla_streams_core::error::Result;
use ottla_streams_core::functions::Nullable;

use super::flow::Projection;
use super::{StreamOrTable, TopologyBuilder, split_key};
use crate::datum::{Datum, Row};
use crate::plan::{PlannedQuery, evaluate_or_null};
use crate::row::{ResultRow, RowValue};

/// Callback that receives each row from a push query.
pub type RowReceiver = Arc<dyn Fn(ResultRow) + Send + Sync>;

impl TopologyBuilder<'_> {
    /// Builds the nodes for a query that passes its rows to `receiver`.
    pub fn deliver(&mut self, planned: &PlannedQuery, receiver: RowReceiver) -> Result<()> {
        self.environment.skips_unused_columns = planned.choices.skips_unused_columns;
        let columns = &planned.rows.columns;
        let values: Vec<_> =
            planned.values.iter().map(|value| self.with_error_reporting(value, columns)).collect();
        let key_indexes = planned.key_indexes.clone();
        let used = self.used_by(&planned.rows, &values);
        let (stream, is_table) = match self.build_relation(&planned.rows, &used)? {
            StreamOrTable::Stream(mut flow) => {
                let values = values.clone();
                flow.steps.trim_unused_columns();
                flow.steps.projection =
                    Some(Projection { values, groups: None, can_be_null: false });
                (flow.stream()?, false)
            }
            StreamOrTable::Table(table) => (table.to_stream(None)?, true),
        };
        let deliver = Arc::new(move |key: Nullable<'_>, value: Nullable<'_>| {
            match RowValue::columns(value) {
                Some(row) => receiver(ResultRow {
                    columns: if is_table {
                        values.iter().map(|value| evaluate_or_null(value, row)).collect()
                    } else {
                        row.to_vec()
                    },
                    is_tombstone: false,
                }),
                None if is_table => {
                    let (key, window) = split_key(key);
                    let ends = window.map(|window| [window.start, window.end].map(Datum::Bigint));
                    let key: Row = key.iter().cloned().chain(ends.into_iter().flatten()).collect();
                    let column = |index: &Option<usize>| {
                        index.and_then(|index| key.get(index).cloned()).unwrap_or_default()
                    };
                    let columns = key_indexes.iter().map(column).collect();
                    receiver(ResultRow { columns, is_tombstone: true });
                }
                None => {}
            }
            Ok(())
        });
        stream.for_each(deliver, None)
    }
}
