//! Test fakes: an in-memory disk with fsync semantics and fault injection, a manual clock, and
//! seeded random numbers.
mod contents;
mod disk;
mod faults;
mod namespace;
mod page_cache;
#[cfg(test)]
mod tests;

pub use disk::{DiskCall, MemoryDisk};
pub use faults::Faults;
pub use ottla_clock::{ManualClock, SeededRandom};
