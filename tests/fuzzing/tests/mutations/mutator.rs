//! Seeded mutations of a valid input that target lengths, counts and nesting.

use std::ops::Range;

use ottla_sim_support::SimRng;

/// The size of a long run of repeated bytes.
const RUN_BYTES: usize = 8 << 10;

/// Extreme numbers as fixed-width integers in both byte orders, as varints, and as text.
const EXTREMES: [&[u8]; 18] = [
    &[0],
    &[0x7f],
    &[0x80],
    &[0xff],
    &[0xff, 0xff],
    &[0, 0, 0, 0],
    &[0xff, 0xff, 0xff, 0xff],
    &[0x7f, 0xff, 0xff, 0xff],
    &[0xff, 0xff, 0xff, 0x7f],
    &[0xfe, 0xff, 0xff, 0x3f],
    &[0x7f, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff],
    &[0, 0, 0, 0, 0, 0, 0, 0x80],
    &[0xfe, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01],
    b"2147483647",
    b"9223372036854775807",
    b"-9223372036854775808",
    b"1e2147483647",
    "é𝄞".as_bytes(),
];

/// Returns one of the samples with one to three mutations.
pub fn mutated(samples: &[Vec<u8>], rng: &SimRng) -> Vec<u8> {
    let sample = || &samples[below(rng, samples.len())];
    let mut bytes = sample().clone();
    for _ in 0..=rng.below(3) {
        let span = span(rng, bytes.len());
        match rng.below(8) {
            0 if !span.is_empty() => bytes[span.start] ^= 1 << rng.below(8),
            1 if !span.is_empty() => bytes[span.start] = rng.below(256) as u8,
            2 | 3 => {
                let extreme = rng.pick(&EXTREMES);
                let replaced = if rng.one_in(2) { extreme.len() } else { 1 };
                let end = bytes.len().min(span.start + replaced);
                bytes.splice(span.start..end, extreme.iter().copied());
            }
            4 if rng.one_in(4) => bytes.truncate(span.start),
            4 => drop(bytes.drain(span)),
            // Repeating an opening token many times produces deep nesting.
            5 => {
                let count = if rng.one_in(8) { RUN_BYTES / span.len().max(1) } else { 2 };
                let copies = bytes[span.clone()].repeat(count);
                bytes.splice(span, copies);
            }
            _ => {
                let other = sample();
                bytes.splice(span, other[self::span(rng, other.len())].iter().copied());
            }
        }
    }
    bytes
}

/// Returns a short range within `length` bytes.
fn span(rng: &SimRng, length: usize) -> Range<usize> {
    let start = below(rng, length.max(1));
    start..length.min(start + 1 + below(rng, 12))
}

fn below(rng: &SimRng, bound: usize) -> usize {
    rng.below(bound as u64) as usize
}
