//! The form that creates a topic.

use std::collections::BTreeMap;

use maud::{Html, html};
use ottla_client::admin::{CreateTopicsOptions, NewTopic};
use ottla_cluster_view::format::{bytes, duration, parse_bytes, parse_duration_ms};

use crate::error::PageError;
use crate::pages::topic::exists;
use crate::parts::form::wait_until_visible;
use crate::request_context::{PageResult, RequestContext};

const CREATE: &str = "create";

const CLEANUP_POLICIES: [(&str, &str); 4] = [
    ("", "Broker default"),
    ("delete", "Delete old records"),
    ("compact", "Compact by key"),
    ("compact,delete", "Compact and delete"),
];

pub(super) fn form(context: &RequestContext) -> Html {
    context.collapsed_form("New topic", CREATE, html! {
        (context.field("Name", "name", ""))
        (context.field("Partitions", "partitions", ""))
        (context.field("Replicas", "replicas", ""))
        div.bar.full {
            (context.select("Cleanup policy", "cleanup", &CLEANUP_POLICIES))
            (context.field("Retention time: 12h, 7d or forever", "retention-time", ""))
            (context.field("Retention size: 500MB or 10GB", "retention-size", ""))
        }
        p.full.soft {
            "Compaction keeps the latest record for each key. The retention size is per partition."
        }
        (context.text_area("Settings, one key=value per line", "settings", "", 2))
        button.primary { "Create" }
        span.soft { "Empty fields use the broker defaults." }
    })
}

pub(in crate::pages) async fn submit(context: &RequestContext) -> PageResult {
    if context.action() != CREATE {
        return Err(PageError::unknown_action());
    }
    let name = context.text("name").trim();
    let topic = NewTopic {
        name: name.to_owned(),
        partitions: context.number("partitions", "Partitions")?,
        replication_factor: context.number("replicas", "Replicas")?,
        configs: settings(context)?.into_iter().collect(),
        ..NewTopic::default()
    };
    let command = command(context, &topic);
    let result = format!("Created the topic {name}.{}", retention_sentence(&topic));
    for (_, created) in
        context.admin().create_topics(&[topic], CreateTopicsOptions::default()).await?
    {
        created?;
    }
    wait_until_visible(|| exists(context, name)).await;
    context.redirect_with_notice(&context.urls().topic(name), result, Some(command))
}

/// Combines the dedicated fields with the free-form settings.
fn settings(context: &RequestContext) -> Result<BTreeMap<String, String>, PageError> {
    let mut settings = BTreeMap::new();
    for line in context.text("settings").lines().map(str::trim).filter(|line| !line.is_empty()) {
        let invalid = || PageError::invalid_input(format!("Settings: {line} is not key=value."));
        let (key, value) = line.split_once('=').ok_or_else(invalid)?;
        settings.insert(key.trim().to_owned(), value.trim().to_owned());
    }
    let policy = Some(context.text("cleanup")).filter(|policy| !policy.is_empty());
    let time =
        limit(context, "retention-time", "Retention time", "30min, 12h or 7d", parse_time_ms)?;
    let size = limit(context, "retention-size", "Retention size", "10GB", parse_bytes)?;
    let has_limit = [time, size].into_iter().flatten().any(|limit| limit >= 0);
    for (key, value) in [
        ("cleanup.policy", policy.map(str::to_owned)),
        ("retention.ms", time.map(|time| time.to_string())),
        ("retention.bytes", size.map(|size| size.to_string())),
    ] {
        if let Some(value) = value
            && settings.insert(key.to_owned(), value).is_some()
        {
            let message =
                format!("Settings: {key} is also set in its own field. Remove one of them.");
            return Err(PageError::invalid_input(message));
        }
    }
    if has_limit && settings.get("cleanup.policy").is_some_and(|policy| policy == "compact") {
        return Err(PageError::invalid_input(
            "Retention has no effect on a topic that is only compacted.",
        )
        .hint("Choose Compact and delete, or clear the retention fields."));
    }
    Ok(settings)
}

/// Rejects the unit `m`, because mistaking minutes for months would delete records.
fn parse_time_ms(text: &str) -> Option<i64> {
    parse_duration_ms(text).filter(|_| !text.ends_with('m'))
}

/// States a topic's own retention limits in readable units, after a space.
fn retention_sentence(topic: &NewTopic) -> String {
    let limit = |name: &str| {
        let value = topic.configs.get(name)?;
        value.parse::<i64>().ok().filter(|limit| *limit >= 0)
    };
    let limits = [
        limit("retention.ms").map(duration),
        limit("retention.bytes").map(|size| format!("{} per partition", bytes(size))),
    ];
    let limits: Vec<_> = limits.into_iter().flatten().collect();
    if limits.is_empty() {
        String::new()
    } else {
        format!(" Its retention is {}.", limits.join(" or "))
    }
}

/// Parses a retention field. Kafka's value for no limit is -1.
fn limit(
    context: &RequestContext,
    name: &str,
    label: &str,
    example: &str,
    parse: fn(&str) -> Option<i64>,
) -> Result<Option<i64>, PageError> {
    let typed = context.text(name).trim();
    match typed.to_lowercase().as_str() {
        "" => Ok(None),
        "forever" | "unlimited" | "-1" => Ok(Some(-1)),
        text => parse(text).map(Some).ok_or_else(|| {
            PageError::invalid_input(format!("{label}: {typed} is not a value such as {example}."))
        }),
    }
}

fn command(context: &RequestContext, topic: &NewTopic) -> String {
    let mut arguments = vec!["--create".to_owned(), "--topic".to_owned(), topic.name.clone()];
    let mut add = |option: &str, value: String| arguments.extend([option.to_owned(), value]);
    topic.partitions.inspect(|count| add("--partitions", count.to_string()));
    topic.replication_factor.inspect(|count| add("--replication-factor", count.to_string()));
    for (key, value) in &topic.configs {
        add("--config", format!("{key}={value}"));
    }
    context.command("topics", &arguments.iter().map(String::as_str).collect::<Vec<_>>())
}
