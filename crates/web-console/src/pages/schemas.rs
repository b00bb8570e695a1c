//! `/schemas`: the subjects in the schema registry.

mod registration;
mod subject;

use futures_util::{StreamExt as _, stream};
use maud::{Html, html};
use ottla_cluster_view::format::pluralize;
use ottla_cluster_view::services::registry::{self, Schema};
use ottla_cluster_view::services::{Service, ServiceKind};

pub(super) use self::subject::text;
use crate::error::PageError;
use crate::parts::table::{LIST, table};
use crate::parts::values::{link, or_dash};
use crate::request_context::{PageResult, RequestContext};

/// Query parameter that selects a subject.
const SUBJECT: &str = "subject";
/// Maximum number of concurrent requests to the registry.
const REQUESTS_MAX: usize = 8;

pub(super) async fn show(context: &RequestContext) -> PageResult {
    page(context, &context.service(ServiceKind::Registry).await?, html! {}).await
}

pub(super) async fn submit(context: &RequestContext) -> PageResult {
    let service = &context.service(ServiceKind::Registry).await?;
    match context.action() {
        registration::REGISTER => registration::register(context, service).await,
        subject::LEVEL => subject::set_level(context, service).await,
        subject::DELETE => subject::delete(context, service).await,
        _ => Err(PageError::unknown_action()),
    }
}

/// Renders the list or one subject, below the `result` of a compatibility check.
async fn page(context: &RequestContext, service: &Service, result: Html) -> PageResult {
    if let Some(subject) = context.parameter(SUBJECT) {
        return subject::show(context, service, subject, result).await;
    }
    let subjects = registry::subjects(service).await?;
    let list = list(context, service, &subjects).await;
    context.page("Schemas", html! {
        p.facts { span { (pluralize(subjects.len(), "subject")) } span { "registry at " (service.urls()) } }
        (result)
        div.bar {
            (context.filter_box("Filter subjects", &[]))
            (registration::form(context, "New subject", &Schema::default(), &[]))
        }
        (list)
    })
}

async fn list(context: &RequestContext, service: &Service, all: &[String]) -> Html {
    let subjects: Vec<_> = all.iter().filter(|subject| context.passes_filter(subject)).collect();
    let (shown, pager) = context.paged(&subjects);
    let mut requests = Vec::new();
    for subject in shown {
        requests.push(latest(service, subject));
    }
    let latest: Option<Vec<Option<[String; 3]>>> =
        context.with_deadline(stream::iter(requests).buffered(REQUESTS_MAX).collect()).await;
    let head =
        html! { th { "Subject" } th { "Type" } th.number { "Version" } th.number.wide { "Id" } };
    let rows = html! {
        @for (index, subject) in shown.iter().enumerate() {
            @let told = latest.as_ref().and_then(|all| all[index].as_ref());
            @let cell = |column: usize| or_dash(told.map(|cells| cells[column].clone()));
            tr {
                td.name { (link(&context.urls().subject(subject), subject)) }
                td { (cell(0)) } td.number { (cell(1)) } td.number.wide { (cell(2)) }
            }
        }
    };
    html! {
        div id=(LIST) data-late[latest.is_none()] {
            @if all.is_empty() {
                p.empty {
                    "No schemas yet. Producers register their own schemas"
                    @if context.is_writable() { ", or you can register one above" } "."
                }
            }
            @else if shown.is_empty() { p.empty { "No subject matches the filter." } }
            @else { (table("Subjects", head, rows)) (pager) }
        }
    }
}

/// Returns the type, version number and ID of a subject's latest version.
async fn latest(service: &Service, subject: &str) -> Option<[String; 3]> {
    let version = registry::version(service, subject, None).await.ok()?;
    Some([version.schema.kind, version.number.to_string(), version.id.to_string()])
}
