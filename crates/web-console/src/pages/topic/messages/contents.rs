//! A record's key, value and headers, for its own page and for an expanded row.

use futures_util::future::join;
use maud::{Html, html};
use ottla_cluster_view::format::{bytes, pluralize};
use ottla_cluster_view::records::{Content, Field, Payload, Record};
use ottla_cluster_view::text::{prefix, visible, visible_lines};

use crate::pages::topic::Topic;
use crate::parts::values::link;
use crate::request_context::RequestContext;

/// Limits for an expanded row: the size of a key or value as text and as hex, the number of
/// headers, and the size of a header's name or value.
const BRIEF_BYTES_MAX: usize = 64_000;
const BRIEF_HEX_BYTES_MAX: usize = 16_000;
const BRIEF_HEADERS_MAX: usize = 100;
const BRIEF_HEADER_BYTES_MAX: usize = 1000;

/// A block of text ends with the first line feed after this many bytes.
const BLOCK_BYTES: usize = 100_000;

/// How much of a record is shown.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Extent {
    Full,
    /// A large record is truncated, because a list can have many expanded rows.
    Brief,
}

impl Extent {
    fn limit(self, brief_max: usize) -> usize {
        if self == Self::Brief { brief_max } else { usize::MAX }
    }

    /// Renders a heading. A record's page has a title above these headings, but a row does not.
    fn heading(self, text: Html) -> Html {
        html! { @if self == Self::Brief { h2 { (text) } } @else { h3 { (text) } } }
    }
}

pub(super) async fn contents(
    context: &RequestContext,
    topic: &Topic,
    record: &Record,
    extent: Extent,
    below_value: Html,
) -> Html {
    let (value, key) = join(
        payload(context, topic, Field::Value, &record.value, extent),
        payload(context, topic, Field::Key, &record.key, extent),
    )
    .await;
    html! { div.record { div { (value) (below_value) } div { (key) (headers(record, extent)) } } }
}

async fn payload(
    context: &RequestContext,
    topic: &Topic,
    field: Field,
    payload: &Payload,
    extent: Extent,
) -> Html {
    let schema = match payload.schema {
        Some((_, id)) => schema(context, &field.subject(&topic.name), id).await,
        None => html! {},
    };
    let name = if field == Field::Key { "Key" } else { "Value" };
    let (shown, cut_after_bytes) = start_of(&payload.content, extent);
    html! {
        (extent.heading(html! { (name) " " span.soft { (payload.format()) (schema) } }))
        @if let Some(problem) = &payload.error { p.warn { "Not decoded: " (visible(problem)) "." } }
        @match &payload.content {
            Content::Null => {}
            Content::Hidden => { p.soft { "The topic has masks, and data that cannot be masked field by field is hidden \
                 entirely." } }
            content => {
                // An expanded row scrolls, so it must be focusable. HTML drops a line feed that
                // follows the tag.
                pre data-syntax=[content.syntax()] tabindex=[(extent == Extent::Brief).then_some(0)] {
                    "\n" (in_blocks(&visible_lines(&shown)))
                }
            }
        }
        @if let Some(size) = cut_after_bytes {
            p.warn { "Only the first " (bytes(size as i64)) " are shown. Open the record to see the rest." }
        }
    }
}

/// Divides a long text into blocks that the browser lays out only when they come into view. A
/// single block of 100,000 lines takes seconds, and is laid out repeatedly while the page loads.
fn in_blocks(text: &str) -> Html {
    let mut block_bytes = 0;
    let mut blocks = text.split_inclusive(|character: char| {
        block_bytes += character.len_utf8();
        let ends_block = character == '\n' && block_bytes > BLOCK_BYTES;
        if ends_block {
            block_bytes = 0;
        }
        ends_block
    });
    html! {
        (blocks.next().unwrap_or_default())
        @for block in blocks { span.deferred { (block) } }
    }
}

/// Returns the text to show, and the limit in bytes if the content exceeds it.
fn start_of(content: &Content, extent: Extent) -> (String, Option<usize>) {
    if let Content::Bytes(raw) = content {
        let length = raw.len().min(extent.limit(BRIEF_HEX_BYTES_MAX));
        let text = Content::Bytes(raw.slice(..length)).lines().into_owned();
        return (text, (length < raw.len()).then_some(length));
    }
    let text = content.lines();
    let start = prefix(&text, extent.limit(BRIEF_BYTES_MAX));
    (start.to_owned(), (start.len() < text.len()).then_some(BRIEF_BYTES_MAX))
}

/// Renders a schema's subject and version, preferring the topic's own subject.
async fn schema(context: &RequestContext, own_subject: &str, id: i32) -> Html {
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

fn headers(record: &Record, extent: Extent) -> Html {
    let shown = record.headers.len().min(extent.limit(BRIEF_HEADERS_MAX));
    let truncated = |text: &str| {
        let start = prefix(text, extent.limit(BRIEF_HEADER_BYTES_MAX));
        html! { (visible(start)) @if start.len() < text.len() { "…" } }
    };
    html! {
        (extent.heading(html! { "Headers" @if record.headers.is_empty() { " " span.soft { "none" } } }))
        @if !record.headers.is_empty() {
            dl.mono {
                @for header in &record.headers[..shown] {
                    dt { (truncated(&header.name)) }
                    dd {
                        @if header.value == Content::Null { i.soft { "null" } }
                        @if matches!(header.value, Content::Bytes(_)) { i.soft { "hex" } " " }
                        (truncated(&header.value.text()))
                    }
                }
            }
        }
        @if shown < record.headers.len() {
            p.warn { "Open the record to see " (pluralize(record.headers.len() - shown, "more header")) "." }
        }
    }
}
