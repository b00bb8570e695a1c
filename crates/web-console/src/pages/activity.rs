//! `/activity`: changes, denied requests and failed logins on all brokers, newest first.

use maud::{Markup, html};
use ottla_client::ErrorCode;
use ottla_client::admin::ResourceType;
use ottla_client::cluster::Topics;
use ottla_cluster_view::activity::{
    Activity, Event, EventKind, activity, allowing_arguments, missing_permission,
};
use ottla_cluster_view::figures::count;
use ottla_cluster_view::text::visible;
use ottla_cluster_view::traffic::ReportError;

use crate::parts::layout::{later, tabs};
use crate::parts::table::{LIST, table};
use crate::parts::values::time;
use crate::visit::{Answer, Visit};

/// Each tab's label, parameter value and event kind.
const KINDS: [(&str, &str, Option<EventKind>); 4] = [
    ("All", "", None),
    ("Changes", "changes", Some(EventKind::Change)),
    ("Denied requests", "refusals", Some(EventKind::Refusal)),
    ("Failed logins", "logins", Some(EventKind::RefusedLogin)),
];

pub(super) async fn show(visit: &Visit) -> Answer {
    let image = visit.admin().cluster().refresh(Topics::None).await?;
    let asked = KINDS.into_iter().find(|(_, value, _)| *value == visit.text("kind"));
    let (current, _, kind) = asked.unwrap_or(KINDS[0]);
    let links =
        KINDS.map(|(name, value, _)| (name, visit.here().without("page").with("kind", value)));
    let reported = visit.in_time(activity(visit.admin(), &image)).await;
    visit.page(
        "Activity",
        html! {
            (tabs("Kinds of activity", &links, current))
            div.bar { (visit.filter_box("Filter activity", &["kind"])) }
            (later(visit, LIST, "the brokers", reported.map(|reported| Ok(list(visit, &reported, kind)))))
        },
    )
}

fn list(visit: &Visit, reported: &Activity, kind: Option<EventKind>) -> Markup {
    let Some(complete_since_ms) = reported.complete_since_ms else { return untold(reported) };
    let is_shown = |event: &Event| {
        let Event { principal, address, .. } = event;
        kind.is_none_or(|kind| kind == event.kind)
            && visit.passes_filter(&format!(
                "{principal} {address} {} {}",
                resource(event),
                words(event)
            ))
    };
    let events: Vec<&(i32, Event)> =
        reported.events.iter().filter(|(_, event)| is_shown(event)).collect();
    let (shown, pager) = visit.paged(&events);
    let head = html! {
        th { "Time" } th { "User" } th { "Event" } th.wide { "Address" } th.number.wide { "Broker" }
    };
    let rows =
        html! { @for (broker, event) in shown.iter().copied() { (row(visit, *broker, event)) } };
    html! {
        (untold(reported))
        @if shown.is_empty() { p.empty { "No matching events." } }
        @else { (table("Activity", head, rows)) (pager) }
        p.soft {
            "Complete since " (time(complete_since_ms)) ". Each broker keeps its latest events in memory "
            "until it stops."
        }
    }
}

/// Renders a warning for each broker that returned no events, or a single message that covers all
/// brokers.
fn untold(reported: &Activity) -> Markup {
    let have = |wanted: &ReportError| reported.untold.iter().any(|(_, untold)| untold == wanted);
    html! {
        @if have(&ReportError::Forbidden) { p.empty { "Viewing activity requires Describe on the cluster." } }
        @else if reported.complete_since_ms.is_none() && have(&ReportError::NotSupported) {
            p.empty { "Not available: only Ottla brokers record activity." }
        } @else {
            @for (broker, untold) in &reported.untold {
                p.warn { "The events of broker " (broker) " are missing: " (visible(&untold.to_string())) "." }
            }
        }
    }
}

fn row(visit: &Visit, broker: i32, event: &Event) -> Markup {
    let command = allowing_arguments(event).map(|arguments| {
        visit.command("acls", &arguments.iter().map(String::as_str).collect::<Vec<_>>())
    });
    html! {
        tr {
            td.moment { (time(event.last_ms)) }
            td.name { @if event.principal.is_empty() { "–" } @else { (visible(&event.principal)) } }
            td.name.event {
                @if event.kind != EventKind::RefusedLogin { b { (visible(&resource(event))) } " " }
                span.bad[event.kind != EventKind::Change] { (visible(&words(event))) }
                @if event.count > 1 {
                    " " span.soft { "(" (count(event.count)) " times since " (time(event.first_ms)) ")" }
                }
                @if let Some(command) = command {
                    details {
                        summary { "ACL that would allow it" }
                        code { (visible(&command)) }
                        p.soft { "A deny ACL takes precedence over this ACL." }
                    }
                }
            }
            td.wide { (visible(&event.address)) }
            td.number.wide { (broker) }
        }
    }
}

fn resource(event: &Event) -> String {
    match ResourceType::from_code(event.resource_type) {
        None => String::new(),
        Some(ResourceType::Cluster) => "Cluster".to_owned(),
        Some(kind) => format!("{} {}", kind.title(), event.resource),
    }
}

/// Describes an event, omitting its resource.
fn words(event: &Event) -> String {
    let Event { request, detail, .. } = event;
    let tried = if detail.is_empty() { request } else { detail };
    match (event.kind, missing_permission(event)) {
        // A Metadata request for an unknown topic can auto-create the topic.
        (EventKind::Change, _) if request == "Metadata" => format!("{detail}, on first use"),
        (EventKind::Change, _) => detail.clone(),
        (EventKind::Refusal, Some((operation, _))) => {
            format!("denied, lacks {operation:?}: {tried}")
        }
        (EventKind::Refusal, None) => {
            format!("failed with {}: {tried}", ErrorCode::from_code(event.error_code).name())
        }
        (EventKind::RefusedLogin, _) if request.is_empty() => format!("login failed: {detail}"),
        (EventKind::RefusedLogin, _) => format!("{request} login failed: {detail}"),
    }
}
