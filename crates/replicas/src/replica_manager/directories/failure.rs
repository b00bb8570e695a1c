//! Handles a failed log directory: its partitions go offline, the others keep serving.

use std::sync::Arc;
use std::sync::mpsc::Receiver;

use super::states::DirectoryNews;
use crate::replica_manager::failed_logs::FailedLog;
use crate::replica_manager::{ReplicaManager, ReplicaState, TopicReplicas};

impl ReplicaManager {
    /// The events of log directories, for the one thread that handles them; `None` once taken.
    pub fn directory_news(&self) -> Option<Receiver<DirectoryNews>> {
        self.states.take_news()
    }

    /// Ends the events.
    pub fn stop_directory_news(&self) {
        self.states.notify(DirectoryNews::Stop);
    }

    /// Takes every partition of a directory offline: requests for it get `KAFKA_STORAGE_ERROR` until
    /// the node starts again. Returns how many there were.
    pub fn take_offline(&self, directory: usize) -> usize {
        let _changing = self.changing.lock();
        let topics: Vec<Arc<TopicReplicas>> = self.topics.all();
        let unopened = self.loading.give_up(directory);
        let mut count = 0;
        for topic in topics {
            for partition in topic.online() {
                // The files stay, and with them the copy for the next start.
                drop(partition.take_future(|future| future == directory));
                if partition.directory() == directory {
                    // Unregister first, then take it offline, so that no new request finds it.
                    topic.set(partition.index(), ReplicaState::Offline);
                    *self.retired.lock() += partition.counters().counts();
                    partition.go_offline();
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
            self.failed.lock().insert(name, FailedLog { directory, topic_id });
        }
        self.deleted.lock().retain(|deleted| deleted.directory != directory);
        count
    }
}
