//! `/topics/NAME/permissions`: the user's authorized operations, and the ACLs that match the topic
//! by name, prefix or `*`.

use maud::{Markup, html};
use ottla_client::admin::{AclFilter, AclOperation, ResourceType};
use ottla_cluster_view::permissions::{applying_to, title};
use ottla_cluster_view::rights::Rights;

use super::Topic;
use crate::pages::security::{acls, question};
use crate::parts::layout::later;
use crate::refusal::Refusal;
use crate::visit::{Answer, Visit};

pub(super) async fn show(visit: &Visit, topic: &Topic) -> Answer {
    let rights = Rights::on_cluster(visit.admin()).await?;
    let entries = if rights.offers(AclOperation::Describe) {
        entries(visit, &topic.name, rights).await?
    } else {
        html! { p.soft { "The ACLs need Describe on the cluster." } }
    };
    let operations = ResourceType::Topic.operations().iter().copied();
    let own: Vec<String> = operations.filter(|one| topic.rights.grants(*one)).map(title).collect();
    topic.page(
        visit,
        html! {
            @if !own.is_empty() { p { "You may: " (own.join(", ")) "." } }
            (entries)
        },
    )
}

pub(super) async fn change(visit: &Visit, topic: &Topic) -> Answer {
    acls::change(visit, Some(&topic.name)).await
}

async fn entries(visit: &Visit, name: &str, rights: Rights) -> Result<Markup, Refusal> {
    let applying = applying_to(ResourceType::Topic, name);
    // A permission check can also be decided by a cluster ACL.
    let needed = if visit.given("may").is_some() { AclFilter::ANY } else { applying.clone() };
    let Some(mut found) = acls::read(visit, &needed).await? else {
        return Ok(html! {
            p.empty {
                "The brokers have no authorizer: any client can do anything with this topic. "
                a href=(visit.to().page(&["security"])) { "How to secure this cluster" }
            }
        });
    };
    let question = visit.in_time(question::show(visit, &found, Some(name))).await;
    found.retain(|acl| applying.matches(acl));
    Ok(html! {
        h2 { "ACLs" }
        (acls::show(visit, found, Some(name), rights))
        (later(visit, "question", "the brokers' settings", question))
    })
}
