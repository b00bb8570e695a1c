//! Generates keys and payloads. A payload is random letters, a part of a file, or the record's
//! sequence number.

use bytes::Bytes;
use ottla_tool_options::options::EarlyExit;
use ottla_tool_options::output;

use super::cli::{Args, Keys, Payload};

/// A payload generator.
pub(super) enum Payloads {
    Random { letters: Vec<u8>, rng: Rng },
    FromFile { payloads: Vec<Vec<u8>>, rng: Rng },
    Monotonic(String),
}

impl Payloads {
    pub(super) fn new(args: &Args) -> Result<Self, EarlyExit> {
        let rng = Rng::new(args.seed);
        Ok(match &args.payload {
            Payload::Random(size) => Self::Random { letters: vec![0; *size], rng },
            Payload::Monotonic => Self::Monotonic(String::new()),
            Payload::File { path, delimiter } => {
                output::line(format_args!("Reading payloads from: {path}"))?;
                let text = std::fs::read(path).unwrap_or_default();
                if text.is_empty() {
                    return Err(EarlyExit::error(
                        "java.lang.IllegalArgumentException: File does not exist or empty file provided.",
                    ));
                }
                let text = String::from_utf8_lossy(&text).into_owned();
                let mut payloads: Vec<Vec<u8>> = text
                    .split(delimiter.as_str())
                    .map(|payload| payload.as_bytes().to_owned())
                    .collect();
                while payloads.len() > 1 && payloads.last().is_some_and(Vec::is_empty) {
                    payloads.pop();
                }
                output::line(format_args!("Number of records read: {}", payloads.len()))?;
                Self::FromFile { payloads, rng }
            }
        })
    }

    pub(super) fn next(&mut self, number: u64) -> &[u8] {
        match self {
            Self::Random { letters, rng } => {
                // A uniform choice among 26 letters is too slow. Use five bits per letter, which
                // makes six letters twice as likely.
                for chunk in letters.chunks_mut(12) {
                    let mut bits = rng.next_u64();
                    for letter in chunk {
                        *letter = b'A' + (bits & 31) as u8 % 26;
                        bits >>= 5;
                    }
                }
                letters
            }
            Self::FromFile { payloads, rng } => {
                let index = rng.next_u64() % payloads.len() as u64;
                &payloads[usize::try_from(index).unwrap_or_default()]
            }
            Self::Monotonic(text) => {
                *text = number.to_string();
                text.as_bytes()
            }
        }
    }
}

/// A key generator.
pub(super) struct KeySource {
    keys: Keys,
    rng: Rng,
}

impl KeySource {
    pub(super) fn new(args: &Args) -> Self {
        // Use a different seed from the payloads, so that keys and values are not correlated.
        Self { keys: args.keys, rng: Rng::new(args.seed.wrapping_add(1)) }
    }

    pub(super) fn next(&mut self, number: u64) -> Option<Bytes> {
        let key = match self.keys {
            Keys::Absent => return None,
            Keys::RoundRobin(range) => number % range,
            Keys::Random(range) => self.rng.next_u64() % range,
        };
        Some(key.to_string().into())
    }
}

/// A deterministic, seeded random number generator (xorshift64*).
pub(super) struct Rng(u64);

impl Rng {
    fn new(seed: i64) -> Self {
        // Spread adjacent seeds apart, and avoid a zero state, which would stay zero.
        Self(seed.cast_unsigned().wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15).max(1))
    }

    fn next_u64(&mut self) -> u64 {
        self.0 ^= self.0 >> 12;
        self.0 ^= self.0 << 25;
        self.0 ^= self.0 >> 27;
        self.0.wrapping_mul(0x2545_f491_4f6c_dd1d)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn payloads_have_their_size_and_vary() {
        let mut random = Payloads::Random { letters: vec![0; 100], rng: Rng::new(0) };
        let first = random.next(0).to_owned();
        let second = random.next(1).to_owned();
        assert_eq!((first.len(), second.len()), (100, 100));
        assert_ne!(first, second);
        assert!(first.iter().all(u8::is_ascii_uppercase), "{first:?}");
        assert_eq!(Payloads::Monotonic(String::new()).next(7), b"7");
    }

    #[test]
    fn keys_stay_in_their_range_and_repeat_with_the_seed() {
        let keys = |keys, seed| {
            let mut source = KeySource { keys, rng: Rng::new(seed) };
            (0..100).map(|number| source.next(number)).collect::<Vec<_>>()
        };
        assert!(keys(Keys::Absent, 0).iter().all(Option::is_none));
        assert_eq!(
            keys(Keys::RoundRobin(3), 0)[..4],
            ["0", "1", "2", "0"].map(|key| Some(key.into()))
        );
        let random = keys(Keys::Random(5), 7);
        assert_eq!(random, keys(Keys::Random(5), 7));
        assert_ne!(random, keys(Keys::Random(5), 8));
        let mut drawn = random;
        drawn.sort_unstable();
        drawn.dedup();
        assert_eq!(drawn, ["0", "1", "2", "3", "4"].map(|key| Some(key.into())));
    }
}
