//! The 128-bit Murmur3 hash that Kafka Streams applies to values in foreign-key joins.

const SEED: i64 = 104_729;
const C1: i64 = 0x87c3_7b91_1142_53d5_u64.cast_signed();
const C2: i64 = 0x4cf5_ad43_2745_937f;

/// Returns the hash as two 64-bit halves.
pub(crate) fn murmur3(data: &[u8]) -> [i64; 2] {
    let mut h1 = SEED;
    let mut h2 = SEED;
    let (blocks, rest) = data.as_chunks::<16>();
    for block in blocks {
        h1 ^= mix(word(&block[..8]), C1, 31, C2);
        h1 = h1.rotate_left(27).wrapping_add(h2).wrapping_mul(5).wrapping_add(0x52dc_e729);
        h2 ^= mix(word(&block[8..]), C2, 33, C1);
        h2 = h2.rotate_left(31).wrapping_add(h1).wrapping_mul(5).wrapping_add(0x3849_5ab5);
    }
    if rest.len() > 8 {
        h2 ^= mix(word(&rest[8..]), C2, 33, C1);
    }
    h1 ^= mix(word(&rest[..rest.len().min(8)]), C1, 31, C2);
    let length = i64::try_from(data.len()).unwrap_or(i64::MAX);
    h1 ^= length;
    h2 ^= length;
    h1 = h1.wrapping_add(h2);
    h2 = h2.wrapping_add(h1);
    h1 = finalize(h1);
    h2 = finalize(h2);
    h1 = h1.wrapping_add(h2);
    [h1, h2.wrapping_add(h1)]
}

/// Reads up to eight bytes as a little-endian integer.
fn word(bytes: &[u8]) -> i64 {
    let mut word = [0; 8];
    word[..bytes.len()].copy_from_slice(bytes);
    i64::from_le_bytes(word)
}

fn mix(word: i64, first: i64, rotation: u32, second: i64) -> i64 {
    word.wrapping_mul(first).rotate_left(rotation).wrapping_mul(second)
}

fn finalize(hash: i64) -> i64 {
    let mut hash = hash.cast_unsigned();
    hash = (hash ^ (hash >> 33)).wrapping_mul(0xff51_afd7_ed55_8ccd);
    hash = (hash ^ (hash >> 33)).wrapping_mul(0xc4ce_b9fe_1a85_ec53);
    (hash ^ (hash >> 33)).cast_signed()
}
