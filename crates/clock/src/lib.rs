//! Clocks and random number generators behind object-safe traits.
//!
//! Code that takes a [`Clock`] and a [`Random`] runs on [`SystemClock`] and [`OsRandom`] in production, and on
//! [`ManualClock`] and [`SeededRandom`] in tests. The crate compiles for every platform.

mod clock;
mod manual_clock;
mod os_random;
mod random;
mod seeded_random;
mod system_clock;

pub use clock::Clock;
pub use manual_clock::ManualClock;
pub use os_random::OsRandom;
pub use random::Random;
pub use seeded_random::SeededRandom;
pub use system_clock::{SystemClock, milliseconds_since_epoch};
