//! `/activity`: changes, denied requests and failed logins on all brokers, newest first.

use maud::{Html, html};
use ottla_audit::TOPIC;
use ottla_client::admin::ResourceType;
use ottla_client::cluster::{MetadataImage, Topics};
use ottla_cluster_view::activity::{
    Activity, Entry, Event, EventKind, Outcome, activity, allow_acl_arguments, audit_log,
};
use ottla_cluster_view::format::count;
use ottla_cluster_view::text::visible;
use ottla_cluster_view::traffic::ReportError;

use crate::parts::layout::{deferred_fragment, tabs};
use crate::parts::table::{LIST, table};
use crate::parts::values::time;
use crate::request_context::{PageResult, RequestContext};

/// Each tab's label, parameter value and event kind.
const KINDS: [(&str, &str, Option<EventKind>); 4] = [
    ("All", "", None),
    ("Changes", "changes", Some(EventKind::Change)),
    ("Denied requests", "refusals", Some(EventKind::Refusal)),
    ("Failed logins", "logins", Some(EventKind::RefusedLogin)),
];

pub(super) async fn show(context: &RequestContext) -> PageResult {
    let image = context.admin().cluster().refresh(Topics::None).await?;
    let selected_tab = KINDS.into_iter().find(|(_, value, _)| *value == context.text("kind"));
    let (current, _, kind) = selected_tab.unwrap_or(KINDS[0]);
    let links = KINDS
        .map(|(name, value, _)| (name, context.current_url().without("page").with("kind", value)));
    let reported = context.with_deadline(events(context, &image, kind)).await;
    context.page(
        "Activity",
        html! {
            (tabs("Kinds of activity", &links, current))
            div.bar { (context.filter_box("Filter activity", &["kind"])) }
            (deferred_fragment(context, LIST, "the brokers", reported.map(Ok)))
        },
    )
}

/// Renders the audit log if it can be read, and otherwise the events in the brokers' memory.
async fn events(context: &RequestContext, image: &MetadataImage, kind: Option<EventKind>) -> Html {
    // Both query every broker, so an unresponsive broker delays the page only once.
    let (audited, in_memory) =
        tokio::join!(audit_log(context.admin(), image), activity(context.admin(), image));
    let audit_error = match audited {
        Some(Ok(log)) => {
            return html! {
                p.soft {
                    "These are the latest events in the audit log, " code { (TOPIC) } ". Complete since "
                    (time(log.complete_since_ms)) "."
                }
                (list(context, log.entries, kind))
            };
        }
        Some(Err(reason)) => Some(reason),
        None => None,
    };
    let warnings = broker_warnings(&in_memory);
    let Some(complete_since_ms) = in_memory.complete_since_ms else { return warnings };
    let entries = in_memory.events.into_iter().map(|(broker, event)| Entry::new(broker, event));
    html! {
        @if let Some(reason) = &audit_error { p.warn { "The audit log in " (TOPIC) " cannot be read: " (visible(reason)) } }
        p.soft {
            @if audit_error.is_none() { "The audit log is not enabled. " }
            "These are the events that each broker keeps in memory until it stops. Complete since "
            (time(complete_since_ms)) "."
        }
        (warnings)
        (list(context, entries.collect(), kind))
    }
}

fn list(context: &RequestContext, mut entries: Vec<Entry>, kind: Option<EventKind>) -> Html {
    entries.retain(|Entry { event, outcome, .. }| {
        let Event { principal, address, .. } = event;
        let text = format!(
            "{principal} {address} {} {} {}",
            resource(event),
            action(event),
            result(outcome)
        );
        kind.is_none_or(|kind| kind == event.kind) && context.passes_filter(&text)
    });
    let (shown, pager) = context.paged(&entries);
    let head = html! {
        th { "Time" } th { "User" } th { "Resource" } th { "Action" } th { "Result" }
        th.wide { "Address" } th.number.wide { "Node" }
    };
    let rows = html! { @for entry in shown { (row(context, entry)) } };
    html! {
        @if shown.is_empty() { p.empty { "No matching events." } }
        @else { div.activity { (table("Activity", head, rows)) } (pager) }
    }
}

/// Renders a warning for each broker that returned no events, or a single message that covers all
/// brokers.
fn broker_warnings(reported: &Activity) -> Html {
    let have = |requested: &ReportError| {
        reported.failed_brokers.iter().any(|(_, untold)| untold == requested)
    };
    html! {
        @if have(&ReportError::Forbidden) { p.empty { "Viewing activity requires Describe on the cluster." } }
        @else if reported.complete_since_ms.is_none() && have(&ReportError::NotSupported) {
            p.empty { "Not available: only Ottla brokers record activity." }
        } @else {
            @for (broker, broker_warnings) in &reported.failed_brokers {
                p.warn { "The events of broker " (broker) " are missing: " (visible(&broker_warnings.to_string())) "." }
            }
        }
    }
}

fn row(context: &RequestContext, entry: &Entry) -> Html {
    let Entry { node_id, event, outcome } = entry;
    let command = allow_acl_arguments(event).map(|arguments| {
        context.command("acls", &arguments.iter().map(String::as_str).collect::<Vec<_>>())
    });
    html! {
        tr {
            td.moment { (time(event.last_ms)) }
            td { div { @if event.principal.is_empty() { "–" } @else { (visible(&event.principal)) } } }
            td { div { b { (visible(&resource(event))) } } }
            td.name { (visible(&action(event))) }
            td.event {
                div.bad[*outcome != Outcome::Succeeded] { (visible(&result(outcome))) }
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
            td.number.wide { (node_id) }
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

/// Describes what was done or attempted, omitting the resource.
fn action(event: &Event) -> String {
    let Event { request, detail, .. } = event;
    match event.kind {
        EventKind::RefusedLogin => format!("{request} login").trim_start().to_owned(),
        // A Metadata request for an unknown topic can auto-create the topic.
        EventKind::Change if request == "Metadata" => format!("{detail}, on first use"),
        _ if detail.is_empty() => request.clone(),
        _ => detail.clone(),
    }
}

fn result(outcome: &Outcome) -> String {
    match outcome {
        Outcome::Succeeded => "Succeeded".to_owned(),
        Outcome::Denied(Some(operation)) => format!("Denied: requires {operation:?}"),
        Outcome::Denied(None) => "Denied".to_owned(),
        Outcome::Failed(reason) if reason.is_empty() => "Failed".to_owned(),
        Outcome::Failed(reason) => format!("Failed: {reason}"),
        Outcome::Unknown => "Unknown".to_owned(),
    }
}
