//! Access to clock, disk and randomness, behind small object-safe traits.
//!
//! No crate above this one opens a file, asks the time or draws a random number itself, so that a test can run
//! the same code on a disk that loses unsynced writes and on a clock that it moves by hand.
//!
//! # Layout
//! - [`Clock`] and [`Random`] come from `ottla-clock`; [`steady`]: time for deadlines in memory
//! - [`disk`]: the traits [`disk::Disk`] and [`disk::File`]; atomic replacement of a file; [`lines`]: small
//!   text files as Kafka writes them
//! - [`descriptors`]: limit of open files; [`room`]: zeros ahead of a file that grows fast
//! - [`real`]: the machine itself; [`platform`]: the choice between calls of Linux and portable ones
//! - [`memory`]: a disk in memory with faults and crashes from a seed; a clock moved by hand
pub mod descriptors;
pub mod disk;
pub mod lines;
pub mod memory;
pub mod platform;
pub mod real;
pub mod room;
pub mod steady;

pub use descriptors::Descriptors;
pub use disk::{Disk, File, OpenMode};
pub use ottla_clock::{Clock, Random};
pub use real::{OsRandom, RealDisk, SystemClock};
pub use steady::SteadyClock;
