//! Consuming one record at a time, with `recv` or as a stream.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures_core::Stream;
use ottla_client_core::Error;
use tokio::time::Sleep;

use super::client::Consumer;
use super::record::ConsumerRecord;

/// Maximum time to keep returning records without doing the consumer's other work.
const STEP_INTERVAL: Duration = Duration::from_millis(10);

impl Consumer {
    /// Returns the next record, waiting indefinitely if necessary.
    ///
    /// The rules of [`poll`](Self::poll) apply to each record: a group member must call again
    /// within `max.poll.interval.ms`. Automatic commits include a record only after the next call.
    /// Cancel-safe.
    ///
    /// ```no_run
    /// # mod ottla_client { pub use ottla_consumer::Consumer; pub use ottla_client_core::Error; }
    /// # async fn example(mut consumer: ottla_client::Consumer) -> Result<(), ottla_client::Error> {
    /// loop {
    ///     let record = consumer.recv().await?;
    ///     println!("{}: {}", record.offset, record.value_str().unwrap_or("null"));
    /// }
    /// # }
    /// ```
    pub async fn recv(&mut self) -> Result<ConsumerRecord, Error> {
        // A loop over buffered records would otherwise never yield, and would starve other tasks.
        tokio::task::coop::consume_budget().await;
        loop {
            if let Some(record) = self.next_record()? {
                return Ok(record);
            }
            self.wait_for_event(self.next_step_at()).await?;
        }
    }

    /// Converts the consumer into an infinite stream of records.
    ///
    /// Errors are yielded as stream items and repeat for as long as their cause persists. The
    /// consumer's methods remain available between records:
    ///
    /// ```no_run
    /// # mod ottla_client { pub use ottla_consumer::Consumer; pub use ottla_client_core::Error; }
    /// use futures_util::StreamExt;
    ///
    /// # async fn example(consumer: ottla_client::Consumer) -> Result<(), ottla_client::Error> {
    /// let mut records = consumer.into_stream();
    /// while let Some(record) = records.next().await {
    ///     println!("{}", record?.offset);
    ///     records.consumer().commit_sync().await?;
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn into_stream(self) -> ConsumerStream {
        ConsumerStream { consumer: self, timer: Box::pin(tokio::time::sleep(Duration::ZERO)) }
    }

    /// Returns the next buffered record, if any. Also does a poll's other work if an event is
    /// pending or `STEP_INTERVAL` has elapsed.
    fn next_record(&mut self) -> Result<Option<ConsumerRecord>, Error> {
        if self.events.is_empty() && self.stepped_at.elapsed() < STEP_INTERVAL {
            let record = self.fetcher.take_records(&mut self.positions, 1)?.pop();
            if record.is_some() {
                return Ok(record);
            }
        }
        Ok(self.step(1)?.pop())
    }
}

/// Records of a consumer as a stream, from [`Consumer::into_stream`].
pub struct ConsumerStream {
    consumer: Consumer,
    /// Wakes the task for work that no event signals.
    timer: Pin<Box<Sleep>>,
}

impl ConsumerStream {
    /// Returns the underlying consumer, for example to commit, seek or pause.
    pub fn consumer(&mut self) -> &mut Consumer {
        &mut self.consumer
    }

    /// Ends the stream and returns the consumer.
    pub fn into_consumer(self) -> Consumer {
        self.consumer
    }
}

impl Stream for ConsumerStream {
    type Item = Result<ConsumerRecord, Error>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let this = &mut *self;
        ready!(std::pin::pin!(tokio::task::coop::consume_budget()).poll(context));
        loop {
            if let Some(item) = this.consumer.next_record().transpose() {
                return Poll::Ready(Some(item));
            }
            if let Poll::Ready(event) = this.consumer.events.poll_recv(context) {
                let handled = event.map_or(Ok(()), |event| this.consumer.handle_event(event));
                if let Err(error) = handled {
                    return Poll::Ready(Some(Err(error)));
                }
                continue;
            }
            this.timer.as_mut().reset(this.consumer.next_step_at());
            ready!(this.timer.as_mut().poll(context));
        }
    }
}
