//! Seeded random numbers and text for the generator.

use ottla_clock::{Random as _, SeededRandom};
use std::ops::Range;

const LETTER_POOL_BYTES: u64 = 1 << 20;

/// A source of values that depend only on the seed.
pub struct Random {
    bits: SeededRandom,
    /// Random text is sliced from this pool, which is much faster than drawing each letter.
    letter_pool: String,
}

impl Random {
    pub fn new(seed: u64) -> Random {
        let mut random = Random { bits: SeededRandom::new(seed), letter_pool: String::new() };
        random.letter_pool =
            (0..LETTER_POOL_BYTES).map(|_| char::from(b'a' + random.range(0..26) as u8)).collect();
        random
    }

    pub fn range(&self, range: Range<u64>) -> u64 {
        range.start + self.bits.next_u64() % (range.end - range.start)
    }

    /// Returns a number in `0.0..1.0`.
    pub fn fraction(&self) -> f64 {
        (self.bits.next_u64() >> 11) as f64 / (1_u64 << 53) as f64
    }

    pub fn chance(&self, probability: f64) -> bool {
        self.fraction() < probability
    }

    pub fn choose<'a, T>(&self, items: &'a [T]) -> &'a T {
        &items[self.range(0..items.len() as u64) as usize]
    }

    /// Returns lowercase letters, which need no escaping in JSON.
    pub fn letters(&self, lengths: Range<u64>) -> String {
        let length = self.range(lengths);
        let start = self.range(0..LETTER_POOL_BYTES - length);
        self.letter_pool[start as usize..(start + length) as usize].to_owned()
    }
}
