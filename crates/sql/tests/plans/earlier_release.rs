//! Creates standard queries as the releases 0.3.0 and 0.4.0 have stored them.

use ottla_sql::engine::{StatementPlan, TopicSize};
use ottla_sql::parser::syntax::Parsed;
use ottla_sql::{Engine, Error};

/// Returns the plan that the command topic has for a standard query.
///
/// The plan comes from a queries file whose query has left a topic. If the query has state, that
/// topic's name must have the hash of its plan, which the error for another hash shows.
pub fn standard_plan(engine: &Engine, parsed: &Parsed) -> Result<StatementPlan, Error> {
    let query = engine.provisional_plan(parsed).query.expect("a query");
    let sources = query.reads.iter().filter_map(|name| engine.catalog.sources.get(name));
    let sizes = sources.filter_map(|source| engine.topics.get(&source.format.topic));
    let partitions = sizes.map(|size| size.partitions).max().unwrap_or(1);
    let plan_with = |application: &str| {
        let mut engine = engine.clone();
        let size = TopicSize { partitions, replicas: 1 };
        engine.topics.insert(format!("{application}-State-changelog"), size);
        engine.set_headless(None);
        engine.plan(parsed).map_err(|failure| failure.error)
    };
    let mut plan =
        plan_with(&format!("{}_plan_0", engine.application_id(&query.id))).or_else(|error| {
            match error.message.split_once("its current plan start with ") {
                Some((_, application)) => plan_with(application),
                None => Err(error),
            }
        })?;
    let query = plan.query.as_mut().expect("a query");
    assert!(query.standard.is_some(), "{}", parsed.text);
    query.application_id = None;
    Ok(plan)
}
