//! Handles a failed log directory by taking its partitions offline. Other partitions remain
//! available.

use std::sync::Arc;

use tokio::sync::mpsc::UnboundedReceiver;

use super::states::DirectoryEvent;
use crate::replica_manager::failed_logs::FailedLog;
use crate::replica_manager::{ReplicaManager, ReplicaState, TopicReplicas};

impl ReplicaManager {
    /// Takes the receiver for log directory events. Returns `None` if it has already been taken.
    pub fn directory_events(&self) -> Option<UnboundedReceiver<DirectoryEvent>> {
        self.states.take_event_receiver()
    }

    /// Tells the event thread to stop.
    pub fn stop_directory_events(&self) {
        self.states.notify(DirectoryEvent::Stop);
    }

    /// Takes all partitions in a directory offline and returns how many there were. Requests for
    /// them fail with `KAFKA_STORAGE_ERROR` until the node restarts.
    pub fn take_offline(&self, directory: usize) -> usize {
        let _state_change_guard = self.state_change_lock.lock();
        let topics: Vec<Arc<TopicReplicas>> = self.topics.all();
        let unopened = self.loading.abandon_directory(directory);
        let mut count = 0;
        for topic in topics {
            for partition in topic.online() {
                // The future log's files remain for the next startup.
                drop(partition.take_future(|future| future == directory));
                if partition.directory() == directory {
                    // Unregister first, then take it offline, so that no new request finds it.
                    topic.set(partition.index(), ReplicaState::Offline);
                    *self.retired.lock() += partition.counters().counts();
                    partition.go_offline();
                    // Producers may be waiting for an update that will never be applied.
                    partition.set_outdated(false);
                    count += 1;
                }
            }
        }
        for name in &unopened {
            if let Some(topic) = self.topic(&name.topic)
                && matches!(topic.replica(name.partition), ReplicaState::Loading)
            {
                topic.set(name.partition, ReplicaState::Offline);
                count += 1;
            }
        }
        let unclaimed: Vec<_> = self
            .unclaimed
            .lock()
            .extract_if(|_, unclaimed| unclaimed.directory == directory)
            .collect();
        let unclaimed =
            unclaimed.into_iter().map(|(name, unclaimed)| (name, unclaimed.log.topic_id()));
        for (name, topic_id) in unopened.into_iter().map(|name| (name, None)).chain(unclaimed) {
            self.failed.lock().insert(name, FailedLog { directory, topic_id, is_damaged: false });
        }
        if self.is_caught_up() {
            // The log of a removed replica must not keep a future replica offline.
            self.discard_unclaimed_failed();
        }
        self.deleted.lock().retain(|deleted| deleted.directory != directory);
        count
    }
}
