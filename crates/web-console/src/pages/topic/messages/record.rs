//! `/topics/NAME/record`: one record in full, and its path through the topic's readers.
//! `/topics/NAME/expanded`: the part of it that the script shows under a row of the record list.

use axum::http::StatusCode;
use futures_util::future::join;
use maud::{Html, html};
use ottla_client::admin::{AclOperation, IsolationLevel};
use ottla_client::{ConsumerRecord, Error};
use ottla_cluster_view::format::{count, pluralize};
use ottla_cluster_view::records::{Content, Record, Search, Source, is_ambiguous_json};
use ottla_cluster_view_sql::Filter;

use super::contents::{Extent, contents};
use super::list::FORMATS;
use super::query::{selector, source, with_format};
use super::{produce, subpage_url};
use crate::error::PageError;
use crate::pages::topic::{Topic, flow};
use crate::parts::layout::deferred_fragment;
use crate::parts::values::exact_time;
use crate::request_context::{PageResult, RequestContext};

pub(super) async fn show(context: &RequestContext, topic: &Topic) -> PageResult {
    let (consumed, is_committed) = find(context, topic).await?;
    let record = decode(context, topic, &consumed).await?;
    let below_value = html! { (ambiguity_warning(&consumed, &record)) (formats(context, topic)) };
    let (path_section, contents) = join(
        context.with_deadline(flow::record_path(context, topic, &consumed)),
        contents(context, topic, &record, Extent::Full, below_value),
    )
    .await;
    topic.page(
        context,
        html! {
            h2 { "Partition " (record.partition) ", offset " (count(record.offset)) }
            (facts(context, topic, &record))
            @if !is_committed { (uncommitted_warning()) }
            (contents)
            h3 { "Record path" }
            (deferred_fragment(context, "way", "the record path", path_section.map(Ok)))
            (produce::repeat_form(context, topic, &record))
        },
    )
}

pub(super) async fn show_expanded(context: &RequestContext, topic: &Topic) -> PageResult {
    let (consumed, is_committed) = find(context, topic).await?;
    let record = decode(context, topic, &consumed).await?;
    let full = context.urls().record(&topic.name, record.partition, record.offset);
    let warning = ambiguity_warning(&consumed, &record);
    let contents = contents(context, topic, &record, Extent::Brief, warning).await;
    context.page(
        &topic.name,
        html! {
            div #expanded {
                p.facts {
                    span { "Partition " (record.partition) ", offset " (count(record.offset)) }
                    span { (pluralize(record.size(), "byte")) }
                    a href=(with_format(full, context.text("format"))) { "Open the record" }
                }
                @if !is_committed { (uncommitted_warning()) }
                (contents)
            }
        },
    )
}

async fn decode(
    context: &RequestContext,
    topic: &Topic,
    consumed: &ConsumerRecord,
) -> Result<Record, PageError> {
    let mut selector = selector(context, topic, Filter::default())?;
    Ok(selector.select(consumed).await?.expect("an empty filter matches every record"))
}

fn ambiguity_warning(consumed: &ConsumerRecord, record: &Record) -> Html {
    let is_parsed = matches!(record.value.content, Content::Json(_));
    html! {
        @if is_parsed && consumed.value.as_deref().is_some_and(is_ambiguous_json) {
            p.warn { "The stored JSON has duplicate names or unpaired surrogates, which only the text format shows." }
        }
    }
}

fn uncommitted_warning() -> Html {
    html! {
        p.warn { "This record is not committed: its transaction was aborted, or it is blocked by an \
             open transaction." }
    }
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

fn facts(context: &RequestContext, topic: &Topic, record: &Record) -> Html {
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
            span { a href=(from_here) { "Browse from this offset" } }
            @if context.may_change(topic.authorized, AclOperation::Delete) { span { a href=(deletion) { "Delete earlier records" } } }
        }
    }
}

fn formats(context: &RequestContext, topic: &Topic) -> Html {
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
