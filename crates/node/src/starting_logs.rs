//! Guards the log directories of a broker that is still starting.
//!
//! Opening a directory removes its clean shutdown marker. If a signal or an error aborts startup,
//! the marker is written again. Otherwise the next startup would recover unchanged logs, and the
//! controller would assume that the broker had lost records.

use std::ops::Deref;
use std::sync::Arc;

use ottla_broker::Broker;
use ottla_ids::BrokerEpoch;
use ottla_world::Clock;

use crate::storage::Storage;

/// Log directories in which no log is open.
#[derive(Debug)]
pub(crate) struct UntouchedStorage(Option<Storage>);

impl UntouchedStorage {
    pub(crate) fn new(storage: Storage) -> Self {
        Self(Some(storage))
    }

    /// Releases the directories to a broker that will open their logs.
    pub(crate) fn into_inner(mut self) -> Storage {
        self.0.take().expect("the storage is taken only once")
    }
}

impl Deref for UntouchedStorage {
    type Target = Storage;

    fn deref(&self) -> &Storage {
        self.0.as_ref().expect("the storage is present until this value is consumed")
    }
}

impl Drop for UntouchedStorage {
    fn drop(&mut self) {
        for open in self.0.iter().flat_map(|storage| &storage.directories) {
            let Some(epoch) = open.log_directory.clean_shutdown_broker_epoch() else { continue };
            if let Err(error) = open.log_directory.mark_clean_shutdown(epoch) {
                tracing::warn!(%error, "cannot write the clean shutdown marker: the next start will recover the logs");
            }
        }
    }
}

/// The open logs of a starting broker. They are closed on drop, unless the broker has started
/// serving.
pub(crate) struct StartingLogs {
    broker: Option<Arc<Broker>>,
    clock: Arc<dyn Clock>,
    /// Epoch of the broker's last registration.
    pub(crate) epoch: BrokerEpoch,
}

impl StartingLogs {
    pub(crate) fn new(broker: &Arc<Broker>, clock: &Arc<dyn Clock>, epoch: BrokerEpoch) -> Self {
        Self { broker: Some(Arc::clone(broker)), clock: Arc::clone(clock), epoch }
    }

    /// Hands the logs over to the running broker.
    pub(crate) fn serve(mut self) {
        self.broker = None;
    }
}

impl Drop for StartingLogs {
    fn drop(&mut self) {
        let Some(broker) = self.broker.take() else { return };
        broker.stop_coordinators();
        broker.replicas.stop_following();
        broker.replicas.stop_directory_events();
        broker.cleaner.stop();
        broker.copiers.stop();
        broker.replicas.shutdown(self.epoch, self.clock.now_ms());
    }
}
