//! Reassignments in progress: showing progress, canceling, and removing throttles.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use maud::{Html, html};
use ottla_client::admin::AclOperation;
use ottla_client::{Error, TopicPartition};
use ottla_cluster_view::authorized_operations::AuthorizedOperations;
use ottla_cluster_view::format::{bytes, pluralize};
use ottla_cluster_view::moves::{self, Partition, Placement, Progress, format_names, throttle};
use ottla_cluster_view::text::shell_quote;
use serde_json::json;
use tokio::sync::Semaphore;
use tokio::time::sleep;

use super::ids;
use crate::error::PageError;
use crate::parts::form::wait_until_visible;
use crate::parts::table::table;
use crate::parts::values::link;
use crate::request_context::{PageResult, RequestContext};

pub(super) const CANCEL: &str = "cancel";
pub(super) const UNTHROTTLE: &str = "unthrottle";
/// Form field that lists the partitions whose moves to cancel, separated by spaces. A move that has
/// started since the page was loaded is therefore not canceled.
const PARTITION: &str = "partition";

/// Maximum number of partitions for which a notice shows the equivalent command.
const COMMAND_PARTITIONS_MAX: usize = 20;
/// Maximum number of tasks that wait for moves to finish, and their poll interval. A single task is
/// enough to remove all throttles.
const WATCHERS_MAX: usize = 16;
const POLL_INTERVAL: Duration = Duration::from_secs(2);

static WATCHERS: Semaphore = Semaphore::const_new(WATCHERS_MAX);

pub(super) fn show(
    context: &RequestContext,
    placement: &Placement,
    rates: &BTreeMap<i32, i64>,
    authorized: AuthorizedOperations,
) -> Html {
    let moving: Vec<_> = placement.moving().collect();
    let all: Progress =
        moving.iter().map(|(key, partition)| placement.progress(key, partition)).sum();
    let absent = placement.unavailable_destinations(moving.iter().map(|(_, partition)| *partition));
    let may_cancel = context.may_change(authorized, AclOperation::Alter);
    let (shown, pager) = context.paged(&moving);
    let head = html! {
        th { "Partition" } th.wide { "From" } th { "To" } th.number { "Copied" } th.number.wide { "Total" }
        @if may_cancel { th { span.unseen { "Action" } } }
    };
    let rows = html! { @for (key, partition) in shown { (row(context, placement, key, partition, may_cancel)) } };
    let names: Vec<String> = moving.iter().map(|(key, _)| key.to_string()).collect();
    let cancel_all = html! {
        input type="hidden" name=(PARTITION) value=(names.join(" "));
        p.full { "All moving partitions keep their original replicas. The data copied so far is deleted." }
        button.danger { "Cancel all moves" }
    };
    html! {
        @if moving.is_empty() {
            p.soft {
                "No replica is moving."
                @if may_cancel { " Drain a broker from its page, or move partitions from a topic's Partitions tab." }
            }
        } @else {
            p {
                (pluralize(moving.len(), "move")) " under way: "
                b { (all.percent()) "%" } " of " (bytes(all.total_bytes)) " copied."
            }
            @for id in &absent { p.bad { "Moves to broker " (id) " are stalled because it is down." } }
            div.rows-with-buttons { (table("Moves", head, rows)) }
            (pager)
            @if may_cancel && moving.len() > 1 { (context.collapsed_form("Cancel all", CANCEL, cancel_all)) }
        }
        @if !rates.is_empty() { (throttles(context, rates, authorized)) }
    }
}

pub(super) async fn cancel(context: &RequestContext) -> PageResult {
    let mut moving = context.admin().list_partition_reassignments(None).await?;
    let named: BTreeSet<&str> = context.text(PARTITION).split(' ').collect();
    moving.retain(|(key, _)| named.contains(key.to_string().as_str()));
    if moving.is_empty() {
        return Err(PageError::invalid_input("Nothing was cancelled: the move has ended."));
    }
    let keys: Vec<TopicPartition> = moving.iter().map(|(key, _)| key.clone()).collect();
    moves::cancel(context.admin(), &keys).await?;
    let unthrottled =
        throttle::remove_completed(context.admin(), &keys.iter().cloned().collect()).await;
    let assignments: Vec<_> = moving.iter().map(|(key, item)| (key, &item.replicas[..])).collect();
    let mut result = format!("Cancelled the move of {}.", format_names(&keys));
    if let Err(error) = unthrottled {
        result += &format!(" Its throttle may still be set: {error}");
    }
    context.redirect_with_notice(
        &context.current_url(),
        result,
        command(context, &["--cancel"], &assignments),
    )
}

pub(super) async fn remove_throttle(context: &RequestContext) -> PageResult {
    let admin = context.admin();
    throttle::remove(admin).await?;
    let brokers: Vec<i32> = admin.cluster().metadata().nodes.keys().copied().collect();
    wait_until_visible(|| async { throttle::rates(admin, &brokers).await.is_empty() }).await;
    let keys = throttle::RATES.join(",");
    let broker_command = |id: &i32| {
        context
            .command("configs", &["--alter", "--broker", &id.to_string(), "--delete-config", &keys])
    };
    let commands: Vec<String> = brokers.iter().map(broker_command).collect();
    context.redirect_with_notice(
        &context.current_url(),
        "Removed the throttle.",
        Some(commands.join("; ")),
    )
}

/// Spawns a task that removes the throttle, with the user's credentials, once all moves have
/// finished. If the session ends first, the throttle can be removed from the page.
pub(super) fn remove_throttle_at_end(context: &RequestContext) {
    let Ok(permit) = WATCHERS.try_acquire() else { return };
    let session = Arc::clone(&context.session);
    tokio::spawn(async move {
        let watching = async {
            loop {
                sleep(POLL_INTERVAL).await;
                match throttle::remove_if_idle(&session.admin).await {
                    Ok(true) => return,
                    Err(Error::Api(error)) if !error.code.is_retriable() => {
                        return tracing::warn!("cannot remove the reassignment throttle: {error}");
                    }
                    Ok(false) | Err(_) => {}
                }
            }
        };
        tokio::select! {
            () = watching => {}
            () = session.ended() => {}
        }
        drop(permit);
    });
}

/// Returns the equivalent `ottla reassign-partitions` command with its JSON file, or `None` if
/// there are too many partitions.
pub(super) fn command(
    context: &RequestContext,
    options: &[&str],
    assignments: &[(&TopicPartition, &[i32])],
) -> Option<String> {
    if assignments.len() > COMMAND_PARTITIONS_MAX {
        return None;
    }
    let entry = |(key, replicas): &(&TopicPartition, &[i32])| {
        let topic = &*key.topic;
        let partition = key.partition;
        json!({"topic": topic, "partition": partition, "replicas": replicas})
    };
    let file =
        json!({"version": 1, "partitions": assignments.iter().map(entry).collect::<Vec<_>>()});
    let arguments = [&["--reassignment-json-file", "moves.json"][..], options].concat();
    let command = context.command("reassign-partitions", &arguments);
    Some(format!("echo {} > moves.json; {command}", shell_quote(&file.to_string())))
}

fn row(
    context: &RequestContext,
    placement: &Placement,
    key: &TopicPartition,
    partition: &Partition,
    may_cancel: bool,
) -> Html {
    let progress = placement.progress(key, partition);
    let name = key.to_string();
    let cancel = html! {
        input type="hidden" name=(PARTITION) value=(name);
        button aria-label={ "Cancel the move of " (name) } { "Cancel" }
    };
    html! {
        tr {
            td.name { (link(&context.urls().page(&["topics", &key.topic, "partitions"]), &name)) }
            td.wide { (ids(&partition.original_replicas())) }
            td { (ids(&partition.target_replicas())) }
            td.number {
                @if partition.leader.is_none() { span.bad { "no leader" } } @else {
                    progress.wide value=(progress.percent()) max="100" aria-label={ "Progress of " (name) } {}
                    " " span.percent { (progress.percent()) "%" }
                }
            }
            td.number.wide { (bytes(progress.total_bytes)) }
            @if may_cancel { td { (context.form(&context.current_url(), CANCEL, cancel)) } }
        }
    }
}

fn throttles(
    context: &RequestContext,
    rates: &BTreeMap<i32, i64>,
    authorized: AuthorizedOperations,
) -> Html {
    let removal = html! {
        p.full {
            "This removes the replication limits from all brokers. Moves in progress continue \
             at full speed, and so does "
            "replication of any topic that an operator has throttled."
        }
        button.danger { "Remove from all brokers" }
    };
    html! {
        @for rate in describe_rates(rates) { p { "Throttled to " (rate) "." } }
        @if context.may_change(authorized, AclOperation::AlterConfigs) {
            (context.collapsed_form("Remove the throttle", UNTHROTTLE, removal))
        }
    }
}

/// Describes each distinct throttle rate: `5.0 MB/s on brokers 1, 3`.
pub(super) fn describe_rates(rates: &BTreeMap<i32, i64>) -> Vec<String> {
    let mut by_rate: BTreeMap<i64, Vec<i32>> = BTreeMap::new();
    for (id, rate) in rates {
        by_rate.entry(*rate).or_default().push(*id);
    }
    let describe = |(rate, brokers): (i64, Vec<i32>)| {
        let noun = if brokers.len() == 1 { "broker" } else { "brokers" };
        format!("{}/s on {noun} {}", bytes(rate), ids(&brokers))
    };
    by_rate.into_iter().map(describe).collect()
}
