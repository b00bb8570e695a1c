//! `/topics/NAME/partitions`: replicas, offsets and rates for each partition, and the producers
//! that write to it.

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;
use std::sync::Arc;

use futures_util::future::{join3, join4};
use maud::{Html, html};
use ottla_client::admin::{AclOperation, ElectionKind, NewPartitions, TopicRef};
use ottla_client::cluster::{PartitionMetadata, TopicMetadata, Topics};
use ottla_client::{ErrorCode, TopicPartition};
use ottla_cluster_view::authorized_operations::AuthorizedOperations;
use ottla_cluster_view::format::{bytes, count, join_truncated, pluralize, rate};
use ottla_cluster_view::partitions::{active_producers, awaits_preferred_leader, explain_outage};
use ottla_cluster_view::storage::{Sizes, Usage};
use ottla_cluster_view::timeouts::with_timeout;
use ottla_cluster_view::topics::{is_internal, offsets_with_timeout};
use ottla_cluster_view::traffic::{Rates, rates};

use super::Topic;
use crate::error::PageError;
use crate::parts::form::wait_until_visible;
use crate::parts::layout::deferred_fragment;
use crate::parts::storage;
use crate::parts::table::table;
use crate::parts::values::{or_dash, time};
use crate::request_context::{PageResult, RequestContext};

const ADD: &str = "add";
const ELECT: &str = "elect";

/// Maximum number of producers or leaderless partitions listed.
const LISTED_MAX: usize = 20;

/// Statistics per partition. A user who can see a topic may lack permission for some statistics.
#[derive(Default)]
struct Statistics {
    offsets: BTreeMap<TopicPartition, Range<i64>>,
    sizes: Sizes,
    rates: HashMap<TopicPartition, Rates>,
}

pub(super) async fn show(context: &RequestContext, topic: &Topic) -> PageResult {
    let (shown, pager) = context.paged(&topic.metadata.partitions);
    let led = keys(topic, shown, |partition| partition.leader.is_some());
    let (statistics, producers, outages, election) = join4(
        context.with_deadline(load_statistics(context, &led)),
        context.with_deadline(producers(context, topic, &led)),
        context.with_deadline(outages(context, topic)),
        election(context, topic),
    )
    .await;
    let is_loading = statistics.is_none() || topic.summary.is_late;
    let statistics = statistics.unwrap_or_default();
    let has_outage = topic.metadata.partitions.iter().any(|partition| partition.leader.is_none());
    topic.page(context, html! {
        @if has_outage { (deferred_fragment(context, "outages", "the reasons why partitions have no leader", outages)) }
        div.bar {
            @if context.may_change(topic.authorized, AclOperation::Alter) { (add_partitions_form(context, topic)) }
            (election)
            @if context.is_writable() {
                a.button href=(context.urls().page(&["brokers"]).with("topic", &topic.name)) { "Move replicas" }
            }
        }
        div #partitions data-late[is_loading] {
            (list(context, topic, shown, &statistics))
            (pager)
            @if !statistics.rates.is_empty() { p.soft { "Rates cover the last 30 to 60 seconds." } }
            @else if !statistics.offsets.is_empty() { p.soft { "This broker does not report rates." } }
        }
        h2 { "Producers" }
        (deferred_fragment(context, "producers", "the producers", producers))
    })
}

pub(super) async fn submit(context: &RequestContext, topic: &Topic) -> PageResult {
    match context.action() {
        ADD => add(context, topic).await,
        ELECT => elect(context, topic).await,
        _ => Err(PageError::unknown_action()),
    }
}

fn keys(
    topic: &Topic,
    partitions: &[PartitionMetadata],
    is_selected: fn(&PartitionMetadata) -> bool,
) -> Vec<TopicPartition> {
    let requested = partitions.iter().filter(|partition| is_selected(partition));
    requested
        .map(|partition| TopicPartition::new(Arc::clone(&topic.name), partition.partition))
        .collect()
}

async fn load_statistics(context: &RequestContext, led: &[TopicPartition]) -> Statistics {
    let admin = context.admin();
    let (offsets, sizes, rates) =
        join3(offsets_with_timeout(admin, led), Sizes::fetch(admin, Some(led)), rates(admin, led))
            .await;
    Statistics { offsets, sizes, rates }
}

fn list(
    context: &RequestContext,
    topic: &Topic,
    shown: &[PartitionMetadata],
    statistics: &Statistics,
) -> Html {
    let key = |partition: &PartitionMetadata| {
        TopicPartition::new(Arc::clone(&topic.name), partition.partition)
    };
    let mode = topic.summary.usage.mode;
    let usages: Vec<Usage> =
        shown.iter().map(|partition| statistics.sizes.usage([key(partition)], mode)).collect();
    let has_object_storage = usages.iter().any(|usage| usage.mode.uses_object_storage());
    let head = html! {
        th { "Partition" } th { "Leader" } th.wide { "Replicas" }
        th.number.wide { "First offset" } th.number { "Next offset" } th.number.wide { "Size" }
        @if has_object_storage { (storage::headers()) }
        th.number { "Records in/s" } th.number.wide { "In/s" } th.number.wide { "Out/s" }
    };
    let rows = html! {
        @for (partition, usage) in shown.iter().zip(&usages) {
            @let key = key(partition);
            @let range = statistics.offsets.get(&key);
            @let told = statistics.rates.get(&key);
            tr {
                th scope="row" { (partition.partition) }
                td {
                    @match partition.leader {
                        Some(leader) => { a href=(context.urls().broker(leader)) { "broker " (leader) } }
                        None => { span.bad { "none" } }
                    }
                    @if awaits_preferred_leader(partition) { span.soft { ", not the preferred leader" } }
                }
                td.wide { (replicas(partition, topic.summary.controller.adding(&topic.name, partition.partition))) }
                td.number.wide { (or_dash(range.map(|range| count(range.start)))) }
                td.number { (or_dash(range.map(|range| count(range.end)))) }
                td.number.wide { (storage::size_or_dash(usage.total)) }
                @if has_object_storage { (storage::cells(usage)) }
                td.number { (or_dash(told.map(|told| rate(told.records_in)))) }
                td.number.wide { (or_dash(told.map(|told| bytes(told.bytes_in.ceil() as i64)))) }
                td.number.wide { (or_dash(told.map(|told| bytes(told.bytes_out.ceil() as i64)))) }
            }
        }
    };
    html! { (table("Partitions", head, rows)) @if has_object_storage { (storage::legend(&usages)) } }
}

fn replicas(partition: &PartitionMetadata, adding: &[i32]) -> Html {
    html! {
        @for (index, broker) in partition.replicas.iter().enumerate() {
            @if index > 0 { ", " }
            @if partition.offline.contains(broker) { span.bad { (broker) " offline" } }
            @else if adding.contains(broker) { (broker) span.soft { " (being added)" } }
            @else if !partition.in_sync.contains(broker) { span.warn { (broker) " not in sync" } }
            @else { (broker) }
        }
    }
}

async fn outages(context: &RequestContext, topic: &Topic) -> Result<Html, PageError> {
    const PARTITIONS_PER_RESPONSE: i32 = 2000;
    let mut offline = Vec::new();
    if topic.metadata.partitions.iter().any(|partition| partition.leader.is_none()) {
        let topics = [TopicRef::Name(topic.name.to_string())];
        for (_, described) in
            context.admin().describe_topics(&topics, PARTITIONS_PER_RESPONSE).await?
        {
            offline.extend(described?.partitions.into_iter().filter(|item| item.leader.is_none()));
        }
    }
    Ok(html! {
        @for partition in offline.iter().take(LISTED_MAX) {
            p { b.bad { "Partition " (partition.partition) " has no leader." } " " (explain_outage(partition)) }
        }
        @if offline.len() > LISTED_MAX { p.bad { (count(offline.len() - LISTED_MAX)) " more have no leader." } }
    })
}

async fn producers(
    context: &RequestContext,
    topic: &Topic,
    led: &[TopicPartition],
) -> Result<Html, PageError> {
    if !topic.authorized.may_allow(AclOperation::Read) {
        return Ok(html! { p.soft { "Producers are shown to users who may read the topic." } });
    }
    let writers = with_timeout("DescribeProducers", active_producers(context.admin(), led)).await?;
    let head = html! { th { "Producer id" } th { "Latest record" } th { "Partitions" } th.wide { "Transaction" } };
    let rows = html! {
        @for writer in writers.iter().take(LISTED_MAX) {
            tr {
                th scope="row" { (writer.producer_id) }
                td { @if let Some(last_ms) = writer.last_ms { (time(last_ms)) } @else { "–" } }
                td { (join_truncated(&writer.partitions, LISTED_MAX)) }
                td.wide {
                    @if writer.is_in_transaction { a href=(context.urls().page(&["transactions"])) { "open" } }
                    @else { "–" }
                }
            }
        }
    };
    Ok(html! {
        @if !writers.is_empty() { (table("Producers", head, rows)) }
        p.soft {
            "The leaders of these partitions track " (pluralize(writers.len(), "producer")) "."
            @if writers.len() > LISTED_MAX { " The latest are shown." }
            " Only idempotent and transactional producers are tracked."
        }
    })
}

fn add_partitions_form(context: &RequestContext, topic: &Topic) -> Html {
    context.collapsed_form("Add partitions", ADD, html! {
        p.full {
            "The topic has " (pluralize(topic.metadata.partitions.len(), "partition")) ". If you add partitions, keys will move: "
            "new records for a key may go to a different partition than its old records, and \
             be read before them. "
            "Partitions cannot be removed later."
            @if is_internal(&topic.metadata) { " " b.bad { "A server keeps its state in this topic." } }
        }
        (context.field("Total partitions", "total", ""))
        button.primary { "Add" }
    })
}

async fn add(context: &RequestContext, topic: &Topic) -> PageResult {
    let total: Option<i32> = context.number("total", "Total partitions")?;
    let total = total.ok_or_else(|| {
        PageError::invalid_input("Enter the total number of partitions that the topic should have.")
    })?;
    let additions = [NewPartitions { topic: topic.name.to_string(), total, assignments: None }];
    for (_, added) in context.admin().create_partitions(&additions, false).await? {
        added?;
    }
    let before = topic.metadata.partitions.len();
    wait_until_visible(|| {
        metadata_matches(context, topic, move |now| now.partitions.len() > before)
    })
    .await;
    let number = total.to_string();
    let command =
        context.command("topics", &["--alter", "--topic", &topic.name, "--partitions", &number]);
    context.redirect_with_notice(
        &context.current_url(),
        format!("The topic has {} now.", pluralize(total, "partition")),
        Some(command),
    )
}

/// Renders the preferred leader election form, if an election is needed and the user is authorized.
async fn election(context: &RequestContext, topic: &Topic) -> Html {
    let waiting = keys(topic, &topic.metadata.partitions, awaits_preferred_leader);
    let waiting: Vec<i32> = waiting.iter().map(|key| key.partition).collect();
    let is_offered = !waiting.is_empty()
        && AuthorizedOperations::for_cluster(context.admin())
            .await
            .is_ok_and(|authorized| context.may_change(authorized, AclOperation::Alter));
    html! {
        @if is_offered {
            (context.collapsed_form("Elect preferred leaders", ELECT, html! {
                p.full {
                    "The preferred replica becomes the leader of " (pluralize(waiting.len(), "partition")) ": "
                    (join_truncated(&waiting, LISTED_MAX)) ". No records are copied or lost, and clients switch over automatically."
                }
                button.primary { "Elect" }
            }))
        }
    }
}

async fn elect(context: &RequestContext, topic: &Topic) -> PageResult {
    let waiting = keys(topic, &topic.metadata.partitions, awaits_preferred_leader);
    let Some(first) = waiting.first() else {
        return context.redirect_with_notice(
            &context.current_url(),
            "No partition needs a preferred leader election.",
            None,
        );
    };
    for (_, elected) in
        context.admin().elect_leaders(ElectionKind::Preferred, Some(&waiting)).await?
    {
        elected.or_else(|error| {
            if error.code == ErrorCode::ElectionNotNeeded { Ok(()) } else { Err(error) }
        })?;
    }
    wait_until_visible(|| {
        metadata_matches(context, topic, |now| !now.partitions.iter().any(awaits_preferred_leader))
    })
    .await;
    let partition = first.partition.to_string();
    let arguments: [&str; 6] =
        ["--election-type", "preferred", "--topic", &topic.name, "--partition", &partition];
    let others =
        if waiting.len() > 1 { " The command below covers only the first partition." } else { "" };
    let result = format!(
        "Elected the preferred leader of {}.{others}",
        pluralize(waiting.len(), "partition")
    );
    context.redirect_with_notice(
        &context.current_url(),
        result,
        Some(context.command("leader-election", &arguments)),
    )
}

/// Returns whether the responding broker's metadata for the topic satisfies `condition`.
async fn metadata_matches(
    context: &RequestContext,
    topic: &Topic,
    condition: impl Fn(&TopicMetadata) -> bool,
) -> bool {
    let names = [&*topic.name];
    let image =
        context.admin().cluster().refresh(Topics::Named { names: &names, create: false }).await;
    image.is_ok_and(|image| image.topic(&topic.name).is_some_and(condition))
}
