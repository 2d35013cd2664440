//! A random number generator with the same results in every run.

/// A small pseudo-random number generator (xorshift64).
pub struct Random(u64);

impl Default for Random {
    fn default() -> Random {
        Random::new()
    }
}

impl Random {
    /// A generator with a fixed seed.
    pub fn new() -> Random {
        Random::with_seed(0)
    }

    /// A generator whose numbers depend on `seed`.
    pub fn with_seed(seed: u32) -> Random {
        Random(0x9e37_79b9_7f4a_7c15 ^ u64::from(seed))
    }

    /// A number below `bound`; 0 if that is 0.
    pub fn below(&mut self, bound: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 % bound.max(1) as u64) as usize
    }
}
