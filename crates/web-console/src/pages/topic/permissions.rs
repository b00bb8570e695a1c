//! `/topics/NAME/permissions`: the user's authorized operations, and the ACLs that match the topic
//! by name, prefix or `*`.

use maud::{Html, html};
use ottla_client::admin::{AclFilter, AclOperation, ResourceType};
use ottla_cluster_view::authorized_operations::AuthorizedOperations;
use ottla_cluster_view::permissions::{matching_filter, operation_name};

use super::Topic;
use crate::error::PageError;
use crate::pages::security::{access_check, acls};
use crate::parts::layout::deferred_fragment;
use crate::request_context::{PageResult, RequestContext};

pub(super) async fn show(context: &RequestContext, topic: &Topic) -> PageResult {
    let authorized = AuthorizedOperations::for_cluster(context.admin()).await?;
    let entries = if authorized.may_allow(AclOperation::Describe) {
        entries(context, &topic.name, authorized).await?
    } else {
        html! { p.soft { "The ACLs need Describe on the cluster." } }
    };
    let operations = ResourceType::Topic.operations().iter().copied();
    let own: Vec<String> =
        operations.filter(|item| topic.authorized.allows(*item)).map(operation_name).collect();
    topic.page(
        context,
        html! {
            @if !own.is_empty() { p { "You may: " (own.join(", ")) "." } }
            (entries)
        },
    )
}

pub(super) async fn submit(context: &RequestContext, topic: &Topic) -> PageResult {
    acls::submit(context, Some(&topic.name)).await
}

async fn entries(
    context: &RequestContext,
    name: &str,
    authorized: AuthorizedOperations,
) -> Result<Html, PageError> {
    let applying = matching_filter(ResourceType::Topic, name);
    // A permission check can also be decided by a cluster ACL.
    let needed = if context.parameter("may").is_some() { AclFilter::ANY } else { applying.clone() };
    let Some(mut found) = acls::read(context, &needed).await? else {
        return Ok(html! {
            p.empty {
                "The brokers have no authorizer: any client can do anything with this topic. "
                a href=(context.urls().page(&["security"])) { "How to secure this cluster" }
            }
        });
    };
    let question = context.with_deadline(access_check::show(context, &found, Some(name))).await;
    found.retain(|acl| applying.matches(acl));
    Ok(html! {
        h2 { "ACLs" }
        (acls::show(context, found, Some(name), authorized))
        (deferred_fragment(context, "question", "the brokers' settings", question))
    })
}
