//! `/topics`: all topics from one Metadata response, with statistics for the visible rows.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::sync::Arc;

use futures_util::future::join4;
use maud::{Markup, html};
use ottla_client::admin::{
    ConfigResource, ConfigResourceKind, CreateTopicsOptions, DescribeConfigsOptions, NewTopic,
};
use ottla_client::cluster::{MetadataImage, TopicMetadata, Topics};
use ottla_client::{Admin, Error, TopicPartition};
use ottla_cluster_view::figures::{bytes, count, counted, duration, rate};
use ottla_cluster_view::timeouts::within;
use ottla_cluster_view::topics::{self, by_topic, is_internal, led_partitions};
use ottla_cluster_view::traffic::{self, Rates};

use super::topic::replication;
use crate::parts::form::settle;
use crate::parts::layout::tabs;
use crate::parts::table::{LIST, table};
use crate::parts::values::{link, or_dash};
use crate::refusal::Refusal;
use crate::visit::{Answer, Visit};

const CREATE: &str = "create";

/// Statistics per topic. A user who can see a topic may lack permission for some statistics.
#[derive(Default)]
struct Figures {
    records: HashMap<Arc<str>, i64>,
    bytes: HashMap<Arc<str>, i64>,
    kept: HashMap<String, String>,
    rates: HashMap<Arc<str>, Rates>,
}

pub(super) async fn show(visit: &Visit) -> Answer {
    let image = visit.admin().cluster().refresh(Topics::All).await?;
    let (internal, own): (Vec<_>, Vec<_>) =
        image.topics.values().partition(|topic| is_internal(topic));
    let shows_internal = visit.given("internal").is_some();
    let all = visit.to().page(&["topics"]);
    let kinds = [("Yours", all.clone()), ("Internal", all.with("internal", ""))];
    let partitions: usize = own.iter().map(|topic| topic.partitions.len()).sum();
    let facts = html! {
        p.facts {
            span { (counted(own.len(), "topic")) } span { (counted(partitions, "partition")) }
            span { (count(internal.len())) " internal" }
        }
    };
    let is_empty = own.is_empty() && !shows_internal;
    let list = list(visit, &image, if shows_internal { internal } else { own }).await;
    visit.page(
        "Topics",
        html! {
            (facts)
            (tabs("Kinds of topics", &kinds, if shows_internal { "Internal" } else { "Yours" }))
            div.bar {
                (visit.filter_box("Filter topics", &["internal", "sort"]))
                (visit.folded_form("New topic", CREATE, new_topic(visit)))
            }
            @if is_empty {
                p.empty id=(LIST) {
                    "No topics yet. Create one above, or in a terminal: "
                    code { (visit.command("topics", &["--create", "--topic", "greetings"])) }
                }
            } @else { (list) }
        },
    )
}

pub(super) async fn change(visit: &Visit) -> Answer {
    if visit.action() != CREATE {
        return Err(Refusal::no_action());
    }
    let name = visit.text("name").trim();
    let mut topic = NewTopic {
        name: name.to_owned(),
        partitions: visit.number("partitions", "Partitions")?,
        replication_factor: visit.number("replicas", "Replicas")?,
        ..NewTopic::default()
    };
    let mut arguments = vec!["--create".to_owned(), "--topic".to_owned(), name.to_owned()];
    let mut add = |option: &str, value: String| arguments.extend([option.to_owned(), value]);
    topic.partitions.inspect(|count| add("--partitions", count.to_string()));
    topic.replication_factor.inspect(|count| add("--replication-factor", count.to_string()));
    for line in visit.text("settings").lines().map(str::trim).filter(|line| !line.is_empty()) {
        let mistake = || Refusal::mistake(format!("Settings: {line} is not key=value."));
        let (key, value) = line.split_once('=').ok_or_else(mistake)?;
        add("--config", format!("{}={}", key.trim(), value.trim()));
        topic.configs.insert(key.trim().to_owned(), value.trim().to_owned());
    }
    for (_, created) in
        visit.admin().create_topics(&[topic], CreateTopicsOptions::default()).await?
    {
        created?;
    }
    settle(|| super::topic::exists(visit, name)).await;
    let command =
        visit.command("topics", &arguments.iter().map(String::as_str).collect::<Vec<_>>());
    visit.done(&visit.to().topic(name), format!("Created the topic {name}."), Some(command))
}

fn new_topic(visit: &Visit) -> Markup {
    html! {
        (visit.field("Name", "name", ""))
        (visit.field("Partitions", "partitions", ""))
        (visit.field("Replicas", "replicas", ""))
        (visit.text_area("Settings, one key=value per line", "settings", "", 2))
        button.primary { "Create" }
        span.soft { "Empty fields use the broker defaults." }
    }
}

async fn list(visit: &Visit, image: &MetadataImage, mut topics: Vec<&TopicMetadata>) -> Markup {
    let mut is_late = false;
    topics.retain(|topic| visit.passes_filter(&topic.name));
    topics.sort_unstable_by_key(|topic| &topic.name);
    match visit.text("sort") {
        "partitions" => topics.sort_by_key(|topic| Reverse(topic.partitions.len())),
        "bytes" => {
            let sizes = visit.in_time(topics::sizes(visit.admin(), image, None)).await;
            is_late = sizes.is_none();
            let sizes = by_topic(sizes.unwrap_or_default());
            topics.sort_by_key(|topic| Reverse(sizes.get(&topic.name).copied()));
        }
        _ => {}
    }
    let (shown, pager) = visit.paged(&topics);
    let figures = visit.in_time(figures(visit.admin(), image, shown)).await;
    is_late |= figures.is_none();
    let figures = figures.unwrap_or_default();
    let head = html! {
        (visit.sorting_head("Name", "", ""))
        (visit.sorting_head("Partitions", "partitions", "number wide"))
        th.number { "Records" }
        (visit.sorting_head("Size", "bytes", "number"))
        th.number.wide { "Records/s" } th.wide { "Retention" } th.wide { "Replicas" }
    };
    let rows = html! {
        @for topic in shown {
            tr {
                td.name { (link(&visit.to().topic(&topic.name), &topic.name)) }
                td.number.wide { (count(topic.partitions.len())) }
                td.number { (or_dash(figures.records.get(&topic.name).copied().map(count))) }
                td.number { (or_dash(figures.bytes.get(&topic.name).copied().map(bytes))) }
                td.number.wide { (or_dash(figures.rates.get(&topic.name).map(|rates| rate(rates.records_in)))) }
                td.wide { (or_dash(figures.kept.get(&*topic.name).cloned())) }
                td.wide { (replication(topic)) }
            }
        }
    };
    html! {
        div id=(LIST) data-late[is_late] {
            @if shown.is_empty() { p.empty { "No topic matches the filter." } }
            @else { (table("Topics", head, rows)) (pager) }
        }
    }
}

async fn figures(admin: &Admin, image: &MetadataImage, shown: &[&TopicMetadata]) -> Figures {
    let partitions: Vec<TopicPartition> =
        shown.iter().flat_map(|topic| led_partitions(topic)).collect();
    let (offsets, sizes, kept, rates) = join4(
        topics::offsets_in_time(admin, &partitions),
        topics::sizes(admin, image, Some(&partitions)),
        within("DescribeConfigs", retention(admin, shown)),
        traffic::rates(admin, &partitions),
    )
    .await;
    let records = offsets.into_iter().map(|(key, range)| (key, range.end - range.start));
    Figures {
        records: by_topic(records),
        bytes: by_topic(sizes),
        kept: kept.unwrap_or_default(),
        rates: traffic::rates_by_topic(&rates),
    }
}

/// Describes each topic's retention policy.
async fn retention(
    admin: &Admin,
    topics: &[&TopicMetadata],
) -> Result<HashMap<String, String>, Error> {
    let resource = |topic: &&TopicMetadata| ConfigResource {
        kind: ConfigResourceKind::Topic,
        name: topic.name.to_string(),
    };
    let resources: Vec<_> = topics.iter().map(resource).collect();
    let keys = ["cleanup.policy", "retention.ms", "retention.bytes"];
    let options =
        DescribeConfigsOptions { keys: Some(keys.map(str::to_owned).into()), ..Default::default() };
    let mut kept = HashMap::new();
    for (resource, entries) in admin.describe_configs(&resources, &options).await? {
        let Ok(entries) = entries else { continue };
        let [policy, ms, size] = keys.map(|key| {
            let entry = entries.iter().find(|entry| entry.name == key);
            entry.and_then(|entry| entry.value.as_deref()).unwrap_or_default()
        });
        let limit =
            |text: &str| text.parse().ok().filter(|limit| *limit >= 0 && policy.contains("delete"));
        let limits = [
            policy.contains("compact").then(|| "compacted".to_owned()),
            limit(ms).map(duration),
            limit(size).map(|size| format!("{} per partition", bytes(size))),
        ];
        let limits: Vec<_> = limits.into_iter().flatten().collect();
        kept.insert(
            resource.name,
            if limits.is_empty() { "forever".to_owned() } else { limits.join(", ") },
        );
    }
    Ok(kept)
}
