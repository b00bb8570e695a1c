//! Access to the clock, disk and randomness through small object-safe traits.
//!
//! Crates that depend on this one never open files, read the time or generate random numbers
//! directly. Tests can therefore run the same code with a manual clock and a disk that loses
//! unsynced writes.
//!
//! # Layout
//! - [`Clock`] and [`Random`]: re-exported from `ottla-clock`
//! - [`steady`]: monotonic time for in-memory deadlines
//! - [`disk`]: the [`disk::Disk`] and [`disk::File`] traits, and atomic file replacement
//! - [`calls`]: the disk calls in progress
//! - [`worker`]: background workers, which run on threads or in a simulation
//! - [`lines`]: Kafka's checkpoint file format
//! - [`descriptors`]: the limit on open files
//! - [`padding`]: zero padding at the end of fast-growing files
//! - [`real`]: implementations backed by the operating system
//! - [`platform`]: the choice between Linux-specific and portable system calls
//! - [`memory`]: an in-memory disk with seeded faults and crashes, and a manual clock
pub mod calls;
pub mod descriptors;
pub mod disk;
pub mod lines;
pub mod memory;
pub mod padding;
pub mod platform;
pub mod real;
pub mod steady;
pub mod worker;

pub use descriptors::DescriptorCache;
pub use disk::{Disk, File, OpenMode};
pub use ottla_clock::{Clock, Random};
pub use real::{OsRandom, RealDisk, SystemClock};
pub use steady::SteadyClock;
pub use worker::Worker;
