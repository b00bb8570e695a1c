//! Deterministic random numbers and IDs from a request's seed (SplitMix64, two lanes).

use ottla_wire::Uuid;

/// A random number generator.
#[derive(Clone, Debug)]
pub(crate) struct SeededRng {
    states: [u64; 2],
}

impl SeededRng {
    pub fn new(seed: [u64; 2]) -> Self {
        Self { states: seed }
    }

    /// Returns a number below `bound`, which must not be zero.
    pub fn below(&mut self, bound: usize) -> usize {
        let bound = bound as u128;
        // The high half of the product: uniform enough, and never out of range.
        ((u128::from(self.next(0)) * bound) >> 64) as usize
    }

    /// Generates a version 4 UUID. As in Kafka, an ID whose string form has a dash is discarded,
    /// because command lines can mistake the dash for an option and editors treat it as a word
    /// boundary.
    pub fn uuid(&mut self) -> Uuid {
        loop {
            let bits = (u128::from(self.next(0)) << 64) | u128::from(self.next(1));
            let id = Uuid::from_random(bits.to_be_bytes());
            if !id.to_string().contains('-') {
                return id;
            }
        }
    }

    /// Shuffles items.
    pub fn shuffle<T>(&mut self, items: &mut [T]) {
        for at in (1..items.len()).rev() {
            items.swap(at, self.below(at + 1));
        }
    }

    fn next(&mut self, stream: usize) -> u64 {
        self.states[stream] = self.states[stream].wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.states[stream];
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_have_no_dash() {
        let mut rng = SeededRng::new([1, 2]);
        assert!((0..1_000).all(|_| !rng.uuid().to_string().contains('-')));
    }
}
