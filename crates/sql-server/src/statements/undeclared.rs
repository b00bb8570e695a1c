//! `DESCRIBE` for a topic without a declaration, and the hint for statements that need one.

use std::sync::Arc;

use ottla_sql::json::Json;
use ottla_sql::parser::syntax::{Query, Statement};

use super::Session;
use super::describe::description;
use crate::error::ApiError;
use crate::json::{object, text};
use crate::select::infer_sources;
use crate::select::notices::Notices;
use crate::server::Server;

/// Describes the topic with this name, if there is one.
pub(super) async fn describe(
    server: &Arc<Server>,
    session: &Session,
    name: &str,
) -> Result<Option<Json>, ApiError> {
    let Some(inferred) = infer_sources(server, session, &[name]).await?.pop() else {
        return Ok(None);
    };
    // Clients show the statement only in an extended description.
    let mut described = description(server, &inferred.source, true, &[]).await?;
    if let Json::Object(members) = &mut described
        && let Some((_, statement)) = members.iter_mut().find(|(name, _)| name == "statement")
    {
        *statement = text(inferred.declaration());
    }
    Ok(Some(object([
        ("@type", text("sourceDescription")),
        ("sourceDescription", described),
        ("warnings", Notices::for_inferred(&[inferred]).to_json()),
    ])))
}

/// Returns the names that the statements' persistent queries read.
pub(super) fn persistent_inputs<'s>(
    statements: impl IntoIterator<Item = &'s Statement>,
) -> Vec<String> {
    let queries = statements.into_iter().filter_map(Statement::query);
    queries.flat_map(Query::sources).map(str::to_owned).collect()
}

/// Adds a topic's declaration to the error, if the error is that one of `inputs` is only a topic.
pub(super) async fn with_declaration_hint(
    server: &Server,
    session: &Session,
    inputs: &[String],
    mut error: ApiError,
) -> ApiError {
    let is_missing = |name: &&String| {
        let before = error.message.split_once(&format!("{name} does not exist."));
        before.is_some_and(|(before, _)| before.is_empty() || before.ends_with([' ', '\n']))
    };
    let Some(name) = inputs.iter().find(is_missing) else { return error };
    // If the topic cannot be sampled, the original error is still correct.
    for inferred in infer_sources(server, session, &[name]).await.unwrap_or_default() {
        error = error.with_hint(format!(
            "A persistent query cannot read topic '{}' without a declaration. Run this first:\n{}",
            inferred.source.format.topic,
            inferred.declaration()
        ));
    }
    error
}
