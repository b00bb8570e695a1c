//! Starting a worker and waiting for it.

use std::io;
use std::sync::Weak;

use tokio::runtime::Handle;
use tokio::sync::mpsc;

use super::group::{WorkerGroup, unless_cancelled};
use super::simulation::{self, BoxedWork, SimulatedWorker};
use super::thread::block_on;

/// A handle to a background worker. Dropping the handle leaves the worker running.
#[derive(Debug)]
pub struct Worker<T = ()> {
    name: String,
    reference: WorkerRef,
    /// Receives one value. Unlike a oneshot channel, it can report that the sender is gone.
    output: mpsc::Receiver<T>,
}

impl<T: Send + 'static> Worker<T> {
    /// Starts a worker. If the caller is on an async runtime, the worker can use that runtime too.
    ///
    /// # Errors
    /// Fails if the thread cannot be spawned.
    pub fn spawn(
        name: impl Into<String>,
        work: impl Future<Output = T> + Send + 'static,
    ) -> io::Result<Self> {
        let name = name.into();
        let (sender, output) = mpsc::channel(1);
        let work = Box::pin(async move {
            let output = work.await;
            // The handle may have been dropped.
            let _ = sender.try_send(output);
        });
        let reference = start(&name, work)?;
        Ok(Self { name, reference, output })
    }

    /// Returns true if the worker has returned or panicked.
    #[must_use]
    pub fn is_finished(&self) -> bool {
        self.output.is_closed()
    }

    /// Waits for the worker's result. If the worker panicked, logs that and returns `None`.
    pub async fn finished(mut self) -> Option<T> {
        let output = self.output.recv().await;
        if output.is_none() {
            tracing::error!(worker = self.name, "a background worker panicked");
        }
        output
    }

    /// The blocking form of [`Worker::finished`]. See [`WorkerRef::wait_for`] for its restriction.
    pub fn join(self) -> Option<T> {
        self.reference.clone().wait_for(self.finished()).flatten()
    }
}

fn start(name: &str, work: BoxedWork) -> io::Result<WorkerRef> {
    if simulation::is_active() {
        return Ok(WorkerRef(SimulatedWorker::spawn(name, work)));
    }
    let runtime = Handle::try_current().ok();
    let group = WorkerGroup::current();
    std::thread::Builder::new().name(name.to_owned()).spawn(move || {
        let _entered = runtime.as_ref().map(Handle::enter);
        if let Some(group) = group {
            group.adopt_thread();
        }
        block_on(unless_cancelled(work));
    })?;
    Ok(WorkerRef::default())
}

/// Identifies the worker that a blocking wait depends on, so that a simulation can run it.
#[derive(Clone, Debug, Default)]
pub struct WorkerRef(Weak<SimulatedWorker>);

impl WorkerRef {
    /// Returns a reference to the calling worker.
    #[must_use]
    pub fn current() -> Self {
        Self(simulation::current_worker())
    }

    /// Blocks until `future` completes. Returns `None` only while a simulated host is crashing,
    /// or after the caller's [`WorkerGroup`] has been killed.
    ///
    /// This worker must be able to complete the future without help from the network or from other
    /// tasks, because a simulation runs only this worker during the wait.
    pub fn wait_for<F: Future>(&self, future: F) -> Option<F::Output> {
        if simulation::is_crashing() {
            return None;
        }
        match self.0.upgrade() {
            Some(worker) => Some(worker.run_until(future)),
            None => block_on(unless_cancelled(future)),
        }
    }
}
