//! Runs a state machine on an in-memory log, with a clock that the test advances.
//!
//! Appends commit immediately unless `defers_commits` is set, in which case records and their responses wait
//! for an explicit commit or a leader change. A crash and a loss of leadership look the same to the
//! machine: a prefix of the uncommitted records survives, and a new machine is loaded from the log.

use std::collections::{BTreeMap, VecDeque};

use ottla_state_machine::{Answer, Machine, Millis, Runner, Step, Token};
use ottla_time::MonotonicMillis;

/// Maximum number of responses waiting for a commit. No simulation reaches it.
const PARKED_MAX: usize = 10_000;

/// The machine under test, with its initial state and record encoding.
pub trait Subject {
    /// The machine.
    type Machine: Machine + Clone;

    /// Returns the machine's initial state.
    fn start(&self) -> Self::Machine;

    /// Returns the response for a request that is rejected before it reaches the machine.
    fn early_rejection(&self, _request: &RequestOf<Self>) -> Option<ResponseOf<Self>> {
        None
    }

    /// Encodes and decodes a record.
    fn round_trip(record: &RecordOf<Self>) -> RecordOf<Self>;
}

/// The record type of a subject's machine.
pub type RecordOf<S> = <<S as Subject>::Machine as Machine>::Record;
/// The request type of a subject's machine.
pub type RequestOf<S> = <<S as Subject>::Machine as Machine>::Request;
/// The response type of a subject's machine.
pub type ResponseOf<S> = <<S as Subject>::Machine as Machine>::Response;

/// A broker crash during an append.
#[derive(Clone, Copy, Debug)]
pub struct Crash {
    /// Number of successful appends before the crash.
    pub after: u64,
    /// Number of uncommitted appends that survive, oldest first. The append that crashes is the
    /// newest. Clients get no response for any of them.
    pub kept: usize,
}

/// A machine under test, with its log.
pub struct MachineHarness<S: Subject> {
    /// The machine under test.
    pub subject: S,
    /// The running machine.
    pub runner: Runner<S::Machine>,
    /// The log's decoded records.
    pub log: Vec<RecordOf<S>>,
    /// The clock.
    pub now: MonotonicMillis,
    /// A crash scheduled for an upcoming append.
    pub crash: Option<Crash>,
    /// Number of crashes.
    pub crashes: usize,
    /// The log end offset after the last leader change.
    pub leader_change_offset: usize,
    /// True when appends wait for [`MachineHarness::commit_all`].
    pub defers_commits: bool,
    committed: usize,
    /// End offsets of the uncommitted appends.
    uncommitted: VecDeque<usize>,
    next_token: u64,
    responses: BTreeMap<Token, ResponseOf<S>>,
    /// A machine that has applied the committed records up to this offset. Loading resumes from
    /// there.
    base: (S::Machine, usize),
    /// The machine for [`MachineHarness::running_and_replayed`], and the number of records it has applied.
    standby: Option<(Runner<S::Machine>, usize)>,
}

impl<S: Subject<Machine: Machine<Record: Clone>>> MachineHarness<S> {
    /// Creates a trial with an empty log.
    pub fn new(subject: S, now: MonotonicMillis) -> Self {
        let runner = Runner::new(subject.start(), PARKED_MAX);
        let mut harness = Self {
            base: (subject.start(), 0),
            subject,
            runner,
            log: Vec::new(),
            now,
            crash: None,
            crashes: 0,
            leader_change_offset: 0,
            defers_commits: false,
            committed: 0,
            uncommitted: VecDeque::new(),
            next_token: 0,
            responses: BTreeMap::new(),
            standby: None,
        };
        harness.tick();
        harness
    }

    /// Returns the running machine.
    pub fn machine(&self) -> &S::Machine {
        self.runner.machine()
    }

    /// Submits a request, which may depend on its token, and returns the token.
    pub fn submit(&mut self, request: impl FnOnce(Token) -> RequestOf<S>) -> Token {
        let token = Token(self.next_token);
        self.next_token += 1;
        let request = request(token);
        if let Some(rejection) = self.subject.early_rejection(&request) {
            self.responses.insert(token, rejection);
            return token;
        }
        let step = self.runner.submit(token, request, self.now);
        self.apply_step(
            step.unwrap_or_else(|_| panic!("{PARKED_MAX} responses are already pending")),
        );
        while self.runner.next_deadline().is_some_and(|at| at <= self.now) {
            self.tick();
        }
        token
    }

    /// Takes the response for `token`, if it is available.
    pub fn take_response(&mut self, token: Token) -> Option<ResponseOf<S>> {
        self.responses.remove(&token)
    }

    /// Advances the clock, firing each deadline in turn.
    pub fn advance(&mut self, duration_ms: i32) {
        let end = self.now + Millis::from(duration_ms);
        while let Some(deadline) = self.runner.next_deadline().filter(|at| *at <= end) {
            self.now = self.now.max(deadline);
            self.tick();
        }
        self.now = end;
    }

    /// Advances the clock until the request has a response.
    pub fn await_response(&mut self, token: Token) {
        while !self.responses.contains_key(&token) {
            let Some(deadline) = self.runner.next_deadline() else {
                panic!("{token:?} will never get a response")
            };
            assert!(deadline < self.now + 1_000_000, "no response for {token:?}");
            self.now = self.now.max(deadline);
            self.tick();
        }
    }

    /// Commits everything in the log.
    pub fn commit_all(&mut self) {
        self.commit_appends(usize::MAX);
    }

    /// Commits the oldest `appends` uncommitted appends.
    pub fn commit_appends(&mut self, appends: usize) {
        let count = appends.min(self.uncommitted.len());
        let end = self.uncommitted.drain(..count).next_back();
        if let Some(end) = end {
            self.committed = end;
            self.release();
        }
    }

    /// Returns the offset after the last committed record.
    pub fn committed_end(&self) -> usize {
        self.committed
    }

    /// Loads the machine from the whole log.
    pub fn reload(&mut self) {
        self.committed = self.log.len();
        self.uncommitted.clear();
        self.load();
    }

    fn load(&mut self) {
        self.runner = self.loaded();
        self.standby = None;
        self.responses.clear();
        self.tick();
    }

    /// Modifies the log and reloads the machine from it.
    pub fn rewrite(&mut self, change: impl FnOnce(&mut Vec<RecordOf<S>>)) {
        change(&mut self.log);
        self.base = (self.subject.start(), 0);
        self.reload();
    }

    /// Forces a leader change. The new leader has the oldest `kept` uncommitted appends.
    pub fn change_leader(&mut self, kept: usize) {
        let end = match kept {
            0 => self.committed,
            _ => self.uncommitted.get(kept - 1).copied().unwrap_or(self.log.len()),
        };
        self.log.truncate(end);
        self.leader_change_offset = self.log.len();
        self.crashes += 1;
        if !self.defers_commits {
            return self.reload();
        }
        // The surviving appends are still uncommitted, so another leader change can lose them.
        self.uncommitted.retain(|appended| *appended <= end);
        self.load();
    }

    /// Replaces the subject at the next load.
    pub fn set_subject(&mut self, subject: S) {
        self.base = (subject.start(), 0);
        self.subject = subject;
    }

    /// Returns a new machine loaded from the log.
    pub fn loaded(&mut self) -> Runner<S::Machine> {
        let (base, read) = &mut self.base;
        for (offset, record) in self.log[..self.committed].iter().enumerate().skip(*read) {
            base.apply(offset as i64, record);
        }
        *read = self.committed.max(*read);
        let mut runner = Runner::new(base.clone(), PARKED_MAX);
        runner.loaded(*read as i64);
        for (offset, record) in self.log.iter().enumerate().skip(*read) {
            runner.replay(offset as i64, record);
        }
        runner.loaded_uncommitted(self.log.len() as i64, self.committed as i64);
        runner
    }

    /// Returns the running machine and a standby that only replays the log. The standby catches up
    /// incrementally on each call.
    pub fn running_and_replayed(&mut self) -> (&S::Machine, &S::Machine) {
        let (mut standby, read) =
            self.standby.take().unwrap_or_else(|| (self.loaded(), self.log.len()));
        for (offset, record) in self.log.iter().enumerate().skip(read) {
            standby.replay(offset as i64, record);
        }
        let (standby, _) = self.standby.insert((standby, self.log.len()));
        (self.runner.machine(), standby.machine())
    }

    fn tick(&mut self) {
        let step = self.runner.tick(self.now);
        self.apply_step(step);
    }

    fn apply_step(&mut self, step: Step<S::Machine>) {
        self.deliver(step.replies);
        if step.records.is_empty() {
            return;
        }
        self.log.extend(step.records.iter().map(S::round_trip));
        self.uncommitted.push_back(self.log.len());
        match &mut self.crash {
            Some(Crash { after: 0, kept }) => {
                let kept = *kept;
                self.crash = None;
                self.change_leader(kept);
            }
            Some(crash) => {
                crash.after -= 1;
                self.appended();
            }
            None => self.appended(),
        }
    }

    fn appended(&mut self) {
        self.runner.appended(self.log.len() as i64);
        if !self.defers_commits {
            self.commit_all();
        }
    }

    fn release(&mut self) {
        let replies = self.runner.committed(self.committed as i64);
        self.deliver(replies);
    }

    fn deliver(&mut self, replies: Vec<Answer<ResponseOf<S>>>) {
        for Answer { token, response } in replies {
            assert!(
                self.responses.insert(token, response).is_none(),
                "duplicate response for {token:?}"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_state_machine::{Decision, Offset};

    use super::*;

    /// Adds numbers and responds with the sum.
    #[derive(Clone)]
    struct Sum(i64);
    struct Sums;

    impl Subject for Sums {
        type Machine = Sum;

        fn start(&self) -> Sum {
            Sum(0)
        }

        fn round_trip(record: &i64) -> i64 {
            *record
        }
    }

    impl Machine for Sum {
        type Request = i64;
        type Response = i64;
        type Record = i64;
        type Touch = ();

        fn decide(&self, token: Token, by: i64, _now: MonotonicMillis) -> Decision<Self> {
            let mut decision = Decision::answer(token, self.0 + by);
            if by != 0 {
                decision.records.push(by);
            }
            decision
        }

        fn expire(&self, _now: MonotonicMillis) -> Decision<Self> {
            Decision::nothing()
        }

        fn next_deadline(&self) -> Option<MonotonicMillis> {
            None
        }

        fn apply(&mut self, _offset: Offset, by: &i64) {
            self.0 += by;
        }

        fn touch(&mut self, _touch: ()) {}
    }

    #[test]
    fn deferred_write_completes_once_committed() {
        let mut harness = MachineHarness::new(Sums, MonotonicMillis::ZERO);
        let at_once = harness.submit(|_| 1);
        assert_eq!(harness.take_response(at_once), Some(1));
        harness.defers_commits = true;
        let first = harness.submit(|_| 2);
        let second = harness.submit(|_| 3);
        let read = harness.submit(|_| 0);
        assert_eq!((harness.take_response(first), harness.take_response(read)), (None, None));
        harness.commit_appends(1);
        assert_eq!((harness.take_response(first), harness.take_response(second)), (Some(3), None));
        harness.commit_all();
        assert_eq!(
            (harness.take_response(second), harness.take_response(read)),
            (Some(6), Some(6))
        );
    }

    #[test]
    fn new_leader_has_committed_and_oldest_uncommitted_records() {
        for (kept, sum) in [(0, 1), (1, 3), (2, 6), (usize::MAX, 6)] {
            let mut harness = MachineHarness::new(Sums, MonotonicMillis::ZERO);
            harness.submit(|_| 1);
            harness.defers_commits = true;
            let lost = harness.submit(|_| 2);
            harness.submit(|_| 3);
            harness.change_leader(kept);
            assert_eq!(harness.machine().0, sum, "{kept} kept");
            harness.commit_all();
            assert_eq!(
                harness.take_response(lost),
                None,
                "the next leader should not respond to earlier requests"
            );
        }
    }

    #[test]
    fn rewritten_log_is_read_from_its_start() {
        let mut harness = MachineHarness::new(Sums, MonotonicMillis::ZERO);
        harness.submit(|_| 1);
        harness.reload();
        harness.rewrite(|log| log[0] = 5);
        assert_eq!(harness.machine().0, 5);
    }

    #[test]
    fn scheduled_crash_happens_at_its_append() {
        for (kept, sum) in [(0, 1), (1, 3)] {
            let mut harness = MachineHarness::new(Sums, MonotonicMillis::ZERO);
            harness.crash = Some(Crash { after: 1, kept });
            let first = harness.submit(|_| 1);
            let second = harness.submit(|_| 2);
            assert_eq!(harness.crashes, 1);
            assert_eq!((harness.take_response(first), harness.take_response(second)), (None, None));
            assert_eq!(harness.machine().0, sum, "{kept} kept");
        }
    }
}
