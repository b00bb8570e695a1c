//! Seeded random numbers. Every failure prints the seed.

/// A small random number generator (SplitMix64, Steele et al., 2014).
pub struct Random {
    /// The seed that reproduces the run.
    pub seed: u64,
    state: u64,
}

#[cfg(feature = "full")]
impl Default for Random {
    fn default() -> Random {
        Random::new()
    }
}

impl Random {
    /// Creates a generator from `OTTLA_TEST_SEED` or the fixed default. The seed is printed, so a
    /// failing test shows it.
    #[cfg(feature = "full")]
    pub fn new() -> Random {
        let seed = ottla_sim_support::seed();
        println!("repeat with OTTLA_TEST_SEED={seed}");
        Random::from_seed(seed)
    }

    /// Creates a generator from a seed that the caller prints.
    pub fn from_seed(seed: u64) -> Random {
        Random { seed, state: seed }
    }

    #[expect(clippy::should_implement_trait, reason = "the sequence never ends")]
    pub fn next(&mut self) -> u64 {
        self.state = self.state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.state ^ (self.state >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    pub fn below(&mut self, bound: usize) -> usize {
        (self.next() % bound as u64) as usize
    }

    pub fn one_in(&mut self, bound: usize) -> bool {
        self.below(bound) == 0
    }

    /// Returns a random item.
    pub fn choose<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.below(items.len())]
    }

    /// Returns the items in a random order.
    pub fn shuffled<T>(&mut self, mut items: Vec<T>) -> Vec<T> {
        for last in (1..items.len()).rev() {
            items.swap(last, self.below(last + 1));
        }
        items
    }

    pub fn bytes(&mut self, count: usize) -> Vec<u8> {
        (0..count).map(|_| self.next() as u8).collect()
    }
}
