//! The list of views on `/queries`.

use maud::{Html, html};
use ottla_cluster_view::format::{bytes, count};
use ottla_cluster_view::services::sql::{Materialization, View};
use ottla_cluster_view::text::{visible, visible_lines};
use ottla_cluster_view_sql::statements::view_preview_statement;

use super::{editor, truncate_statement};
use crate::parts::services::{state, topic_links};
use crate::parts::table::table;
use crate::parts::values::{link, or_dash};
use crate::request_context::RequestContext;

pub(super) fn list(context: &RequestContext, all: &[View]) -> Html {
    let views: Vec<_> = all.iter().filter(|view| context.passes_filter(&view.name)).collect();
    let (shown, pager) = context.paged(&views);
    let head = html! {
        th { "View" } th { "Status" } th.number { "Lag" } th.number { "State" }
        th.number.wide { "Skipped" } th.number.wide { "Late" }
        th.wide { "Reads" } th { "Writes" } th.wide { "Text" }
    };
    let rows = html! {
        @for view in shown {
            @let preview = editor::with_statement(context, &view_preview_statement(&view.name));
            tr {
                td.name { (link(&preview, &view.name)) }
                @match &view.materialization {
                    Some(materialization) => (figures(context, materialization)),
                    None => td.soft colspan="7" { "not materialized" },
                }
                td.wide { code data-syntax="sql" { (visible_lines(&truncate_statement(&view.statement))) } }
            }
        }
    };
    html! {
        @if !views.is_empty() { h2 { "Views" } (table("Views", head, rows)) (pager) }
    }
}

fn figures(context: &RequestContext, view: &Materialization) -> Html {
    html! {
        td.name {
            @match &view.query_id {
                Some(id) => a href=(context.urls().query(id)) { (state(&view.status)) },
                None => (state(&view.status)),
            }
            @if let Some(cause) = view.cause.as_deref().and_then(|cause| cause.lines().next()) {
                " " (visible(cause))
            }
            @if let Some(partition) = &view.held_back_by {
                " " span.soft { "held back by " (visible(partition)) }
            }
        }
        td.number { (or_dash(view.lag.map(count))) }
        td.number { (or_dash(view.state_bytes.map(bytes))) }
        td.number.wide.warn[view.skipped_rows > Some(0)] { (or_dash(view.skipped_rows.map(count))) }
        td.number.wide.warn[view.late_rows > Some(0)] { (or_dash(view.late_rows.map(count))) }
        td.wide { (topic_links(context, &view.source_topics, "")) }
        td.name { (link(&context.urls().topic(&view.topic), &view.topic)) }
    }
}
