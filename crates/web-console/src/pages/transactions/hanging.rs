//! Hanging transactions, which are open in a partition but unknown to all coordinators.
//! `?topic=&partition=&offset=` shows one transaction and previews aborting it.

use maud::{Html, html};
use ottla_client::admin::AclOperation;
use ottla_client::cluster::Topics;
use ottla_client::{Error, TopicPartition};
use ottla_cluster_view::authorized_operations::AuthorizedOperations;
use ottla_cluster_view::format::{count, pluralize};
use ottla_cluster_view::timeouts::with_timeout;
use ottla_cluster_view::topics::online_partitions;
use ottla_cluster_view::transactions::{IdleTransaction, PartitionTransaction, find_idle};

use crate::error::PageError;
use crate::parts::form::wait_until_visible;
use crate::parts::table::table;
use crate::parts::values::{link, time};
use crate::request_context::{PageResult, RequestContext};

pub(super) const ABORT: &str = "abort-hanging";

/// Maximum number of transactions listed. The rest appear as these are aborted.
const LISTED_MAX: usize = 100;

pub(super) async fn list(context: &RequestContext) -> Result<Html, PageError> {
    let image = context.admin().cluster().refresh(Topics::All).await?;
    let partitions = image.topics.values().flat_map(online_partitions).collect();
    let mut found = find_idle(context.admin(), partitions).await?;
    found.transactions.retain(|item| item.coordinator_view.is_none());
    let hanging = found.transactions;
    let head = html! {
        th { "Partition" } th.number { "From offset" } th.number { "Blocked records" } th.wide { "Last record" }
        th.number.wide { "Producer id" }
    };
    let rows = html! { @for item in hanging.iter().take(LISTED_MAX) { (row(context, item)) } };
    Ok(html! {
        @if !hanging.is_empty() { (table("Hanging transactions", head, rows)) }
        @if hanging.len() > LISTED_MAX { p.soft { "And " (count(hanging.len() - LISTED_MAX)) " more." } }
        @if let Some(gap) = found.gap { (incomplete_check_error(gap)) }
        @else if hanging.is_empty() { p.empty { "No hanging transactions in the partitions whose leaders responded." } }
    })
}

pub(super) async fn preview(context: &RequestContext) -> Result<Html, PageError> {
    let Some(IdleTransaction { transaction: part, end_offset, .. }) = find_hanging(context).await?
    else {
        return Ok(html! { p.empty { "No transaction is hanging at this offset." } });
    };
    let PartitionTransaction { partition: key, producer, start_offset } = &part;
    let may_abort =
        AuthorizedOperations::for_cluster(context.admin()).await?.may_allow(AclOperation::Alter);
    let first = context.urls().record(&key.topic, key.partition, *start_offset);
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
            dt { "Partition" } dd { (link(&context.urls().topic(&key.topic), &key.to_string())) }
            dt { "From offset" } dd { (link(&first, &count(*start_offset))) }
            dt { "Blocked records" } dd { (pluralize(end_offset - start_offset, "record")) }
            dt { "Last record" } dd { (time(producer.last_timestamp)) }
            dt { "Producer id" } dd { (producer.producer_id) }
        }
        @if may_abort { (context.collapsed_form("Abort", ABORT, abort)) }
        @else { p.soft { "Aborting it needs Alter on the cluster." } }
    })
}

pub(super) async fn abort(context: &RequestContext) -> PageResult {
    let ended = || {
        PageError::invalid_input("Nothing was aborted: no transaction is hanging at this offset.")
    };
    let part = find_hanging(context).await?.ok_or_else(ended)?.transaction;
    with_timeout("WriteTxnMarkers", context.admin().abort_transaction(&part.to_abort())).await?;
    wait_until_visible(|| async { matches!(find_hanging(context).await, Ok(None)) }).await;
    let key = &part.partition;
    let index = key.partition.to_string();
    let offset = part.start_offset.to_string();
    let arguments: [&str; 7] =
        ["abort", "--topic", &key.topic, "--partition", &index, "--start-offset", &offset];
    let result = format!("Aborted the transaction that hung in {key} from offset {offset}.");
    let command = context.command("transactions", &arguments);
    context.redirect_with_notice(&context.urls().page(&["transactions"]), result, Some(command))
}

/// Returns the transaction that the URL identifies, if it is still hanging.
async fn find_hanging(context: &RequestContext) -> Result<Option<IdleTransaction>, PageError> {
    let index = context.number::<i32>("partition", "Partition")?;
    let Some((index, offset)) = index.zip(context.number::<i64>("offset", "Offset")?) else {
        return Ok(None);
    };
    // The search also needs the metadata of `__transaction_state`.
    context.admin().cluster().refresh(Topics::All).await?;
    let found =
        find_idle(context.admin(), vec![TopicPartition::new(context.text("topic"), index)]).await?;
    let is_named = |item: &IdleTransaction| {
        item.coordinator_view.is_none() && item.transaction.start_offset == offset
    };
    let hanging = found.transactions.into_iter().find(is_named);
    found.gap.map_or(Ok(hanging), |gap| Err(incomplete_check_error(gap)))
}

fn row(context: &RequestContext, item: &IdleTransaction) -> Html {
    let PartitionTransaction { partition: key, producer, start_offset } = &item.transaction;
    let page = context.urls().page(&["transactions"]).with("topic", &key.topic);
    let page = page.with("partition", key.partition).with("offset", start_offset);
    html! {
        tr {
            td.name { (link(&page, &key.to_string())) }
            td.number { (count(*start_offset)) }
            td.number { (count(item.end_offset - start_offset)) }
            td.wide { (time(producer.last_timestamp)) }
            td.number.wide { (producer.producer_id) }
        }
    }
}

fn incomplete_check_error(gap: Error) -> PageError {
    PageError::from(gap).hint(
        "Detecting a hanging transaction requires Read on its topic, Describe on all \
         transactional ids, and a response from every coordinator.",
    )
}
