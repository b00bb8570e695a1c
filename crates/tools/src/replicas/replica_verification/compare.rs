//! Compares a partition's replicas. Performs no I/O.

use bytes::Bytes;
use ottla_wire::records::{BatchError, Batches};

/// One broker's copy of a partition, starting at the offset being compared.
#[derive(Clone, Debug)]
pub(super) struct Replica {
    pub(super) broker: i32,
    pub(super) high_watermark: i64,
    pub(super) records: Bytes,
}

/// A difference between two replicas, which are identified by broker ID.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Difference {
    /// Their next batches end at different offsets.
    Offsets { first: (i32, i64), other: (i32, i64) },
    /// The batches that end at `offset` have different checksums.
    Checksums { offset: i64, first: (i32, u32), other: (i32, u32) },
}

/// The outcome of a comparison.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Comparison {
    /// The offset after the last batch that all replicas have.
    pub(super) next_offset: i64,
    pub(super) differences: Vec<Difference>,
}

/// Compares batch by batch until a replica runs out of batches or reaches its high watermark. Stops
/// at the first offset mismatch, because later batches cannot be paired up.
///
/// # Errors
/// Returns the broker ID and the error if a batch is corrupt.
pub(super) fn compare(replicas: &[Replica], offset: i64) -> Result<Comparison, (i32, BatchError)> {
    let mut comparison = Comparison { next_offset: offset, differences: Vec::new() };
    let mut all: Vec<Batches> =
        replicas.iter().map(|replica| Batches::new(replica.records.clone())).collect();
    loop {
        let mut round = Vec::with_capacity(replicas.len());
        for (replica, batches) in replicas.iter().zip(&mut all) {
            let Some(batch) = batches.next() else { return Ok(comparison) };
            let batch = batch.map_err(|error| (replica.broker, error))?;
            let last_offset = batch.next_offset() - 1;
            if last_offset >= replica.high_watermark {
                return Ok(comparison);
            }
            round.push((replica.broker, last_offset, batch.crc));
        }
        let Some(&(first, offset, crc)) = round.first() else { return Ok(comparison) };
        for &(other, other_offset, other_crc) in &round[1..] {
            if offset != other_offset {
                let difference =
                    Difference::Offsets { first: (first, offset), other: (other, other_offset) };
                comparison.differences.push(difference);
                return Ok(comparison);
            }
            if crc != other_crc {
                let first = (first, crc);
                let other = (other, other_crc);
                comparison.differences.push(Difference::Checksums { offset, first, other });
            }
        }
        comparison.next_offset = offset + 1;
    }
}

#[cfg(test)]
mod tests {
    use ottla_wire::records::{BatchBuilder, BatchOptions};

    use super::*;

    /// Builds a replica from batches, each given as a base offset and its values.
    fn replica(broker: i32, high_watermark: i64, batches: &[(i64, &[&str])]) -> Replica {
        let mut records = Vec::new();
        for (base_offset, values) in batches {
            let options = BatchOptions { base_offset: *base_offset, ..BatchOptions::default() };
            let mut batch = BatchBuilder::new(options);
            for value in *values {
                batch.append(1000, None, Some(value.as_bytes()), &[]).expect("the value fits");
            }
            records.extend_from_slice(&batch.build().expect("the value fits"));
        }
        Replica { broker, high_watermark, records: records.into() }
    }

    fn differences(replicas: &[Replica]) -> (i64, usize) {
        let comparison = compare(replicas, 5).expect("readable");
        (comparison.next_offset, comparison.differences.len())
    }

    #[test]
    fn equal_replicas_match_up_to_the_lowest_high_watermark() {
        let all: &[(i64, &[&str])] = &[(5, &["a", "b"]), (7, &["c"]), (8, &["d"])];
        assert_eq!(differences(&[replica(1, 9, all), replica(2, 9, all)]), (9, 0));
        assert_eq!(differences(&[replica(1, 9, all), replica(2, 8, all)]), (8, 0));
        assert_eq!(differences(&[replica(1, 9, all), replica(2, 9, &all[..1])]), (7, 0));
        assert_eq!(differences(&[replica(1, 9, all), replica(2, 9, &[])]), (5, 0));
    }

    #[test]
    fn checksum_and_offset_mismatches_are_detected() {
        let item = replica(1, 9, &[(5, &["a"]), (6, &["b"])]);
        let other = replica(2, 9, &[(5, &["x"]), (6, &["b"])]);
        assert_eq!(differences(&[item.clone(), other]), (7, 1));
        let longer = replica(3, 9, &[(5, &["a", "b"])]);
        let comparison = compare(&[item, longer], 5).expect("readable");
        let expected = Difference::Offsets { first: (1, 5), other: (3, 6) };
        assert_eq!((comparison.next_offset, comparison.differences), (5, vec![expected]));
    }
}
