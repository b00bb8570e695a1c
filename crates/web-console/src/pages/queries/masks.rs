//! Keeps masked fields off the Queries pages.

use ottla_cluster_view::services::sql::{self, Catalog};
use ottla_cluster_view::services::{Service, ServiceError};
use ottla_cluster_view_sql::masked_topics;

use super::editor;
use crate::error::PageError;
use crate::request_context::RequestContext;

pub(super) const HIDDEN_REASON: &str = "The reason is hidden because it may quote masked fields.";

/// Rejects the submitted script if it would expose a masked topic.
pub(super) async fn check_script(
    context: &RequestContext,
    service: &Service,
) -> Result<(), PageError> {
    let masks = &context.config().masks;
    if masks.is_empty() {
        return Ok(());
    }
    let catalog = sql::catalog(service).await?;
    let Some(topic) = masked_topics::find(&editor::script(context), masks, &catalog) else {
        return Ok(());
    };
    let message = format!(
        "Nothing was run: ottla.console.masks hides fields of {topic}, which SQL would show."
    );
    Err(PageError::forbidden(message)
        .hint("Search the topic on its Messages tab, or run the statement with ottla sql."))
}

/// Returns whether any of the topics has masks.
pub(super) fn is_any_masked(context: &RequestContext, topics: &[String]) -> bool {
    topics.iter().any(|topic| !context.config().masks.for_topic(topic).is_empty())
}

/// Fetches the catalog, without the error messages of the queries that read masked topics.
pub(super) async fn catalog(
    context: &RequestContext,
    service: &Service,
) -> Result<Catalog, ServiceError> {
    let mut catalog = sql::catalog(service).await?;
    let mut reasons = Vec::new();
    let mut views: Vec<_> = catalog.views.iter_mut().collect();
    for query in &mut catalog.queries {
        if is_any_masked(context, &query.topics()) {
            reasons.extend(&mut query.cause);
            reasons.extend(query.errors.iter_mut().map(|(_, message)| message));
        }
        views.extend(&mut query.view);
    }
    for view in views.into_iter().filter_map(|view| view.materialization.as_mut()) {
        if is_any_masked(context, &view.source_topics) {
            reasons.extend(&mut view.cause);
        }
    }
    for reason in reasons {
        HIDDEN_REASON.clone_into(reason);
    }
    Ok(catalog)
}
