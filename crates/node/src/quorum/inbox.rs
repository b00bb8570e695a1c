//! The quorum thread's input queue.
//!
//! Raft messages take priority over controller requests, so that a busy leader does not lose its
//! followers. Broker heartbeats take priority over other controller requests, so that a session
//! does not expire while its heartbeat is queued.

use std::collections::VecDeque;
use std::time::Duration;

use ottla_controller::{Request, RequestBody as ControllerCall};
use ottla_raft::SendError;
use ottla_wire::ErrorCode;
use ottla_wire::messages::{RequestBody, ResponseBody};
use ottla_world::worker;
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};

use crate::controller::active::Responder;
use crate::metadata_log::Publish;

/// Maximum number of queued messages. Each replica has one request in flight.
const MESSAGES_MAX: usize = 10_000;

/// Maximum number of queued controller requests.
const REQUESTS_MAX: usize = 10_000;

/// A Raft message or a metadata subscription.
pub(super) enum Message {
    /// The outcome of a request to another replica.
    Response { correlation: u64, outcome: Result<ResponseBody, SendError> },
    /// A request from another replica, or an administrative request about the quorum.
    Request(QuorumRequest),
    /// Publishes all metadata, then every change.
    Subscribe { publish: Publish, done: oneshot::Sender<()> },
}

/// A request that Raft handles.
pub(super) struct QuorumRequest {
    pub body: RequestBody,
    pub version: i16,
    /// Name of the listener that received it.
    pub listener: String,
    pub responder: oneshot::Sender<ResponseBody>,
}

/// A request that the active controller handles.
pub(super) struct ControllerRequest {
    pub request: Request,
    pub responder: Responder,
}

/// The queue.
#[derive(Default)]
pub(super) struct Inbox {
    queues: Mutex<Queues>,
    arrived: Notify,
}

#[derive(Default)]
struct Queues {
    messages: VecDeque<Message>,
    heartbeats: VecDeque<ControllerRequest>,
    requests: VecDeque<ControllerRequest>,
    is_stop_requested: bool,
    is_stopping: bool,
    is_closed: bool,
}

/// The events that woke the thread.
pub(super) struct Wakeup {
    pub messages: VecDeque<Message>,
    /// True once after [`Inbox::stop`].
    pub is_stop_requested: bool,
}

impl Inbox {
    /// Enqueues a message.
    ///
    /// # Errors
    /// The queue is full, or the thread has exited.
    pub fn send(&self, message: Message) -> Result<(), ErrorCode> {
        self.add(|queues| (&mut queues.messages, message, MESSAGES_MAX))
    }

    /// Enqueues a controller request.
    ///
    /// # Errors
    /// See [`Inbox::send`].
    pub fn send_request(&self, request: ControllerRequest) -> Result<(), ErrorCode> {
        let is_heartbeat = matches!(
            &request.request.body,
            ControllerCall::Call { body: RequestBody::BrokerHeartbeat(_), .. }
        );
        self.add(|queues| {
            if is_heartbeat {
                (&mut queues.heartbeats, request, REQUESTS_MAX)
            } else {
                (&mut queues.requests, request, REQUESTS_MAX)
            }
        })
    }

    fn add<T>(
        &self,
        select: impl FnOnce(&mut Queues) -> (&mut VecDeque<T>, T, usize),
    ) -> Result<(), ErrorCode> {
        let mut queues = self.queues.lock();
        if queues.is_closed {
            return Err(ErrorCode::NotController);
        }
        let (queue, item, max) = select(&mut queues);
        if queue.len() >= max {
            return Err(ErrorCode::RequestTimedOut);
        }
        queue.push_back(item);
        drop(queues);
        self.arrived.notify_one();
        Ok(())
    }

    /// Asks the thread to exit.
    pub fn stop(&self) {
        let mut queues = self.queues.lock();
        queues.is_stop_requested = true;
        queues.is_stopping = true;
        drop(queues);
        self.arrived.notify_one();
    }

    /// Returns true after [`Inbox::stop`], even if a wakeup has already delivered the request.
    pub fn is_stopping(&self) -> bool {
        self.queues.lock().is_stopping
    }

    /// Rejects all queued and future requests. Waiting callers see a closed channel.
    pub fn close(&self) {
        let mut queues = self.queues.lock();
        *queues = Queues { is_closed: true, ..Queues::default() };
    }

    /// Waits up to `wait_max` for something to arrive, and returns all messages.
    pub async fn wait(&self, wait_max: Duration) -> Wakeup {
        let arrival = async {
            // A notification can be left over from an item that was already taken.
            while self.is_idle() {
                self.arrived.notified().await;
            }
        };
        worker::timeout(wait_max, arrival).await;
        self.take()
    }

    fn is_idle(&self) -> bool {
        let queues = self.queues.lock();
        queues.messages.is_empty()
            && queues.heartbeats.is_empty()
            && queues.requests.is_empty()
            && !queues.is_stop_requested
    }

    /// Returns all messages without waiting.
    pub fn take(&self) -> Wakeup {
        let mut queues = self.queues.lock();
        Wakeup {
            messages: std::mem::take(&mut queues.messages),
            is_stop_requested: std::mem::take(&mut queues.is_stop_requested),
        }
    }

    /// Takes the next controller request.
    pub fn next_request(&self) -> Option<ControllerRequest> {
        let mut queues = self.queues.lock();
        queues.heartbeats.pop_front().or_else(|| queues.requests.pop_front())
    }
}

#[cfg(test)]
mod tests {
    use ottla_wire::messages::BrokerHeartbeatRequest;

    use super::*;

    fn request()
    -> (ControllerRequest, oneshot::Receiver<Result<ottla_controller::Response, ErrorCode>>) {
        let (responder, receiver) = oneshot::channel();
        (ControllerRequest { request: Request::activate([0, 0]), responder }, receiver)
    }

    #[test]
    fn full_queue_rejects_and_closed_queue_releases_callers() {
        let inbox = Inbox::default();
        let mut receivers = Vec::new();
        for _ in 0..REQUESTS_MAX {
            let (request, receiver) = request();
            inbox.send_request(request).expect("the queue has space");
            receivers.push(receiver);
        }
        assert_eq!(inbox.send_request(request().0), Err(ErrorCode::RequestTimedOut));
        let failed =
            Message::Response { correlation: 1, outcome: Err(SendError::ConnectionRefused) };
        inbox.send(failed).expect("messages have their own queue limit");
        let wakeup = worker::block_on(inbox.wait(Duration::from_secs(60)));
        assert_eq!((wakeup.messages.len(), wakeup.is_stop_requested), (1, false));
        assert!(inbox.next_request().is_some());
        inbox.close();
        assert_eq!(inbox.send_request(request().0), Err(ErrorCode::NotController));
        assert!(
            receivers.iter_mut().all(|receiver| {
                receiver.try_recv() == Err(oneshot::error::TryRecvError::Closed)
            })
        );
    }

    #[test]
    fn heartbeats_are_decided_first() {
        let inbox = Inbox::default();
        let heartbeat = BrokerHeartbeatRequest::default();
        for request in [Request::activate([0, 0]), Request::call(heartbeat, 1, [0, 0])] {
            let (responder, _) = oneshot::channel();
            inbox
                .send_request(ControllerRequest { request, responder })
                .expect("the queue has space");
        }
        let is_call = || {
            let next = inbox.next_request().expect("two requests were queued");
            matches!(next.request.body, ControllerCall::Call { .. })
        };
        assert_eq!([is_call(), is_call()], [true, false]);
    }

    #[test]
    fn request_to_stop_ends_one_wait() {
        let inbox = Inbox::default();
        inbox.stop();
        assert!(worker::block_on(inbox.wait(Duration::from_secs(60))).is_stop_requested);
        assert!(!worker::block_on(inbox.wait(Duration::from_millis(1))).is_stop_requested);
        assert!(inbox.is_stopping());
    }
}
