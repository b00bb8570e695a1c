//! The producer's transactional API.

use std::sync::Arc;

use ottla_client_core::admin::{OffsetAndMetadata, TopicOffset};
use ottla_client_core::members::GroupMetadata;
use ottla_client_core::{Error, TopicPartition};
use parking_lot::{Mutex, MutexGuard};

use super::producer::{Producer, millis};
use super::transactions::{TransactionManager, TransactionalCall};

/// Transactional methods, which require `transactional.id`.
///
/// After [`Error::TransactionFailed`], abort the transaction. After [`Error::ProducerFailed`],
/// close the producer. A call that returns [`Error::Timeout`] after `max.block.ms` continues in the
/// background and must be retried before any other call.
impl Producer {
    /// Obtains a producer ID for `transactional.id`. Must be called once, before the first
    /// transaction. Fences earlier producers with the same transactional ID and aborts their open
    /// transaction.
    pub async fn init_transactions(&self) -> Result<(), Error> {
        self.check_open()?;
        let call = self.transactions()?.init()?;
        self.finish("InitTransactions", &call).await
    }

    /// Begins a transaction. The coordinator aborts it if it is still open after
    /// `transaction.timeout.ms`.
    pub fn begin_transaction(&self) -> Result<(), Error> {
        self.check_open()?;
        self.transactions()?.begin()
    }

    /// Commits a group's offsets as part of the transaction. `group` is the `group_metadata()` of
    /// the consumer that read the records. If that consumer has lost its partitions, the offsets
    /// are rejected. The consumer must not commit offsets itself (`enable.auto.commit=false`).
    ///
    /// Offsets of a topic that was deleted are left out, even if it was created again. The topic IDs
    /// are those under which the group's consumer in this process read the records.
    pub async fn send_offsets_to_transaction(
        &self,
        offsets: &[(TopicPartition, OffsetAndMetadata)],
        group: &GroupMetadata,
    ) -> Result<(), Error> {
        let offsets: Vec<_> = offsets.iter().cloned().map(TopicOffset::from).collect();
        self.send_topic_offsets_to_transaction(&offsets, group).await
    }

    /// Like [`send_offsets_to_transaction`](Self::send_offsets_to_transaction), with explicit topic
    /// IDs.
    pub async fn send_topic_offsets_to_transaction(
        &self,
        offsets: &[TopicOffset],
        group: &GroupMetadata,
    ) -> Result<(), Error> {
        if group.generation > 0 && group.member_id.is_empty() {
            let detail = format!(
                "Passed in group metadata {group:?} has generationId > 0 but the member.id is unknown"
            );
            return Err(Error::Misuse { detail });
        }
        self.check_open()?;
        if offsets.is_empty() {
            drop(self.transactions()?);
            return Ok(());
        }
        let mut offsets = offsets.to_vec();
        self.shared.cluster.identify_offsets(&group.group_id, &mut offsets);
        let call = self.transactions()?.send_offsets(&offsets, group)?;
        self.finish("SendOffsetsToTransaction", &call).await
    }

    /// Flushes the transaction's records and commits the transaction. Fails if any of the records
    /// failed.
    pub async fn commit_transaction(&self) -> Result<(), Error> {
        self.check_open()?;
        let call = self.transactions()?.commit()?;
        self.finish("CommitTransaction", &call).await
    }

    /// Aborts the transaction. Records not yet sent fail with [`Error::TransactionAborted`].
    pub async fn abort_transaction(&self) -> Result<(), Error> {
        self.check_open()?;
        let call = self.transactions()?.abort()?;
        self.finish("AbortTransaction", &call).await
    }

    /// Aborts the open transaction on close. Otherwise `read_committed` consumers would be blocked
    /// until it times out.
    pub(super) async fn abort_open_transaction(&self) {
        let Some(transactions) = &self.shared.transactions else { return };
        let Some(call) = transactions.lock().close() else { return };
        self.shared.wake.notify_one();
        if let Err(error) = call.wait().await {
            tracing::warn!(%error, "the open transaction could not be aborted; its coordinator will abort it");
        }
    }

    fn transactions(&self) -> Result<MutexGuard<'_, TransactionManager>, Error> {
        let transactions = self.shared.transactions.as_ref().map(Mutex::lock);
        transactions.ok_or_else(|| Error::Misuse {
            detail: "Cannot use transactional methods without enabling transactions by setting the transactional.id \
                     configuration property"
                .to_owned(),
        })
    }

    /// Waits at most `max.block.ms` for the result of a call.
    async fn finish(&self, operation: &str, call: &Arc<TransactionalCall>) -> Result<(), Error> {
        self.shared.wake.notify_one();
        let limit = self.shared.config.max_block;
        match tokio::time::timeout(limit, call.wait()).await {
            Ok(result) => result,
            Err(_) => Err(Error::Timeout {
                operation: operation.to_owned(),
                timeout_ms: millis(limit),
                last: self.transactions()?.last_failure().map(Box::new),
            }),
        }
    }
}
