//! The replicated state machine trait implemented by the controller and each coordinator.
//!
//! `decide` and `expire` read the state and return a [`Decision`] without modifying anything.
//! Durable state changes only in `apply`, both on the leader and during replay. `touch` updates
//! soft state, which need not survive a restart. Time is passed in as an argument. A request may
//! get its response from a later decision.

use ottla_time::MonotonicMillis;

/// An offset in the machine's log.
pub type Offset = i64;

/// A duration or a wall-clock timestamp, in milliseconds. Deadlines use [`MonotonicMillis`].
pub type Millis = i64;

/// Identifies a request so that its response can be routed to the caller. Unique for the lifetime
/// of a runner.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Token(pub u64);

/// The response to the request identified by `token`.
#[derive(Clone, Debug, PartialEq)]
pub struct Answer<Response> {
    pub token: Token,
    pub response: Response,
}

/// A deterministic state machine backed by a log of records.
pub trait Machine {
    /// A request from a client or another component. An invalid request yields an error response,
    /// never a panic.
    type Request;
    type Response;
    /// A self-contained log entry that `apply` can interpret without the original request.
    type Record;
    /// A change that need not survive a restart, such as an extended session or a waiting member.
    type Touch;

    /// Computes the decision for `request` without modifying the state.
    fn decide(&self, token: Token, request: Self::Request, now: MonotonicMillis) -> Decision<Self>;

    /// Computes the decision for all deadlines due at `now` without modifying the state.
    fn expire(&self, now: MonotonicMillis) -> Decision<Self>;

    /// Returns the earliest time at which `expire` has work to do.
    fn next_deadline(&self) -> Option<MonotonicMillis>;

    /// Applies a log record. This is the only way that durable state changes.
    fn apply(&mut self, offset: Offset, record: &Self::Record);

    /// Applies consecutive records, with the same result as calling [`Machine::apply`] on each.
    /// Implementations can override this with a faster version.
    fn apply_all<'a>(&mut self, records: impl Iterator<Item = (Offset, &'a Self::Record)>)
    where
        Self::Record: 'a,
    {
        records.for_each(|(offset, record)| self.apply(offset, record));
    }

    /// Applies a soft state change, after the records from the same decision.
    fn touch(&mut self, touch: Self::Touch);

    /// Sets how far the wall clock is ahead of the time passed to the machine. Used by machines
    /// that track deadlines in monotonic time but store wall-clock time in records.
    fn set_wall_clock_lead(&mut self, _lead: Millis) {}

    /// Checks the invariants that hold between decisions. This may visit the entire state, so only
    /// tests and simulations call it.
    ///
    /// # Errors
    /// Describes the first violation.
    fn check_consistency(&self) -> Result<(), String> {
        Ok(())
    }
}

/// The outcome of a request or a deadline, as a value.
#[derive(Debug)]
pub struct Decision<M: Machine + ?Sized> {
    /// Appended as one atomic batch, then applied in order.
    pub records: Vec<M::Record>,
    /// Applied after the records.
    pub touches: Vec<M::Touch>,
    /// Sent once the records, and everything before them, are committed.
    pub answers: Vec<Answer<M::Response>>,
}

impl<M: Machine + ?Sized> Decision<M> {
    /// Creates a decision with no records, touches or responses.
    #[must_use]
    pub fn nothing() -> Self {
        Self { records: Vec::new(), touches: Vec::new(), answers: Vec::new() }
    }

    /// Creates a decision that only responds.
    #[must_use]
    pub fn answer(token: Token, response: M::Response) -> Self {
        Self::nothing().and_answer(token, response)
    }

    /// Adds a response.
    #[must_use]
    pub fn and_answer(mut self, token: Token, response: M::Response) -> Self {
        self.answers.push(Answer { token, response });
        self
    }

    /// Appends another decision's records, touches and responses.
    pub fn extend(&mut self, other: Self) {
        self.records.extend(other.records);
        self.touches.extend(other.touches);
        self.answers.extend(other.answers);
    }

    /// Returns true if the decision has no records, touches or responses.
    #[must_use]
    pub fn is_nothing(&self) -> bool {
        self.records.is_empty() && self.touches.is_empty() && self.answers.is_empty()
    }
}
