//! Implementations that call the operating system.
mod disk;
mod lock;

pub use disk::RealDisk;
pub use ottla_clock::{OsRandom, SystemClock};
