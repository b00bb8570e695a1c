//! Lazy startup of the server's state. Startup succeeds at most once, continues even if the client
//! that triggered it disconnects, and is retried after a failure.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ottla_time::ExponentialBackoff;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::config::SqlConfig;
use crate::error::{ApiError, StartError};
use crate::processing_log;
use crate::server::Server;

/// Backoff between background attempts.
const RETRY_BACKOFF: ExponentialBackoff =
    ExponentialBackoff::new(Duration::from_secs(1), Duration::from_mins(1));

/// How long shutdown waits for a startup attempt before aborting it. The attempt may be waiting for
/// brokers.
const STOP_TIMEOUT: Duration = Duration::from_secs(3);

/// A startup attempt, which runs in its own task.
struct Attempt {
    task: JoinHandle<()>,
    /// Receives the error if the attempt fails.
    outcome: watch::Receiver<Option<StartError>>,
}

pub(crate) struct Startup {
    server: OnceLock<Arc<Server>>,
    last: Mutex<Option<Attempt>>,
    is_stopped: watch::Sender<bool>,
}

impl Startup {
    pub fn new() -> Arc<Self> {
        let is_stopped = watch::Sender::new(false);
        Arc::new(Self { server: OnceLock::new(), last: Mutex::default(), is_stopped })
    }

    /// Returns the server if it is running.
    pub fn get(&self) -> Option<&Arc<Server>> {
        self.server.get()
    }

    /// Returns the server, starting it if necessary.
    pub async fn server(self: &Arc<Self>, config: &SqlConfig) -> Result<&Arc<Server>, StartError> {
        if let Some(server) = self.get() {
            return Ok(server);
        }
        let mut outcome = self.attempt(config);
        // A successful attempt drops the sender.
        let failure = outcome.wait_for(Option::is_some).await.ok().and_then(|error| error.clone());
        self.get().ok_or_else(|| {
            let ended =
                || StartError::new("the SQL server is not running", "startup was interrupted");
            failure.unwrap_or_else(ended)
        })
    }

    /// Returns a receiver for the current attempt's outcome, starting a new attempt if necessary.
    fn attempt(self: &Arc<Self>, config: &SqlConfig) -> watch::Receiver<Option<StartError>> {
        let mut last = self.last.lock();
        if let Some(attempt) = &*last
            && (self.get().is_some() || !attempt.task.is_finished())
        {
            return attempt.outcome.clone();
        }
        let (failed, outcome) = watch::channel(None);
        if *self.is_stopped.borrow() {
            return outcome;
        }
        let start = Arc::clone(self);
        let config = config.clone();
        let task = tokio::spawn(async move {
            match Server::start(&config).await {
                Ok(server) => {
                    let server = start.server.get_or_init(|| server);
                    // The server is already running, so a failure here is not fatal.
                    if let Err(ApiError { message, .. }) =
                        processing_log::create_stream(server).await
                    {
                        tracing::warn!(message, "cannot create the processing log stream");
                    }
                    // Only now wake the waiting requests, whose statements would compete with that one.
                    drop(failed);
                }
                Err(error) => drop(failed.send_replace(Some(error))),
            }
        });
        *last = Some(Attempt { task, outcome: outcome.clone() });
        outcome
    }

    /// Starts the server once `when` completes, and retries until it succeeds.
    pub async fn run_after(self: Arc<Self>, config: SqlConfig, when: impl Future<Output = ()>) {
        let mut is_stopped = self.is_stopped.subscribe();
        let starting = async {
            when.await;
            let mut backoff = RETRY_BACKOFF;
            while let Err(error) = self.server(&config).await {
                tracing::warn!("SQL queries cannot run yet, will retry: {error}");
                tokio::time::sleep(backoff.next_delay()).await;
            }
        };
        tokio::select! {
            () = starting => {}
            _ = is_stopped.wait_for(|is_stopped| *is_stopped) => {}
        }
    }

    /// Shuts the queries down cleanly and prevents further startup attempts.
    pub async fn stop(&self) {
        let last = {
            let mut last = self.last.lock();
            self.is_stopped.send_replace(true);
            last.take()
        };
        if let Some(Attempt { mut task, .. }) = last
            && tokio::time::timeout(STOP_TIMEOUT, &mut task).await.is_err()
        {
            task.abort();
        }
        if let Some(server) = self.get() {
            server.stop().await;
        }
    }
}
