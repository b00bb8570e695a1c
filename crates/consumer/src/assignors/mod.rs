//! Client-side assignors, which run on the group leader. Performs no I/O.
//!
//! A group can mix different client libraries, so the protocol names and user data formats match
//! Kafka's.

mod assignor;
mod ownership;
mod range;
mod round_robin;
mod sticky;
#[cfg(test)]
mod tests;
mod topics;

pub use assignor::{Assignor, Member};
pub(crate) use topics::AssignedTopics;

use assignor::{Assignment, empty_assignment, subscribers};
use topics::{Racks, Topics, needs_rack_matching};
