//! The page for one broker: disks, replicas, configuration and log levels.

use std::cmp::Reverse;

use maud::{Markup, html};
use ottla_client::admin::{AclOperation, ConfigResource, ConfigResourceKind, LogDirDescription};
use ottla_cluster_view::figures::{bytes, count, counted};
use ottla_cluster_view::moves::{self, Broker, BrokerState, CORDONED, Partition, Placement};
use ottla_cluster_view::rights::Rights;
use ottla_cluster_view::text::visible;
use ottla_cluster_view::timeouts::{WAIT_TIMEOUT, within};
use tokio::time::timeout;

use super::{ids, plans, state};
use crate::parts::form::settle;
use crate::parts::layout::{later, tabs};
use crate::parts::settings;
use crate::parts::table::{LIST, table};
use crate::parts::values::{link, or_dash};
use crate::refusal::Refusal;
use crate::visit::{Answer, Visit};

pub(super) const CORDON: &str = "cordon";
pub(super) const UNCORDON: &str = "uncordon";

/// Parameter that names the tab.
const TAB: &str = "show";
/// Each tab's label, its [`TAB`] value, and the cluster permission that it requires.
const TABS: [(&str, &str, Option<AclOperation>); 4] = [
    ("Replicas", "", None),
    ("Configuration", "config", Some(AclOperation::DescribeConfigs)),
    ("Log levels", "logs", Some(AclOperation::DescribeConfigs)),
    ("Drain", "drain", Some(AclOperation::Alter)),
];

pub(super) async fn show(visit: &Visit, id: i32, rights: Rights) -> Answer {
    let mut placement = Placement::outline(visit.admin()).await?;
    let unknown = || Refusal::not_found(format!("The cluster has no broker {id}."));
    let is_live = placement.brokers.get(&id).ok_or_else(unknown)?.state == BrokerState::Live;
    let (current, tab, _) =
        TABS.into_iter().find(|(_, tab, _)| *tab == visit.text(TAB)).unwrap_or(TABS[0]);
    let content = match tab {
        "" => contents(visit, &mut placement, id, rights).await,
        "drain" => later(
            visit,
            "plan",
            "the plan",
            visit.in_time(plans::drain_preview(visit, id, rights)).await,
        ),
        _ if is_live => {
            later(visit, "settings", "the broker", visit.in_time(keys(visit, id, rights)).await)
        }
        _ => html! { p.empty { "This is available only while the broker is running." } },
    };
    let offered =
        TABS.into_iter().filter(|(_, _, needed)| needed.is_none_or(|needed| rights.offers(needed)));
    let links: Vec<_> = offered
        .map(|(name, tab, _)| match tab {
            "" => (name, visit.to().broker(id)),
            tab => (name, visit.to().broker(id).with(TAB, tab)),
        })
        .collect();
    let broker = &placement.brokers[&id];
    let load = placement.loads()[&id];
    visit.page(
        &format!("Broker {id}"),
        html! {
            p.facts {
                @if !is_live { (state(broker)) }
                @if broker.node.port >= 0 { span { (visible(&broker.node.address())) } }
                @if let Some(rack) = &broker.node.rack { span { "rack " (visible(rack)) } }
                span { (counted(load.replicas, "replica")) }
                span { "leads " (count(load.leaders)) }
            }
            (tabs("Broker", &links, current))
            (content)
        },
    )
}

pub(super) async fn save(visit: &Visit, id: i32) -> Answer {
    settings::save(visit, resource(visit, id)).await
}

pub(super) async fn cordon(visit: &Visit, id: i32, is_cordoned: bool) -> Answer {
    within("IncrementalAlterConfigs", moves::cordon(visit.admin(), id, is_cordoned)).await?;
    settle(|| async {
        // Request no partitions, because only the directories are needed.
        let answers = visit.admin().describe_log_dirs(&[id], Some(&[])).await.unwrap_or_default();
        let directories = answers.into_iter().filter_map(|(_, answer)| answer.ok()).flatten();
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
        visit.command("configs", &["--alter", "--broker", &id.to_string(), option, &value]);
    visit.done(&visit.here(), format!("Broker {id} {result}."), Some(command))
}

/// Returns the config resource for the current tab: the broker or its loggers.
fn resource(visit: &Visit, id: i32) -> ConfigResource {
    let kind = match visit.text(TAB) {
        "logs" => ConfigResourceKind::BrokerLogger,
        _ => ConfigResourceKind::Broker,
    };
    ConfigResource { kind, name: id.to_string() }
}

async fn keys(visit: &Visit, id: i32, rights: Rights) -> Result<Markup, Refusal> {
    let resource = resource(visit, id);
    let entries = settings::show(visit, &resource, rights.offers(AclOperation::AlterConfigs));
    let silent = |_| Refusal::mistake(format!("Broker {id} does not answer."));
    let entries = timeout(WAIT_TIMEOUT, entries).await.map_err(silent)??;
    Ok(html! {
        @if resource.kind == ConfigResourceKind::BrokerLogger {
            p.soft { "Levels are TRACE, DEBUG, INFO, WARN, ERROR and FATAL. Changes last until the \
                 broker restarts." }
        }
        (entries)
    })
}

/// Renders the log directories and replicas.
async fn contents(visit: &Visit, placement: &mut Placement, id: i32, rights: Rights) -> Markup {
    let is_late = match placement.brokers.get_mut(&id) {
        Some(broker)
            if broker.state == BrokerState::Live && rights.offers(AclOperation::Describe) =>
        {
            visit.in_time(broker.add_directories(visit.admin())).await.is_none()
        }
        _ => false,
    };
    let broker = &placement.brokers[&id];
    html! {
        div #directories data-late[is_late] {
            @if is_late { p.soft { "Waiting for the broker's disks." } }
            @if let Some(error) = &broker.silence { p.warn { "Disk information is unavailable: " (visible(&error.to_string())) } }
            @if broker.answers() { (directories(broker)) (cordon_form(visit, broker, rights)) }
        }
        h2 { "Replicas" }
        div.bar { (visit.filter_box("Filter replicas", &["id", "sort"])) }
        div id=(LIST) data-late[is_late] { (replicas(visit, placement, id)) }
    }
}

fn directories(broker: &Broker) -> Markup {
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

fn directory_cells(directory: &LogDirDescription) -> Markup {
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

fn cordon_form(visit: &Visit, broker: &Broker, rights: Rights) -> Markup {
    let (action, button, effect) = if broker.online().any(|directory| directory.is_cordoned) {
        (UNCORDON, "Uncordon", "Allows new replicas in all of this broker's directories again.")
    } else {
        (CORDON, "Cordon", "Keeps new replicas off this broker. Nothing moves.")
    };
    let fields = html! { button { (button) } span.soft { (effect) } };
    html! {
        @if rights.offers(AclOperation::AlterConfigs) {
            (visit.form(&visit.to().broker(broker.node.id), action, fields))
        }
    }
}

fn replicas(visit: &Visit, placement: &Placement, id: i32) -> Markup {
    let mut held: Vec<_> = placement.on_broker(id).collect();
    let is_empty = held.is_empty();
    held.retain(|(key, _)| visit.passes_filter(&key.topic));
    if visit.text("sort") == "bytes" {
        held.sort_by_key(|(key, _)| Reverse(placement.size_on(id, key)));
    }
    let (shown, pager) = visit.paged(&held);
    let head = html! {
        (visit.sorting_head("Topic", "", ""))
        th.number { "Partition" } th { "Role" } th.wide { "Replicas" }
        (visit.sorting_head("Size", "bytes", "number"))
    };
    let rows = html! {
        @for (key, partition) in shown {
            tr {
                td.name { (link(&visit.to().page(&["topics", &key.topic, "partitions"]), &key.topic)) }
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

fn role(partition: &Partition, id: i32) -> Markup {
    html! {
        @if partition.leader == Some(id) { "leader" }
        @else if partition.leader.is_none() { span.bad { "no leader" } }
        @else if partition.in_sync.contains(&id) { "follower" }
        @else { span.warn { "not in sync" } }
    }
}
