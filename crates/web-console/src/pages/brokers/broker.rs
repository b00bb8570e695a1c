//! The broker detail page: disks, replicas, configuration and log levels.

use std::cmp::Reverse;

use maud::{Html, html};
use ottla_client::admin::{AclOperation, ConfigResource, ConfigResourceKind, LogDirDescription};
use ottla_cluster_view::authorized_operations::AuthorizedOperations;
use ottla_cluster_view::format::{bytes, count, pluralize};
use ottla_cluster_view::moves::{self, Broker, BrokerState, CORDONED, Partition, Placement};
use ottla_cluster_view::text::visible;
use ottla_cluster_view::timeouts::{WAIT_TIMEOUT, with_timeout};
use tokio::time::timeout;

use super::{ids, plans, state};
use crate::error::PageError;
use crate::parts::form::wait_until_visible;
use crate::parts::layout::{deferred_fragment, tabs};
use crate::parts::settings;
use crate::parts::table::{LIST, table};
use crate::parts::values::{link, or_dash};
use crate::request_context::{PageResult, RequestContext};

pub(super) const CORDON: &str = "cordon";
pub(super) const UNCORDON: &str = "uncordon";

/// Query parameter that selects the tab.
const TAB: &str = "show";
/// Each tab's label, its [`TAB`] value, and the cluster permission that it requires.
const TABS: [(&str, &str, Option<AclOperation>); 4] = [
    ("Replicas", "", None),
    ("Configuration", "config", Some(AclOperation::DescribeConfigs)),
    ("Log levels", "logs", Some(AclOperation::DescribeConfigs)),
    ("Drain", "drain", Some(AclOperation::Alter)),
];

pub(super) async fn show(
    context: &RequestContext,
    id: i32,
    authorized: AuthorizedOperations,
) -> PageResult {
    let mut placement = Placement::read_metadata(context.admin()).await?;
    let unknown = || PageError::not_found(format!("The cluster has no broker {id}."));
    let is_live = placement.brokers.get(&id).ok_or_else(unknown)?.state == BrokerState::Live;
    let (current, tab, _) =
        TABS.into_iter().find(|(_, tab, _)| *tab == context.text(TAB)).unwrap_or(TABS[0]);
    let content = match tab {
        "" => contents(context, &mut placement, id, authorized).await,
        "drain" => deferred_fragment(
            context,
            "plan",
            "the plan",
            context.with_deadline(plans::drain_preview(context, id, authorized)).await,
        ),
        _ if is_live => deferred_fragment(
            context,
            "settings",
            "the broker",
            context.with_deadline(settings_tab(context, id, authorized)).await,
        ),
        _ => html! { p.empty { "This is available only while the broker is running." } },
    };
    let offered = TABS
        .into_iter()
        .filter(|(_, _, needed)| needed.is_none_or(|needed| authorized.may_allow(needed)))
        .filter(|(_, tab, _)| *tab != "drain" || context.is_writable());
    let links: Vec<_> = offered
        .map(|(name, tab, _)| match tab {
            "" => (name, context.urls().broker(id)),
            tab => (name, context.urls().broker(id).with(TAB, tab)),
        })
        .collect();
    let broker = &placement.brokers[&id];
    let load = placement.loads()[&id];
    context.page(
        &format!("Broker {id}"),
        html! {
            p.facts {
                @if !is_live { (state(broker)) }
                @if broker.node.port >= 0 { span { (visible(&broker.node.address())) } }
                @if let Some(rack) = &broker.node.rack { span { "rack " (visible(rack)) } }
                span { (pluralize(load.replicas, "replica")) }
                span { "leader of " (pluralize(load.leaders, "partition")) }
            }
            (tabs("Broker", &links, current))
            (content)
        },
    )
}

pub(super) async fn save(context: &RequestContext, id: i32) -> PageResult {
    settings::save(context, resource(context, id)).await
}

pub(super) async fn cordon(context: &RequestContext, id: i32, is_cordoned: bool) -> PageResult {
    with_timeout("IncrementalAlterConfigs", moves::cordon(context.admin(), id, is_cordoned))
        .await?;
    wait_until_visible(|| async {
        // Request no partitions, because only the directories are needed.
        let results = context.admin().describe_log_dirs(&[id], Some(&[])).await.unwrap_or_default();
        let directories = results.into_iter().filter_map(|(_, response)| response.ok()).flatten();
        directories
            .filter_map(|(_, found)| found.ok())
            .all(|found| found.is_cordoned == is_cordoned)
    })
    .await;
    let (result, option, value) = if is_cordoned {
        (
            "is cordoned: it keeps its replicas but receives no new ones",
            "--add-config",
            format!("{CORDONED}=*"),
        )
    } else {
        ("accepts new replicas again", "--delete-config", CORDONED.to_owned())
    };
    let command =
        context.command("configs", &["--alter", "--broker", &id.to_string(), option, &value]);
    context.redirect_with_notice(
        &context.current_url(),
        format!("Broker {id} {result}."),
        Some(command),
    )
}

/// Returns the config resource for the current tab: the broker or its loggers.
fn resource(context: &RequestContext, id: i32) -> ConfigResource {
    let kind = match context.text(TAB) {
        "logs" => ConfigResourceKind::BrokerLogger,
        _ => ConfigResourceKind::Broker,
    };
    ConfigResource { kind, name: id.to_string() }
}

async fn settings_tab(
    context: &RequestContext,
    id: i32,
    authorized: AuthorizedOperations,
) -> Result<Html, PageError> {
    let resource = resource(context, id);
    let entries = settings::show(
        context,
        &resource,
        context.may_change(authorized, AclOperation::AlterConfigs),
    );
    let timed_out = |_| PageError::invalid_input(format!("Broker {id} does not answer."));
    let entries = timeout(WAIT_TIMEOUT, entries).await.map_err(timed_out)??;
    Ok(html! {
        @if resource.kind == ConfigResourceKind::BrokerLogger {
            p.soft { "Levels are TRACE, DEBUG, INFO, WARN, ERROR and FATAL. Changes last until the \
                 broker restarts." }
        }
        (entries)
    })
}

/// Renders the log directories and replicas.
async fn contents(
    context: &RequestContext,
    placement: &mut Placement,
    id: i32,
    authorized: AuthorizedOperations,
) -> Html {
    let is_loading = match placement.brokers.get_mut(&id) {
        Some(broker)
            if broker.state == BrokerState::Live
                && authorized.may_allow(AclOperation::Describe) =>
        {
            context.with_deadline(broker.add_directories(context.admin())).await.is_none()
        }
        _ => false,
    };
    let has_moves =
        context.with_deadline(add_moves(context, placement, id, authorized)).await.is_some();
    let broker = &placement.brokers[&id];
    html! {
        div #directories data-late[is_loading] {
            @if is_loading { p.soft { "Waiting for the broker's disks." } }
            @if let Some(error) = &broker.request_error { p.warn { "Disk information is unavailable: " (visible(&error.to_string())) } }
            @if broker.is_responsive() { (directories(broker)) (cordon_form(context, broker, authorized)) }
        }
        h2 { "Replicas" }
        div.bar { (context.filter_box("Filter replicas", &["id", "sort"])) }
        div id=(LIST) data-late[is_loading || !has_moves] { (replicas(context, placement, id)) }
    }
}

/// Adds the reassignments if they could explain why a replica on the broker is outside the ISR.
async fn add_moves(
    context: &RequestContext,
    placement: &mut Placement,
    id: i32,
    authorized: AuthorizedOperations,
) {
    let is_in_sync = placement.on_broker(id).all(|(_, partition)| partition.in_sync.contains(&id));
    if is_in_sync || !authorized.may_allow(AclOperation::Describe) {
        return;
    }
    let listing = context.session.controller().await.list_partition_reassignments(None);
    placement
        .add_moves(with_timeout("ListPartitionReassignments", listing).await.unwrap_or_default());
}

fn directories(broker: &Broker) -> Html {
    let head = html! {
        th { "Log directory" } th { "State" } th.number.wide { "Replicas" } th.number.wide { "Size" }
        th.number { "Disk free" }
    };
    let rows = html! {
        @for (path, directory) in &broker.directories {
            tr {
                td.name.mono { (visible(path)) }
                @match directory {
                    Ok(directory) => { (directory_cells(directory)) }
                    Err(refusal) => { td.bad colspan="4" { "offline: " (refusal.code.name()) } }
                }
            }
        }
    };
    table("Log directories", head, rows)
}

fn directory_cells(directory: &LogDirDescription) -> Html {
    html! {
        td { @if directory.is_cordoned { span.warn { "cordoned" } } @else { span.good { "online" } } }
        td.number.wide { (count(directory.replicas.len())) }
        td.number.wide { (bytes(directory.replicas.iter().map(|log| log.size).sum())) }
        td.number {
            @if let Some((free, total)) = directory.usable_bytes.zip(directory.total_bytes) {
                meter.wide value=(free) max=(total) aria-label="Disk free" {}
                " " (bytes(free)) " of " (bytes(total))
            } @else { span.soft { "Not reported by this broker" } }
        }
    }
}

fn cordon_form(
    context: &RequestContext,
    broker: &Broker,
    authorized: AuthorizedOperations,
) -> Html {
    let (action, button, effect) = if broker.online().any(|directory| directory.is_cordoned) {
        (UNCORDON, "Uncordon", "Allows new replicas in all of this broker's directories again.")
    } else {
        (CORDON, "Cordon", "Keeps new replicas off this broker. Nothing moves.")
    };
    let fields = html! { button { (button) } span.soft { (effect) } };
    html! {
        @if context.may_change(authorized, AclOperation::AlterConfigs) {
            (context.form(&context.urls().broker(broker.node.id), action, fields))
        }
    }
}

fn replicas(context: &RequestContext, placement: &Placement, id: i32) -> Html {
    let mut hosted: Vec<_> = placement.on_broker(id).collect();
    let is_empty = hosted.is_empty();
    hosted.retain(|(key, _)| context.passes_filter(&key.topic));
    if context.text("sort") == "bytes" {
        hosted.sort_by_key(|(key, _)| Reverse(placement.size_on(id, key)));
    }
    let (shown, pager) = context.paged(&hosted);
    let head = html! {
        (context.sortable_header("Topic", "", ""))
        th.number { "Partition" } th { "Role" } th.wide { "Replicas" }
        (context.sortable_header("Size", "bytes", "number"))
    };
    let rows = html! {
        @for (key, partition) in shown {
            tr {
                td.name { (link(&context.urls().page(&["topics", &key.topic, "partitions"]), &key.topic)) }
                td.number { (key.partition) }
                td { (role(partition, id)) }
                td.wide { (ids(&partition.replicas)) }
                td.number { (or_dash(placement.size_on(id, key).map(bytes))) }
            }
        }
    };
    html! {
        @if is_empty { p.empty { "This broker holds no replica." } }
        @else if shown.is_empty() { p.empty { "No topic on this broker matches the filter." } }
        @else { (table("Replicas", head, rows)) (pager) }
    }
}

fn role(partition: &Partition, id: i32) -> Html {
    html! {
        @if partition.leader == Some(id) { "leader" }
        @else if partition.leader.is_none() { span.bad { "no leader" } }
        @else if partition.in_sync.contains(&id) { "follower" }
        @else if partition.adding.contains(&id) { "being added" }
        @else { span.warn { "not in sync" } }
    }
}
