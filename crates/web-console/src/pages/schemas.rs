//! `/schemas`: the subjects in the schema registry.
//!
//! # Layout
//! - `subject`: one subject's versions, diffs, compatibility level and deletion
//! - `registration`: checks and registers a schema

mod registration;
mod subject;

use futures_util::{StreamExt as _, stream};
use maud::{Markup, html};
use ottla_cluster_view::figures::counted;
use ottla_cluster_view::services::registry::{self, Schema};
use ottla_cluster_view::services::{Service, ServiceKind};

pub(super) use self::subject::text;
use crate::parts::table::{LIST, table};
use crate::parts::values::{link, or_dash};
use crate::refusal::Refusal;
use crate::visit::{Answer, Visit};

/// Query parameter that selects a subject.
const SUBJECT: &str = "subject";
/// Maximum number of concurrent requests to the registry.
const REQUESTS_MAX: usize = 8;

pub(super) async fn show(visit: &Visit) -> Answer {
    page(visit, &visit.service(ServiceKind::Registry).await?, html! {}).await
}

pub(super) async fn change(visit: &Visit) -> Answer {
    let service = &visit.service(ServiceKind::Registry).await?;
    match visit.action() {
        registration::REGISTER => registration::register(visit, service).await,
        subject::LEVEL => subject::set_level(visit, service).await,
        subject::DELETE => subject::delete(visit, service).await,
        _ => Err(Refusal::no_action()),
    }
}

/// Renders the list or one subject, below the `result` of a compatibility check.
async fn page(visit: &Visit, service: &Service, result: Markup) -> Answer {
    if let Some(subject) = visit.given(SUBJECT) {
        return subject::show(visit, service, subject, result).await;
    }
    let subjects = registry::subjects(service).await?;
    let list = list(visit, service, &subjects).await;
    visit.page("Schemas", html! {
        p.facts { span { (counted(subjects.len(), "subject")) } span { "registry at " (service.urls()) } }
        (result)
        div.bar {
            (visit.filter_box("Filter subjects", &[]))
            (registration::form(visit, "New subject", &Schema::default()))
        }
        (list)
    })
}

async fn list(visit: &Visit, service: &Service, all: &[String]) -> Markup {
    let subjects: Vec<_> = all.iter().filter(|subject| visit.passes_filter(subject)).collect();
    let (shown, pager) = visit.paged(&subjects);
    let mut asking = Vec::new();
    for subject in shown {
        asking.push(latest(service, subject));
    }
    let latest: Option<Vec<Option<[String; 3]>>> =
        visit.in_time(stream::iter(asking).buffered(REQUESTS_MAX).collect()).await;
    let head =
        html! { th { "Subject" } th { "Type" } th.number { "Version" } th.number.wide { "Id" } };
    let rows = html! {
        @for (index, subject) in shown.iter().enumerate() {
            @let told = latest.as_ref().and_then(|all| all[index].as_ref());
            @let cell = |column: usize| or_dash(told.map(|cells| cells[column].clone()));
            tr {
                td.name { (link(&visit.to().subject(subject), subject)) }
                td { (cell(0)) } td.number { (cell(1)) } td.number.wide { (cell(2)) }
            }
        }
    };
    html! {
        div id=(LIST) data-late[latest.is_none()] {
            @if all.is_empty() { p.empty { "No schemas yet. Producers register their own schemas, or you can register one above." } }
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
