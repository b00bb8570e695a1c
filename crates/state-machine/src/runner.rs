//! Runs a state machine on top of a log.
//!
//! The driver appends the records of every [`Step`] in order, each step atomically, and then calls
//! [`Runner::appended`]. It may batch several steps. When the committed offset advances, it calls
//! [`Runner::committed`].
//!
//! Records are applied before they are committed, so later decisions can build on them. This is
//! safe because no response, even to a read, is released until all earlier records are committed.
//! If an append fails or leadership is lost, the driver drops the runner and loads a new runner
//! from the log, so nothing is ever rolled back.

use std::collections::VecDeque;

use ottla_time::MonotonicMillis;

use crate::machine::{Answer, Decision, Machine, Millis, Offset, Token};

/// Work for the driver after a decision.
#[derive(Debug)]
pub struct Step<M: Machine + ?Sized> {
    /// Records to append as one batch; already applied to the machine.
    pub records: Vec<M::Record>,
    /// Responses to send immediately, because everything they depend on is committed.
    pub replies: Vec<Answer<M::Response>>,
}

/// The request was rejected because `parked_max` responses are already waiting for a commit. The
/// client may retry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Busy;

/// Why a request was rejected. The machine is unchanged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NotTaken<E> {
    /// See [`Busy`].
    Busy,
    /// The log would reject the records for this reason.
    TurnedAway(E),
}

/// A state machine, its parked responses, and its log's written and committed offsets.
#[derive(Debug)]
pub struct Runner<M: Machine> {
    machine: M,
    /// The log end offset, where the next append starts.
    written: Offset,
    /// All records before this offset are committed.
    committed: Offset,
    /// Number of records returned in steps but not yet reported as appended.
    unappended: usize,
    /// Responses that may depend on the unappended records.
    unwritten: Vec<Answer<M::Response>>,
    /// Responses in log order, each with the offset that must be committed before it is sent.
    parked: VecDeque<(Offset, Answer<M::Response>)>,
    parked_max: usize,
}

impl<M: Machine> Runner<M> {
    /// Creates a runner for an empty log. `parked_max` limits the number of responses waiting for a
    /// commit.
    #[must_use]
    pub fn new(machine: M, parked_max: usize) -> Self {
        Self {
            machine,
            written: 0,
            committed: 0,
            unappended: 0,
            unwritten: Vec::new(),
            parked: VecDeque::new(),
            parked_max,
        }
    }

    /// Applies an existing log record during loading.
    pub fn replay(&mut self, offset: Offset, record: &M::Record) {
        self.replay_all(std::iter::once((offset, record)));
    }

    /// Applies existing log records, in log order, during loading.
    pub fn replay_all<'a>(&mut self, records: impl Iterator<Item = (Offset, &'a M::Record)>)
    where
        M::Record: 'a,
    {
        let Self { machine, written, committed, parked, .. } = self;
        assert!(parked.is_empty(), "replay must precede the first request");
        machine.apply_all(records.inspect(|(offset, _)| {
            assert!(*offset >= *written, "records must be replayed in log order");
            *written = offset + 1;
        }));
        *committed = *written;
    }

    /// Ends the replay: the log is written and committed up to `end`. Call [`Runner::tick`] before
    /// the first request to start the machine's session timers.
    pub fn loaded(&mut self, end: Offset) {
        assert!(end >= self.written, "the log must end at or after its last record");
        self.written = end;
        self.committed = end;
    }

    /// Like [`Runner::loaded`], for a log that is committed only up to `committed`. The next leader
    /// may lack the remaining records, so responses wait until they are committed.
    pub fn loaded_uncommitted(&mut self, end: Offset, committed: Offset) {
        self.loaded(end);
        self.committed = committed.min(end);
    }

    /// Processes a request.
    ///
    /// # Errors
    /// Returns [`Busy`] if `parked_max` responses are already waiting.
    pub fn submit(
        &mut self,
        token: Token,
        request: M::Request,
        now: MonotonicMillis,
    ) -> Result<Step<M>, Busy> {
        let taken = self.submit_if(token, request, now, |_| Ok::<(), std::convert::Infallible>(()));
        taken.map_err(|_| Busy)
    }

    /// Processes a request, unless `admit` rejects the resulting records. Any other requests that
    /// the rejected decision would have completed keep waiting.
    ///
    /// # Errors
    /// See [`NotTaken`].
    pub fn submit_if<E>(
        &mut self,
        token: Token,
        request: M::Request,
        now: MonotonicMillis,
        admit: impl FnOnce(&[M::Record]) -> Result<(), E>,
    ) -> Result<Step<M>, NotTaken<E>> {
        if self.parked.len() + self.unwritten.len() >= self.parked_max {
            return Err(NotTaken::Busy);
        }
        let decision = self.machine.decide(token, request, now);
        admit(&decision.records).map_err(NotTaken::TurnedAway)?;
        Ok(self.take(decision))
    }

    /// Like [`Runner::submit_if`], for a request whose sender neither waits for the response nor
    /// retries. The response is discarded instead of parked, so `parked_max` does not apply.
    ///
    /// # Errors
    /// Returns the error from `admit`, and leaves the machine unchanged.
    pub fn notify_if<E>(
        &mut self,
        token: Token,
        request: M::Request,
        now: MonotonicMillis,
        admit: impl FnOnce(&[M::Record]) -> Result<(), E>,
    ) -> Result<Step<M>, E> {
        let mut decision = self.machine.decide(token, request, now);
        admit(&decision.records)?;
        decision.answers.retain(|answer| answer.token != token);
        Ok(self.take(decision))
    }

    /// Drops the responses waiting for a commit up to `end`, and returns their tokens in log order.
    /// The records stay in the log and may still be committed.
    pub fn abandon(&mut self, end: Offset) -> Vec<Token> {
        let mut abandoned = Vec::new();
        while self.parked.front().is_some_and(|(needed, _)| *needed <= end) {
            abandoned.extend(self.parked.pop_front().map(|(_, answer)| answer.token));
        }
        abandoned
    }

    /// See [`Machine::set_wall_clock_lead`].
    pub fn set_wall_clock_lead(&mut self, lead: Millis) {
        self.machine.set_wall_clock_lead(lead);
    }

    /// Processes all deadlines due at `now`.
    pub fn tick(&mut self, now: MonotonicMillis) -> Step<M> {
        let decision = self.machine.expire(now);
        self.take(decision)
    }

    /// Reports that all records returned so far are in the log, which now ends at `end`.
    pub fn appended(&mut self, end: Offset) {
        assert!(self.unappended > 0, "an append must follow a step with records");
        assert!(end >= self.next_offset(), "every returned record is appended");
        self.unappended = 0;
        self.written = end;
        self.parked.extend(self.unwritten.drain(..).map(|answer| (end, answer)));
    }

    /// Reports that the log has grown to `end` with records that this machine did not produce.
    pub fn passed_over(&mut self, end: Offset) {
        assert!(self.unappended == 0 && end >= self.written, "the log can only grow at its end");
        self.written = end;
    }

    /// Reports that the log is committed up to `end`, and returns the responses that are now ready.
    pub fn committed(&mut self, end: Offset) -> Vec<Answer<M::Response>> {
        self.committed = self.committed.max(end.min(self.written));
        let mut replies = Vec::new();
        while self.parked.front().is_some_and(|(needed, _)| *needed <= self.committed) {
            replies.extend(self.parked.pop_front().map(|(_, answer)| answer));
        }
        replies
    }

    /// Returns the state machine.
    #[must_use]
    pub fn machine(&self) -> &M {
        &self.machine
    }

    /// Returns the earliest time at which [`Runner::tick`] has work to do.
    #[must_use]
    pub fn next_deadline(&self) -> Option<MonotonicMillis> {
        self.machine.next_deadline()
    }

    fn take(&mut self, decision: Decision<M>) -> Step<M> {
        let Decision { records, touches, answers } = decision;
        self.machine.apply_all((self.next_offset()..).zip(&records));
        for touch in touches {
            self.machine.touch(touch);
        }
        self.unappended += records.len();
        if self.unappended > 0 {
            self.unwritten.extend(answers);
            return Step { records, replies: Vec::new() };
        }
        // Reads are parked too, because their responses may reflect uncommitted records.
        let written = self.written;
        self.parked.extend(answers.into_iter().map(|answer| (written, answer)));
        Step { records, replies: self.committed(self.committed) }
    }

    /// Returns the offset of the next record.
    fn next_offset(&self) -> Offset {
        let unappended = Offset::try_from(self.unappended);
        self.written + unappended.expect("the number of in-memory records fits in an offset")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: MonotonicMillis = MonotonicMillis::ZERO;

    /// A counter. `Later` completes at the next `Add` or at its deadline.
    #[derive(Default)]
    struct Counter {
        total: i64,
        waiting: Vec<Token>,
        deadline: Option<MonotonicMillis>,
    }

    enum Ask {
        Add(i64),
        Read,
        Later(MonotonicMillis),
    }

    enum Soft {
        Wait(Token, MonotonicMillis),
        Woken,
    }

    impl Machine for Counter {
        type Request = Ask;
        type Response = i64;
        type Record = i64;
        type Touch = Soft;

        fn decide(&self, token: Token, request: Ask, _now: MonotonicMillis) -> Decision<Self> {
            match request {
                Ask::Read => Decision::answer(token, self.total),
                Ask::Later(at) => {
                    Decision { touches: vec![Soft::Wait(token, at)], ..Decision::nothing() }
                }
                Ask::Add(by) => {
                    let mut decision = Decision::answer(token, self.total + by);
                    decision.records.push(by);
                    decision.touches.push(Soft::Woken);
                    for waiting in &self.waiting {
                        decision = decision.and_answer(*waiting, self.total + by);
                    }
                    decision
                }
            }
        }

        fn expire(&self, now: MonotonicMillis) -> Decision<Self> {
            let mut decision = Decision::nothing();
            if self.deadline.is_some_and(|at| at <= now) {
                decision.touches.push(Soft::Woken);
                for waiting in &self.waiting {
                    decision = decision.and_answer(*waiting, -1);
                }
            }
            decision
        }

        fn next_deadline(&self) -> Option<MonotonicMillis> {
            self.deadline
        }

        fn apply(&mut self, _offset: Offset, record: &i64) {
            self.total += record;
        }

        fn touch(&mut self, touch: Soft) {
            match touch {
                Soft::Wait(token, at) => {
                    self.waiting.push(token);
                    self.deadline = Some(at);
                }
                Soft::Woken => {
                    self.waiting.clear();
                    self.deadline = None;
                }
            }
        }
    }

    fn pairs(answers: Vec<Answer<i64>>) -> Vec<(u64, i64)> {
        answers.into_iter().map(|answer| (answer.token.0, answer.response)).collect()
    }

    #[test]
    fn answer_waits_until_its_records_are_committed() {
        let mut runner = Runner::new(Counter::default(), 10);
        let step = runner.submit(Token(1), Ask::Add(5), NOW).expect("not busy");
        assert_eq!(step.records, [5]);
        assert!(step.replies.is_empty());
        runner.appended(1);
        assert_eq!(pairs(runner.committed(0)), []);
        assert_eq!(pairs(runner.committed(1)), [(1, 5)]);
    }

    #[test]
    fn read_waits_until_the_records_it_saw_are_committed() {
        let mut runner = Runner::new(Counter::default(), 10);
        let read = runner.submit(Token(1), Ask::Read, NOW).expect("not busy");
        assert_eq!(pairs(read.replies), [(1, 0)]);
        runner.submit(Token(2), Ask::Add(5), NOW).expect("not busy");
        runner.appended(1);
        let read = runner.submit(Token(3), Ask::Read, NOW).expect("not busy");
        assert_eq!(pairs(read.replies), []);
        assert_eq!(pairs(runner.committed(1)), [(2, 5), (3, 5)]);
    }

    #[test]
    fn later_decision_or_deadline_answers_a_waiting_request() {
        let mut runner = Runner::new(Counter::default(), 10);
        runner.submit(Token(1), Ask::Later(MonotonicMillis(100)), NOW).expect("not busy");
        assert_eq!(runner.next_deadline(), Some(MonotonicMillis(100)));
        runner.submit(Token(2), Ask::Add(1), NOW).expect("not busy");
        runner.appended(1);
        assert_eq!(pairs(runner.committed(1)), [(2, 1), (1, 1)]);
        runner.submit(Token(3), Ask::Later(MonotonicMillis(100)), NOW).expect("not busy");
        assert_eq!(pairs(runner.tick(MonotonicMillis(99)).replies), []);
        assert_eq!(pairs(runner.tick(MonotonicMillis(100)).replies), [(3, -1)]);
    }

    #[test]
    fn full_runner_refuses_requests() {
        let mut runner = Runner::new(Counter::default(), 1);
        runner.submit(Token(1), Ask::Add(1), NOW).expect("not busy");
        runner.appended(1);
        assert_eq!(runner.submit(Token(2), Ask::Read, NOW).map(|_| ()), Err(Busy));
    }

    #[test]
    fn full_runner_accepts_notifications_without_parking_them() {
        let mut runner = Runner::new(Counter::default(), 1);
        runner.submit(Token(1), Ask::Add(1), NOW).expect("not busy");
        let step = runner.notify_if(Token(2), Ask::Add(2), NOW, |_| Ok::<(), ()>(()));
        assert_eq!(step.expect("admitted").records.len(), 1);
        runner.appended(2);
        assert_eq!(pairs(runner.committed(2)), [(1, 1)]);
    }

    #[test]
    fn replay_restores_the_state() {
        let mut runner = Runner::new(Counter::default(), 10);
        runner.replay(0, &5);
        // An offset gap, left by a transaction marker or a compacted record.
        runner.replay(3, &6);
        runner.loaded(5);
        let read = runner.submit(Token(1), Ask::Read, NOW).expect("not busy");
        assert_eq!(pairs(read.replies), [(1, 11)]);
    }

    #[test]
    fn answers_wait_for_loaded_records_that_are_not_committed() {
        let mut runner = Runner::new(Counter::default(), 10);
        runner.replay(0, &5);
        runner.replay(1, &6);
        runner.loaded_uncommitted(2, 1);
        let read = runner.submit(Token(1), Ask::Read, NOW).expect("not busy");
        assert_eq!(pairs(read.replies), []);
        assert_eq!(pairs(runner.committed(2)), [(1, 11)]);
    }

    #[test]
    fn records_of_others_move_the_end_of_the_log() {
        let mut runner = Runner::new(Counter::default(), 10);
        runner.submit(Token(1), Ask::Add(5), NOW).expect("not busy");
        runner.appended(1);
        runner.passed_over(3);
        runner.submit(Token(2), Ask::Add(1), NOW).expect("not busy");
        runner.appended(4);
        assert_eq!(pairs(runner.committed(3)), [(1, 5)]);
        assert_eq!(pairs(runner.committed(4)), [(2, 6)]);
    }

    #[test]
    #[should_panic(expected = "every returned record is appended")]
    fn forgotten_append_panics() {
        let mut runner = Runner::new(Counter::default(), 10);
        runner.submit(Token(1), Ask::Add(5), NOW).expect("not busy");
        runner.submit(Token(2), Ask::Add(6), NOW).expect("not busy");
        runner.appended(1);
    }

    #[test]
    fn read_between_gathered_steps_waits_with_them() {
        let mut runner = Runner::new(Counter::default(), 3);
        for (number, ask) in [(1, Ask::Add(5)), (2, Ask::Read), (3, Ask::Add(6))] {
            let step = runner.submit(Token(number), ask, NOW).expect("not busy");
            assert_eq!(pairs(step.replies), []);
        }
        assert_eq!(runner.submit(Token(4), Ask::Read, NOW).map(|_| ()), Err(Busy));
        assert_eq!(pairs(runner.committed(9)), [], "nothing is written yet");
        runner.appended(2);
        assert_eq!(pairs(runner.committed(2)), [(1, 5), (2, 5), (3, 11)]);
    }

    #[test]
    fn refused_records_change_nothing_and_abandoned_answers_are_returned() {
        let mut runner = Runner::new(Counter::default(), 10);
        let refuse = |records: &[i64]| if records == [5] { Err("five") } else { Ok(()) };
        let refused = runner.submit_if(Token(1), Ask::Add(5), NOW, refuse);
        assert_eq!(refused.map(|_| ()), Err(NotTaken::TurnedAway("five")));
        assert_eq!(runner.machine().total, 0);
        for (number, by) in [(2, 1), (3, 2)] {
            let step =
                runner.submit_if(Token(number), Ask::Add(by), NOW, refuse).expect("accepted");
            assert_eq!(step.records, [by]);
            runner.appended(by);
        }
        assert_eq!(runner.abandon(1), [Token(2)]);
        assert_eq!(pairs(runner.committed(2)), [(3, 3)]);
    }
}
