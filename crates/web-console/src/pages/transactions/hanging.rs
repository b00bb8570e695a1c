//! Hanging transactions, which are open in a partition but unknown to all coordinators.
//! `?topic=&partition=&offset=` shows one transaction and previews aborting it.

use maud::{Markup, html};
use ottla_client::admin::AclOperation;
use ottla_client::cluster::Topics;
use ottla_client::{Error, TopicPartition};
use ottla_cluster_view::figures::{count, counted};
use ottla_cluster_view::rights::Rights;
use ottla_cluster_view::timeouts::within;
use ottla_cluster_view::topics::led_partitions;
use ottla_cluster_view::transactions::{Part, QuietTransaction, quiet};

use crate::parts::form::settle;
use crate::parts::table::table;
use crate::parts::values::{link, time};
use crate::refusal::Refusal;
use crate::visit::{Answer, Visit};

pub(super) const ABORT: &str = "abort-hanging";

/// Maximum number of transactions listed. The rest appear as these are aborted.
const LISTED_MAX: usize = 100;

pub(super) async fn list(visit: &Visit) -> Result<Markup, Refusal> {
    let image = visit.admin().cluster().refresh(Topics::All).await?;
    let partitions = image.topics.values().flat_map(led_partitions).collect();
    let mut found = quiet(visit.admin(), partitions).await?;
    found.transactions.retain(|one| one.coordinated.is_none());
    let hanging = found.transactions;
    let head = html! {
        th { "Partition" } th.number { "From offset" } th.number { "Held back" } th.wide { "Last record" }
        th.number.wide { "Producer id" }
    };
    let rows = html! { @for one in hanging.iter().take(LISTED_MAX) { (row(visit, one)) } };
    Ok(html! {
        @if !hanging.is_empty() { (table("Hanging transactions", head, rows)) }
        @if hanging.len() > LISTED_MAX { p.soft { "And " (count(hanging.len() - LISTED_MAX)) " more." } }
        @if let Some(gap) = found.gap { (unsure(gap)) }
        @else if hanging.is_empty() { p.empty { "No hanging transactions in the partitions whose leaders responded." } }
    })
}

pub(super) async fn preview(visit: &Visit) -> Result<Markup, Refusal> {
    let Some(QuietTransaction { part, end_offset, .. }) = named(visit).await? else {
        return Ok(html! { p.empty { "No transaction is hanging at this offset." } });
    };
    let Part { partition: key, producer, start_offset } = &part;
    let may_abort = Rights::on_cluster(visit.admin()).await?.offers(AclOperation::Alter);
    let first = visit.to().record(&key.topic, key.partition, *start_offset);
    let abort = html! {
        p.full {
            "This discards what the transaction has written to " (key.to_string()) " and unblocks consumers. "
            "It affects only this partition, even if the transaction was committed in other \
             partitions."
        }
        button.danger { "Abort the transaction" }
    };
    Ok(html! {
        dl.spaced {
            dt { "Partition" } dd { (link(&visit.to().topic(&key.topic), &key.to_string())) }
            dt { "From offset" } dd { (link(&first, &count(*start_offset))) }
            dt { "Held back" } dd { (counted(end_offset - start_offset, "record")) }
            dt { "Last record" } dd { (time(producer.last_timestamp)) }
            dt { "Producer id" } dd { (producer.producer_id) }
        }
        @if may_abort { (visit.folded_form("Abort", ABORT, abort)) }
        @else { p.soft { "Aborting it needs Alter on the cluster." } }
    })
}

pub(super) async fn abort(visit: &Visit) -> Answer {
    let ended =
        || Refusal::mistake("Nothing was aborted: no transaction is hanging at this offset.");
    let part = named(visit).await?.ok_or_else(ended)?.part;
    within("WriteTxnMarkers", visit.admin().abort_transaction(&part.to_abort())).await?;
    settle(|| async { matches!(named(visit).await, Ok(None)) }).await;
    let key = &part.partition;
    let index = key.partition.to_string();
    let offset = part.start_offset.to_string();
    let arguments: [&str; 7] =
        ["abort", "--topic", &key.topic, "--partition", &index, "--start-offset", &offset];
    let result = format!("Aborted the transaction that hung in {key} from offset {offset}.");
    let command = visit.command("transactions", &arguments);
    visit.done(&visit.to().page(&["transactions"]), result, Some(command))
}

/// Returns the transaction that the URL identifies, if it is still hanging.
async fn named(visit: &Visit) -> Result<Option<QuietTransaction>, Refusal> {
    let index = visit.number::<i32>("partition", "Partition")?;
    let Some((index, offset)) = index.zip(visit.number::<i64>("offset", "Offset")?) else {
        return Ok(None);
    };
    // The search also needs the metadata of `__transaction_state`.
    visit.admin().cluster().refresh(Topics::All).await?;
    let found = quiet(visit.admin(), vec![TopicPartition::new(visit.text("topic"), index)]).await?;
    let is_named =
        |one: &QuietTransaction| one.coordinated.is_none() && one.part.start_offset == offset;
    let hanging = found.transactions.into_iter().find(is_named);
    found.gap.map_or(Ok(hanging), |gap| Err(unsure(gap)))
}

fn row(visit: &Visit, one: &QuietTransaction) -> Markup {
    let Part { partition: key, producer, start_offset } = &one.part;
    let page = visit.to().page(&["transactions"]).with("topic", &key.topic);
    let page = page.with("partition", key.partition).with("offset", start_offset);
    html! {
        tr {
            td.name { (link(&page, &key.to_string())) }
            td.number { (count(*start_offset)) }
            td.number { (count(one.end_offset - start_offset)) }
            td.wide { (time(producer.last_timestamp)) }
            td.number.wide { (producer.producer_id) }
        }
    }
}

fn unsure(gap: Error) -> Refusal {
    Refusal::from(gap).hint(
        "Detecting a hanging transaction requires Read on its topic, Describe on all \
         transactional ids, and a response from every coordinator.",
    )
}
