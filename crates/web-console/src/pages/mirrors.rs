//! `/mirrors`: the cluster mirrors, and their partitions with errors and the highest lag first.

use std::cmp::Reverse;

use axum::http::StatusCode;
use maud::{Html, html};
use ottla_cluster_view::format::{count, pluralize};
use ottla_cluster_view::text::visible;
use ottla_mirror::protocol::{Freshness, MirrorListing, PartitionStatus, State};
use ottla_mirror_client::{Error, MirrorClient, error_message, is_rejected};

use crate::error::PageError;
use crate::parts::layout::deferred_fragment;
use crate::parts::table::{LIST, table};
use crate::parts::values::{link, or_dash, with_code};
use crate::request_context::{PageResult, RequestContext};

pub(super) async fn show(context: &RequestContext) -> PageResult {
    let list = context.with_deadline(list(context)).await;
    context.page("Mirrors", html! {
        p.soft { "A mirror copies topics from another cluster and keeps their offsets. Lag is measured \
            against the last known end of the source." }
        div.bar { (context.filter_box("Filter mirrors and topics", &[])) }
        (deferred_fragment(context, LIST, "the brokers", list))
    })
}

async fn list(context: &RequestContext) -> Result<Html, PageError> {
    let client = MirrorClient::new(context.admin().cluster().clone());
    let mirrors = match client.list().await {
        Err(Error::Unsupported) => {
            return Ok(html! { p.empty { "This cluster does not support mirrors." } });
        }
        result => result.map_err(page_error)?,
    };
    if mirrors.is_empty() {
        let text = "This cluster has no mirrors. Create one with `ottla cluster-mirrors --create`.";
        return Ok(html! { p.empty { (with_code(text)) } });
    }
    // Asking an unreachable source would block the connections that the other pages share.
    let partitions = client.describe(None, Freshness::Cached).await.map_err(page_error)?;
    Ok(html! {
        @for mirror in &mirrors { (summary(mirror, &partitions)) }
        h2 { "Partitions" }
        (partition_table(context, partitions))
    })
}

fn summary(mirror: &MirrorListing, partitions: &[PartitionStatus]) -> Html {
    let own = || partitions.iter().filter(|row| row.mirror == mirror.name);
    let lag = own().filter_map(PartitionStatus::lag).reduce(i64::saturating_add);
    let failed = own().filter(|row| row.state == State::Failed).count();
    html! {
        h2 { (visible(&mirror.name)) }
        p.facts {
            span { "Source " (visible(&mirror.bootstrap_servers)) }
            span { (pluralize(mirror.topics.len(), "topic")) }
            span { "Lag " (or_dash(lag.map(count))) }
            @if failed > 0 { span.bad { (pluralize(failed, "failed partition")) } }
        }
        @for error in &mirror.errors { p.bad { (visible(error)) } }
    }
}

fn partition_table(context: &RequestContext, mut partitions: Vec<PartitionStatus>) -> Html {
    partitions
        .retain(|row| context.passes_filter(&row.mirror) || context.passes_filter(&row.topic));
    if partitions.is_empty() {
        return html! { p.empty { "No mirrored partition matches." } };
    }
    partitions.sort_by_cached_key(|row| Reverse((error_message(row).is_some(), row.lag())));
    let (shown, pager) = context.paged(&partitions);
    let head = html! {
        th.wide { "Mirror" } th { "Topic" } th.number { "Partition" } th.number.wide { "Source offset" }
        th.number.wide { "Destination offset" } th.number { "Lag" } th { "State" }
    };
    let rows = html! {
        @for row in shown {
            tr {
                td.wide { (visible(&row.mirror)) }
                td.name {
                    @if is_rejected(row) { (visible(&row.topic)) }
                    @else { (link(&context.urls().topic(&row.topic), &row.topic)) }
                }
                td.number { (row.partition) }
                td.number.wide { (or_dash(row.source_offset.map(count))) }
                td.number.wide { (or_dash(row.destination_offset.map(count))) }
                td.number { (or_dash(row.lag().map(count))) }
                td.name {
                    (row.state.name())
                    @if let Some(error) = &row.error { div.bad { (visible(error)) } }
                    @for notice in &row.notices { div.bad[notice.is_loss()] { (visible(&notice.to_string())) } }
                }
            }
        }
    };
    html! { (table("Mirrored partitions", head, rows)) (pager) }
}

fn page_error(error: Error) -> PageError {
    match error {
        Error::Client(error) => error.into(),
        Error::Denied => PageError::forbidden("Viewing mirrors requires Describe on the cluster."),
        error => PageError::new(StatusCode::BAD_GATEWAY, error.to_string()),
    }
}
