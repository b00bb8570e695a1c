//! Limits the bytes buffered for a slow client. The channel to the client limits only the number of
//! rows.

use ottla_client::ConsumerRecord;
use tokio::sync::mpsc;

use crate::memory::buffer_bytes_max;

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

    /// Waits until the channel is empty or closed, if the input read since the last wait fills half
    /// of a buffer. The next poll can fill the rest.
    pub async fn wait_for_client<T>(&mut self, sender: &mpsc::Sender<T>) {
        if self.bytes >= buffer_bytes_max() / 2 {
            // The caller notices a closed channel when it sends.
            drop(sender.reserve_many(sender.max_capacity()).await);
            self.bytes = 0;
        }
    }
}
