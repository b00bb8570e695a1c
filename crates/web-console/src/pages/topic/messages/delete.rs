//! `/topics/NAME/delete`: deletes the records before an offset. The form submits the exact offsets
//! that the preview counted.

use maud::{Markup, html};
use ottla_client::TopicPartition;
use ottla_client::admin::AclOperation;
use ottla_cluster_view::format::{count, pluralize};
use ottla_cluster_view::records::Cursor;
use ottla_cluster_view::text::shell_quote;
use serde_json::json;

use super::query::source;
use super::{list, subpage_url};
use crate::error::PageError;
use crate::pages::topic::Topic;
use crate::request_context::{PageResult, RequestContext};

pub(super) const DELETE: &str = "delete";

pub(super) async fn show(context: &RequestContext, topic: &Topic) -> PageResult {
    context.check_writable()?;
    if !topic.authorized.may_allow(AclOperation::Delete) {
        return Err(PageError::forbidden(
            "Deleting records requires the Delete permission on the topic.",
        ));
    }
    let preview = preview(context, topic).await;
    topic.page(
        context,
        html! {
            h2 { "Delete old records" }
            form action=(subpage_url(context, topic, DELETE)) {
                (context.select("Partition", "partition", &list::partitions(topic, "All")))
                (context.field("Before offset", "before", ""))
                button { "Preview" }
                span.soft { "Leave the offset empty to delete all current records." }
            }
            @match preview { Ok(preview) => (preview), Err(refusal) => (refusal) }
        },
    )
}

pub(super) async fn submit(context: &RequestContext, topic: &Topic) -> PageResult {
    context.check_confirmation(&topic.name)?;
    let offsets =
        Cursor::parse(context.text("offsets")).map(|offsets| offsets.0).unwrap_or_default();
    let is_known = |partition: &i32| {
        topic.metadata.partitions.iter().any(|known| known.partition == *partition)
    };
    if offsets.is_empty() || !offsets.keys().all(is_known) {
        return Err(PageError::invalid_input(
            "Nothing was deleted: the form names no partitions of this topic.",
        ));
    }
    let before: Vec<_> = offsets
        .iter()
        .map(|(partition, offset)| (TopicPartition::new(&*topic.name, *partition), *offset))
        .collect();
    let results = context.admin().delete_records(&before).await?;
    let done = results.iter().filter(|(_, response)| response.is_ok()).count();
    if let Some(error) = results.into_iter().find_map(|(_, response)| response.err()) {
        let hint = format!(
            "Records were deleted in {} of {}.",
            count(done),
            pluralize(before.len(), "partition")
        );
        return Err(PageError::from(error).hint(hint));
    }
    let result = match &before[..] {
        [(only, offset)] => format!(
            "Deleted the records before offset {} of partition {}.",
            count(*offset),
            only.partition
        ),
        _ => format!("Deleted the old records of {}.", pluralize(done, "partition")),
    };
    let name = &*topic.name;
    let partitions = offsets
        .iter()
        .map(|(id, offset)| json!({"topic": name, "partition": id, "offset": offset}));
    let file = json!({"version": 1, "partitions": partitions.collect::<Vec<_>>()}).to_string();
    let command = context.command("delete-records", &["--offset-json-file", "/dev/stdin"]);
    context.redirect_with_notice(
        &context.urls().topic(&topic.name),
        result,
        Some(format!("echo {} | {command}", shell_quote(&file))),
    )
}

async fn preview(context: &RequestContext, topic: &Topic) -> Result<Markup, PageError> {
    let source = source(context, topic)?;
    let before = context.number::<i64>("before", "Before offset")?;
    let ranges = source.ranges().await;
    let unavailable = source.partitions().count() - ranges.len();
    let mut offsets = Cursor::default();
    let mut deleted = 0;
    let mut retained = 0;
    for (partition, range) in ranges {
        let offset = before.unwrap_or(range.end).clamp(range.start, range.end);
        deleted = deleted + offset - range.start;
        retained = retained + range.end - offset;
        offsets.0.extend((offset > range.start).then_some((partition, offset)));
    }
    let fields = html! {
        input type="hidden" name="offsets" value=(offsets.to_string());
        p.full {
            "This deletes up to " b { (pluralize(deleted, "record")) } " in " (pluralize(offsets.0.len(), "partition"))
            " and leaves " (count(retained)) ". Groups that have not read them never will. It cannot be undone."
        }
        (context.confirmation(&topic.name, "Delete the records"))
    };
    Ok(html! {
        @if unavailable > 0 { p.warn { "Skipped because the leader did not respond: " (pluralize(unavailable, "partition")) "." } }
        @if deleted == 0 { p.empty { "There are no such records." } }
        @else { div.action { (context.form(&context.current_url(), DELETE, fields)) } }
    })
}
