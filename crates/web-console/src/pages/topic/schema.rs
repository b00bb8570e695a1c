//! `/topics/NAME/schema`: the subjects of a topic, each with its latest version.

use futures_util::future::{try_join, try_join_all};
use maud::{Markup, html};
use ottla_cluster_view::services::registry::{self, naming};
use ottla_cluster_view::services::{Service, ServiceKind};
use ottla_cluster_view::text::visible;

use super::Topic;
use crate::pages::schemas;
use crate::parts::values::link;
use crate::refusal::Refusal;
use crate::visit::{Answer, Visit};

/// Maximum number of subjects shown in full, and of additional subjects listed by name.
const TEXTS_MAX: usize = 10;
const NAMES_MAX: usize = 200;

pub(super) async fn show(visit: &Visit, topic: &Topic) -> Answer {
    let service = &visit.service(ServiceKind::Registry).await?;
    let all = registry::subjects(service).await?;
    let subjects = naming::subjects_of(service, &topic.name, &all).await;
    let (shown, named) = subjects.split_at(subjects.len().min(TEXTS_MAX));
    let mut asking = Vec::new();
    for subject in shown {
        asking.push(latest(visit, service, subject));
    }
    let parts = try_join_all(asking).await?;
    let new = visit.to().page(&["schemas"]).with("new", format!("{}-value", topic.name));
    topic.page(visit, html! {
        @if subjects.is_empty() {
            p.empty {
                "The registry has no subject for this topic. Producers register their own \
                 schemas, or you can "
                a href=(new) { "register one" } "."
            }
        }
        @for part in parts { (part) }
        @for subject in named.iter().take(NAMES_MAX) { p { (link(&visit.to().subject(subject), subject)) } }
        @if named.len() > NAMES_MAX { p.soft { "The Schemas page lists " (named.len() - NAMES_MAX) " more." } }
    })
}

async fn latest(visit: &Visit, service: &Service, subject: &str) -> Result<Markup, Refusal> {
    let (version, level) =
        try_join(registry::version(service, subject, None), registry::level(service, subject))
            .await?;
    Ok(html! {
        h2 { (link(&visit.to().subject(subject), subject)) }
        p.facts {
            span { (visible(&version.schema.kind)) } span { "version " b { (version.number) } }
            span { "id " (version.id) } span { "compatibility " (visible(&level.name)) }
        }
        (schemas::text(visit, &version))
    })
}
