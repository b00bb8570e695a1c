//! An exactly-once application, which commits its input offsets with its output (KIP-447).
//!
//! Any transaction that does not commit ends the session. The next session resumes from the
//! group's committed offsets.

use anyhow::{Context, Result, bail, ensure};
use ottla_client::TopicPartition;

use super::actor::{Actor, IsDone};
use super::payload;
use super::producer::Writer;
use super::reader::{Reader, next_offsets};
use super::transactions::{Transaction, new_writer};
use crate::history::{GroupId, Source};
use crate::scenario::GroupProtocol;

pub(super) struct Copier<'a> {
    pub actor: &'a Actor,
    pub group: GroupId,
    pub protocol: GroupProtocol,
    pub from: usize,
    pub to: usize,
}

impl<'a> Copier<'a> {
    pub async fn run(&self, is_done: IsDone<'_>) -> Result<()> {
        let (mut reader, writer) = self.connect().await?;
        let mut result = Ok(());
        while result.is_ok() && !is_done() {
            result = self.copy_next(&mut reader, &writer).await;
            self.actor.sleep(self.actor.millis(0..500)).await;
        }
        tokio::join!(writer.close(), reader.close());
        result
    }

    /// Copies all remaining records of `partitions`, as the group's only member.
    pub async fn catch_up(&self, partitions: &[TopicPartition]) -> Result<()> {
        let (mut reader, writer) = self.connect().await?;
        let ends = reader.consumer.end_offsets(partitions).await?;
        let mut result = Ok(());
        while result.is_ok() && reader.first_behind(&ends).await.is_some() {
            result = self.copy_next(&mut reader, &writer).await;
        }
        tokio::join!(writer.close(), reader.close());
        result
    }

    async fn connect(&self) -> Result<(Reader<'a>, Writer<'a>)> {
        let actor = self.actor;
        let writer = new_writer(actor, &format!("{}-{}", self.group, actor.name));
        if let Err(error) = writer.producer.init_transactions().await {
            writer.close().await;
            bail!(error);
        }
        let reader = Reader::join(actor, self.group, self.protocol, actor.topic(self.from), true);
        Ok((reader.await?, writer))
    }

    async fn copy_next(&self, reader: &mut Reader<'_>, writer: &Writer<'_>) -> Result<()> {
        let records = reader.poll().await?;
        if records.is_empty() {
            return Ok(());
        }
        let member = reader.consumer.group_metadata().context("the consumer has no group")?;
        let target = writer.choose_partition(self.actor.topic(self.to)).await?;
        let transaction = Transaction::begin(writer)?;
        for record in &records {
            // Copiers may form a cycle, which would never run out of input.
            if !self.actor.history().is_copy(payload::decode(record)?) {
                let source = Source {
                    group: self.group,
                    partition: record.topic_partition(),
                    offset: record.offset,
                };
                writer.send(&target, Some(transaction.id), Some(source)).await?;
            }
        }
        writer.producer.send_offsets_to_transaction(&next_offsets(&records), &member).await?;
        if self.actor.misbehaves(12) {
            transaction.abort().await?;
            bail!("the application aborted the transaction");
        }
        ensure!(transaction.commit().await?, "the transaction could not commit");
        Ok(())
    }
}
