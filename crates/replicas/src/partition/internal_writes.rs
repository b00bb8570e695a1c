//! Lets the broker's own writers give up on a partition whose disk hangs.
//!
//! A write that hangs blocks the task that makes it. Transaction markers, mirrors and the broker's
//! producer serve many partitions from one task, and have to follow a failover. They therefore make
//! each write in a separate task, and stop waiting for it when another broker takes over.
//!
//! An abandoned write that has begun still completes when the disk returns. A partition runs its
//! internal writes one at a time, so such a write never overtakes its own retry, and it occupies only
//! one thread. A write that has not begun is canceled.

use std::sync::Arc;

use ottla_wire::ErrorCode;
use tokio::task::JoinSet;

use super::Partition;
use crate::waiters::{Waiter, WakeCondition};

impl Partition {
    /// Runs `write`, which may wait for the partition's lock and disk, without blocking the calling
    /// task. Dropping the future cancels `write` unless it has begun.
    ///
    /// `write` must not hold another lock while it uses the partition.
    ///
    /// # Errors
    /// Returns `NOT_LEADER_OR_FOLLOWER` once the partition [is replaced](Partition::is_replaced).
    pub async fn write_unless_replaced<T: Send + 'static>(
        self: &Arc<Self>,
        write: impl FnOnce(&Arc<Self>) -> T + Send + 'static,
    ) -> Result<T, ErrorCode> {
        let partition = Arc::clone(self);
        let mut task = JoinSet::new();
        task.spawn(async move {
            let _turn = partition.internal_writes.lock().await;
            if partition.is_lock_stuck() || partition.delays_appends() {
                partition.ready_for_append().await;
            }
            (!partition.is_replaced()).then(|| write(&partition))
        });
        match self.unless_replaced(task.join_next()).await? {
            Some(Ok(Some(outcome))) => Ok(outcome),
            // The partition was replaced first, or the runtime is shutting down.
            _ => Err(ErrorCode::NotLeaderOrFollower),
        }
    }

    /// Waits for `work` that depends on the partition's disk, but runs on another task or thread.
    ///
    /// # Errors
    /// Returns `NOT_LEADER_OR_FOLLOWER` once the partition [is replaced](Partition::is_replaced).
    pub async fn unless_replaced<F: Future>(&self, work: F) -> Result<F::Output, ErrorCode> {
        tokio::select! {
            biased;
            outcome = work => Ok(outcome),
            () = self.replaced() => Err(ErrorCode::NotLeaderOrFollower),
        }
    }

    async fn replaced(&self) {
        let waiter = Waiter::for_commit();
        let _registration = self.waiters.register(&waiter, WakeCondition::Committed(i64::MAX));
        while !self.is_replaced() {
            waiter.woken().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::time::Duration;

    use tokio::sync::oneshot;
    use tokio::time::timeout;

    use super::*;
    use crate::fixture::{BROKER, Fixture, HeldLock, append, batch, records_per_batch, stall};

    const TIMEOUT: Duration = Duration::from_secs(30);

    fn leader() -> (Fixture, Arc<Partition>) {
        let mut fixture = Fixture::new();
        fixture.create_replicated("t", 1, &[], &[BROKER, 2], &[BROKER, 2]);
        fixture.partitions().start_deferring();
        let partition = fixture.partition("t", 0);
        (fixture, partition)
    }

    async fn write(partition: &Arc<Partition>, values: &[&str]) -> Result<i64, ErrorCode> {
        let records = batch(values);
        let appended = partition.write_unless_replaced(|own| own.append(records, append(1)));
        Ok(appended.await?.map_err(|failure| failure.code)?.base_offset)
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn write_that_hangs_is_abandoned_after_a_stall_or_an_election() {
        for is_stall in [true, false] {
            let (mut fixture, partition) = leader();
            let (begin, has_begun) = oneshot::channel();
            let (_resume, resumed) = mpsc::channel::<()>();
            let hanging = partition.write_unless_replaced(move |own| {
                own.with_log(|_| begin.send(()).map(|()| resumed.recv_timeout(TIMEOUT)));
            });
            let replace = async {
                has_begun.await.unwrap();
                if is_stall {
                    stall(&partition);
                } else {
                    fixture.move_leadership(partition.topic_id(), 2);
                }
            };
            assert_eq!(tokio::join!(hanging, replace).0, Err(ErrorCode::NotLeaderOrFollower));
        }
    }

    #[tokio::test]
    async fn write_that_is_dropped_while_the_lock_is_stuck_never_happens() {
        let (_fixture, partition) = leader();
        let held = HeldLock::new(Arc::clone(&partition));
        let abandoned = timeout(Duration::from_millis(50), write(&partition, &["a"])).await;
        assert!(abandoned.is_err());
        drop(held);
        assert_eq!(write(&partition, &["b", "c"]).await, Ok(0));
        assert_eq!(records_per_batch(&partition), [2]);
    }
}
