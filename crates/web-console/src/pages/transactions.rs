//! `/transactions`: open transactions, oldest first. `?id=` shows one transaction and previews
//! aborting it.

mod hanging;

use futures_util::future::join;
use maud::{Markup, html};
use ottla_cluster_view::figures::{count, counted, duration};
use ottla_cluster_view::text::visible;
use ottla_cluster_view::transactions::{self, OpenTransaction, OpenTransactions};

use crate::parts::layout::later;
use crate::parts::table::{LIST, table};
use crate::parts::values::{link, time};
use crate::refusal::Refusal;
use crate::visit::{Answer, Visit};

const ABORT: &str = "abort";
/// Form field with the start time of the previewed transaction.
const STARTED: &str = "started";

pub(super) async fn show(visit: &Visit) -> Answer {
    if visit.given("topic").is_some() {
        let part = visit.in_time(hanging::preview(visit)).await;
        return visit.page("Hanging transaction", later(visit, "transaction", "the brokers", part));
    }
    if let Some(id) = visit.given("id") {
        let part = visit
            .in_time(async { Ok(one(visit, &transactions::open(visit.admin()).await?, id)) })
            .await;
        let title = format!("Transaction {id}");
        return visit.page(&title, later(visit, "transaction", "the coordinators", part));
    }
    let open = async { Ok(list(visit, &transactions::open(visit.admin()).await?)) };
    let (open, hanging) = join(visit.in_time(open), visit.in_time(hanging::list(visit))).await;
    visit.page("Transactions", html! {
        p.soft { "In each partition, read_committed consumers wait at the oldest open transaction." }
        div.bar { (visit.filter_box("Filter transactions", &[])) }
        (later(visit, LIST, "the coordinators", open))
        h2 { "Hanging transactions" }
        p.soft { "These transactions are open in a partition, idle for 15 minutes, and unknown to all \
             coordinators." }
        (later(visit, "hanging", "the leaders of all partitions", hanging))
    })
}

pub(super) async fn change(visit: &Visit) -> Answer {
    match visit.action() {
        ABORT => abort(visit).await,
        hanging::ABORT => hanging::abort(visit).await,
        _ => Err(Refusal::no_action()),
    }
}

async fn abort(visit: &Visit) -> Answer {
    let id = visit.text("id");
    let started = visit.number::<i64>(STARTED, "Start")?;
    for (_, described) in visit.admin().describe_transactions(&[id.to_owned()]).await? {
        let described = described?;
        // An abort fences the producer unconditionally, so make sure that it is still in the
        // previewed transaction.
        if described.state != transactions::ONGOING || described.start_time_ms != started {
            return Err(Refusal::mistake(
                "Nothing was aborted: the transaction that you saw has ended.",
            ));
        }
    }
    visit.admin().force_terminate_transaction(id).await?;
    let command =
        visit.command("transactions", &["forceTerminateTransaction", "--transactionalId", id]);
    let result = format!("Aborted the transaction of {id}, and fenced its producer.");
    visit.done(&visit.to().page(&["transactions"]), result, Some(command))
}

fn list(visit: &Visit, open: &OpenTransactions) -> Markup {
    let now_ms = visit.now_ms();
    let all = &open.transactions;
    let overdue = all.iter().filter(|one| one.is_overdue(now_ms)).count();
    let passing: Vec<_> =
        all.iter().filter(|one| visit.passes_filter(&one.transactional_id)).collect();
    let (shown, pager) = visit.paged(&passing);
    let head = html! {
        th { "Transactional id" } th.number { "Open for" } th.number.wide { "Timeout" } th.wide { "State" }
        th { "Partitions" }
    };
    let rows = html! {
        @for one in shown {
            @let id = &one.transactional_id;
            tr {
                td.name { (link(&visit.to().page(&["transactions"]).with("id", id), id)) }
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
        (silent(open))
        @if all.is_empty() { p.empty { "No transaction is open among those that you may describe." } }
        @else if shown.is_empty() { p.empty { "No open transaction matches the filter." } }
        @else {
            p.facts {
                span { (counted(all.len(), "open transaction")) }
                @if overdue > 0 { span.bad { (count(overdue)) " past the timeout" } }
            }
            (table("Open transactions", head, rows))
            (pager)
        }
    }
}

fn one(visit: &Visit, open: &OpenTransactions, id: &str) -> Markup {
    let Some(one) = open.transactions.iter().find(|one| one.transactional_id == id) else {
        return html! { (silent(open)) p.empty { "This id has no open transaction that you may describe." } };
    };
    let (shown, pager) = visit.paged(&one.partitions);
    let rows = html! {
        @for key in shown {
            tr { td.name { (link(&visit.to().topic(&key.topic), &key.topic)) } td.number { (key.partition) } }
        }
    };
    let abort = html! {
        p.full {
            "This discards what the transaction has written to " (counted(one.partitions.len(), "partition"))
            " and unblocks their consumers. The producer is fenced: its next request fails, \
             and it must be "
            "restarted. This requires Write on the transactional ID."
        }
        input type="hidden" name=(STARTED) value=(one.start_ms);
        button.danger { "Abort the transaction" }
    };
    html! {
        dl.spaced {
            dt { "State" } dd { (visible(&one.state)) }
            dt { "Started" } dd { (time(one.start_ms)) }
            dt { "Open for" } dd { (age(one, visit.now_ms())) }
            dt { "Timeout" } dd { (duration(one.timeout_ms.into())) }
            dt { "Producer id" } dd { (one.producer_id) }
            dt { "Coordinator" } dd { a href=(visit.to().broker(one.coordinator)) { "Broker " (one.coordinator) } }
        }
        @if one.is_ongoing() { (visit.folded_form("Abort", ABORT, abort)) }
        @else { p { "The outcome is decided. The coordinator writes the marker to each partition as soon \
             as the partition has a leader." } }
        h2 { "Partitions" }
        (table("Partitions", html! { th { "Topic" } th.number { "Partition" } }, rows))
        (pager)
    }
}

fn age(transaction: &OpenTransaction, now_ms: i64) -> Markup {
    let age = duration(transaction.age_ms(now_ms));
    html! { @if transaction.is_overdue(now_ms) { span.bad { (age) ", overdue" } } @else { (age) } }
}

fn silent(open: &OpenTransactions) -> Markup {
    html! {
        @for (id, error) in &open.silent {
            p.warn { "The transactions of broker " (id) " are missing: " (visible(&error.to_string())) }
        }
    }
}
