//! A shard's task. After loading, it repeatedly decides, appends, waits for the commit and
//! responds. After a failure, it reloads.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_log::Verification;
use ottla_state_machine::{Answer, Machine, Millis, NotTaken, Runner, Token};
use ottla_time::{MonotonicMillis, MonotonicTime};
use ottla_wire::ErrorCode;
use ottla_world::SteadyClock;
use ottla_world::worker::{self, simulation};
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::{Instant, sleep_until};

use super::commits::CommitWatcher;
use super::loading::{DeferredCommands, load};
use super::runtime::{Command, QueuedRequest, ShardContext};
use super::shard::{CoordinatorShard, RequestOf, ResponseOf};
use super::timer::DeadlineTimer;
use super::writes::{Trigger, WriteBuffer};
use crate::metrics::{ShardState, Span};

/// Minimum interval between loads, so that a log that rejects every append does not cause a busy
/// loop.
const RELOAD_INTERVAL_MIN: Duration = Duration::from_millis(100);

/// Runs a shard until its queue closes.
pub(super) async fn run<S: CoordinatorShard>(
    context: ShardContext<S>,
    load_permits: Arc<Semaphore>,
    mut commands: mpsc::Receiver<Command<S>>,
) {
    let mut deferred = DeferredCommands::default();
    while let Some(runner) = load(&context, &load_permits, &mut commands, &mut deferred).await {
        let loaded_at = Instant::now();
        let _active = context.metrics.enter(ShardState::Active);
        let waiting = std::mem::take(&mut deferred);
        match ActiveShard::new(&context, runner).run(&mut commands, waiting).await {
            StopReason::QueueClosed => return,
            StopReason::LogFailed if context.may_write() => {
                let backoff = sleep_until(loaded_at + RELOAD_INTERVAL_MIN);
                if deferred.defer_until(backoff, &mut commands, None).await.is_none() {
                    return;
                }
            }
            StopReason::LogFailed => {
                // The leader epoch has changed. The queue closes once this broker publishes the new
                // metadata.
                while let Some(command) = commands.recv().await {
                    if let Command::Request(queued) = command {
                        let _ = queued.responder.send(Err(ErrorCode::NotCoordinator));
                    }
                }
                return;
            }
        }
    }
}

/// The reason why a state machine is dropped.
enum StopReason {
    /// The partition has a new leader, or the broker is shutting down.
    QueueClosed,
    /// The log rejected an append or failed. All waiting requests have received the error.
    LogFailed,
}

/// Events that a loaded shard waits for.
enum Event<S: CoordinatorShard> {
    Command(Command<S>),
    QueueClosed,
    DeadlineReached,
    HighWatermarkAdvanced,
}

type ResponseSender<S> = oneshot::Sender<Result<ResponseOf<S>, ErrorCode>>;

/// A loaded state machine that is serving requests.
struct ActiveShard<'a, S: CoordinatorShard> {
    context: &'a ShardContext<S>,
    runner: Runner<S::Machine>,
    /// Monotonic time for deadlines, so that a wall clock jump does not expire sessions.
    clock: SteadyClock,
    /// Requests awaiting a response, each with the time at which it was processed.
    waiting: HashMap<Token, (ResponseSender<S>, MonotonicTime)>,
    next_token: u64,
    writes: WriteBuffer<S>,
    commits: CommitWatcher,
    /// Offset up to which [`CoordinatorShard::on_commit`] was called.
    committed_reported: i64,
    timer: DeadlineTimer,
}

impl<'a, S: CoordinatorShard> ActiveShard<'a, S> {
    fn new(context: &'a ShardContext<S>, runner: Runner<S::Machine>) -> Self {
        let log_config = context.parts.log_config;
        let partition = &context.partition;
        Self {
            context,
            runner,
            clock: SteadyClock::new(Arc::clone(&context.parts.clock)),
            waiting: HashMap::new(),
            next_token: 0,
            writes: WriteBuffer::new(Arc::clone(partition), context.leader_epoch, log_config),
            commits: CommitWatcher::new(
                Arc::clone(partition),
                context.leader_epoch,
                log_config.commit_timeout,
            ),
            committed_reported: 0,
            timer: DeadlineTimer::new(),
        }
    }

    /// Serves requests until the queue closes or the log fails, starting with the commands deferred
    /// during loading.
    async fn run(
        mut self,
        commands: &mut mpsc::Receiver<Command<S>>,
        deferred: DeferredCommands<S>,
    ) -> StopReason {
        for request in deferred.internal.into_iter().chain(S::first_command()) {
            self.decide(request, Verification::NotRequired, None);
        }
        let mut requests = deferred.requests.into_iter();
        let is_checked = simulation::is_active() && self.has_loaded_consistent_state();
        // Start session timers right after loading, before the first request.
        let mut outcome = self.tick();
        loop {
            if is_checked {
                self.assert_consistent();
            }
            let queued_commands = commands.len() + requests.len();
            if let Err(code) = outcome.and_then(|()| self.flush_and_respond(queued_commands)) {
                if self.context.may_write() {
                    self.context
                        .failures
                        .write_failed(code, self.context.parts.clock.monotonic_time());
                }
                self.fail_waiting(code);
                self.context.shard.retire(self.runner.machine());
                return StopReason::LogFailed;
            }
            if let Some(queued) = requests.next() {
                self.execute(Command::Request(queued));
                continue;
            }
            outcome = match self.next_event(commands).await {
                Event::QueueClosed => {
                    let last = S::unload(self.runner.machine());
                    self.reply(last);
                    self.fail_waiting(ErrorCode::NotCoordinator);
                    self.context.shard.retire(self.runner.machine());
                    return StopReason::QueueClosed;
                }
                Event::Command(command) => {
                    self.execute(command);
                    Ok(())
                }
                Event::DeadlineReached => self.tick(),
                Event::HighWatermarkAdvanced => Ok(()),
            };
        }
    }

    /// Checks the loaded state. It can lack records that were compacted in favor of others that an
    /// unclean election has removed, so the simulator decides whether that is a failure.
    fn has_loaded_consistent_state(&self) -> bool {
        let Err(violation) = self.runner.machine().check_consistency() else { return true };
        let partition = self.context.partition.index();
        tracing::error!(
            coordinator = S::NAME,
            partition,
            violation,
            "a coordinator has loaded an inconsistent state"
        );
        false
    }

    fn assert_consistent(&self) {
        if let Err(violation) = self.runner.machine().check_consistency() {
            let partition = self.context.partition.index();
            panic!("{} coordinator {partition} is inconsistent: {violation}", S::NAME);
        }
    }

    /// Waits for the next event. Commits take priority, so that new requests never delay responses.
    async fn next_event(&mut self, commands: &mut mpsc::Receiver<Command<S>>) -> Event<S> {
        let Self { context, runner, clock, writes, commits, timer, .. } = self;
        let until_due = async {
            let expiry = runner.next_deadline().map(|at| {
                let millis = at.millis_since(clock.now());
                Duration::from_millis(u64::try_from(millis).unwrap_or(0))
            });
            let now = context.parts.clock.monotonic_time();
            let deadlines = [commits.deadline(), writes.deadline(), context.failures.deadline()]
                .into_iter()
                .flatten();
            match deadlines.map(|at| at.duration_since(now)).chain(expiry).min() {
                Some(backoff) => timer.wait_at_most(backoff).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            () = commits.advanced() => Event::HighWatermarkAdvanced,
            command = commands.recv() => command.map_or(Event::QueueClosed, Event::Command),
            () = until_due => Event::DeadlineReached,
        }
    }

    fn execute(&mut self, command: Command<S>) {
        match command {
            Command::Request(queued) => {
                let QueuedRequest { request, queued_at, verification, responder } = *queued;
                self.context.metrics.record(Span::Queue, queued_at);
                self.decide(request, verification, Some(responder));
            }
            Command::Internal(request) => self.decide(request, Verification::NotRequired, None),
            Command::Inspect(inspect) => inspect(self.runner.machine()),
        }
    }

    /// Processes a request. A write that the log would reject fails before it changes the state
    /// machine.
    fn decide(
        &mut self,
        request: RequestOf<S>,
        verification: Verification,
        responder: Option<ResponseSender<S>>,
    ) {
        let token = Token(self.next_token);
        self.next_token += 1;
        let (now, wall_ms) = self.read_clocks();
        let started_at = self.context.metrics.now();
        let Self { runner, writes, .. } = self;
        let admitted = match S::transactional_record(&request) {
            Some(record) => writes.check_append(&record, verification, wall_ms),
            None => Ok(()),
        };
        let decided = admitted.and_then(|()| {
            let trigger = if responder.is_some() { Trigger::Request } else { Trigger::Internal };
            let add = |records: &[_]| writes.add(records, trigger, wall_ms);
            if trigger == Trigger::Internal {
                // Nothing retries an internal request, so it must be accepted even under overload.
                return runner.notify_if(token, request, now, add);
            }
            runner.submit_if(token, request, now, add).map_err(|error| match error {
                NotTaken::Busy => ErrorCode::CoordinatorLoadInProgress,
                NotTaken::TurnedAway(code) => code,
            })
        });
        let decided_at = self.context.metrics.record(Span::Processing, started_at);
        match (decided, responder) {
            (Ok(step), responder) => {
                self.waiting.extend(responder.map(|responder| (token, (responder, decided_at))));
                self.reply(step.replies);
            }
            (Err(code), Some(responder)) => {
                let _ = responder.send(Err(code));
            }
            (Err(code), None) => {
                tracing::debug!(coordinator = S::NAME, ?code, "internal request rejected");
            }
        }
    }

    /// Processes expired deadlines: sessions, timeouts and retention.
    fn tick(&mut self) -> Result<(), ErrorCode> {
        let (now, wall_ms) = self.read_clocks();
        let step = self.runner.tick(now);
        self.writes.add(&step.records, Trigger::Internal, wall_ms)?;
        self.reply(step.replies);
        Ok(())
    }

    /// Returns the monotonic time and the wall-clock time in milliseconds, and passes their
    /// difference to the state machine.
    fn read_clocks(&mut self) -> (MonotonicMillis, Millis) {
        let now = self.clock.now();
        let wall_ms = self.context.parts.clock.now_ms();
        self.runner.set_wall_clock_lead(wall_ms.saturating_sub(now.0));
        (now, wall_ms)
    }

    /// Appends writes whose linger has elapsed, and sends responses whose records are committed.
    /// `queued_commands` is the number of queued commands.
    fn flush_and_respond(&mut self, queued_commands: usize) -> Result<(), ErrorCode> {
        let now = self.context.parts.clock.monotonic_time();
        self.context.failures.check_recovery(now);
        if self.writes.is_due(queued_commands, now) {
            // A connection that has just received its response must not wait for this disk.
            worker::share_woken_task();
            let appended = self.writes.flush().inspect_err(|code| {
                if !self.context.may_write() {
                    return;
                }
                let coordinator = S::NAME;
                let partition = self.context.partition.index();
                tracing::warn!(
                    coordinator,
                    partition,
                    ?code,
                    "append to the coordinator's log failed, loading the coordinator again"
                );
            });
            self.runner.appended(appended?);
            self.context.metrics.record(Span::Flush, now);
        }
        let progress = self.commits.check(now).map_err(super::batches::error_for_client)?;
        let replies = self.runner.committed(progress.committed);
        self.reply(replies);
        if progress.overdue.is_some() {
            self.context.failures.write_failed(ErrorCode::RequestTimedOut, now);
        }
        for token in progress.overdue.map(|end| self.runner.abandon(end)).unwrap_or_default() {
            if let Some((responder, _)) = self.waiting.remove(&token) {
                let _ = responder.send(Err(ErrorCode::CoordinatorNotAvailable));
            }
        }
        if self.committed_reported < progress.committed {
            let offsets = self.committed_reported..progress.committed;
            self.committed_reported = progress.committed;
            S::on_commit(self.context, self.runner.machine(), offsets);
        }
        Ok(())
    }

    fn reply(&mut self, responses: Vec<Answer<ResponseOf<S>>>) {
        for Answer { token, response } in responses {
            if let Some((responder, decided_at)) = self.waiting.remove(&token) {
                self.context.metrics.record(Span::Purgatory, decided_at);
                // The receiver is gone when the client has closed its connection.
                let _ = responder.send(Ok(response));
            }
        }
    }

    fn fail_waiting(&mut self, code: ErrorCode) {
        for (_, (responder, _)) in self.waiting.drain() {
            let _ = responder.send(Err(code));
        }
    }
}
