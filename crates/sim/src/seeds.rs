//! Selection of seeds for a test, and their output in a failure.
//!
//! A test runs the same seeds every time, unless the environment selects others. `cargo xtask soak` selects new ones.
use std::ops::Range;

/// The seed of a test that runs only one. With it, the storage combinations have three brokers and tiering.
const DEFAULT_SEED: u64 = 5;

/// Prints the seed of a failure when it is dropped in a panic.
#[derive(Debug)]
pub struct Seed(pub u64);

impl Drop for Seed {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("repeat with OTTLA_TEST_SEED={} and the name of this test", self.0);
        }
    }
}

/// Returns the seed of a test that runs only one: `OTTLA_TEST_SEED`, or a fixed default.
pub fn seed() -> u64 {
    variable("OTTLA_TEST_SEED").unwrap_or(DEFAULT_SEED)
}

/// Returns the seeds of a test that runs many: `0..default_count`, unless `OTTLA_TEST_SEED` sets the first seed or
/// `OTTLA_TEST_ROUNDS` the count. `OTTLA_TEST_SEED` alone selects that one seed.
pub fn seeds(default_count: u64) -> Range<u64> {
    range(variable("OTTLA_TEST_SEED"), variable("OTTLA_TEST_ROUNDS"), default_count)
}

fn range(first: Option<u64>, count: Option<u64>, default_count: u64) -> Range<u64> {
    match first {
        Some(first) => first..first + count.unwrap_or(1),
        None => 0..count.unwrap_or(default_count),
    }
}

fn variable(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{name} must be a number, but is {text:?}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_environment_changes_the_seeds() {
        assert_eq!(range(None, None, 30), 0..30);
        assert_eq!(range(None, Some(100), 30), 0..100);
        assert_eq!(range(Some(7), None, 30), 7..8);
        assert_eq!(range(Some(7), Some(100), 30), 7..107);
    }
}
