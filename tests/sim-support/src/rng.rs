//! Seeded random choices for simulations.
use ottla_clock::{Random, SeededRandom};

/// A source of random choices that is reproducible from its seed.
#[derive(Debug)]
pub struct SimRng(SeededRandom);

impl SimRng {
    /// Creates a generator from `seed`.
    pub fn new(seed: u64) -> SimRng {
        SimRng(SeededRandom::new(seed))
    }

    /// Returns a number in `0..bound`.
    pub fn below(&self, bound: u64) -> u64 {
        self.0.below(bound)
    }

    /// Returns a number in `low..high`.
    pub fn between(&self, low: i64, high: i64) -> i64 {
        low + self.0.below(high.abs_diff(low).max(1)) as i64
    }

    /// Returns true with probability `1 / count`.
    pub fn one_in(&self, count: u64) -> bool {
        self.0.below(count) == 0
    }

    /// Returns a random element of `choices`.
    pub fn pick<T: Copy>(&self, choices: &[T]) -> T {
        choices[self.0.below(choices.len() as u64) as usize]
    }
}
