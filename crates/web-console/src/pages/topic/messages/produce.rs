//! Produces records from the form, or a copy of an existing record.

use std::time::Duration;

use bytes::Bytes;
use maud::{Html, html};
use ottla_client::admin::AclOperation;
use ottla_client::{Cluster, Producer, ProducerConfig, ProducerRecord, RecordHeader};
use ottla_cluster_view::format::{count, pluralize};
use ottla_cluster_view::records::{Encoder, Field, Format, Record};
use ottla_cluster_view::text::visible;

use super::query::is_live;
use super::{list, record};
use crate::error::PageError;
use crate::pages::topic::Topic;
use crate::request_context::{PageResult, RequestContext};

pub(super) const PRODUCE: &str = "produce";
pub(super) const REPEAT: &str = "repeat";

/// Maximum records per submission, and maximum total size of the key and headers repeated on each
/// record.
const RECORDS_MAX: usize = 100_000;
const BYTES_MAX: usize = 32 << 20;
/// How long to wait for the brokers to acknowledge the records.
const WAIT_TIMEOUT: Duration = Duration::from_secs(20);
/// Prefixes of headers that describe a record's original delivery: tracing, replication and
/// dead-letter metadata.
const DELIVERY_HEADER_PREFIXES: [&str; 8] = [
    "traceparent",
    "tracestate",
    "b3",
    "x-b3-",
    "uber-trace-id",
    "__replicator",
    "__connect.errors.",
    "__dlq.errors.",
];

pub(super) fn form(context: &RequestContext, topic: &Topic) -> Html {
    let here = context.current_url().without(PRODUCE);
    let formats =
        [("", "The topic's schema, or text"), ("text", "Text"), ("json", "JSON"), ("hex", "Hex")];
    let fields = html! {
        label.field {
            span { "Key" }
            input name="key" value=(context.text("key")) autofocus autocomplete="off" spellcheck="false";
        }
        (context.select("Into partition", "into", &list::partitions(topic, "Any")))
        (context.select("Write as", "write-as", &formats))
        label.choice { input type="checkbox" name="tombstone" checked[context.parameter("tombstone").is_some()]; "Tombstone" }
        (context.text_area("Value", "value", "", 4))
        (context.text_area("Headers, one name=text per line", "headers", "", 2))
        details.full open[!context.text("lines").is_empty()] {
            summary { "Many records" }
            label.field { span { "File" } input type="file" data-into="field-lines"; }
            (context.text_area("Lines, one record per line", "lines", "", 4))
        }
        button.primary { "Send" }
        a.button href=(here) { "Cancel" }
    };
    html! { div.action { (context.form(&here, PRODUCE, fields)) } }
}

pub(super) async fn send(context: &RequestContext, topic: &Topic) -> PageResult {
    let partition = context.number("into", "Into partition")?;
    if partition.is_some_and(|requested| {
        topic.metadata.partitions.iter().all(|known| known.partition != requested)
    }) {
        return Err(PageError::invalid_input("Into partition: the topic has no such partition."));
    }
    let format = Format::parse(context.text("write-as"))
        .map_err(|reason| PageError::invalid_input(format!("Write as: {reason}.")))?;
    let key = match context.text("key") {
        "" => None,
        key => {
            // JSON and hex apply only to values. Any explicit format bypasses the registry.
            let format = if format == Format::Auto { format } else { Format::Text };
            Some(
                encoder(context, topic, Field::Key, format)
                    .await?
                    .encode(key)
                    .map_err(|reason| invalid_field("Key", &reason))?,
            )
        }
    };
    let encoder = encoder(context, topic, Field::Value, format).await?;
    let values = values(context, &encoder)?;
    let headers = headers(context.text("headers"))?;
    let shared =
        context.text("key").len() + context.text("headers").len() + size_of_val(&headers[..]);
    if values.len() > RECORDS_MAX || shared.saturating_mul(values.len()) > BYTES_MAX {
        return Err(PageError::invalid_input(
            "Nothing was written: there are too many records for this form.",
        )
        .hint("ottla console-producer accepts files of any size."));
    }
    let template = ProducerRecord {
        topic: topic.name.to_string(),
        partition,
        key,
        headers,
        ..ProducerRecord::default()
    };
    let records =
        values.into_iter().map(|value| ProducerRecord { value, ..template.clone() }).collect();
    let result = write(context, records).await?;
    let schema = encoder.schema().map(|name| format!(", using {name}")).unwrap_or_default();
    let list = context.urls().topic(&topic.name);
    let command =
        schema.is_empty().then(|| context.command("console-producer", &["--topic", &topic.name]));
    context.redirect_with_notice(
        &if is_live(context) { list.with("live", "on") } else { list },
        format!("{result}{schema}."),
        command,
    )
}

/// Renders the form that produces a byte-for-byte copy of a record.
pub(super) fn repeat_form(context: &RequestContext, topic: &Topic, record: &Record) -> Html {
    let is_masked = !context.config().masks.for_topic(&topic.name).is_empty();
    let may_write = context.may_change(topic.authorized, AclOperation::Write);
    if is_masked && !may_write {
        return html! {};
    }
    let is_kept = |index: usize, name: &str| match context.action() {
        REPEAT => context.request.values("header").any(|kept| kept == index.to_string()),
        _ => !DELIVERY_HEADER_PREFIXES.iter().any(|start| name.to_lowercase().starts_with(start)),
    };
    context.collapsed_form("Produce again", REPEAT, html! {
        @if is_masked { input type="hidden" name="topic" value=(&*topic.name); }
        @else { (context.field("Into topic", "topic", if may_write { &topic.name } else { "" })) }
        @if !record.headers.is_empty() {
            fieldset.full {
                legend { "With the headers" }
                @for (index, header) in record.headers.iter().enumerate() {
                    label.choice {
                        input type="checkbox" name="header" value=(index) checked[is_kept(index, &header.name)];
                        (visible(&header.name)) @if header.name.is_empty() { i { "empty name" } }
                    }
                }
            }
        }
        button.primary { "Send" }
        span.soft { "The bytes are copied unchanged, with a new timestamp." }
    })
}

pub(super) async fn repeat(context: &RequestContext, topic: &Topic) -> PageResult {
    let target = context.text("topic").trim();
    let is_same = target == &*topic.name;
    if !is_same && !context.config().masks.for_topic(&topic.name).is_empty() {
        return Err(PageError::forbidden(
            "Nothing was written: another topic would show the fields that are masked here.",
        ));
    }
    if target.is_empty() {
        return Err(PageError::invalid_input("Into topic: the name is missing."));
    }
    // Otherwise the producer would block waiting for a nonexistent topic.
    Topic::find(context, target).await?;
    let (record, _) = record::find(context, topic).await?;
    let kept: Vec<usize> =
        context.request.values("header").filter_map(|index| index.parse().ok()).collect();
    let headers = record.headers.into_iter().enumerate().filter(|(index, _)| kept.contains(index));
    let copy = ProducerRecord {
        topic: target.to_owned(),
        partition: is_same.then_some(record.partition),
        timestamp: None,
        key: record.key,
        value: record.value,
        headers: headers.map(|(_, header)| header).collect(),
    };
    let result = write(context, vec![copy]).await?;
    context.redirect_with_notice(&context.urls().topic(target), format!("{result}."), None)
}

/// Returns an encoder for the chosen format or the topic's schema.
async fn encoder(
    context: &RequestContext,
    topic: &Topic,
    field: Field,
    format: Format,
) -> Result<Encoder, PageError> {
    let Some(registry) = context.registry_for_records().filter(|_| format == Format::Auto) else {
        return Ok(Encoder::plain(format));
    };
    let is_legacy = context.config().has_legacy_avro_bytes(&topic.name);
    let found = Encoder::latest(registry.registry_config(), &topic.name, field).await;
    found.map(|encoder| encoder.with_legacy_avro_bytes(is_legacy)).map_err(|error| {
        PageError::invalid_input(format!("Nothing was written: {error}.")).hint(
            "See the Schemas page for details, or to log in to the registry. To write without a \
             schema, choose Write as: Text.",
        )
    })
}

/// Encodes the submitted values. All values are validated before any is written.
fn values(context: &RequestContext, encoder: &Encoder) -> Result<Vec<Option<Bytes>>, PageError> {
    let value = context.text("value").replace("\r\n", "\n");
    let lines = context.text("lines");
    let encode = |label: &str, text: &str| {
        encoder.encode(text).map(Some).map_err(|reason| invalid_field(label, &reason))
    };
    match (context.parameter("tombstone"), value.is_empty(), lines.trim().is_empty()) {
        (Some(_), true, true) => Ok(vec![None]),
        (None, _, true) => Ok(vec![encode("Value", &value)?]),
        (None, true, false) => {
            let lines = (1_usize..)
                .zip(lines.lines())
                .filter(|(_, line)| !line.is_empty())
                .take(RECORDS_MAX + 1);
            lines.map(|(number, line)| encode(&format!("Line {number}"), line)).collect()
        }
        _ => Err(PageError::invalid_input(
            "Nothing was written: use only one of Value, Lines and Tombstone.",
        )),
    }
}

fn headers(lines: &str) -> Result<Vec<RecordHeader>, PageError> {
    let header = |line: &str| {
        let (name, text) =
            line.split_once('=').filter(|(name, _)| name.trim() == *name).ok_or_else(|| {
                invalid_field(
                    "Headers",
                    &format!("{line} is not name=text, without spaces around the name"),
                )
            })?;
        Ok(RecordHeader { key: name.to_owned().into(), value: Some(text.to_owned().into()) })
    };
    lines.lines().filter(|line| !line.trim().is_empty()).map(header).collect()
}

fn invalid_field(label: &str, reason: &str) -> PageError {
    PageError::invalid_input(format!("{label}: {reason}.")).hint("Nothing was written.")
}

/// Produces the records as the user. Returns a confirmation sentence without the final period.
async fn write(
    context: &RequestContext,
    records: Vec<ProducerRecord>,
) -> Result<String, PageError> {
    let client = context.admin().cluster().config().clone();
    let config = ProducerConfig {
        client: client.clone(),
        create_topics: false,
        max_block: WAIT_TIMEOUT,
        delivery_timeout: WAIT_TIMEOUT,
        // Leave size enforcement to the topic's own limit.
        request_size_max: BYTES_MAX,
        buffer_memory: BYTES_MAX,
        ..ProducerConfig::new("")
    };
    let producer = Producer::with_cluster(Cluster::new(client)?, config);
    let total = records.len();
    let mut deliveries = Vec::new();
    let mut failure = None;
    for record in records {
        match producer.send(record).await {
            Ok(delivery) => deliveries.push(delivery),
            Err(error) => {
                failure = Some(error);
                break;
            }
        }
    }
    let mut written = Vec::new();
    for delivery in deliveries {
        match delivery.await {
            Ok(metadata) => written.push(metadata),
            Err(error) => failure = failure.or(Some(error)),
        }
    }
    // Every delivery has already completed, so a close error is irrelevant.
    let _ = producer.close(WAIT_TIMEOUT).await;
    match (failure, &written[..]) {
        (Some(error), []) => Err(error.into()),
        (Some(error), _) => Err(PageError::from(error).hint(format!(
            "{} of {} were written.",
            count(written.len()),
            pluralize(total, "record")
        ))),
        (None, [only]) => Ok(format!(
            "Wrote the record to partition {}, offset {}",
            only.partition.partition,
            count(only.offset)
        )),
        (None, _) => Ok(format!("Wrote {}", pluralize(total, "record"))),
    }
}
