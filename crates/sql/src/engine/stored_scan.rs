//! Lets a query read a view's rows from its state, instead of the records of its topic.

use std::collections::BTreeMap;

use ottla_streams_core::{Error, ErrorKind, Result};

use super::{Engine, Materialization};
use crate::batch::{Batch, BatchBuilder};
use crate::executor::{Selection, StoredRow};
use crate::expression::TypedExpr;
use crate::rules::Language;
use crate::standard::{Node, NodeId, Operation, Plan, Scan};
use crate::types::Columns;

/// A view whose state a query can read.
#[derive(Clone)]
pub struct StoredView {
    pub name: String,
    /// The ID of the view's query.
    pub query: String,
    /// The name of the store that has the rows.
    pub store: String,
    pub selection: Selection,
}

/// A query's scans of one view.
pub(super) struct StoredScans {
    materialization: Materialization,
    /// The columns of each scan, and their values for a row of the view.
    scans: Vec<(Columns, Vec<TypedExpr>)>,
    pub view: StoredView,
    /// The line for `EXPLAIN`, unless all rows are read.
    pub explanation: Option<String>,
}

impl Engine {
    /// Returns the scans of the topics for which a view's state gives the same rows.
    pub(super) fn stored_scans(&self, plan: &Plan) -> BTreeMap<String, StoredScans> {
        let mut by_topic = BTreeMap::<_, Vec<_>>::new();
        for (id, node) in plan.nodes.iter().enumerate() {
            if let Operation::Scan(scan) = &node.operation {
                by_topic.entry(&scan.source.format.topic).or_default().push((id, node, scan));
            }
        }
        let stored = |(topic, scans): (&String, Vec<(NodeId, &Node, &Scan)>)| {
            let name = &scans[0].2.source.name;
            let source = self.catalog.sources.get(name).filter(|source| source.view.is_some())?;
            let query = source.query.clone()?;
            let materialization = self.running.get(&query)?.materialization.clone()?;
            let convert = |(_, node, scan): &(NodeId, &Node, &Scan)| {
                let is_stored = scan.source.name == *name && self.state_has_rows_of(scan);
                is_stored.then(|| (node.columns.clone(), self.stored_values(node, scan)))
            };
            let selection = match scans[..] {
                [(id, ..)] => self.select_rows(plan, id, source),
                _ => Selection::default(),
            };
            let explanation = selection.explain(source);
            let scans = scans.iter().map(convert).collect::<Option<_>>()?;
            let store = materialization.store.to_string();
            let view = StoredView { name: name.clone(), query, store, selection };
            Some((topic.clone(), StoredScans { materialization, scans, view, explanation }))
        };
        by_topic.into_iter().filter_map(stored).collect()
    }

    /// Returns the values of a scan's columns for a stored row, which has the declared types.
    pub(super) fn stored_values(&self, node: &Node, scan: &Scan) -> Vec<TypedExpr> {
        let planner = self.finite_planner(Language::Postgresql);
        let stored = self.catalog.sources[&scan.source.name].row_columns();
        let compiler = planner.compiler(&stored);
        let columns = scan.columns.iter().zip(&node.columns);
        columns.map(|(index, (_, kind))| compiler.retype_column(*index, kind, false)).collect()
    }
}

impl StoredScans {
    /// Returns a batch for each scan.
    pub fn batches(&self, rows: &[StoredRow]) -> Result<Vec<Batch>> {
        let mut batches: Vec<_> =
            self.scans.iter().map(|(columns, _)| BatchBuilder::new(columns)).collect();
        for StoredRow { key, values, time_ms } in rows {
            let Some(row) = self.materialization.row(key, None, values, *time_ms) else { continue };
            for (batch, (_, columns)) in batches.iter_mut().zip(&self.scans) {
                for column in columns {
                    let value = column.evaluate(&row);
                    batch.push(value.map_err(|cause| Error::new(ErrorKind::Streams, cause))?);
                }
                batch.end_row(1, *time_ms);
            }
        }
        Ok(batches.iter_mut().map(BatchBuilder::finish).collect())
    }
}
