//! `/topics/NAME/flow`: a topic's writers and readers, and their topics. Also renders the path of
//! one record through the readers.

use std::cmp::Reverse;

use futures_util::future::join;
use maud::{Markup, html};
use ottla_client::admin::AclOperation;
use ottla_client::{ConsumerRecord, Error};
use ottla_cluster_view::figures::{count, counted, duration};
use ottla_cluster_view::flow::{
    DerivedRecords, Evidence, Flow, Neighbor, NeighborKind, RecordStatus,
};
use ottla_cluster_view::services::sql::{self, PassedOver};
use ottla_cluster_view::text::visible;
use ottla_cluster_view::timeouts::within;
use ottla_cluster_view::topics::led_partitions;

use super::Topic;
use crate::parts::layout::later;
use crate::parts::services::{state, topic_links};
use crate::parts::values::{exact_time, link, time};
use crate::visit::{Answer, Visit};

/// Maximum number of writers or readers listed, and of producers listed.
const NEIGHBORS_MAX: usize = 100;
const PRODUCERS_MAX: usize = 5;

pub(super) async fn show(visit: &Visit, topic: &Topic) -> Answer {
    let picture = visit.in_time(picture(visit, topic)).await;
    topic.page(visit, later(visit, "flow", "groups, queries and connectors", picture.map(Ok)))
}

/// Renders a record's path through the groups, queries and connectors that read its topic, followed
/// by its derived records. The caller adds the heading.
pub(super) async fn way(visit: &Visit, topic: &Topic, record: &ConsumerRecord) -> Markup {
    let mut flow = flow(visit, topic).await;
    let (passed, derived) =
        join(passed_over(visit, &flow), flow.derived(visit.admin(), record)).await;
    let passed = passed.unwrap_or_else(|error| {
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
        .map(|one| (one, one.fate(&partition, record.offset, &passed)))
        .collect();
    steps.sort_by_key(|(_, fate)| {
        !matches!(fate, RecordStatus::Failed { .. } | RecordStatus::PassedOver { .. })
    });
    if !visit.config().masks.of(&topic.name).is_empty() {
        for (_, fate) in &mut steps {
            if let RecordStatus::Failed { cause: reason, .. }
            | RecordStatus::PassedOver { reason } = fate
            {
                "the reason is hidden because it may quote masked fields".clone_into(reason);
            }
        }
    }
    let timestamp_ms = record.timestamp;
    html! {
        ol.way {
            li { "Written" @if timestamp_ms >= 0 { small { "with timestamp " (exact_time(timestamp_ms)) } } }
            @for (reader, fate) in steps.iter().take(NEIGHBORS_MAX) { (step(visit, reader, fate)) }
        }
        @if steps.is_empty() { p.soft { "No group, query or connector that you may see reads this topic." } }
        (rest(steps.len()))
        (gaps(&flow))
        (derived_records(visit, &derived))
    }
}

async fn passed_over(visit: &Visit, flow: &Flow) -> Result<Vec<PassedOver>, Error> {
    if flow.readers.iter().all(|reader| reader.kind != NeighborKind::Query) {
        return Ok(Vec::new());
    }
    Ok(sql::passed_over(visit.admin(), visit.client(), &flow.catalog).await?.unwrap_or_default())
}

fn derived_records(visit: &Visit, DerivedRecords { found, remarks }: &DerivedRecords) -> Markup {
    html! {
        @if found.len() + remarks.len() > 0 { h3 { "Derived records" } }
        @for one in found {
            p {
                a href=(visit.to().record(&one.topic, one.partition, one.offset)) {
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

async fn flow(visit: &Visit, topic: &Topic) -> Flow {
    Flow::ask(visit.admin(), &visit.services().await, &topic.name).await
}

async fn picture(visit: &Visit, topic: &Topic) -> Markup {
    let (flow, producers) = join(flow(visit, topic), producers(visit, topic)).await;
    html! {
        div.flow {
            section {
                h2 { "Writers" }
                ul {
                    @for writer in flow.writers.iter().take(NEIGHBORS_MAX) {
                        li {
                            (name(visit, writer)) " " (state(&writer.state))
                            @if !writer.inputs.is_empty() {
                                small { "from " (topic_links(visit, &writer.inputs, "flow")) }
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
                    @for one in flow.readers.iter().take(NEIGHBORS_MAX) { (reader(visit, one)) }
                    @if flow.readers.is_empty() { li.soft { "No group, query or connector that you may see." } }
                }
                (rest(flow.readers.len()))
            }
        }
        (gaps(&flow))
    }
}

/// Renders the producers known to the partition leaders, most recently active first.
async fn producers(visit: &Visit, topic: &Topic) -> Markup {
    if !topic.rights.offers(AclOperation::Read) {
        return html! { span.soft { "Producers are shown to users with Read on the topic." } };
    }
    let partitions: Vec<_> = led_partitions(&topic.metadata).collect();
    let told = match within(
        "DescribeProducers",
        visit.admin().describe_producers(&partitions, None),
    )
    .await
    {
        Ok(told) => told,
        Err(error) => {
            return html! { span.soft { "Cannot list producers: " (visible(&error.to_string())) } };
        }
    };
    let all = told.into_iter().filter_map(|(_, producers)| producers.ok()).flatten();
    let mut producers: Vec<_> =
        all.map(|one| (one.producer_id, Reverse(one.last_timestamp))).collect();
    producers.sort_unstable();
    producers.dedup_by_key(|(id, _)| *id);
    producers.sort_by_key(|(_, last_ms)| *last_ms);
    html! {
        (counted(producers.len(), "idempotent producer"))
        @for (id, Reverse(last_ms)) in producers.iter().take(PRODUCERS_MAX) {
            small { "id " (id) @if *last_ms >= 0 { ", last record at " (time(*last_ms)) } }
        }
        small { "Brokers do not track other producers." }
    }
}

fn reader(visit: &Visit, reader: &Neighbor) -> Markup {
    html! {
        li {
            (name(visit, reader)) " " (state(&reader.state))
            @if let Some(lag) = reader.lag() { small { "lag " (count(lag)) } }
            @if !reader.outputs.is_empty() { small { "to " (topic_links(visit, &reader.outputs, "flow")) } }
        }
    }
}

fn step(visit: &Visit, reader: &Neighbor, fate: &RecordStatus) -> Markup {
    let (class, told) = match fate {
        RecordStatus::Read { committed_at_ms } => (
            "read",
            html! { "has read it" @if let Some(at_ms) = committed_at_ms { "; last commit at " (time(*at_ms)) } },
        ),
        RecordStatus::Waits { before: 0, .. } => {
            ("waits", html! { "it is the next record after the last commit" })
        }
        RecordStatus::Waits { before, in_ms } => (
            "waits",
            html! {
                (counted(*before, "record")) " before it"
                @if let Some(in_ms) = in_ms { ", in about " (duration(*in_ms)) }
            },
        ),
        RecordStatus::Failed { cause, is_single_record: true } => {
            ("failed", html! { "failed here: " (visible(cause)) })
        }
        RecordStatus::Failed { cause, .. } => {
            ("failed", html! { "failed on a batch that contains it: " (visible(cause)) })
        }
        RecordStatus::PassedOver { reason } => {
            ("failed", html! { "skipped it: " (visible(reason)) })
        }
        RecordStatus::Unknown => ("waits", html! { "has committed no offset in this partition" }),
    };
    html! {
        li class=(class) {
            (name(visit, reader)) @if reader.has_failed { " " (state(&reader.state)) }
            small { (told) }
        }
    }
}

fn name(visit: &Visit, neighbour: &Neighbor) -> Markup {
    let (kind, address) = match neighbour.kind {
        NeighborKind::Group => ("Group ", visit.to().group(&neighbour.name)),
        NeighborKind::Query => ("Query ", visit.to().query(&neighbour.name)),
        NeighborKind::Connector => ("Connector ", visit.to().connector(&neighbour.name)),
    };
    html! { (kind) (link(&address, &neighbour.name)) }
}

fn rest(all: usize) -> Markup {
    html! { @if all > NEIGHBORS_MAX { p.soft { (count(all - NEIGHBORS_MAX)) " more are not shown." } } }
}

fn gaps(flow: &Flow) -> Markup {
    html! { @for gap in &flow.gaps { p.soft { (visible(gap)) } } }
}
