//! `/topics/NAME/flow`: a topic's writers and readers, and their topics. Also renders the path of
//! one record through the readers.

use std::cmp::Reverse;

use futures_util::future::join;
use maud::{Html, html};
use ottla_client::admin::AclOperation;
use ottla_client::{ConsumerRecord, Error};
use ottla_cluster_view::flow::{
    DerivedRecords, Evidence, Flow, Neighbor, NeighborKind, RecordStatus,
};
use ottla_cluster_view::format::{count, duration, pluralize};
use ottla_cluster_view::records::HIDDEN_REASON;
use ottla_cluster_view::services::sql::{self, SkippedRecord};
use ottla_cluster_view::text::visible;
use ottla_cluster_view::timeouts::with_timeout;
use ottla_cluster_view::topics::online_partitions;

use super::{Topic, iceberg};
use crate::parts::layout::deferred_fragment;
use crate::parts::services::{state, topic_links};
use crate::parts::values::{exact_time, link, time};
use crate::request_context::{PageResult, RequestContext};

/// Limits on the number of writers or readers listed and the number of producers listed.
const NEIGHBORS_MAX: usize = 100;
const PRODUCERS_MAX: usize = 5;

pub(super) async fn show(context: &RequestContext, topic: &Topic) -> PageResult {
    let rendered =
        context.with_deadline(diagram(context, topic)).await.filter(|_| !topic.summary.is_late);
    topic.page(
        context,
        deferred_fragment(context, "flow", "groups, queries and connectors", rendered.map(Ok)),
    )
}

/// Renders a record's path through the groups, queries and connectors that read its topic, followed
/// by its derived records. The caller adds the heading.
pub(super) async fn record_path(
    context: &RequestContext,
    topic: &Topic,
    record: &ConsumerRecord,
) -> Html {
    let mut flow = flow(context, topic).await;
    let (skipped, derived) =
        join(skipped_records(context, &flow), flow.derived(context.admin(), record)).await;
    let skipped = skipped.unwrap_or_else(|error| {
        flow.gaps.push(format!(
            "A query may have skipped this record, but the processing log cannot be read: \
             {error}."
        ));
        Vec::new()
    });
    let partition = record.topic_partition();
    let mut steps: Vec<_> = flow
        .readers
        .iter()
        .map(|item| (item, item.record_status(&partition, record.offset, &skipped)))
        .collect();
    steps.sort_by_key(|(_, status)| {
        !matches!(status, RecordStatus::Failed { .. } | RecordStatus::Skipped { .. })
    });
    if !context.config().masks.for_topic(&topic.name).is_empty() {
        for (_, status) in &mut steps {
            if let RecordStatus::Failed { cause: reason, .. } | RecordStatus::Skipped { reason } =
                status
            {
                HIDDEN_REASON.clone_into(reason);
            }
        }
    }
    let timestamp_ms = record.timestamp;
    html! {
        ol.way {
            li { "Written" @if timestamp_ms >= 0 { small { "with timestamp " (exact_time(timestamp_ms)) } } }
            @for (reader, status) in steps.iter().take(NEIGHBORS_MAX) { (step(context, reader, status)) }
        }
        @if steps.is_empty() { p.soft { "No group, query or connector that you may see reads this topic." } }
        (rest(steps.len()))
        (gaps(&flow))
        (derived_records(context, &derived))
    }
}

async fn skipped_records(
    context: &RequestContext,
    flow: &Flow,
) -> Result<Vec<SkippedRecord>, Error> {
    if flow.readers.iter().all(|reader| reader.kind != NeighborKind::Query) {
        return Ok(Vec::new());
    }
    Ok(sql::skipped_records(context.admin(), context.client(), &flow.catalog)
        .await?
        .unwrap_or_default())
}

fn derived_records(
    context: &RequestContext,
    DerivedRecords { found, notes: remarks }: &DerivedRecords,
) -> Html {
    html! {
        @if found.len() + remarks.len() > 0 { h3 { "Derived records" } }
        @for one in found {
            p {
                a href=(context.urls().record(&one.topic, one.partition, one.offset)) {
                    (visible(&one.topic)) " " (one.partition) ", offset " (count(one.offset))
                }
                " " span.soft {
                    @match one.evidence {
                        Evidence::SameTrace => "same traceparent",
                        Evidence::SameKey => "probably: same key, soon after",
                    }
                }
            }
        }
        @for remark in remarks { p.soft { (visible(remark)) } }
    }
}

async fn flow(context: &RequestContext, topic: &Topic) -> Flow {
    Flow::fetch(context.admin(), &context.services().await, &topic.name).await
}

async fn diagram(context: &RequestContext, topic: &Topic) -> Html {
    let (flow, producers) = join(flow(context, topic), producers(context, topic)).await;
    let has_table = topic.summary.features.has_table;
    html! {
        div.flow {
            section {
                h2 { "Writers" }
                ul {
                    @for writer in flow.writers.iter().take(NEIGHBORS_MAX) {
                        li {
                            (name(context, writer)) " " (state(&writer.state))
                            @if !writer.inputs.is_empty() {
                                small { "from " (topic_links(context, &writer.inputs, "flow")) }
                            }
                        }
                    }
                    li { (producers) }
                }
                (rest(flow.writers.len()))
            }
            p.middle { b { (visible(&topic.name)) } }
            section {
                h2 { "Readers" }
                ul {
                    @if has_table { (iceberg::reader(topic)) }
                    @for one in flow.readers.iter().take(NEIGHBORS_MAX) { (reader(context, one)) }
                    @if flow.readers.is_empty() && !has_table { li.soft { "No group, query or connector that you may see." } }
                }
                (rest(flow.readers.len()))
            }
        }
        (gaps(&flow))
    }
}

/// Renders the producers known to the partition leaders, most recently active first.
async fn producers(context: &RequestContext, topic: &Topic) -> Html {
    if !topic.authorized.may_allow(AclOperation::Read) {
        return html! { span.soft { "Producers are shown to users with Read on the topic." } };
    }
    let partitions: Vec<_> = online_partitions(&topic.metadata).collect();
    let described = match with_timeout(
        "DescribeProducers",
        context.admin().describe_producers(&partitions, None),
    )
    .await
    {
        Ok(described) => described,
        Err(error) => {
            return html! { span.soft { "Cannot list producers: " (visible(&error.to_string())) } };
        }
    };
    let all = described.into_iter().filter_map(|(_, producers)| producers.ok()).flatten();
    let mut producers: Vec<_> =
        all.map(|item| (item.producer_id, Reverse(item.last_timestamp))).collect();
    producers.sort_unstable();
    producers.dedup_by_key(|(id, _)| *id);
    producers.sort_by_key(|(_, last_ms)| *last_ms);
    html! {
        (pluralize(producers.len(), "idempotent producer"))
        @for (id, Reverse(last_ms)) in producers.iter().take(PRODUCERS_MAX) {
            small { "id " (id) @if *last_ms >= 0 { ", last record at " (time(*last_ms)) } }
        }
        small { "Brokers do not track other producers." }
    }
}

fn reader(context: &RequestContext, reader: &Neighbor) -> Html {
    html! {
        li {
            (name(context, reader)) " " (state(&reader.state))
            @if let Some(lag) = reader.lag() { small { "lag " (count(lag)) } }
            @if !reader.outputs.is_empty() { small { "to " (topic_links(context, &reader.outputs, "flow")) } }
        }
    }
}

fn step(context: &RequestContext, reader: &Neighbor, status: &RecordStatus) -> Html {
    let (class, message) = match status {
        RecordStatus::Read { committed_at_ms } => (
            "read",
            html! { "has read it" @if let Some(at_ms) = committed_at_ms { "; last commit at " (time(*at_ms)) } },
        ),
        RecordStatus::Pending { before: 0, .. } => {
            ("waits", html! { "it is the next record after the last commit" })
        }
        RecordStatus::Pending { before, eta_ms: in_ms } => (
            "waits",
            html! {
                (pluralize(*before, "record")) " before it"
                @if let Some(in_ms) = in_ms { ", in about " (duration(*in_ms)) }
            },
        ),
        RecordStatus::Failed { cause, is_single_record: true } => {
            ("failed", html! { "failed here: " (visible(cause)) })
        }
        RecordStatus::Failed { cause, .. } => {
            ("failed", html! { "failed on a batch that contains it: " (visible(cause)) })
        }
        RecordStatus::Skipped { reason } => ("failed", html! { "skipped it: " (visible(reason)) }),
        RecordStatus::Unknown => ("waits", html! { "has committed no offset in this partition" }),
    };
    html! {
        li class=(class) {
            (name(context, reader)) @if reader.has_failed { " " (state(&reader.state)) }
            small { (message) }
        }
    }
}

fn name(context: &RequestContext, neighbor: &Neighbor) -> Html {
    let (kind, address) = match neighbor.kind {
        NeighborKind::Group => ("Group ", context.urls().group(&neighbor.name)),
        NeighborKind::Query => ("Query ", context.urls().query(&neighbor.name)),
        NeighborKind::Connector => ("Connector ", context.urls().connector(&neighbor.name)),
    };
    html! { (kind) (link(&address, &neighbor.name)) }
}

fn rest(all: usize) -> Html {
    html! { @if all > NEIGHBORS_MAX { p.soft { (count(all - NEIGHBORS_MAX)) " more are not shown." } } }
}

fn gaps(flow: &Flow) -> Html {
    html! { @for gap in &flow.gaps { p.soft { (visible(gap)) } } }
}
