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
use ottla_cluster_view::format::{bytes, count, duration, pluralize, rate};
use ottla_cluster_view::timeouts::with_timeout;
use ottla_cluster_view::topics::{self, is_internal, online_partitions, sum_by_topic};
use ottla_cluster_view::traffic::{self, Rates};

use super::topic::replication;
use crate::error::PageError;
use crate::parts::form::wait_until_visible;
use crate::parts::layout::tabs;
use crate::parts::table::{LIST, table};
use crate::parts::values::{link, or_dash};
use crate::request_context::{PageResult, RequestContext};

const CREATE: &str = "create";

/// Statistics per topic. A user who can see a topic may lack permission for some statistics.
#[derive(Default)]
struct Statistics {
    records: HashMap<Arc<str>, i64>,
    bytes: HashMap<Arc<str>, i64>,
    retention: HashMap<String, String>,
    rates: HashMap<Arc<str>, Rates>,
}

pub(super) async fn show(context: &RequestContext) -> PageResult {
    let image = context.admin().cluster().refresh(Topics::All).await?;
    let (internal, user_topics): (Vec<_>, Vec<_>) =
        image.topics.values().partition(|topic| is_internal(topic));
    let shows_internal = context.parameter("internal").is_some();
    let all = context.urls().page(&["topics"]);
    let kinds = [("Yours", all.clone()), ("Internal", all.with("internal", ""))];
    let partitions: usize = user_topics.iter().map(|topic| topic.partitions.len()).sum();
    let facts = html! {
        p.facts {
            span { (pluralize(user_topics.len(), "topic")) } span { (pluralize(partitions, "partition")) }
            span { (count(internal.len())) " internal" }
        }
    };
    let is_empty = user_topics.is_empty() && !shows_internal;
    let list = list(context, &image, if shows_internal { internal } else { user_topics }).await;
    context.page(
        "Topics",
        html! {
            (facts)
            (tabs("Kinds of topics", &kinds, if shows_internal { "Internal" } else { "Yours" }))
            div.bar {
                (context.filter_box("Filter topics", &["internal", "sort"]))
                (context.collapsed_form("New topic", CREATE, new_topic(context)))
            }
            @if is_empty {
                p.empty id=(LIST) {
                    "No topics yet. Create one above, or in a terminal: "
                    code { (context.command("topics", &["--create", "--topic", "greetings"])) }
                }
            } @else { (list) }
        },
    )
}

pub(super) async fn submit(context: &RequestContext) -> PageResult {
    if context.action() != CREATE {
        return Err(PageError::unknown_action());
    }
    let name = context.text("name").trim();
    let mut topic = NewTopic {
        name: name.to_owned(),
        partitions: context.number("partitions", "Partitions")?,
        replication_factor: context.number("replicas", "Replicas")?,
        ..NewTopic::default()
    };
    let mut arguments = vec!["--create".to_owned(), "--topic".to_owned(), name.to_owned()];
    let mut add = |option: &str, value: String| arguments.extend([option.to_owned(), value]);
    topic.partitions.inspect(|count| add("--partitions", count.to_string()));
    topic.replication_factor.inspect(|count| add("--replication-factor", count.to_string()));
    for line in context.text("settings").lines().map(str::trim).filter(|line| !line.is_empty()) {
        let invalid = || PageError::invalid_input(format!("Settings: {line} is not key=value."));
        let (key, value) = line.split_once('=').ok_or_else(invalid)?;
        add("--config", format!("{}={}", key.trim(), value.trim()));
        topic.configs.insert(key.trim().to_owned(), value.trim().to_owned());
    }
    for (_, created) in
        context.admin().create_topics(&[topic], CreateTopicsOptions::default()).await?
    {
        created?;
    }
    wait_until_visible(|| super::topic::exists(context, name)).await;
    let command =
        context.command("topics", &arguments.iter().map(String::as_str).collect::<Vec<_>>());
    context.redirect_with_notice(
        &context.urls().topic(name),
        format!("Created the topic {name}."),
        Some(command),
    )
}

fn new_topic(context: &RequestContext) -> Markup {
    html! {
        (context.field("Name", "name", ""))
        (context.field("Partitions", "partitions", ""))
        (context.field("Replicas", "replicas", ""))
        (context.text_area("Settings, one key=value per line", "settings", "", 2))
        button.primary { "Create" }
        span.soft { "Empty fields use the broker defaults." }
    }
}

async fn list(
    context: &RequestContext,
    image: &MetadataImage,
    mut topics: Vec<&TopicMetadata>,
) -> Markup {
    let mut is_loading = false;
    topics.retain(|topic| context.passes_filter(&topic.name));
    topics.sort_unstable_by_key(|topic| &topic.name);
    match context.text("sort") {
        "partitions" => topics.sort_by_key(|topic| Reverse(topic.partitions.len())),
        "bytes" => {
            let sizes = context.with_deadline(topics::sizes(context.admin(), image, None)).await;
            is_loading = sizes.is_none();
            let sizes = sum_by_topic(sizes.unwrap_or_default());
            topics.sort_by_key(|topic| Reverse(sizes.get(&topic.name).copied()));
        }
        _ => {}
    }
    let (shown, pager) = context.paged(&topics);
    let statistics = context.with_deadline(load_statistics(context.admin(), image, shown)).await;
    is_loading |= statistics.is_none();
    let statistics = statistics.unwrap_or_default();
    let head = html! {
        (context.sortable_header("Name", "", ""))
        (context.sortable_header("Partitions", "partitions", "number wide"))
        th.number { "Records" }
        (context.sortable_header("Size", "bytes", "number"))
        th.number.wide { "Records/s" } th.wide { "Retention" } th.wide { "Replicas" }
    };
    let rows = html! {
        @for topic in shown {
            tr {
                td.name { (link(&context.urls().topic(&topic.name), &topic.name)) }
                td.number.wide { (count(topic.partitions.len())) }
                td.number { (or_dash(statistics.records.get(&topic.name).copied().map(count))) }
                td.number { (or_dash(statistics.bytes.get(&topic.name).copied().map(bytes))) }
                td.number.wide { (or_dash(statistics.rates.get(&topic.name).map(|rates| rate(rates.records_in)))) }
                td.wide { (or_dash(statistics.retention.get(&*topic.name).cloned())) }
                td.wide { (replication(topic)) }
            }
        }
    };
    html! {
        div id=(LIST) data-late[is_loading] {
            @if shown.is_empty() { p.empty { "No topic matches the filter." } }
            @else { (table("Topics", head, rows)) (pager) }
        }
    }
}

async fn load_statistics(
    admin: &Admin,
    image: &MetadataImage,
    shown: &[&TopicMetadata],
) -> Statistics {
    let partitions: Vec<TopicPartition> =
        shown.iter().flat_map(|topic| online_partitions(topic)).collect();
    let (offsets, sizes, retention, rates) = join4(
        topics::offsets_with_timeout(admin, &partitions),
        topics::sizes(admin, image, Some(&partitions)),
        with_timeout("DescribeConfigs", retention(admin, shown)),
        traffic::rates(admin, &partitions),
    )
    .await;
    let records = offsets.into_iter().map(|(key, range)| (key, range.end - range.start));
    Statistics {
        records: sum_by_topic(records),
        bytes: sum_by_topic(sizes),
        retention: retention.unwrap_or_default(),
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
    let mut retention = HashMap::new();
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
        retention.insert(
            resource.name,
            if limits.is_empty() { "forever".to_owned() } else { limits.join(", ") },
        );
    }
    Ok(retention)
}
