//! Stream threads. Each has a consumer, a producer and a set of assigned tasks.
//!
//! Tasks run on a dedicated OS thread so that user functions can block. The clients run on the
//! tokio runtime.

mod assignment;
mod backlog;
mod batch;
mod membership;
mod offset_metadata;
mod ordered;
mod output;
mod positions;
mod rebalance;
mod restore;
mod stages;
mod streams_group;
mod tasks;
mod worker;

pub use tasks::to_input_record;
pub(crate) use tasks::{StoreReplica, TaskManager, TaskRole};

use std::any::Any;
use std::panic::{self, AssertUnwindSafe};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};

use ottla_client::GroupMetadata;
use ottla_streams_core::Result;
use ottla_supervision::panics::Scope;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use crate::application::Application;
use crate::errors::streams_error;
use crate::meters::ThreadMeters;
use crate::state::ThreadState;
use crate::task_assignor::ReceivedAssignment;

/// The part of a stream thread that other threads can access.
pub(crate) struct ThreadHandle {
    name: String,
    /// The index that appears in the thread's name.
    index: usize,
    state: Mutex<ThreadState>,
    pub tasks: Arc<Mutex<TaskManager>>,
    pub meters: ThreadMeters,
    /// The latest assignment and the group membership it belongs to.
    assignment: Mutex<(ReceivedAssignment, Option<GroupMetadata>)>,
    joins: AtomicU8,
    /// When the thread started catching up. `None` if it is up to date.
    lagging_since: Mutex<Option<Instant>>,
    /// The earliest time since which a batch stage has not consumed from a nonempty input.
    pub blocked_since: Mutex<Option<Instant>>,
    is_stopping: AtomicBool,
    stop: Notify,
    /// Ends the current poll, or else the next one.
    pub wake: Notify,
    has_exited: watch::Sender<bool>,
}

impl ThreadHandle {
    fn new(name: String, index: usize, now: i64) -> Self {
        Self {
            name,
            index,
            state: Mutex::new(ThreadState::Starting),
            tasks: Arc::default(),
            meters: ThreadMeters::new(now),
            assignment: Mutex::default(),
            joins: AtomicU8::new(0),
            lagging_since: Mutex::default(),
            blocked_since: Mutex::default(),
            is_stopping: AtomicBool::new(false),
            stop: Notify::new(),
            wake: Notify::new(),
            has_exited: watch::Sender::new(false),
        }
    }

    /// Starts a thread with the lowest index not used by a live thread.
    pub fn start(application: &Arc<Application>) -> Result<Arc<Self>> {
        let mut threads = application.threads.lock();
        threads.retain(|thread| thread.is_alive());
        let is_free = |index: &usize| threads.iter().all(|thread| thread.index != *index);
        let index = (1..).find(is_free).unwrap_or(threads.len() + 1);
        let name = format!("{}-StreamThread-{index}", application.client_id);
        let thread = Arc::new(Self::new(name, index, application.admin.cluster().now_ms()));
        threads.push(Arc::clone(&thread));
        let application = Arc::clone(application);
        let running = Arc::clone(&thread);
        let run = move || {
            Scope::Service.adopt_thread();
            let work = || application.runtime.block_on(worker::run(&application, &running));
            let outcome =
                panic::catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(panic_to_error);
            *running.tasks.lock() = TaskManager::default();
            if let Err(error) = outcome {
                Application::on_thread_failure(&application, &running, &error);
            }
            running.set_state(ThreadState::Dead);
            running.has_exited.send_replace(true);
            application.on_thread_state_change();
        };
        let spawned = std::thread::Builder::new().name(thread.name.clone()).spawn(run);
        spawned.map_err(|error| streams_error(format!("cannot start a stream thread: {error}")))?;
        Ok(thread)
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns a counter that makes each subscription unique, because rejoining with an unchanged
    /// subscription does not trigger a rebalance.
    pub fn next_join(&self) -> u8 {
        self.joins.fetch_add(1, Ordering::Relaxed)
    }

    /// Stores a new assignment.
    pub fn set_assignment(&self, assignment: ReceivedAssignment, group: &GroupMetadata) {
        *self.assignment.lock() = (assignment, Some(group.clone()));
    }

    /// Returns the group metadata under which the tasks were assigned.
    fn group(&self) -> Result<GroupMetadata> {
        let group = self.assignment.lock().1.clone();
        group.ok_or_else(|| streams_error("the thread has not joined the group yet"))
    }

    /// Returns the latest assignment.
    pub fn assignment(&self) -> ReceivedAssignment {
        self.assignment.lock().0.clone()
    }

    pub fn state(&self) -> ThreadState {
        *self.state.lock()
    }

    fn set_state(&self, state: ThreadState) -> bool {
        std::mem::replace(&mut *self.state.lock(), state) != state
    }

    fn set_lagging(&self, is_lagging: bool) {
        *self.lagging_since.lock() = is_lagging.then(Instant::now);
    }

    /// Returns when the thread started catching up on its backlog, or `None` if it is up to date.
    pub fn lagging_since(&self) -> Option<Instant> {
        *self.lagging_since.lock()
    }

    pub fn is_alive(&self) -> bool {
        self.state() != ThreadState::Dead
    }

    /// Signals the thread to commit and exit.
    pub fn stop(&self) {
        self.is_stopping.store(true, Ordering::Release);
        self.stop.notify_one();
    }

    fn is_stopping(&self) -> bool {
        self.is_stopping.load(Ordering::Acquire)
    }

    /// Waits until the thread has exited.
    pub async fn wait_for_exit(&self) {
        // The sender lives as long as `self`.
        let _ = self.has_exited.subscribe().wait_for(|has_exited| *has_exited).await;
    }
}

/// Converts a panic in user code to an error.
fn panic_to_error(panic: Box<dyn Any + Send>) -> Result<()> {
    let text = panic
        .downcast_ref::<&str>()
        .map(|text| (*text).to_owned())
        .or_else(|| panic.downcast_ref::<String>().cloned())
        .unwrap_or_default();
    Err(streams_error(format!("a stream thread has panicked: {text}")))
}
