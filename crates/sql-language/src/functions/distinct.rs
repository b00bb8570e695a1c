//! The `COUNT_DISTINCT` aggregate function.

use bytes::Bytes;

use super::CallResult;
use super::aggregate::Fold;
use crate::datum::Datum;
use crate::encoding::write_row;

/// Counts distinct values, exactly for small groups and approximately for large groups.
///
/// The state starts as a list of 8-byte hashes. It is converted to HyperLogLog registers once the
/// list would be as large as the registers.
pub(super) struct CountDistinct;

const REGISTER_BITS: u32 = 14;
const REGISTERS: usize = 1 << REGISTER_BITS;

/// Hashes a value with FNV-1a and a final bit mix. The hash is stored in the state, so it must not
/// change between releases.
fn hash_value(value: &Datum) -> u64 {
    let bytes = write_row(std::slice::from_ref(value));
    let step = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
    let hash = bytes.iter().fold(0xcbf2_9ce4_8422_2325, step);
    let hash = (hash ^ (hash >> 33)).wrapping_mul(0xff51_afd7_ed55_8ccd);
    let hash = (hash ^ (hash >> 33)).wrapping_mul(0xc4ce_b9fe_1a85_ec53);
    hash ^ (hash >> 33)
}

/// Returns the index of the register for a hash, and the rank to record in it.
fn register_and_rank(hash: u64) -> (usize, u8) {
    let register = usize::try_from(hash >> (64 - REGISTER_BITS)).unwrap_or(0);
    let zeros = (hash << REGISTER_BITS | 1 << (REGISTER_BITS - 1)).leading_zeros() + 1;
    (register, u8::try_from(zeros).unwrap_or(u8::MAX))
}

fn update_registers(registers: &mut [u8], hash: u64) {
    let (register, rank) = register_and_rank(hash);
    registers[register] = registers[register].max(rank);
}

/// Returns true if adding the hash would leave the state unchanged.
fn is_counted(state: &[u8], hash: u64) -> bool {
    if state.len() == REGISTERS {
        let (register, rank) = register_and_rank(hash);
        return state[register] >= rank;
    }
    let (hashes, _) = state.as_chunks::<8>();
    hashes.binary_search(&hash.to_be_bytes()).is_ok()
}

/// Returns the HyperLogLog registers for a state in either representation.
fn registers(state: &[u8]) -> Vec<u8> {
    if state.len() == REGISTERS {
        return state.to_vec();
    }
    let mut registers = vec![0; REGISTERS];
    let (hashes, _) = state.as_chunks::<8>();
    hashes.iter().for_each(|hash| update_registers(&mut registers, u64::from_be_bytes(*hash)));
    registers
}

/// Adds a hash to the state, keeping the hashes sorted.
fn with_hash(state: &[u8], hash: u64) -> Vec<u8> {
    let (hashes, _) = state.as_chunks::<8>();
    let index = match hashes.binary_search(&hash.to_be_bytes()) {
        Ok(_) => return state.to_vec(),
        Err(index) => index * 8,
    };
    if state.len() + 8 >= REGISTERS {
        let mut registers = registers(state);
        update_registers(&mut registers, hash);
        return registers;
    }
    [&state[..index], &hash.to_be_bytes(), &state[index..]].concat()
}

fn state_bytes(state: &Datum) -> &[u8] {
    match state {
        Datum::Bytes(bytes) => bytes,
        _ => &[],
    }
}

impl Fold for CountDistinct {
    fn initial(&self) -> Datum {
        Datum::Bytes(Bytes::new())
    }

    fn add(&self, state: Datum, arguments: &[Datum], _: i64) -> CallResult {
        if arguments[0].is_null() {
            return Ok(state);
        }
        let bytes = state_bytes(&state);
        let hash = hash_value(&arguments[0]);
        if is_counted(bytes, hash) {
            return Ok(state);
        }
        if bytes.len() != REGISTERS {
            return Ok(Datum::Bytes(with_hash(bytes, hash).into()));
        }
        let mut registers = bytes.to_vec();
        update_registers(&mut registers, hash);
        Ok(Datum::Bytes(registers.into()))
    }

    fn merge(&self, left: Datum, right: Datum) -> CallResult {
        let left = state_bytes(&left);
        let right = state_bytes(&right);
        if left.len() != REGISTERS && right.len() != REGISTERS {
            let (hashes, _) = right.as_chunks::<8>();
            let merged = hashes.iter().fold(left.to_vec(), |state, hash| {
                if state.len() == REGISTERS {
                    let mut registers = state;
                    update_registers(&mut registers, u64::from_be_bytes(*hash));
                    registers
                } else {
                    with_hash(&state, u64::from_be_bytes(*hash))
                }
            });
            return Ok(Datum::Bytes(merged.into()));
        }
        let both =
            registers(left).into_iter().zip(registers(right)).map(|(left, right)| left.max(right));
        Ok(Datum::Bytes(both.collect()))
    }

    fn result(&self, state: &Datum) -> Datum {
        let Datum::Bytes(bytes) = state else { return Datum::Bigint(0) };
        if bytes.len() != REGISTERS {
            return Datum::Bigint(i64::try_from(bytes.len() / 8).unwrap_or(0));
        }
        let registers = f64::from(1_u32 << REGISTER_BITS);
        let sum: f64 = bytes.iter().map(|zeros| 2_f64.powi(-i32::from(*zeros))).sum();
        let estimate = 0.7213 / (1.0 + 1.079 / registers) * registers * registers / sum;
        #[expect(clippy::cast_precision_loss, reason = "at most 16,384")]
        let empty = bytes.iter().filter(|zeros| **zeros == 0).count() as f64;
        let estimate = if empty > 0.0 && estimate < 2.5 * registers {
            registers * (registers / empty).ln()
        } else {
            estimate
        };
        #[expect(clippy::cast_possible_truncation, reason = "an estimate")]
        let estimate = estimate.round() as i64;
        Datum::Bigint(estimate)
    }
}

#[cfg(test)]
mod tests {
    use super::{CountDistinct, Fold};
    use crate::datum::Datum;

    #[test]
    fn distinct_values_are_exact_at_first_and_then_close() {
        let fold = CountDistinct;
        let mut state = fold.initial();
        for number in 0..6_000 {
            state = fold.add(state, &[Datum::Integer(number % 3_000)], 0).expect("a state");
            if number == 99 {
                assert_eq!(fold.result(&state), Datum::Bigint(100));
            }
        }
        let count = fold.result(&state).as_i64().expect("a number");
        assert!((2_900..3_100).contains(&count), "{count}");
    }
}
