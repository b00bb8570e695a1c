//! `/topics/NAME/delete`: deletes the records before an offset. The form deletes only records that both
//! its fields select and its preview has counted.

use axum::response::{IntoResponse as _, Redirect};
use maud::{Html, html};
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
/// The prefix of the hidden fields with the selection that the preview is for.
const PREVIEWED_PREFIX: &str = "previewed-";

/// The records that the form selects.
#[derive(Clone, Copy)]
struct Selection {
    /// `None` selects all partitions.
    partition: Option<i32>,
    /// `None` selects all current records.
    before: Option<i64>,
}

impl Selection {
    fn read(context: &RequestContext, prefix: &str) -> Result<Self, PageError> {
        let partition = context.number(&format!("{prefix}partition"), "Partition")?;
        let before = context.number::<i64>(&format!("{prefix}before"), "Before offset")?;
        // To a broker, -1 means all records.
        if before.is_some_and(i64::is_negative) {
            return Err(PageError::invalid_input("Before offset: enter 0 or a greater offset."));
        }
        Ok(Self { partition, before })
    }

    fn includes(self, other: Self) -> bool {
        self.partition.is_none_or(|own| other.partition == Some(own))
            && self.before.is_none_or(|own| other.before.is_some_and(|other| other <= own))
    }
}

pub(super) async fn show(context: &RequestContext, topic: &Topic) -> PageResult {
    context.check_writable()?;
    if !topic.authorized.may_allow(AclOperation::Delete) {
        return Err(PageError::forbidden(
            "Deleting records requires the Delete permission on the topic.",
        ));
    }
    let preview = preview(context, topic).await;
    let fields = html! {
        (context.select("Partition", "partition", &list::partitions(topic, "All")))
        (context.field("Before offset", "before", ""))
        // Pressing Enter in a field triggers the first button.
        button name="preview" value="" { "Preview" }
        span.soft { "Leave the offset empty to delete all current records." }
        @match preview { Ok(preview) => (preview), Err(refusal) => div.full { (refusal) } }
    };
    let form = context.form(&subpage_url(context, topic, DELETE), DELETE, fields);
    topic.page(context, html! { h2 { "Delete old records" } div.action { (form) } })
}

pub(super) async fn submit(context: &RequestContext, topic: &Topic) -> PageResult {
    if context.parameter("preview").is_some() {
        let page = subpage_url(context, topic, DELETE)
            .with("partition", context.text("partition"))
            .with("before", context.text("before"));
        return Ok(Redirect::to(&page.to_string()).into_response());
    }
    context.check_confirmation(&topic.name)?;
    let selection = Selection::read(context, "")?;
    if !Selection::read(context, PREVIEWED_PREFIX)?.includes(selection) {
        return Err(PageError::stale("the selection has been extended beyond its preview"));
    }
    let mut offsets =
        Cursor::parse(context.text("offsets")).map(|offsets| offsets.0).unwrap_or_default();
    offsets.retain(|partition, offset| {
        *offset = selection.before.unwrap_or(i64::MAX).min(*offset);
        selection.partition.is_none_or(|selected| selected == *partition)
    });
    let is_known = |partition: &i32| {
        topic.metadata.partitions.iter().any(|known| known.partition == *partition)
    };
    if offsets.is_empty() || !offsets.keys().all(is_known) {
        return Err(PageError::invalid_input(
            "Nothing was deleted: the preview has no records in the selected partitions.",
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

async fn preview(context: &RequestContext, topic: &Topic) -> Result<Html, PageError> {
    let source = source(context, topic)?;
    let before = Selection::read(context, "")?.before;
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
        @for name in ["partition", "before"] {
            input type="hidden" name={ (PREVIEWED_PREFIX) (name) } value=(context.text(name));
        }
        p.full data-preview="partition before" {
            "This deletes up to " b { (pluralize(deleted, "record")) } " in " (pluralize(offsets.0.len(), "partition"))
            " and leaves " (count(retained)) "."
        }
        p.full { "Groups that have not read the deleted records never will. It cannot be undone." }
        (context.confirmation(&topic.name, "Delete the records"))
    };
    Ok(html! {
        @if unavailable > 0 { p.warn.full { "Skipped because the leader did not respond: " (pluralize(unavailable, "partition")) "." } }
        @if deleted == 0 { p.empty.full data-preview="partition before" { "There are no such records." } }
        @else { (fields) }
    })
}
