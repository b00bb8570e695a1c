//! Selects a test's seeds and prints the seed on failure.
//!
//! A test runs the same seeds every time, unless the environment overrides them. `cargo xtask soak`
//! runs new seeds.
use std::ops::Range;

/// The default for single-seed tests. With this seed, the storage combinations test has three
/// brokers and tiering.
const DEFAULT_SEED: u64 = 5;

/// A guard that prints the seed if it is dropped during a panic.
#[derive(Debug)]
pub struct SeedGuard(pub u64);

impl Drop for SeedGuard {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("repeat with OTTLA_TEST_SEED={} and the name of this test", self.0);
        }
    }
}

/// Returns the seed for a single-seed test: `OTTLA_TEST_SEED`, or a fixed default.
pub fn seed() -> u64 {
    variable("OTTLA_TEST_SEED").unwrap_or(DEFAULT_SEED)
}

/// Returns the seeds for a multi-seed test: `0..default_count`, unless `OTTLA_TEST_SEED` sets the
/// first seed or `OTTLA_TEST_ROUNDS` sets the count. Setting only `OTTLA_TEST_SEED` selects that
/// one seed.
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
