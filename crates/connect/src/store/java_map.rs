//! A standalone worker's offset file: a serialized `java.util.HashMap` of byte arrays. The format
//! matches Kafka's, so either worker can resume from the other's file.

use ottla_java::order::{TABLE_MIN, table_len};

/// Stream header, the map's class with its fields `loadFactor` and `threshold`, and the load factor 0.75.
const HEAD: &[u8] = b"\xac\xed\x00\x05sr\x00\x11java.util.HashMap\x05\x07\xda\xc1\xc3\x16\x60\xd1\x03\x00\x02F\x00\x0aloadFactorI\x00\x09thresholdxp\x3f\x40\x00\x00";
/// The header of the first byte array, including the class descriptor. The length follows.
const FIRST_ARRAY: &[u8] = b"ur\x00\x02[B\xac\xf3\x17\xf8\x06\x08\x54\xe0\x02\x00\x00xp";
/// The header of later byte arrays, which refers back to the class descriptor.
const ARRAY: &[u8] = b"uq\x00\x7e\x00\x02";
/// The header of the eight-byte block that holds the map's capacity and size.
const BLOCK: &[u8] = b"w\x08";
const END: &[u8] = b"x";
const NULL: &[u8] = b"p";

/// A key and value. A `None` value marks a deleted entry.
pub type MapEntry = (Vec<u8>, Option<Vec<u8>>);

/// Serializes a map.
pub fn write(entries: &[MapEntry]) -> Vec<u8> {
    let table = table_len(TABLE_MIN, entries.len());
    let number = |number: usize| (number as u32).to_be_bytes();
    let mut bytes =
        [HEAD, &number(table * 3 / 4), BLOCK, &number(table), &number(entries.len())].concat();
    let mut is_first = true;
    for (key, value) in entries {
        for part in [Some(key), value.as_ref()] {
            let Some(part) = part else {
                bytes.extend(NULL);
                continue;
            };
            bytes.extend(if is_first { FIRST_ARRAY } else { ARRAY });
            bytes.extend(number(part.len()));
            bytes.extend(part);
            is_first = false;
        }
    }
    bytes.extend(END);
    bytes
}

/// Reads a map written by Kafka's worker or by [`write`].
pub fn read(bytes: &[u8]) -> Option<Vec<MapEntry>> {
    let mut rest = bytes.strip_prefix(HEAD)?.get(4..)?.strip_prefix(BLOCK)?;
    let number = |rest: &mut &[u8]| {
        let (number, remainder) = rest.split_first_chunk::<4>()?;
        *rest = remainder;
        usize::try_from(u32::from_be_bytes(*number)).ok()
    };
    number(&mut rest)?;
    let count = number(&mut rest)?;
    let mut array = || -> Option<Option<Vec<u8>>> {
        if let Some(remainder) = rest.strip_prefix(NULL) {
            rest = remainder;
            return Some(None);
        }
        rest = rest.strip_prefix(FIRST_ARRAY).or_else(|| rest.strip_prefix(ARRAY))?;
        let len = number(&mut rest)?;
        let (array, remainder) = rest.split_at_checked(len)?;
        rest = remainder;
        Some(Some(array.to_vec()))
    };
    let mut entries = Vec::new();
    for _ in 0..count {
        let key = array()?;
        let value = array()?;
        entries.extend(key.map(|key| (key, value)));
    }
    Some(entries)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Written by an Apache Kafka 4.4.0 worker.
    const KAFKA: &[u8] = include_bytes!("../../tests/data/connect.offsets");

    #[test]
    fn files_of_kafka_are_read_and_written() {
        let entries = read(KAFKA).expect("a map");
        assert_eq!(entries.len(), 4, "{entries:?}");
        assert_eq!(write(&entries), KAFKA);
        assert_eq!(read(&KAFKA[..KAFKA.len() - 9]), None);
        assert_eq!(read(&write(&[])), Some(Vec::new()));
    }
}
