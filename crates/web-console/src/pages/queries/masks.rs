//! Keeps masked fields off the Queries pages.

use ottla_cluster_view::records::HIDDEN_REASON;
use ottla_cluster_view::services::sql::{self, Catalog};
use ottla_cluster_view::services::{Service, ServiceError};
use ottla_cluster_view_sql::masked_causes::MaskedCauses;
use ottla_cluster_view_sql::masked_topics;

use super::editor;
use crate::error::PageError;
use crate::request_context::RequestContext;

/// Rejects the submitted script if it would expose a masked topic. Returns the filter for its results.
pub(super) async fn check_script(
    context: &RequestContext,
    service: &Service,
) -> Result<MaskedCauses, PageError> {
    let masks = &context.config().masks;
    if masks.is_empty() {
        return Ok(MaskedCauses::default());
    }
    let catalog = sql::catalog(service).await?;
    let Some(topic) = masked_topics::find(&editor::script(context), masks, &catalog) else {
        return Ok(MaskedCauses::new(masks, &catalog));
    };
    let message = format!(
        "Nothing was run: ottla.console.masks hides fields of {topic}, which SQL would show."
    );
    Err(PageError::forbidden(message)
        .hint("Search the topic on its Messages tab, or run the statement with ottla sql."))
}

/// Fetches the catalog, without the error messages of the queries that read masked topics.
pub(super) async fn catalog(
    context: &RequestContext,
    service: &Service,
) -> Result<Catalog, ServiceError> {
    let masks = &context.config().masks;
    let mut catalog = sql::catalog(service).await?;
    let mut reasons = Vec::new();
    for query in &mut catalog.queries {
        query.hide_causes(masks);
        if masks.covers_any(&query.topics()) {
            reasons.extend(query.errors.iter_mut().map(|(_, message)| message));
        }
    }
    for view in catalog.views.iter_mut().filter_map(|view| view.materialization.as_mut()) {
        if masks.covers_any(&view.source_topics) {
            reasons.extend(&mut view.cause);
        }
    }
    for reason in reasons {
        HIDDEN_REASON.clone_into(reason);
    }
    Ok(catalog)
}
