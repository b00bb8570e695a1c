//! Limits the bytes buffered for a slow client. The channel to the client limits only the number of
//! rows.

use ottla_client::ConsumerRecord;
use tokio::sync::mpsc;

/// After reading this many bytes of input, a query waits until its client has consumed all rows.
const UNCONFIRMED_BYTES_MAX: usize = 8 << 20;

/// Counts the input read since the channel was last empty, to estimate the size of the queued rows.
#[derive(Default)]
pub(super) struct Backlog {
    bytes: usize,
}

impl Backlog {
    pub fn add(&mut self, records: &[ConsumerRecord]) {
        let parts = records.iter().flat_map(|record| [&record.key, &record.value]).flatten();
        self.bytes += parts.map(|part| part.len()).sum::<usize>();
    }

    /// Waits until the channel is empty or closed, if the input read since the last wait has
    /// reached the limit.
    pub async fn wait_for_client<T>(&mut self, sender: &mpsc::Sender<T>) {
        if self.bytes >= UNCONFIRMED_BYTES_MAX {
            // The caller notices a closed channel when it sends.
            drop(sender.reserve_many(sender.max_capacity()).await);
            self.bytes = 0;
        }
    }
}
