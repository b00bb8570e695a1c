//! Rejects the views whose results cannot be maintained.

use super::clock::{CLOCK_HINT, clock_type};
use super::expressions::volatile_function;
use super::graph::{Graph, RelationId, Step};
use super::plan::{Plan, QueryForm};
use super::{error_at, unsupported};
use crate::catalog::Source;
use crate::error::{Error, Result};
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
            let (construct, hint) = match clock_type(name) {
                Some(_) => (format!("This use of {name}() in a view"), CLOCK_HINT),
                None => (format!("{name}() in a view"), VOLATILE_HINT),
            };
            return unsupported(relation.location, &construct, hint);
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

/// Returns the error for a join whose `GRACE PERIOD` exceeds the delay of one of its streams.
pub(super) fn unmet_grace(graph: &Graph<'_>, relations: &[RelationId]) -> Option<Error> {
    let check = |id: &RelationId| {
        let Step::Join(join) = &graph.relations[*id].step else { return None };
        let grace_ms = join.within?.grace?;
        graph.reachable_from(*id).into_iter().find_map(|input| {
            let Step::Scan(source, _) = &graph.relations[input].step else { return None };
            let delay_ms = source.watermark_delay_ms.filter(|delay_ms| *delay_ms < grace_ms)?;
            Some(Error::new(format!(
                "The GRACE PERIOD is {grace_ms} ms, but the WATERMARK of {} makes its rows late \
                 after {delay_ms} ms. Declare the stream with the longer delay, or remove the \
                 GRACE PERIOD.",
                source.name
            )))
        })
    };
    relations.iter().filter(|_| graph.form == QueryForm::Final).find_map(check)
}

impl Plan {
    /// Rejects a new query that would drop rows which it says to wait for. Stored views have run
    /// without this check.
    pub(crate) fn check_grace_periods(&self) -> Result<()> {
        self.unmet_grace.clone().map_or(Ok(()), Err)
    }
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
