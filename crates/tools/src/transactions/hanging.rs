//! Finds and aborts hanging transactions. A transaction is hanging if it has been open in a
//! partition for longer than the maximum transaction timeout and no coordinator knows about it.

use std::collections::HashMap;

use ottla_client::admin::{Admin, TopicRef, TransactionToAbort, TransactionsFilter};
use ottla_client::{Error, TopicPartition};
use ottla_cluster_view::transactions::{PartitionTransaction, open_in_partitions};
use ottla_java::order::sort_as_hash_map;
use ottla_tool_options::options::{Arguments, EarlyExit};
use ottla_tool_options::output;
use ottla_wire::ErrorCode;

use super::show::named_partition;
use super::{failure_context, now_ms};
use crate::table::table;

/// The number of topics or partitions per request.
const BATCH_SIZE: usize = 500;
/// The maximum number of partitions per describe response.
const PAGE_SIZE: i32 = 2_000;
const MINUTE_MS: i64 = 60_000;

/// Aborts a transaction in one partition, bypassing its coordinator.
pub(super) async fn abort(admin: &Admin, arguments: &Arguments) -> Result<(), EarlyExit> {
    let partition = named_partition(arguments);
    let start_offset: Option<i64> = arguments.number("start-offset");
    let producer_id: Option<i64> = arguments.number("producer-id");
    let abort = match (start_offset, producer_id) {
        (Some(offset), _) => find_open_transaction(admin, partition, offset).await?,
        (None, None) => {
            return Err(EarlyExit::error(
                "The transaction to abort must be identified either with --start-offset (for brokers on 3.0 or above) or with --producer-id, --producer-epoch, and --coordinator-epoch (for older brokers)",
            ));
        }
        (None, Some(producer_id)) => {
            let missing = |name| EarlyExit::error(format!("Missing required argument --{name}"));
            let producer_epoch: Option<i16> = arguments.number("producer-epoch");
            let coordinator_epoch: Option<i32> = arguments.number("coordinator-epoch");
            TransactionToAbort {
                partition,
                producer_id,
                producer_epoch: producer_epoch.ok_or_else(|| missing("producer-epoch"))?,
                coordinator_epoch: coordinator_epoch
                    .ok_or_else(|| missing("coordinator-epoch"))?
                    .max(0),
            }
        }
    };
    let what = format!(
        "Failed to abort transaction AbortTransactionSpec(topicPartition={}, producerId={}, producerEpoch={}, coordinatorEpoch={})",
        abort.partition, abort.producer_id, abort.producer_epoch, abort.coordinator_epoch
    );
    admin.abort_transaction(&abort).await.map_err(failure_context(what))
}

/// Finds the open transaction that starts at `offset`.
async fn find_open_transaction(
    admin: &Admin,
    partition: TopicPartition,
    offset: i64,
) -> Result<TransactionToAbort, EarlyExit> {
    let what = format!("Failed to validate producer state for partition {partition}");
    let open = open_transactions(admin, std::slice::from_ref(&partition), None)
        .await
        .map_err(failure_context(what))?;
    let Some(transaction) = open.iter().find(|transaction| transaction.start_offset == offset)
    else {
        return Err(EarlyExit::error(format!(
            "Could not find any open transactions starting at offset {offset} on partition {partition}"
        )));
    };
    Ok(transaction.to_abort())
}

async fn open_transactions(
    admin: &Admin,
    partitions: &[TopicPartition],
    broker: Option<i32>,
) -> Result<Vec<PartitionTransaction>, Error> {
    let (open, error) = open_in_partitions(admin, partitions, broker).await?;
    error.map_or(Ok(open), |error| Err(error.into()))
}

/// Aborts any open transaction for a transactional ID.
pub(super) async fn force_terminate(admin: &Admin, arguments: &Arguments) -> Result<(), EarlyExit> {
    let id = arguments.value("transactionalId").unwrap_or_default();
    let what = format!("Failed to force terminate transactionalId `{id}`");
    admin.force_terminate_transaction(id).await.map_err(failure_context(what))
}

/// Prints hanging transactions.
pub(super) async fn find(admin: &Admin, arguments: &Arguments) -> Result<(), EarlyExit> {
    let broker: Option<i32> = arguments.number("broker-id");
    let topic = arguments.value("topic");
    if topic.is_none() && broker.is_none() {
        return Err(EarlyExit::error(
            "The `find-hanging` command requires either --topic or --broker-id to limit the scope of the search",
        ));
    }
    let partition: Option<i32> = arguments.number("partition");
    if partition.is_some() && topic.is_none() {
        return Err(EarlyExit::error("The --partition argument requires --topic to be provided"));
    }
    let timeout: i64 = arguments.number("max-transaction-timeout").unwrap_or(15);
    let partitions = match (topic, partition) {
        (Some(topic), Some(partition)) => vec![TopicPartition::new(topic, partition)],
        _ => partitions_to_search(admin, topic, broker).await?,
    };
    let mut candidates = Vec::new();
    for batch in partitions.chunks(BATCH_SIZE) {
        let target = broker
            .map_or_else(|| "Optional.empty".to_owned(), |broker| format!("Optional[{broker}]"));
        let what = format!(
            "Failed to describe producers for {} partitions on broker {target}",
            batch.len()
        );
        let open = open_transactions(admin, batch, broker).await.map_err(failure_context(what))?;
        let is_old = |transaction: &PartitionTransaction| {
            transaction.idle_ms(now_ms()) > timeout.saturating_mul(MINUTE_MS)
        };
        candidates.extend(open.into_iter().filter(is_old));
    }
    let hanging = if candidates.is_empty() {
        candidates
    } else {
        without_coordinator(admin, candidates).await?
    };
    print(&hanging)
}

async fn partitions_to_search(
    admin: &Admin,
    topic: Option<&str>,
    broker: Option<i32>,
) -> Result<Vec<TopicPartition>, EarlyExit> {
    let names: Vec<TopicRef> = match topic {
        Some(topic) => vec![TopicRef::Name(topic.to_owned())],
        None => {
            let topics =
                admin.list_topics(true).await.map_err(failure_context("Failed to list topics"))?;
            topics.into_iter().map(|topic| TopicRef::Name(topic.name)).collect()
        }
    };
    let mut partitions = Vec::new();
    for batch in names.chunks(BATCH_SIZE) {
        let described = admin.describe_topics(batch, PAGE_SIZE).await.and_then(|topics| {
            topics.into_iter().map(|(_, topic)| Ok(topic?)).collect::<Result<Vec<_>, Error>>()
        });
        let what = format!("Failed to describe {} topics", batch.len());
        for topic in described.map_err(failure_context(what))? {
            let hosted = topic.partitions.into_iter().filter(|partition| {
                broker.is_none_or(|id| partition.replicas.iter().any(|node| node.id == id))
            });
            partitions.extend(
                hosted.map(|found| TopicPartition::new(topic.name.as_str(), found.partition)),
            );
        }
    }
    Ok(partitions)
}

/// Returns the candidates for which no coordinator has an open transaction that includes the
/// partition.
async fn without_coordinator(
    admin: &Admin,
    candidates: Vec<PartitionTransaction>,
) -> Result<Vec<PartitionTransaction>, EarlyExit> {
    let mut producer_ids: Vec<i64> =
        candidates.iter().map(|transaction| transaction.producer.producer_id).collect();
    producer_ids.sort_unstable();
    producer_ids.dedup();
    let filter =
        TransactionsFilter { producer_ids: producer_ids.clone(), ..TransactionsFilter::default() };
    let what = format!("Failed to list transactions for {} producers", producer_ids.len());
    let listed = admin.list_transactions(&filter).await.map_err(failure_context(what))?;
    let ids: HashMap<i64, String> = listed
        .into_iter()
        .flat_map(|(_, listings)| listings)
        .map(|listing| (listing.producer_id, listing.transactional_id))
        .collect();
    let requested: Vec<String> = ids.values().cloned().collect();
    let what = || format!("Failed to describe {} transactions", requested.len());
    let mut open_in: HashMap<String, Vec<TopicPartition>> = HashMap::new();
    for (id, described) in
        admin.describe_transactions(&requested).await.map_err(failure_context(what()))?
    {
        match described {
            Ok(description) => {
                open_in.insert(id, description.partitions);
            }
            Err(error) if error.code == ErrorCode::TransactionalIdNotFound => {}
            Err(error) => return Err(failure_context(what())(error.into())),
        }
    }
    let is_known = |transaction: &PartitionTransaction| {
        let id = transaction.producer.producer_id;
        let partitions = ids.get(&id).and_then(|name| open_in.get(name));
        partitions.is_some_and(|partitions| transaction.belongs_to(id, partitions))
    };
    let mut hanging: Vec<PartitionTransaction> =
        candidates.into_iter().filter(|open| !is_known(open)).collect();
    sort_as_hash_map(&mut hanging, |transaction| &transaction.producer.producer_id);
    Ok(hanging)
}

fn print(hanging: &[PartitionTransaction]) -> Result<(), EarlyExit> {
    let now = now_ms();
    let rows: Vec<[String; 8]> = hanging
        .iter()
        .map(|transaction| {
            let PartitionTransaction { partition: key, producer, start_offset } = transaction;
            [
                key.topic.to_string(),
                key.partition.to_string(),
                producer.producer_id.to_string(),
                producer.producer_epoch.to_string(),
                producer.coordinator_epoch.unwrap_or(-1).to_string(),
                start_offset.to_string(),
                producer.last_timestamp.to_string(),
                (transaction.idle_ms(now) / MINUTE_MS).to_string(),
            ]
        })
        .collect();
    let headers = [
        "Topic",
        "Partition",
        "ProducerId",
        "ProducerEpoch",
        "CoordinatorEpoch",
        "StartOffset",
        "LastTimestamp",
        "Duration(min)",
    ];
    output::line(table(headers, &rows))
}
