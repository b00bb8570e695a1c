//! `/topics/NAME/partitions`: replicas, offsets and rates of each partition, and the producers that write to them.

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;
use std::sync::Arc;

use futures_util::future::{join3, join4};
use maud::{Markup, html};
use ottla_client::admin::{AclOperation, ElectionKind, NewPartitions, TopicRef};
use ottla_client::cluster::{PartitionMetadata, TopicMetadata, Topics};
use ottla_client::{ErrorCode, TopicPartition};
use ottla_cluster_view::figures::{bytes, count, counted, first_of, rate};
use ottla_cluster_view::partitions::{awaits_preferred_leader, outage, writers};
use ottla_cluster_view::rights::Rights;
use ottla_cluster_view::timeouts::within;
use ottla_cluster_view::topics::{is_internal, offsets_in_time, sizes};
use ottla_cluster_view::traffic::{Rates, rates};

use super::Topic;
use crate::parts::form::settle;
use crate::parts::layout::later;
use crate::parts::table::table;
use crate::parts::values::{or_dash, time};
use crate::refusal::Refusal;
use crate::visit::{Answer, Visit};

const ADD: &str = "add";
const ELECT: &str = "elect";

/// Maximum number of producers or leaderless partitions listed.
const LISTED_MAX: usize = 20;

/// Statistics per partition. A user who can see a topic may lack permission for some statistics.
#[derive(Default)]
struct Figures {
    offsets: BTreeMap<TopicPartition, Range<i64>>,
    sizes: HashMap<TopicPartition, i64>,
    rates: HashMap<TopicPartition, Rates>,
}

pub(super) async fn show(visit: &Visit, topic: &Topic) -> Answer {
    let (shown, pager) = visit.paged(&topic.metadata.partitions);
    let led = keys(topic, shown, |partition| partition.leader.is_some());
    let (figures, producers, outages, election) = join4(
        visit.in_time(figures(visit, &led)),
        visit.in_time(producers(visit, topic, &led)),
        visit.in_time(outages(visit, topic)),
        election(visit, topic),
    )
    .await;
    let is_late = figures.is_none();
    let figures = figures.unwrap_or_default();
    let has_outage = topic.metadata.partitions.iter().any(|partition| partition.leader.is_none());
    topic.page(visit, html! {
        @if has_outage { (later(visit, "outages", "the reasons why partitions have no leader", outages)) }
        div.bar {
            @if topic.rights.offers(AclOperation::Alter) { (addition(visit, topic)) }
            (election)
            a.button href=(visit.to().page(&["brokers"]).with("topic", &topic.name)) { "Move replicas" }
        }
        div #partitions data-late[is_late] {
            (list(visit, topic, shown, &figures))
            (pager)
            @if !figures.rates.is_empty() { p.soft { "Rates cover the last 30 to 60 seconds." } }
            @else if !figures.offsets.is_empty() { p.soft { "This broker does not report rates." } }
        }
        h2 { "Producers" }
        (later(visit, "producers", "the producers", producers))
    })
}

pub(super) async fn change(visit: &Visit, topic: &Topic) -> Answer {
    match visit.action() {
        ADD => add(visit, topic).await,
        ELECT => elect(visit, topic).await,
        _ => Err(Refusal::no_action()),
    }
}

fn keys(
    topic: &Topic,
    partitions: &[PartitionMetadata],
    is_wanted: fn(&PartitionMetadata) -> bool,
) -> Vec<TopicPartition> {
    let wanted = partitions.iter().filter(|partition| is_wanted(partition));
    wanted
        .map(|partition| TopicPartition::new(Arc::clone(&topic.name), partition.partition))
        .collect()
}

async fn figures(visit: &Visit, led: &[TopicPartition]) -> Figures {
    let admin = visit.admin();
    let image = visit.admin().cluster().metadata();
    let (offsets, sizes, rates) =
        join3(offsets_in_time(admin, led), sizes(admin, &image, Some(led)), rates(admin, led))
            .await;
    Figures { offsets, sizes, rates }
}

fn list(visit: &Visit, topic: &Topic, shown: &[PartitionMetadata], figures: &Figures) -> Markup {
    let head = html! {
        th { "Partition" } th { "Leader" } th.wide { "Replicas" }
        th.number.wide { "First offset" } th.number { "Next offset" } th.number.wide { "Size" }
        th.number { "Records in/s" } th.number.wide { "In/s" } th.number.wide { "Out/s" }
    };
    let rows = html! {
        @for partition in shown {
            @let key = TopicPartition::new(Arc::clone(&topic.name), partition.partition);
            @let range = figures.offsets.get(&key);
            @let told = figures.rates.get(&key);
            tr {
                th scope="row" { (partition.partition) }
                td {
                    @match partition.leader {
                        Some(leader) => { a href=(visit.to().broker(leader)) { "broker " (leader) } }
                        None => { span.bad { "none" } }
                    }
                    @if awaits_preferred_leader(partition) { span.soft { ", not the preferred leader" } }
                }
                td.wide { (replicas(partition)) }
                td.number.wide { (or_dash(range.map(|range| count(range.start)))) }
                td.number { (or_dash(range.map(|range| count(range.end)))) }
                td.number.wide { (or_dash(figures.sizes.get(&key).copied().map(bytes))) }
                td.number { (or_dash(told.map(|told| rate(told.records_in)))) }
                td.number.wide { (or_dash(told.map(|told| bytes(told.bytes_in.ceil() as i64)))) }
                td.number.wide { (or_dash(told.map(|told| bytes(told.bytes_out.ceil() as i64)))) }
            }
        }
    };
    table("Partitions", head, rows)
}

fn replicas(partition: &PartitionMetadata) -> Markup {
    html! {
        @for (index, broker) in partition.replicas.iter().enumerate() {
            @if index > 0 { ", " }
            @if partition.offline.contains(broker) { span.bad { (broker) " offline" } }
            @else if !partition.in_sync.contains(broker) { span.warn { (broker) " not in sync" } }
            @else { (broker) }
        }
    }
}

async fn outages(visit: &Visit, topic: &Topic) -> Result<Markup, Refusal> {
    const PARTITIONS_A_RESPONSE: i32 = 2000;
    let mut offline = Vec::new();
    if topic.metadata.partitions.iter().any(|partition| partition.leader.is_none()) {
        let topics = [TopicRef::Name(topic.name.to_string())];
        for (_, described) in visit.admin().describe_topics(&topics, PARTITIONS_A_RESPONSE).await? {
            offline.extend(described?.partitions.into_iter().filter(|one| one.leader.is_none()));
        }
    }
    Ok(html! {
        @for partition in offline.iter().take(LISTED_MAX) {
            p { b.bad { "Partition " (partition.partition) " has no leader." } " " (outage(partition)) }
        }
        @if offline.len() > LISTED_MAX { p.bad { (count(offline.len() - LISTED_MAX)) " more have no leader." } }
    })
}

async fn producers(
    visit: &Visit,
    topic: &Topic,
    led: &[TopicPartition],
) -> Result<Markup, Refusal> {
    if !topic.rights.offers(AclOperation::Read) {
        return Ok(html! { p.soft { "Producers are shown to users who may read the topic." } });
    }
    let writers = within("DescribeProducers", writers(visit.admin(), led)).await?;
    let head = html! { th { "Producer id" } th { "Latest record" } th { "Partitions" } th.wide { "Transaction" } };
    let rows = html! {
        @for writer in writers.iter().take(LISTED_MAX) {
            tr {
                th scope="row" { (writer.producer_id) }
                td { @if let Some(last_ms) = writer.last_ms { (time(last_ms)) } @else { "–" } }
                td { (first_of(&writer.partitions, LISTED_MAX)) }
                td.wide {
                    @if writer.is_in_transaction { a href=(visit.to().page(&["transactions"])) { "open" } }
                    @else { "–" }
                }
            }
        }
    };
    Ok(html! {
        @if !writers.is_empty() { (table("Producers", head, rows)) }
        p.soft {
            "The leaders of these partitions track " (counted(writers.len(), "producer")) "."
            @if writers.len() > LISTED_MAX { " The latest are shown." }
            " Only idempotent and transactional producers are tracked."
        }
    })
}

fn addition(visit: &Visit, topic: &Topic) -> Markup {
    visit.folded_form("Add partitions", ADD, html! {
        p.full {
            "The topic has " (counted(topic.metadata.partitions.len(), "partition")) ". If you add partitions, keys will move: "
            "new records for a key may go to a different partition than its old records, and \
             be read before them. "
            "Partitions cannot be removed later."
            @if is_internal(&topic.metadata) { " " b.bad { "A server keeps its state in this topic." } }
        }
        (visit.field("Total partitions", "total", ""))
        button.primary { "Add" }
    })
}

async fn add(visit: &Visit, topic: &Topic) -> Answer {
    let total: Option<i32> = visit.number("total", "Total partitions")?;
    let total = total.ok_or_else(|| {
        Refusal::mistake("Enter the total number of partitions that the topic should have.")
    })?;
    let additions = [NewPartitions { topic: topic.name.to_string(), total, assignments: None }];
    for (_, added) in visit.admin().create_partitions(&additions, false).await? {
        added?;
    }
    let before = topic.metadata.partitions.len();
    settle(|| shows(visit, topic, move |now| now.partitions.len() > before)).await;
    // The tool takes a regular expression.
    let name = topic.name.replace('.', r"\.");
    let number = total.to_string();
    let command = visit.command("topics", &["--alter", "--topic", &name, "--partitions", &number]);
    visit.done(
        &visit.here(),
        format!("The topic has {} now.", counted(total, "partition")),
        Some(command),
    )
}

/// Renders the preferred leader election form, if an election is needed and the user is authorized.
async fn election(visit: &Visit, topic: &Topic) -> Markup {
    let waiting = keys(topic, &topic.metadata.partitions, awaits_preferred_leader);
    let waiting: Vec<i32> = waiting.iter().map(|key| key.partition).collect();
    let is_offered = !waiting.is_empty()
        && Rights::on_cluster(visit.admin())
            .await
            .is_ok_and(|rights| rights.offers(AclOperation::Alter));
    html! {
        @if is_offered {
            (visit.folded_form("Elect preferred leaders", ELECT, html! {
                p.full {
                    "The preferred replica becomes the leader of " (counted(waiting.len(), "partition")) ": "
                    (first_of(&waiting, LISTED_MAX)) ". No records are copied or lost, and clients switch over automatically."
                }
                button.primary { "Elect" }
            }))
        }
    }
}

async fn elect(visit: &Visit, topic: &Topic) -> Answer {
    let waiting = keys(topic, &topic.metadata.partitions, awaits_preferred_leader);
    let Some(first) = waiting.first() else {
        return visit.done(&visit.here(), "No partition needs a preferred leader election.", None);
    };
    for (_, elected) in visit.admin().elect_leaders(ElectionKind::Preferred, Some(&waiting)).await?
    {
        elected.or_else(|error| {
            if error.code == ErrorCode::ElectionNotNeeded { Ok(()) } else { Err(error) }
        })?;
    }
    settle(|| shows(visit, topic, |now| !now.partitions.iter().any(awaits_preferred_leader))).await;
    let partition = first.partition.to_string();
    let arguments: [&str; 6] =
        ["--election-type", "preferred", "--topic", &topic.name, "--partition", &partition];
    let others =
        if waiting.len() > 1 { " The command below covers only the first partition." } else { "" };
    let result =
        format!("Elected the preferred leader of {}.{others}", counted(waiting.len(), "partition"));
    visit.done(&visit.here(), result, Some(visit.command("leader-election", &arguments)))
}

/// Returns whether the responding broker's metadata for the topic satisfies `is_so`.
async fn shows(visit: &Visit, topic: &Topic, is_so: impl Fn(&TopicMetadata) -> bool) -> bool {
    let names = [&*topic.name];
    let image =
        visit.admin().cluster().refresh(Topics::Named { names: &names, create: false }).await;
    image.is_ok_and(|image| image.topic(&topic.name).is_some_and(is_so))
}
