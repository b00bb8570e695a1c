//! `/topics/NAME/schema`: a topic's schema validation, and its subjects, each with its latest version.

use axum::http::StatusCode;
use futures_util::future::{try_join, try_join_all};
use maud::{Html, html};
use ottla_cluster_view::services::registry::{self, naming};
use ottla_cluster_view::services::{Service, ServiceKind};
use ottla_cluster_view::text::visible;

use super::{Topic, validation};
use crate::error::PageError;
use crate::pages::schemas;
use crate::parts::values::link;
use crate::request_context::{PageResult, RequestContext};

/// Maximum number of subjects shown in full, and of additional subjects listed by name.
const TEXTS_MAX: usize = 10;
const NAMES_MAX: usize = 200;

pub(super) async fn show(context: &RequestContext, topic: &Topic) -> PageResult {
    // The validation comes from the brokers, so it is shown even if the registry cannot be used.
    let (status, subjects) = match subjects(context, topic).await {
        Ok(subjects) => (StatusCode::OK, subjects),
        Err(error) if error.login.is_some() => return Err(error),
        Err(error) => (error.status, html! { (error) }),
    };
    let mut response =
        topic.page(context, html! { (validation::section(context, topic)) (subjects) })?;
    *response.status_mut() = status;
    Ok(response)
}

async fn subjects(context: &RequestContext, topic: &Topic) -> Result<Html, PageError> {
    let service = &context.service(ServiceKind::Registry).await?;
    let all = registry::subjects(service).await?;
    let subjects = naming::subjects_of(service, &topic.name, &all).await;
    let (shown, named) = subjects.split_at(subjects.len().min(TEXTS_MAX));
    let mut requests = Vec::new();
    for subject in shown {
        requests.push(latest(context, service, subject));
    }
    let parts = try_join_all(requests).await?;
    let new = context.urls().page(&["schemas"]).with("new", format!("{}-value", topic.name));
    Ok(html! {
        @if subjects.is_empty() {
            p.empty {
                "The registry has no subject for this topic. Producers register their own schemas"
                @if context.is_writable() { ", or you can " a href=(new) { "register one" } } "."
            }
        }
        @for part in parts { (part) }
        @for subject in named.iter().take(NAMES_MAX) { p { (link(&context.urls().subject(subject), subject)) } }
        @if named.len() > NAMES_MAX { p.soft { "The Schemas page lists " (named.len() - NAMES_MAX) " more." } }
    })
}

async fn latest(
    context: &RequestContext,
    service: &Service,
    subject: &str,
) -> Result<Html, PageError> {
    let (version, level) =
        try_join(registry::version(service, subject, None), registry::level(service, subject))
            .await?;
    Ok(html! {
        h2 { (link(&context.urls().subject(subject), subject)) }
        p.facts {
            span { (visible(&version.schema.kind)) } span { "version " b { (version.number) } }
            span { "id " (version.id) } span { "compatibility " (visible(&level.name)) }
        }
        (schemas::text(context, &version))
    })
}
