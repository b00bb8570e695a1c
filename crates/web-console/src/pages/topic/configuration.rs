//! `/topics/NAME/config`: the topic's configuration, and its deletion.

use maud::html;
use ottla_client::admin::{AclOperation, ConfigResource, ConfigResourceKind, TopicRef};
use ottla_cluster_view::figures::counted;
use ottla_cluster_view::topics::is_internal;

use super::{Topic, exists};
use crate::parts::form::settle;
use crate::parts::settings;
use crate::refusal::Refusal;
use crate::visit::{Answer, Visit};

const DELETE: &str = "delete";

pub(super) async fn show(visit: &Visit, topic: &Topic) -> Answer {
    let is_editable = topic.rights.offers(AclOperation::AlterConfigs);
    let entries = settings::show(visit, &resource(topic), is_editable).await;
    let deletion = html! {
        p.full {
            "This deletes the topic with "
            (topic.records.map_or_else(|| "all its records".to_owned(), |records| counted(records, "record")))
            ", and the offsets that groups have committed for it. It cannot be undone."
            @if is_internal(&topic.metadata) { " " b.bad { "A server keeps its state in this topic." } }
        }
        (visit.confirmation(&topic.name, "Delete the topic"))
    };
    topic.page(visit, html! {
        @match entries { Ok(entries) => (entries), Err(refusal) => (refusal) }
        @if topic.rights.offers(AclOperation::Delete) { (visit.folded_form("Delete", DELETE, deletion)) }
    })
}

pub(super) async fn change(visit: &Visit, topic: &Topic) -> Answer {
    match visit.action() {
        settings::SAVE => settings::save(visit, resource(topic)).await,
        DELETE => delete(visit, &topic.name).await,
        _ => Err(Refusal::no_action()),
    }
}

async fn delete(visit: &Visit, name: &str) -> Answer {
    visit.confirmed(name)?;
    for (_, deleted) in visit.admin().delete_topics(&[TopicRef::Name(name.to_owned())]).await? {
        deleted?;
    }
    settle(|| async { !exists(visit, name).await }).await;
    // The tool takes a regular expression.
    let command = visit.command("topics", &["--delete", "--topic", &name.replace('.', r"\.")]);
    visit.done(&visit.to().page(&["topics"]), format!("Deleted the topic {name}."), Some(command))
}

fn resource(topic: &Topic) -> ConfigResource {
    ConfigResource { kind: ConfigResourceKind::Topic, name: topic.name.to_string() }
}
