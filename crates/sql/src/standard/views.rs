//! Rejects the views whose results cannot be maintained.

use super::expressions::volatile_function;
use super::graph::{Graph, RelationId, Step};
use super::plan::QueryForm;
use super::{error_at, unsupported};
use crate::catalog::Source;
use crate::error::Result;
use crate::parser::syntax::{Location, SourceKind, WindowKind};

const VOLATILE_HINT: &str = "Its value would change without a change to any row. Use it in a \
    SELECT from the view instead.";
const SESSION_HINT: &str = "Declare a WATERMARK among the stream's columns, and add EMIT FINAL.";

/// Checks the relations of a view or a subscription, whose kinds have been derived.
pub(super) fn check(graph: &Graph<'_>, relations: &[RelationId], location: Location) -> Result<()> {
    let is_final = graph.form == QueryForm::Final;
    let mut has_source = false;
    for relation in relations.iter().map(|id| &graph.relations[*id]) {
        let mut expressions = relation.step.expressions().into_iter().chain(&relation.filters);
        if let Some(name) = expressions.find_map(volatile_function) {
            return unsupported(relation.location, &format!("{name}() in a view"), VOLATILE_HINT);
        }
        match &relation.step {
            Step::Scan(source, _) => {
                has_source = true;
                if is_final {
                    check_watermark(source, relation.location)?;
                }
            }
            Step::Windows { windows, .. }
                if !is_final && matches!(windows.kind, WindowKind::Session(_)) =>
            {
                return unsupported(relation.location, "SESSION without EMIT FINAL", SESSION_HINT);
            }
            _ => {}
        }
    }
    if !has_source {
        let message = "The query reads no stream, table or topic. Use SELECT or CREATE VIEW.";
        return Err(error_at(location, message));
    }
    let result = relations.last().map(|id| graph.relations[*id].kind);
    if is_final && result == Some(SourceKind::Table) {
        let hint = "Group or rank by window_start and window_end, or remove EMIT FINAL.";
        return unsupported(location, "EMIT FINAL for a result whose rows can change", hint);
    }
    Ok(())
}

fn check_watermark(source: &Source, location: Location) -> Result<()> {
    if source.kind == SourceKind::Table || source.watermark_delay_ms.is_some() {
        return Ok(());
    }
    let name = &source.name;
    let message = if source.query.is_some() {
        format!(
            "EMIT FINAL cannot read {name}, because watermarks do not pass through topics. Read \
             the streams behind it, directly or through CREATE VIEW, or remove EMIT FINAL."
        )
    } else {
        format!(
            "EMIT FINAL needs to know how late the rows of {name} may be. Declare the stream with \
             WATERMARK FOR t AS t - INTERVAL '5' MINUTE among its columns, or remove EMIT FINAL."
        )
    };
    Err(error_at(location, message))
}
