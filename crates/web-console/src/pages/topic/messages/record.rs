//! `/topics/NAME/record`: one record in full, and its path through the topic's readers.

use axum::http::StatusCode;
use futures_util::future::join;
use maud::{Markup, html};
use ottla_client::admin::{AclOperation, IsolationLevel};
use ottla_client::{ConsumerRecord, Error};
use ottla_cluster_view::format::{count, pluralize};
use ottla_cluster_view::records::{Content, Field, Filter, Payload, Record, Search, Source};
use ottla_cluster_view::text::{visible, visible_lines};

use super::list::FORMATS;
use super::query::{selector, source};
use super::{produce, subpage_url};
use crate::error::PageError;
use crate::pages::topic::{Topic, flow};
use crate::parts::layout::deferred_fragment;
use crate::parts::values::{exact_time, link};
use crate::request_context::{PageResult, RequestContext};

pub(super) async fn show(context: &RequestContext, topic: &Topic) -> PageResult {
    let (consumed, is_committed) = find(context, topic).await?;
    let mut selector = selector(context, topic, Filter::default())?;
    let record = selector.select(&consumed).await.expect("an empty filter matches every record");
    let path_section = context.with_deadline(flow::record_path(context, topic, &consumed));
    let parts = join(
        part(context, topic, Field::Value, &record.value),
        part(context, topic, Field::Key, &record.key),
    );
    let (path_section, (value, key)) = join(path_section, parts).await;
    topic.page(context, html! {
        h2 { "Partition " (record.partition) ", offset " (count(record.offset)) }
        (facts(context, topic, &record))
        @if !is_committed {
            p.warn { "This record is not committed: its transaction was aborted, or it is blocked by an \
                 open transaction." }
        }
        div.record {
            div { (value) (formats(context, topic)) }
            div { (key) (headers(&record)) }
        }
        h3 { "Record path" }
        (deferred_fragment(context, "way", "the record path", path_section.map(Ok)))
        (produce::repeat_form(context, topic, &record))
    })
}

/// Returns the record that the URL identifies, and whether `read_committed` consumers can see it.
pub(super) async fn find(
    context: &RequestContext,
    topic: &Topic,
) -> Result<(ConsumerRecord, bool), PageError> {
    let source = source(context, topic)?;
    let Some((partition, offset)) =
        source.partition.zip(context.number::<i64>("offset", "Offset")?)
    else {
        return Err(PageError::invalid_input("A record URL must have a partition and an offset."));
    };
    for isolation in [IsolationLevel::ReadCommitted, IsolationLevel::ReadUncommitted] {
        let source = Source { isolation, ..source.clone() };
        match Search::at(&source, offset).await {
            Ok(Some(record)) => return Ok((record, isolation == IsolationLevel::ReadCommitted)),
            Ok(None) => {}
            Err(Error::Unreadable { detail, .. }) => {
                let message = format!(
                    "The record at offset {} of partition {partition} cannot be shown: {detail}.",
                    count(offset)
                );
                let hint = "The console does not decompress records above 16 MiB. Read such a record with ottla console-consumer.";
                return Err(PageError::new(StatusCode::UNPROCESSABLE_ENTITY, message).hint(hint));
            }
            Err(error) => return Err(error.into()),
        }
    }
    let hint = "It was deleted or compacted, has not been written yet, or the offset belongs to a \
         transaction marker.";
    Err(PageError::not_found(format!(
        "Partition {partition} has no record at offset {}.",
        count(offset)
    ))
    .hint(hint))
}

fn facts(context: &RequestContext, topic: &Topic, record: &Record) -> Markup {
    let from_here = context
        .urls()
        .topic(&topic.name)
        .with("partition", record.partition)
        .with("from", record.offset);
    let deletion = subpage_url(context, topic, "delete")
        .with("partition", record.partition)
        .with("before", record.offset);
    html! {
        p.facts {
            span { (exact_time(record.timestamp_ms)) }
            span { (pluralize(record.size(), "byte")) }
            span { a href=(from_here) { "Read on from here" } }
            @if topic.authorized.may_allow(AclOperation::Delete) { span { a href=(deletion) { "Delete all before it" } } }
        }
    }
}

async fn part(context: &RequestContext, topic: &Topic, field: Field, part: &Payload) -> Markup {
    let schema = match part.schema {
        Some((_, id)) => schema(context, &field.subject(&topic.name), id).await,
        None => html! {},
    };
    html! {
        h3 { (if field == Field::Key { "Key" } else { "Value" }) " " span.soft { (part.format()) (schema) } }
        @if let Some(problem) = &part.error { p.warn { "Not decoded: " (visible(problem)) "." } }
        @match &part.content {
            Content::Null => {}
            Content::Hidden => { p.soft { "The topic has masks, and data that cannot be masked field by field is hidden \
                 entirely." } }
            // HTML drops a line feed that follows the tag.
            content => { pre { "\n" (visible_lines(&content.lines())) } }
        }
    }
}

/// Renders a schema's subject and version, preferring the topic's own subject.
async fn schema(context: &RequestContext, own_subject: &str, id: i32) -> Markup {
    let versions = match context.registry_for_records() {
        Some(registry) => {
            registry.get(&format!("/schemas/ids/{id}/versions")).await.unwrap_or_default()
        }
        None => serde_json::Value::Null,
    };
    let versions = versions.as_array().map_or(&[][..], Vec::as_slice);
    let found =
        versions.iter().find(|version| version["subject"] == own_subject).or(versions.first());
    let found = found.and_then(|found| found["subject"].as_str().zip(found["version"].as_i64()));
    html! {
        ", schema " (id)
        @if let Some((subject, version)) = found {
            ": " (link(&context.urls().subject(subject).with("version", version), subject)) ", version " (version)
        }
    }
}

fn formats(context: &RequestContext, topic: &Topic) -> Markup {
    html! {
        @if context.config().masks.for_topic(&topic.name).is_empty() {
            p.facts {
                span { "Show as" }
                @for (format, name) in FORMATS {
                    span {
                        @if context.text("format") == format { b { (name) } }
                        @else { a href=(context.current_url().with("format", format)) { (name) } }
                    }
                }
            }
        }
    }
}

fn headers(record: &Record) -> Markup {
    html! {
        h3 { "Headers" @if record.headers.is_empty() { " " span.soft { "none" } } }
        @if !record.headers.is_empty() {
            dl.mono {
                @for header in &record.headers {
                    dt { (visible(&header.name)) }
                    dd {
                        @if header.value == Content::Null { i.soft { "null" } }
                        @if matches!(header.value, Content::Bytes(_)) { i.soft { "hex" } " " }
                        (visible(&header.value.text()))
                    }
                }
            }
        }
    }
}
