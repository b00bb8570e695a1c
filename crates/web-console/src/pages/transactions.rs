//! `/transactions`: open transactions, oldest first. `?id=` shows one transaction and previews
//! aborting it.

mod hanging;

use futures_util::future::join;
use maud::{Html, html};
use ottla_cluster_view::format::{count, duration, pluralize};
use ottla_cluster_view::text::visible;
use ottla_cluster_view::transactions::{self, OpenTransaction, OpenTransactions};

use crate::error::PageError;
use crate::parts::layout::deferred_fragment;
use crate::parts::table::{LIST, table};
use crate::parts::values::{link, time};
use crate::request_context::{PageResult, RequestContext};

const ABORT: &str = "abort";
/// Form field with the start time of the previewed transaction.
const STARTED: &str = "started";

pub(super) async fn show(context: &RequestContext) -> PageResult {
    if context.parameter("topic").is_some() {
        let part = context.with_deadline(hanging::preview(context)).await;
        return context.page(
            "Hanging transaction",
            deferred_fragment(context, "transaction", "the brokers", part),
        );
    }
    if let Some(id) = context.parameter("id") {
        let part = context
            .with_deadline(async {
                Ok(transaction_details(
                    context,
                    &transactions::list_open(context.admin()).await?,
                    id,
                ))
            })
            .await;
        let title = format!("Transaction {id}");
        return context
            .page(&title, deferred_fragment(context, "transaction", "the coordinators", part));
    }
    let open = async { Ok(list(context, &transactions::list_open(context.admin()).await?)) };
    let (open, hanging) =
        join(context.with_deadline(open), context.with_deadline(hanging::list(context))).await;
    context.page("Transactions", html! {
        p.soft { "In each partition, read_committed consumers wait at the oldest open transaction." }
        div.bar { (context.filter_box("Filter transactions", &[])) }
        (deferred_fragment(context, LIST, "the coordinators", open))
        h2 { "Hanging transactions" }
        p.soft { "These transactions are open in a partition, idle for 15 minutes, and unknown to all \
             coordinators." }
        (deferred_fragment(context, "hanging", "the leaders of all partitions", hanging))
    })
}

pub(super) async fn submit(context: &RequestContext) -> PageResult {
    match context.action() {
        ABORT => abort(context).await,
        hanging::ABORT => hanging::abort(context).await,
        _ => Err(PageError::unknown_action()),
    }
}

async fn abort(context: &RequestContext) -> PageResult {
    let id = context.text("id");
    let started = context.number::<i64>(STARTED, "Start")?;
    for (_, described) in context.admin().describe_transactions(&[id.to_owned()]).await? {
        let described = described?;
        // An abort fences the producer unconditionally, so make sure that it is still in the
        // previewed transaction.
        if described.state != transactions::ONGOING || described.start_time_ms != started {
            return Err(PageError::invalid_input(
                "Nothing was aborted: the transaction that you saw has ended.",
            ));
        }
    }
    context.admin().force_terminate_transaction(id).await?;
    let command =
        context.command("transactions", &["forceTerminateTransaction", "--transactionalId", id]);
    let result = format!("Aborted the transaction of {id}, and fenced its producer.");
    context.redirect_with_notice(&context.urls().page(&["transactions"]), result, Some(command))
}

fn list(context: &RequestContext, open: &OpenTransactions) -> Html {
    let now_ms = context.now_ms();
    let all = &open.transactions;
    let overdue = all.iter().filter(|item| item.is_overdue(now_ms)).count();
    let matching: Vec<_> =
        all.iter().filter(|item| context.passes_filter(&item.transactional_id)).collect();
    let (shown, pager) = context.paged(&matching);
    let head = html! {
        th { "Transactional id" } th.number { "Open for" } th.number.wide { "Timeout" } th.wide { "State" }
        th { "Partitions" }
    };
    let rows = html! {
        @for one in shown {
            @let id = &one.transactional_id;
            tr {
                td.name { (link(&context.urls().page(&["transactions"]).with("id", id), id)) }
                td.number { (age(one, now_ms)) }
                td.number.wide { (duration(one.timeout_ms.into())) }
                td.wide { (visible(&one.state)) }
                td.name {
                    @if let Some(first) = one.partitions.first() { (first.to_string()) }
                    @if one.partitions.len() > 1 { " and " (count(one.partitions.len() - 1)) " more" }
                }
            }
        }
    };
    html! {
        (broker_warnings(open))
        @if all.is_empty() { p.empty { "No transaction is open among those that you may describe." } }
        @else if shown.is_empty() { p.empty { "No open transaction matches the filter." } }
        @else {
            p.facts {
                span { (pluralize(all.len(), "open transaction")) }
                @if overdue > 0 { span.bad { (count(overdue)) " past the timeout" } }
            }
            (table("Open transactions", head, rows))
            (pager)
        }
    }
}

fn transaction_details(context: &RequestContext, open: &OpenTransactions, id: &str) -> Html {
    let Some(item) = open.transactions.iter().find(|item| item.transactional_id == id) else {
        return html! { (broker_warnings(open)) p.empty { "This id has no open transaction that you may describe." } };
    };
    let (shown, pager) = context.paged(&item.partitions);
    let rows = html! {
        @for key in shown {
            tr { td.name { (link(&context.urls().topic(&key.topic), &key.topic)) } td.number { (key.partition) } }
        }
    };
    let abort = html! {
        p.full {
            "This discards what the transaction has written to " (pluralize(item.partitions.len(), "partition"))
            " and unblocks their consumers. The producer is fenced: its next request fails, \
             and it must be "
            "restarted. This requires Write on the transactional ID."
        }
        input type="hidden" name=(STARTED) value=(item.start_ms);
        button.danger { "Abort the transaction" }
    };
    html! {
        dl.spaced {
            dt { "State" } dd { (visible(&item.state)) }
            dt { "Started" } dd { (time(item.start_ms)) }
            dt { "Open for" } dd { (age(item, context.now_ms())) }
            dt { "Timeout" } dd { (duration(item.timeout_ms.into())) }
            dt { "Producer id" } dd { (item.producer_id) }
            dt { "Coordinator" } dd { a href=(context.urls().broker(item.coordinator)) { "Broker " (item.coordinator) } }
        }
        @if item.is_ongoing() { (context.collapsed_form("Abort", ABORT, abort)) }
        @else { p { "The outcome is decided. The coordinator writes the marker to each partition as soon \
             as the partition has a leader." } }
        h2 { "Partitions" }
        (table("Partitions", html! { th { "Topic" } th.number { "Partition" } }, rows))
        (pager)
    }
}

fn age(transaction: &OpenTransaction, now_ms: i64) -> Html {
    let age = duration(transaction.age_ms(now_ms));
    html! { @if transaction.is_overdue(now_ms) { span.bad { (age) ", overdue" } } @else { (age) } }
}

fn broker_warnings(open: &OpenTransactions) -> Html {
    html! {
        @for (id, error) in &open.failed_brokers {
            p.warn { "The transactions of broker " (id) " are missing: " (visible(&error.to_string())) }
        }
    }
}
