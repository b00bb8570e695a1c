//! Transactions that commit, abort, time out or are fenced by a successor.

use std::time::Duration;

use anyhow::Result;
use futures_util::future::try_join_all;
use ottla_client::{Error, ProducerConfig};

use super::actor::{Actor, IsDone};
use super::producer::{self, Writer};
use super::retry::single;
use crate::history::{Event, Outcome};
use crate::{Violation, coverage};

const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(3);

/// Long enough for the coordinator to notice the timeout and write the markers.
const ABANDON_DURATION: Duration = Duration::from_secs(4);

/// The number of producers in a job that fails.
const JOB_SIZE: usize = 12;

pub(super) async fn run(actor: &Actor, topics: &[usize], is_done: IsDone<'_>) -> Result<()> {
    let writer = new_writer(actor, &actor.name);
    let result = run_transactions(&writer, topics, is_done).await;
    writer.close().await;
    result
}

/// Leaves many transactions open, which the coordinators then abort at about the same time.
pub(super) async fn run_failing_job(actor: &Actor, topic: &str) -> Result<()> {
    let new_task = |_| new_writer(actor, &format!("job-{}", actor.next_id()));
    let writers: Vec<_> = (0..JOB_SIZE).map(new_task).collect();
    let result = async {
        try_join_all(writers.iter().map(|writer| writer.producer.init_transactions())).await?;
        try_join_all(writers.iter().map(|writer| async {
            let transaction = Transaction::begin(writer)?;
            let partition = writer.choose_partition(topic).await?;
            writer.send(&partition, Some(transaction.id), None).await
        }))
        .await
    }
    .await;
    for writer in writers {
        writer.producer.flush().await;
    }
    actor.sleep(ABANDON_DURATION).await;
    result.map(drop)
}

pub(super) fn new_writer<'a>(actor: &'a Actor, transactional_id: &str) -> Writer<'a> {
    let config = ProducerConfig {
        transactional_id: Some(transactional_id.to_owned()),
        transaction_timeout: TRANSACTION_TIMEOUT,
        ..producer::config(actor)
    };
    Writer::new(actor, config)
}

async fn run_transactions(
    writer: &Writer<'_>,
    topics: &[usize],
    is_done: IsDone<'_>,
) -> Result<()> {
    let actor = writer.actor;
    writer.producer.init_transactions().await?;
    while !is_done() {
        let transaction = Transaction::begin(writer)?;
        for _ in 0..actor.rng.between(1, 4) {
            writer.send_burst(actor.topic(actor.rng.pick(topics)), Some(transaction.id)).await?;
            actor.sleep(actor.millis(0..150)).await;
        }
        match actor.rng.below(20) {
            0 => return transaction.fence().await,
            1 => transaction.abandon().await?,
            2..=6 => transaction.abort().await?,
            _ => {
                transaction.commit().await?;
            }
        }
        // Without a pause, the next transaction races with the markers of this transaction.
        if !actor.rng.one_in(3) {
            actor.pause_writes().await;
        }
    }
    Ok(())
}

/// An open transaction. Its outcome is recorded when it is dropped.
pub(super) struct Transaction<'a> {
    pub id: u64,
    writer: &'a Writer<'a>,
    outcome: Outcome,
}

impl<'a> Transaction<'a> {
    pub fn begin(writer: &'a Writer<'a>) -> Result<Self> {
        writer.producer.begin_transaction()?;
        Ok(Self { id: writer.actor.next_id(), writer, outcome: Outcome::Failed })
    }

    /// Commits, or aborts if the client demands that. Returns whether the transaction committed.
    pub async fn commit(mut self) -> Result<bool> {
        let producer = &self.writer.producer;
        self.writer.actor.history().record(Event::CommitRequested { transaction: self.id });
        self.outcome = Outcome::Unknown;
        let mut result = producer.commit_transaction().await;
        if let Err(Error::Timeout { .. }) = result {
            result = producer.commit_transaction().await;
        }
        if let Err(Error::TransactionFailed { .. }) = result {
            self.abort().await?;
            return Ok(false);
        }
        result?;
        self.outcome = Outcome::Ok;
        Ok(true)
    }

    pub async fn abort(mut self) -> Result<()> {
        self.writer.producer.abort_transaction().await?;
        self.outcome = Outcome::Failed;
        Ok(())
    }

    /// Stalls beyond the transaction timeout, and then tries to commit.
    async fn abandon(self) -> Result<()> {
        let actor = self.writer.actor;
        let admin = actor.admin();
        let ids = [actor.name.clone()];
        self.writer.producer.flush().await;
        let before = single(admin.describe_transactions(&ids).await?)?;
        actor.sleep(ABANDON_DURATION).await;
        let after = single(admin.describe_transactions(&ids).await?)?;
        if before.state == "Ongoing" && after.state == "CompleteAbort" {
            coverage::hit("transaction timeout");
        }
        self.commit().await.map(drop)
    }

    /// Starts a successor with the same transactional ID, and then tries to commit.
    async fn fence(self) -> Result<()> {
        let actor = self.writer.actor;
        let successor = new_writer(actor, &actor.name);
        let result = successor.producer.init_transactions().await;
        successor.close().await;
        result?;
        coverage::hit("producer fenced by a successor");
        if self.commit().await? && !actor.history().is_loss_permitted() {
            let detail = format!("{} committed after its successor had started", actor.name);
            actor.history().report(Violation::new("producer fencing", detail));
        }
        Ok(())
    }
}

impl Drop for Transaction<'_> {
    fn drop(&mut self) {
        let event = Event::TransactionEnded { transaction: self.id, outcome: self.outcome };
        self.writer.actor.history().record(event);
    }
}
