//! `/topics/NAME/delete`: deletes the records before an offset. The form submits the exact offsets
//! that the preview counted.

use maud::{Markup, html};
use ottla_client::TopicPartition;
use ottla_client::admin::AclOperation;
use ottla_cluster_view::figures::{count, counted};
use ottla_cluster_view::records::Cursor;
use ottla_cluster_view::text::shell_word;
use serde_json::json;

use super::query::source;
use super::{list, step};
use crate::pages::topic::Topic;
use crate::refusal::Refusal;
use crate::visit::{Answer, Visit};

pub(super) const DELETE: &str = "delete";

pub(super) async fn show(visit: &Visit, topic: &Topic) -> Answer {
    if !topic.rights.offers(AclOperation::Delete) {
        return Err(Refusal::forbidden(
            "Deleting records requires the Delete permission on the topic.",
        ));
    }
    let preview = preview(visit, topic).await;
    topic.page(
        visit,
        html! {
            h2 { "Delete old records" }
            form action=(step(visit, topic, DELETE)) {
                (visit.select("Partition", "partition", &list::partitions(topic, "All")))
                (visit.field("Before offset", "before", ""))
                button { "Preview" }
                span.soft { "Leave the offset empty to delete all current records." }
            }
            @match preview { Ok(preview) => (preview), Err(refusal) => (refusal) }
        },
    )
}

pub(super) async fn change(visit: &Visit, topic: &Topic) -> Answer {
    visit.confirmed(&topic.name)?;
    let offsets = Cursor::parse(visit.text("offsets")).map(|offsets| offsets.0).unwrap_or_default();
    let is_known = |partition: &i32| {
        topic.metadata.partitions.iter().any(|known| known.partition == *partition)
    };
    if offsets.is_empty() || !offsets.keys().all(is_known) {
        return Err(Refusal::mistake(
            "Nothing was deleted: the form names no partitions of this topic.",
        ));
    }
    let before: Vec<_> = offsets
        .iter()
        .map(|(partition, offset)| (TopicPartition::new(&*topic.name, *partition), *offset))
        .collect();
    let answers = visit.admin().delete_records(&before).await?;
    let done = answers.iter().filter(|(_, answer)| answer.is_ok()).count();
    if let Some(error) = answers.into_iter().find_map(|(_, answer)| answer.err()) {
        let hint = format!(
            "Records were deleted in {} of {}.",
            count(done),
            counted(before.len(), "partition")
        );
        return Err(Refusal::from(error).hint(hint));
    }
    let result = match &before[..] {
        [(only, offset)] => format!(
            "Deleted the records before offset {} of partition {}.",
            count(*offset),
            only.partition
        ),
        _ => format!("Deleted the old records of {}.", counted(done, "partition")),
    };
    let name = &*topic.name;
    let partitions = offsets
        .iter()
        .map(|(id, offset)| json!({"topic": name, "partition": id, "offset": offset}));
    let file = json!({"version": 1, "partitions": partitions.collect::<Vec<_>>()}).to_string();
    let command = visit.command("delete-records", &["--offset-json-file", "/dev/stdin"]);
    visit.done(
        &visit.to().topic(&topic.name),
        result,
        Some(format!("echo {} | {command}", shell_word(&file))),
    )
}

async fn preview(visit: &Visit, topic: &Topic) -> Result<Markup, Refusal> {
    let source = source(visit, topic)?;
    let before = visit.number::<i64>("before", "Before offset")?;
    let ranges = source.ranges().await;
    let silent = source.partitions().count() - ranges.len();
    let mut offsets = Cursor::default();
    let mut going = 0;
    let mut staying = 0;
    for (partition, range) in ranges {
        let offset = before.unwrap_or(range.end).clamp(range.start, range.end);
        going = going + offset - range.start;
        staying = staying + range.end - offset;
        offsets.0.extend((offset > range.start).then_some((partition, offset)));
    }
    let fields = html! {
        input type="hidden" name="offsets" value=(offsets.to_string());
        p.full {
            "This deletes up to " b { (counted(going, "record")) } " in " (counted(offsets.0.len(), "partition"))
            " and leaves " (count(staying)) ". Groups that have not read them never will. It cannot be undone."
        }
        (visit.confirmation(&topic.name, "Delete the records"))
    };
    Ok(html! {
        @if silent > 0 { p.warn { "Skipped because the leader did not respond: " (counted(silent, "partition")) "." } }
        @if going == 0 { p.empty { "There are no such records." } }
        @else { div.action { (visit.form(&visit.here(), DELETE, fields)) } }
    })
}
