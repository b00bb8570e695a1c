//! The abstraction for random number generators.

/// Source of random bytes.
pub trait Random: Send + Sync {
    /// Fills `bytes` with random data.
    fn fill(&self, bytes: &mut [u8]);

    /// Returns a random 64-bit number.
    fn next_u64(&self) -> u64 {
        let mut bytes = [0u8; 8];
        self.fill(&mut bytes);
        u64::from_le_bytes(bytes)
    }

    /// Returns a random number below `bound`. Panics if `bound` is zero.
    fn below(&self, bound: u64) -> u64 {
        assert!(bound > 0, "the bound must be greater than zero");
        // The product's high half is uniform enough: the bias is below bound / 2^64.
        ((u128::from(self.next_u64()) * u128::from(bound)) >> 64) as u64
    }
}
