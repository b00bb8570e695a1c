//! A connection's in-flight requests.
//!
//! A produce request is accepted while the previous one is still waiting for a disk or for
//! replicas, so that their waits overlap. Responses are sent in request order, so only the oldest
//! incomplete response needs to be awaited.

use std::collections::VecDeque;
use std::future::Future;
use std::io;
use std::pin::Pin;

use ottla_broker::{Broker, Completion, DelayedProduce, RequestOutcome};
use ottla_time::MonotonicTime;
use tokio::time::Instant;

use super::connection::{CloseReason, Disconnect};
use super::halves::Outgoing;
use super::response_times::ResponseTimes;
use super::write_buffer::WriteBuffer;

/// Maximum number of in-flight requests per connection.
const IN_FLIGHT_MAX: usize = 64;

/// No further request is accepted once the in-flight requests reach this total size.
const IN_FLIGHT_BYTES_MAX: usize = 4 << 20;

/// A connection's in-flight requests and write buffer.
pub(super) struct Pipeline<'a, O> {
    broker: &'a Broker,
    stream: O,
    write_buffer: WriteBuffer,
    response_times: ResponseTimes<'a>,
    /// In request order. Later responses wait for the first.
    pending: VecDeque<PendingResponse>,
    /// Total size of the pending requests.
    pending_bytes: usize,
    /// When a response was last sent while the connection was waiting for the peer.
    last_sent_at: Option<Instant>,
}

/// A response that is incomplete or is waiting for an earlier response.
struct PendingResponse {
    api: i16,
    request_bytes: usize,
    completion: Completion,
    allows_pipelining: bool,
}

impl<'a, O: Outgoing> Pipeline<'a, O> {
    pub(super) fn new(broker: &'a Broker, stream: O, write_buffer: WriteBuffer) -> Self {
        Pipeline {
            broker,
            stream,
            write_buffer,
            response_times: ResponseTimes::new(broker),
            pending: VecDeque::new(),
            pending_bytes: 0,
            last_sent_at: None,
        }
    }

    /// Returns the number of bytes ready to be written.
    pub(super) fn len(&self) -> usize {
        self.write_buffer.len()
    }

    /// Returns true when every response is ready.
    pub(super) fn is_drained(&self) -> bool {
        self.pending.is_empty()
    }

    /// Takes the time at which a response was last sent while the connection was waiting for the
    /// peer.
    pub(super) fn take_last_sent_at(&mut self) -> Option<Instant> {
        self.last_sent_at.take()
    }

    /// Adds the response to the next request.
    ///
    /// # Errors
    /// The request requires closing the connection.
    pub(super) fn add(
        &mut self,
        api: i16,
        request_bytes: usize,
        completion: Completion,
        now: MonotonicTime,
    ) -> Result<(), Disconnect> {
        let allows_pipelining = match completion {
            Completion::Ready(outcome) if self.pending.is_empty() => {
                return self.push(api, outcome, now);
            }
            // The client cannot learn the result of any later request, so none may be handled.
            Completion::Ready(RequestOutcome::Close(_) | RequestOutcome::Disconnect) => false,
            Completion::Ready(_) => true,
            Completion::Delayed(ref delayed) => delayed.allows_pipelining(),
        };
        self.pending_bytes += request_bytes;
        self.pending.push_back(PendingResponse {
            api,
            request_bytes,
            completion,
            allows_pipelining,
        });
        Ok(())
    }

    fn push(
        &mut self,
        api: i16,
        outcome: RequestOutcome,
        now: MonotonicTime,
    ) -> Result<(), Disconnect> {
        let reason = match outcome {
            RequestOutcome::Reply { size, chunks } => {
                self.response_times.ready(api, now);
                self.write_buffer.push(size, chunks);
                return Ok(());
            }
            RequestOutcome::NoResponse => return Ok(()),
            RequestOutcome::Close(reason) => CloseReason::InvalidRequest(reason),
            RequestOutcome::Disconnect => CloseReason::Closed,
        };
        // Later requests get no response.
        self.pending.clear();
        Err(Disconnect::Close(reason))
    }

    /// Writes completed responses, up to the first incomplete response.
    ///
    /// # Errors
    /// The connection is closed, or a request requires closing it.
    pub(super) async fn write(&mut self) -> Result<(), Disconnect> {
        self.collect()?;
        Ok(self.flush().await?)
    }

    async fn flush(&mut self) -> io::Result<()> {
        let started_at = self.response_times.begin();
        self.write_buffer.write(&self.stream).await?;
        self.response_times.done(started_at);
        Ok(())
    }

    /// Moves ready responses to the write buffer, up to the first one that is not ready.
    fn collect(&mut self) -> Result<(), Disconnect> {
        while let Some(first) = self.pending.front_mut() {
            let outcome = match &mut first.completion {
                Completion::Ready(outcome) => {
                    std::mem::replace(outcome, RequestOutcome::NoResponse)
                }
                Completion::Delayed(delayed) => match delayed.try_complete(self.broker) {
                    Some(outcome) => outcome,
                    None => break,
                },
            };
            self.pop(outcome)?;
        }
        Ok(())
    }

    /// Moves the first response to the write buffer.
    fn pop(&mut self, outcome: RequestOutcome) -> Result<(), Disconnect> {
        let first =
            self.pending.pop_front().expect("the outcome belongs to the first pending response");
        self.pending_bytes -= first.request_bytes;
        self.push(first.api, outcome, self.broker.monotonic_time())
    }

    /// Waits until the first response is ready.
    async fn first(pending: &mut VecDeque<PendingResponse>, broker: &Broker) -> RequestOutcome {
        match pending.front_mut().map(|first| &mut first.completion) {
            Some(Completion::Delayed(delayed)) => DelayedProduce::complete(delayed, broker).await,
            Some(Completion::Ready(outcome)) => {
                std::mem::replace(outcome, RequestOutcome::NoResponse)
            }
            None => std::future::pending().await,
        }
    }

    /// Waits for `other` while writing responses as they complete.
    ///
    /// # Errors
    /// See [`Pipeline::write`].
    pub(super) async fn write_while<Other: Future>(
        &mut self,
        mut other: Pin<&mut Other>,
    ) -> Result<Other::Output, Disconnect> {
        while !self.pending.is_empty() {
            tokio::select! {
                biased;
                output = other.as_mut() => return Ok(output),
                outcome = Self::first(&mut self.pending, self.broker) => self.pop(outcome)?,
            }
            self.write().await?;
            self.last_sent_at = Some(Instant::now());
        }
        Ok(other.await)
    }

    /// Waits until another request can be accepted.
    ///
    /// # Errors
    /// See [`Pipeline::write`].
    pub(super) async fn wait_for_capacity(&mut self) -> Result<(), Disconnect> {
        while self.is_full() {
            self.next().await?;
        }
        Ok(())
    }

    fn is_full(&self) -> bool {
        self.pending.len() >= IN_FLIGHT_MAX
            || self.pending_bytes >= IN_FLIGHT_BYTES_MAX
            || self.pending.back().is_some_and(|last| !last.allows_pipelining)
    }

    /// Returns the write half, for sending a response directly after the pipeline has drained.
    pub(super) fn stream(&self) -> &O {
        &self.stream
    }

    /// Waits until all in-flight requests have completed.
    ///
    /// # Errors
    /// See [`Pipeline::write`].
    pub(super) async fn drain(&mut self) -> Result<(), Disconnect> {
        while !self.pending.is_empty() {
            self.next().await?;
        }
        Ok(())
    }

    async fn next(&mut self) -> Result<(), Disconnect> {
        let outcome = Self::first(&mut self.pending, self.broker).await;
        self.pop(outcome)?;
        self.write().await
    }

    /// Completes the in-flight requests before the connection closes.
    ///
    /// # Errors
    /// The connection is already closed.
    pub(super) async fn finish(&mut self) -> io::Result<()> {
        match self.drain().await {
            Err(Disconnect::Failed(error)) => Err(error),
            Ok(()) | Err(Disconnect::Close(_)) => self.flush().await,
        }
    }
}
