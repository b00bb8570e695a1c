//! `/topics/NAME/config`: configuring and deleting the topic.

use maud::html;
use ottla_client::admin::{AclOperation, ConfigResource, ConfigResourceKind, TopicRef};
use ottla_cluster_view::format::pluralize;
use ottla_cluster_view::topics::is_internal;

use super::{Topic, exists};
use crate::error::PageError;
use crate::parts::form::wait_until_visible;
use crate::parts::settings;
use crate::request_context::{PageResult, RequestContext};

const DELETE: &str = "delete";

pub(super) async fn show(context: &RequestContext, topic: &Topic) -> PageResult {
    let is_editable = context.may_change(topic.authorized, AclOperation::AlterConfigs);
    let entries = settings::show(context, &resource(topic), is_editable).await;
    let deletion = html! {
        p.full {
            "This deletes the topic with "
            (topic.records.map_or_else(|| "all its records".to_owned(), |records| pluralize(records, "record")))
            ", and the offsets that groups have committed for it. It cannot be undone."
            @if is_internal(&topic.metadata) { " " b.bad { "A server keeps its state in this topic." } }
        }
        (context.confirmation(&topic.name, "Delete the topic"))
    };
    topic.page(context, html! {
        @match entries { Ok(entries) => (entries), Err(refusal) => (refusal) }
        div #deletion data-late[topic.summary.is_late] {
            @if topic.summary.controller.is_protected(&topic.name) {
                p.soft {
                    "The setting " code { "ottla.topic.protected" }
                    @if is_internal(&topic.metadata) { " or " code { "ottla.topic.services.protected" } }
                    " prevents the deletion of this topic."
                }
            } @else if !topic.summary.is_late && context.may_change(topic.authorized, AclOperation::Delete) {
                (context.collapsed_form("Delete", DELETE, deletion))
            }
        }
    })
}

pub(super) async fn submit(context: &RequestContext, topic: &Topic) -> PageResult {
    match context.action() {
        settings::SAVE => settings::save(context, resource(topic)).await,
        DELETE => delete(context, &topic.name).await,
        _ => Err(PageError::unknown_action()),
    }
}

async fn delete(context: &RequestContext, name: &str) -> PageResult {
    context.check_confirmation(name)?;
    for (_, deleted) in context.admin().delete_topics(&[TopicRef::Name(name.to_owned())]).await? {
        deleted?;
    }
    wait_until_visible(|| async { !exists(context, name).await }).await;
    let command = context.command("topics", &["--delete", "--topic", name]);
    context.redirect_with_notice(
        &context.urls().page(&["topics"]),
        format!("Deleted the topic {name}."),
        Some(command),
    )
}

fn resource(topic: &Topic) -> ConfigResource {
    ConfigResource { kind: ConfigResourceKind::Topic, name: topic.name.to_string() }
}
