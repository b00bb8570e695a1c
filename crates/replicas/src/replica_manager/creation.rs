//! Creates logs in the background when many partitions are added at once.
//!
//! Each log needs a directory and several files, so creating ten thousand takes seconds. Beyond a
//! small number, partitions are only marked as *planned*, and one thread creates their logs in
//! order. A request for a planned partition creates its log on demand, so clients can use every
//! partition immediately.

use std::collections::VecDeque;
use std::sync::Arc;

use ottla_wire::{TopicIdPartition, Uuid};
use ottla_world::{Worker, worker};
use parking_lot::Mutex;

use super::reconcile::Target;
use super::{ReplicaManager, ReplicaState, TopicReplicas};

/// Maximum number of logs created synchronously while applying a metadata update.
pub(super) const SYNCHRONOUS_CREATIONS_MAX: usize = 64;

/// Whether a new partition's log is created immediately or in the background.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CreationMode {
    Immediate,
    Background,
}

/// Logs to be created.
#[derive(Debug, Default)]
pub(super) struct CreationQueue {
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    planned: VecDeque<TopicIdPartition>,
    thread: Option<Worker>,
    is_running: bool,
    is_stopped: bool,
}

impl CreationQueue {
    pub(super) fn plan(&self, topic: Uuid, index: i32) {
        self.state.lock().planned.push_back(TopicIdPartition::new(topic, index));
    }

    /// Returns the next log to create, or `None` if the thread should exit.
    fn next(&self) -> Option<TopicIdPartition> {
        let mut state = self.state.lock();
        let next = state.planned.pop_front();
        state.is_running = next.is_some();
        next
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.state.lock().is_stopped
    }
}

impl ReplicaManager {
    /// Starts a thread that creates the planned logs.
    pub(super) fn create_planned(self: &Arc<Self>) {
        let mut state = self.creation.state.lock();
        if state.planned.is_empty() || state.is_running || state.is_stopped {
            return;
        }
        let partitions = Arc::clone(self);
        let work = async move {
            while partitions.create_next_planned() {
                worker::yield_point().await;
            }
        };
        match Worker::spawn("log-creation", work) {
            Ok(thread) => {
                state.is_running = true;
                state.thread = Some(thread);
            }
            // The next metadata update retries, and requests create their logs on demand until
            // then.
            Err(error) => tracing::error!(%error, "cannot start the thread that creates logs"),
        }
    }

    /// Creates one planned log. Returns false if none is left.
    fn create_next_planned(&self) -> bool {
        let Some(key) = self.creation.next() else { return false };
        if let Some(topic) = self.topic_by_id(key.topic_id) {
            self.replica_of(&topic, key.partition);
        }
        true
    }

    /// Returns the state of a local replica, first creating its log if it is planned.
    pub(super) fn replica_of(&self, topic: &TopicReplicas, index: i32) -> ReplicaState {
        match topic.replica(index) {
            ReplicaState::Planned => self.create_planned_at(topic, index),
            replica => replica,
        }
    }

    #[cold]
    fn create_planned_at(&self, topic: &TopicReplicas, index: i32) -> ReplicaState {
        let _state_change_guard = self.lock_state_for_request();
        if !matches!(topic.replica(index), ReplicaState::Planned) || self.creation.is_stopped() {
            return topic.replica(index);
        }
        let image = self.image.lock().clone();
        let known = image.as_ref().and_then(|image| Some((image, image.topics.by_id(topic.id)?)));
        match known {
            Some((image, known)) => {
                let now_ms = self.environment.clock.now_ms();
                let target = Target { image, creation_mode: CreationMode::Immediate, now_ms };
                self.reconcile_partitions(known, &[index].into(), target);
            }
            None => topic.set(index, ReplicaState::Absent),
        }
        topic.replica(index)
    }

    /// Creates the remaining planned logs and disables further creation. Without a complete
    /// inventory, the next startup would treat them as lost.
    pub(super) fn finish_creating(&self) {
        let thread = self.creation.state.lock().thread.take();
        if let Some(thread) = thread {
            thread.join();
        }
        while self.create_next_planned() {}
        self.creation.state.lock().is_stopped = true;
        // Acquire the lock to wait for any request that is still creating a log.
        drop(self.state_change_lock.lock());
    }
}

#[cfg(test)]
impl ReplicaManager {
    /// Suspends background creation, so that planned logs are created only on demand.
    fn hold_creation(&self) {
        self.creation.state.lock().is_running = true;
    }

    /// Creates all planned logs, and waits for them.
    fn finish_creation(self: &Arc<Self>) {
        if self.creation.state.lock().thread.is_none() {
            self.creation.state.lock().is_running = false;
            self.create_planned();
        }
        let thread = self.creation.state.lock().thread.take();
        thread
            .expect("the creation thread should have started")
            .join()
            .expect("the creation thread should not panic");
    }
}

#[cfg(test)]
mod tests {
    use ottla_ids::BrokerEpoch;
    use ottla_wire::ErrorCode;

    use super::*;
    use crate::fixture::{BROKER, Directories, Fixture, START_MS};

    const MANY: i32 = 100;

    fn logs(fixture: &Fixture) -> usize {
        let directories = fixture.subdirectories("/data").into_iter();
        directories.filter(|name| !name.ends_with("-delete")).count()
    }

    #[tokio::test]
    async fn planned_partitions_are_created_by_the_first_request() {
        let mut fixture = Fixture::new();
        fixture.partitions().hold_creation();
        fixture.create("few", 2, &[]);
        assert_eq!(logs(&fixture), 2, "the first few logs should be created immediately");
        fixture.create("many", MANY, &[]);
        assert_eq!((logs(&fixture), fixture.partitions().offline_count()), (2, 0));

        assert!(fixture.partition("many", 99).is_leader());
        assert!(fixture.partitions().find("many", 98, &fixture.image).is_ok());
        let unknown = fixture.partitions().find("many", MANY, &fixture.image).err();
        assert_eq!(unknown, Some(ErrorCode::UnknownTopicOrPartition));
        assert_eq!(logs(&fixture), 4);

        fixture.partitions().finish_creation();
        assert_eq!(logs(&fixture), 2 + MANY as usize);
    }

    #[tokio::test]
    async fn deleted_topics_get_no_planned_logs() {
        let mut fixture = Fixture::new();
        fixture.partitions().hold_creation();
        let id = fixture.create("many", MANY, &[]);
        let topic = fixture.partitions().topic("many").expect("hosted");
        fixture.delete(id);
        assert!(matches!(fixture.partitions().replica_of(&topic, 0), ReplicaState::Absent));
        fixture.partitions().finish_creation();
        assert_eq!(logs(&fixture), 0);
    }

    #[tokio::test]
    async fn planned_logs_are_created_before_the_end() {
        let mut fixture = Fixture::new();
        fixture.partitions().hold_creation();
        fixture.create_replicated("many", MANY, &[], &[BROKER, 2], &[BROKER, 2]);
        fixture.partition("many", 7);
        assert_eq!(logs(&fixture), 1);
        fixture.partitions().shutdown(BrokerEpoch(5), START_MS);
        assert_eq!(logs(&fixture), MANY as usize);

        let Fixture { disk, clock, image, broker } = fixture;
        drop(broker);
        let directories = Directories { directories: &["/data"], ..Directories::default() };
        let fixture = Fixture::built_on(disk, clock, directories, image.as_ref().clone());
        assert_eq!(
            fixture.partitions().previous_epoch(&image),
            BrokerEpoch(5),
            "no replica is lost"
        );
    }
}
