//! Moves rows and progress between tasks, through repartition topics.
//!
//! A task's records reach each receiver in order, and equal rows go to the same receiver, so a
//! retraction never overtakes the row that it retracts.
//!
//! Under at-least-once, a repeated or lost retraction would leave a wrong row forever. A table's
//! changes are therefore sent only as part of the commit that stores them, which Kafka Streams
//! completes after a crash. They have sequence numbers, and each receiver stores the last number
//! of each sender with its own state, so it applies them once. All other rows are sent at once.

mod demand;
mod inbox;
mod message;
mod outbox;

pub(super) use demand::Demand;
pub(super) use inbox::Inbox;
pub use message::barrier;
pub(super) use message::numbered_barrier;
pub(super) use outbox::Outbox;

/// The state key of a task's last sequence number. With a partition appended as four big-endian
/// bytes, it is the key of the last number received from that task.
const SEQUENCE_KEY: [u8; 2] = [0, 0];
