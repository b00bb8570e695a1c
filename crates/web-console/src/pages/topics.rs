//! `/topics`: all topics from one Metadata response, with statistics for the visible rows.

mod creation;

use std::cmp::Reverse;
use std::collections::HashMap;
use std::sync::Arc;

use futures_util::future::join5;
use maud::{Html, html};
use ottla_client::admin::{
    ConfigEntry, ConfigResource, ConfigResourceKind, DescribeConfigsOptions,
};
use ottla_client::cluster::{TopicMetadata, Topics};
use ottla_client::{Admin, Error, TopicPartition};
use ottla_cluster_view::format::{bytes, count, duration, pluralize, rate};
use ottla_cluster_view::settings;
use ottla_cluster_view::storage::{Sizes, StorageMode, Usage};
use ottla_cluster_view::timeouts::with_timeout;
use ottla_cluster_view::topics::controller::ControllerView;
use ottla_cluster_view::topics::features::Features;
use ottla_cluster_view::topics::{
    self, all_partitions, is_internal, online_partitions, sum_by_topic,
};
use ottla_cluster_view::traffic::{self, Rates};

pub(super) use self::creation::submit;
use super::topic::summary::{badges, controller_view, replication};
use crate::parts::layout::tabs;
use crate::parts::storage;
use crate::parts::table::{LIST, table};
use crate::parts::values::{link, or_dash};
use crate::request_context::{PageResult, RequestContext};

const RETENTION_SETTINGS: [&str; 3] = ["cleanup.policy", "retention.ms", "retention.bytes"];

/// Statistics per topic. A user who can see a topic may lack permission for some statistics.
#[derive(Default)]
struct Statistics {
    records: HashMap<Arc<str>, i64>,
    sizes: Sizes,
    settings: HashMap<String, Vec<ConfigEntry>>,
    rates: HashMap<Arc<str>, Rates>,
    controller: ControllerView,
}

pub(super) async fn show(context: &RequestContext) -> PageResult {
    let image = context.admin().cluster().refresh(Topics::All).await?;
    let (internal, user_topics): (Vec<_>, Vec<_>) =
        image.topics.values().partition(|topic| is_internal(topic));
    let shows_internal = context.parameter("internal").is_some();
    let all = context.urls().page(&["topics"]);
    let kinds = [("Applications", all.clone()), ("Internal", all.with("internal", ""))];
    let partitions: usize = user_topics.iter().map(|topic| topic.partitions.len()).sum();
    let facts = html! {
        p.facts {
            span { (pluralize(user_topics.len(), "topic")) } span { (pluralize(partitions, "partition")) }
            span { (count(internal.len())) " internal" }
        }
    };
    let is_empty = user_topics.is_empty() && !shows_internal;
    let list = list(context, if shows_internal { internal } else { user_topics }).await;
    context.page(
        "Topics",
        html! {
            (facts)
            (tabs("Kinds of topics", &kinds, if shows_internal { "Internal" } else { "Applications" }))
            div.bar {
                (context.filter_box("Filter topics", &["internal", "sort"]))
                (creation::form(context))
            }
            @if is_empty {
                p.empty id=(LIST) {
                    "No topics yet. Create one " @if context.is_writable() { "above, or " } "in a terminal: "
                    code { (context.command("topics", &["--create", "--topic", "greetings"])) }
                }
            } @else { (list) }
        },
    )
}

async fn list(context: &RequestContext, mut topics: Vec<&TopicMetadata>) -> Html {
    let mut is_loading = false;
    topics.retain(|topic| context.passes_filter(&topic.name));
    topics.sort_unstable_by_key(|topic| &topic.name);
    match context.text("sort") {
        "partitions" => topics.sort_by_key(|topic| Reverse(topic.partitions.len())),
        "bytes" => {
            let sizes = context.with_deadline(Sizes::fetch(context.admin(), None)).await;
            is_loading = sizes.is_none();
            let sizes = sizes.unwrap_or_default();
            topics.sort_by_cached_key(|topic| {
                Reverse(
                    sizes.usage(all_partitions(topic), StorageMode::default()).total.known_bytes(),
                )
            });
        }
        _ => {}
    }
    let (shown, pager) = context.paged(&topics);
    let statistics = context.with_deadline(load_statistics(context, shown)).await;
    is_loading |= statistics.is_none();
    html! {
        div id=(LIST) data-late[is_loading] {
            @if shown.is_empty() { p.empty { "No topic matches the filter." } }
            @else { (topic_table(context, shown, &statistics.unwrap_or_default())) (pager) }
        }
    }
}

fn topic_table(
    context: &RequestContext,
    shown: &[&TopicMetadata],
    statistics: &Statistics,
) -> Html {
    let entries = |topic: &TopicMetadata| statistics.settings.get(&*topic.name).map(Vec::as_slice);
    let usage = |topic: &&TopicMetadata| {
        let mode = entries(topic).map(StorageMode::from_settings).unwrap_or_default();
        statistics.sizes.usage(all_partitions(topic), mode)
    };
    let usages: Vec<Usage> = shown.iter().map(usage).collect();
    let has_object_storage = usages.iter().any(|usage| usage.mode.uses_object_storage());
    let head = html! {
        (context.sortable_header("Name", "", ""))
        (context.sortable_header("Partitions", "partitions", "number wide"))
        th.number { "Records" }
        (context.sortable_header("Size", "bytes", "number"))
        @if has_object_storage { (storage::headers()) }
        th.number.wide { "Records/s" } th.wide { "Retention" } th.wide { "Replicas" }
    };
    let rows = html! {
        @for (topic, usage) in shown.iter().zip(&usages) {
            @let features = Features::from_settings(&topic.name, entries(topic).unwrap_or_default());
            tr {
                td.name {
                    (link(&context.urls().topic(&topic.name), &topic.name)) (storage::badges(usage.mode))
                    (badges(features, statistics.controller.is_protected(&topic.name)))
                }
                td.number.wide { (count(topic.partitions.len())) }
                td.number { (or_dash(statistics.records.get(&topic.name).copied().map(count))) }
                td.number { (storage::size_or_dash(usage.total)) }
                @if has_object_storage { (storage::cells(usage)) }
                td.number.wide { (or_dash(statistics.rates.get(&topic.name).map(|rates| rate(rates.records_in)))) }
                td.wide { (or_dash(entries(topic).map(retention))) }
                td.wide { (replication(topic, &statistics.controller)) }
            }
        }
    };
    html! { (table("Topics", head, rows)) @if has_object_storage { (storage::legend(&usages)) } }
}

async fn load_statistics(context: &RequestContext, shown: &[&TopicMetadata]) -> Statistics {
    let admin = context.admin();
    let partitions: Vec<TopicPartition> =
        shown.iter().flat_map(|topic| online_partitions(topic)).collect();
    let (offsets, sizes, settings, rates, controller) = join5(
        topics::offsets_with_timeout(admin, &partitions),
        Sizes::fetch(admin, Some(&partitions)),
        with_timeout("DescribeConfigs", summary_settings(admin, shown)),
        traffic::rates(admin, &partitions),
        controller_view(context, shown),
    )
    .await;
    let records = offsets.into_iter().map(|(key, range)| (key, range.end - range.start));
    Statistics {
        records: sum_by_topic(records),
        sizes,
        settings: settings.unwrap_or_default(),
        rates: traffic::rates_by_topic(&rates),
        controller,
    }
}

/// Fetches the settings of the topics whose settings the user may read.
pub(super) async fn summary_settings(
    admin: &Admin,
    topics: &[&TopicMetadata],
) -> Result<HashMap<String, Vec<ConfigEntry>>, Error> {
    let resource = |topic: &&TopicMetadata| ConfigResource {
        kind: ConfigResourceKind::Topic,
        name: topic.name.to_string(),
    };
    let resources: Vec<_> = topics.iter().map(resource).collect();
    let options = DescribeConfigsOptions::default();
    let described = admin.describe_configs(&resources, &options).await?.into_iter();
    Ok(described.filter_map(|(resource, entries)| Some((resource.name, entries.ok()?))).collect())
}

/// Describes a topic's retention policy.
fn retention(entries: &[ConfigEntry]) -> String {
    let [policy, ms, size] =
        RETENTION_SETTINGS.map(|name| settings::value(entries, name).unwrap_or_default());
    let limit =
        |text: &str| text.parse().ok().filter(|limit| *limit >= 0 && policy.contains("delete"));
    let limits = [
        policy.contains("compact").then(|| "compacted".to_owned()),
        limit(ms).map(duration),
        limit(size).map(|size| format!("{} per partition", bytes(size))),
    ];
    let limits: Vec<_> = limits.into_iter().flatten().collect();
    if limits.is_empty() { "forever".to_owned() } else { limits.join(", ") }
}
