//! Components for the connector, query and schema pages.

use std::collections::HashMap;

use maud::{Html, html};
use ottla_client::{Admin, Error};
use ottla_cluster_view::format::count;
use ottla_cluster_view::groups::{self, Position};
use ottla_cluster_view::services::Service;
use ottla_cluster_view::text::{shell_quote, visible};
use ottla_http_client::Method;

use super::table::table;
use super::values::{link, or_dash};
use crate::error::PageError;
use crate::request_context::RequestContext;

/// Maximum number of topics in a list of links.
const TOPICS_MAX: usize = 10;

/// Renders a state name as reported by its server.
pub(crate) fn state(word: &str) -> Html {
    let class = match word {
        "RUNNING" | "Stable" => "good",
        "FAILED" | "ERROR" => "bad",
        "Empty" => "soft",
        _ => "warn",
    };
    html! { b class=(class) { (visible(word)) } }
}

/// Renders comma-separated topic links. `step` selects the subpage, or the Messages tab if it is
/// empty.
pub(crate) fn topic_links(context: &RequestContext, topics: &[String], step: &str) -> Html {
    let address = |topic: &str| match step {
        "" => context.urls().topic(topic),
        step => context.urls().page(&["topics", topic, step]),
    };
    html! {
        @for (index, topic) in topics.iter().take(TOPICS_MAX).enumerate() {
            @if index > 0 { ", " }
            (link(&address(topic), topic))
        }
        @if topics.len() > TOPICS_MAX { " and " (count(topics.len() - TOPICS_MAX)) " more" }
    }
}

/// Returns the equivalent `curl` command. `data` is the body, or `@` followed by a file name.
pub(crate) fn curl(service: &Service, method: &Method, path: &str, data: Option<&str>) -> String {
    // Undo unnecessary escapes for readability.
    let urls = service.urls();
    let path = path.replace("%2D", "-").replace("%5F", "_");
    let url = format!("{}{path}", urls.split(',').next().unwrap_or_default());
    let data = data
        .map(|data| format!(" -H 'Content-Type: application/json' --data {}", shell_quote(data)));
    format!("curl -X {method} {}{}", shell_quote(&url), data.unwrap_or_default())
}

/// Returns each group's lag, where known.
pub(crate) async fn lags(admin: &Admin) -> HashMap<String, i64> {
    let all = groups::all(admin).await.unwrap_or_default();
    all.groups.into_iter().filter_map(|group| group.lag().map(|lag| (group.id, lag))).collect()
}

/// Renders the per-partition lag of a sink or query, with a link to the first unread record.
/// `positions` is `None` while it is still loading.
pub(crate) fn backlog(
    context: &RequestContext,
    group: &str,
    positions: Option<Result<Vec<Position>, Error>>,
) -> Html {
    let positions = match positions {
        Some(Ok(positions)) => positions,
        Some(Err(error)) => return html! { h2 { "Lag" } (PageError::from(error)) },
        None => return html! { h2 { "Lag" } p.soft { "Waiting for the brokers." } },
    };
    let (shown, pager) = context.paged(&positions);
    let head = html! { th { "Topic" } th.number { "Partition" } th.number { "Next offset" } th.number { "Lag" } };
    let rows = html! {
        @for position in shown {
            @let (topic, partition) = (&*position.partition.topic, position.partition.partition);
            tr {
                td.name { (link(&context.urls().topic(topic), topic)) }
                td.number { (partition) }
                td.number {
                    @match position.committed {
                        Some(offset) if position.lag() > Some(0) && position.missed() == 0 => {
                            a href=(context.urls().record(topic, partition, offset)) { (offset) }
                        },
                        offset => (or_dash(offset.map(|offset| offset.to_string()))),
                    }
                }
                td.number { (or_dash(position.lag().map(count))) }
            }
        }
    };
    let total = positions.iter().filter_map(Position::lag).reduce(i64::saturating_add);
    html! {
        h2 { "Lag" @if let Some(total) = total { ": " (count(total)) } }
        @if positions.iter().any(|position| position.committed.is_some()) {
            p.soft { "Based on the last commit of the group " a href=(context.urls().group(group)) { (visible(group)) } "." }
        } @else {
            p.soft { "Its group " (visible(group)) " has committed no offset that you may see." }
        }
        @if !shown.is_empty() { (table("Lag by partition", head, rows)) (pager) }
    }
}
