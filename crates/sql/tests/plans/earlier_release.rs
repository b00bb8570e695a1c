//! Creates standard queries as the releases 0.3.0 and 0.4.0 have stored them.

use ottla_sql::engine::StatementPlan;
use ottla_sql::parser::syntax::{Parsed, Query};
use ottla_sql::{Engine, Error};

/// Returns the plan that the command topic has for a standard query.
///
/// The plan comes from a queries file of an earlier release. Only its syntax identifies a standard
/// query there, so a statement without such syntax is planned with an unused `WITH` query.
pub fn standard_plan(engine: &Engine, parsed: &Parsed) -> Result<StatementPlan, Error> {
    let mut text = format!("{};", parsed.text);
    if !parsed.statement.query().is_some_and(Query::has_standard_syntax) {
        text = text.replacen("SELECT", "WITH unused AS (SELECT 1) SELECT", 1);
    }
    let parsed = engine.parse(&text)?.remove(0);
    let mut engine = engine.clone();
    engine.select_version_by_topics(&parsed);
    let mut plan = engine.plan(&parsed).map_err(|failure| failure.error)?;
    let query = plan.query.as_mut().expect("a query");
    assert!(query.standard.is_some(), "{text}");
    query.application_id = None;
    Ok(plan)
}
