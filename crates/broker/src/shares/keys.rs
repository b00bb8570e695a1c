//! Reads record keys from the log for share groups with `share.ordering=key`.

use std::hash::BuildHasher as _;

use foldhash::quality::FixedState;
use ottla_log::Isolation;
use ottla_share_partition::{Key, NeededKeys, SharePartition};
use ottla_wire::ErrorCode;
use ottla_wire::records::{BatchError, RecordReader};

use super::acquire::{LogBatches, ReadLimits, read_batches};
use super::leader::ShareLeader;
use super::unpack::open_batch;

/// Maximum number of log bytes scanned for keys in one read.
const READ_BYTES_MAX: usize = 1 << 20;

/// Reads the keys that a share partition needs. Returns true if it made progress.
pub(super) fn read_keys(
    leader: &ShareLeader,
    records: &mut SharePartition,
    isolation: Isolation,
) -> Result<bool, ErrorCode> {
    let Some(needed) = records.needed_keys() else { return Ok(false) };
    let records_max = i64::try_from(needed.count_max / 2).unwrap_or(i64::MAX);
    let limits = ReadLimits { bytes_max: READ_BYTES_MAX, records_max };
    let Some(LogBatches { slice, offset_ranges, locations }) =
        read_batches(leader, records, needed.first_offset, isolation, limits)?
    else {
        return Ok(records.start_offset() > needed.first_offset);
    };
    let mut keys = Vec::new();
    let mut end = needed.first_offset;
    for (batch, location) in offset_ranges.iter().zip(&locations) {
        end = batch.last_offset + 1;
        if !batch.has_records {
            continue;
        }
        let first_offset = batch.first_offset.max(needed.first_offset);
        let rest = NeededKeys { first_offset, count_max: needed.count_max - keys.len() };
        let (found, error) = batch_keys(open_batch(&slice, location)?, rest, end);
        keys.extend(found);
        if let Some(error) = error {
            let topic = leader.partition().topic();
            let partition = leader.partition().index();
            tracing::warn!(
                %topic, partition, offset = first_offset, group = %leader.group_id(), %error,
                "cannot read all keys of a batch: records with an unknown key are delivered one at a time"
            );
        }
        if keys.len() == needed.count_max
            && let Some((last, _)) = keys.last()
        {
            end = last + 1;
            break;
        }
    }
    records.add_keys(keys, end);
    Ok(true)
}

/// Returns the offsets and keys of the requested records that have a key, and the last error. `end`
/// is the offset after the batch.
///
/// An oversized record gets an unknown key. After any other error, all remaining offsets in the
/// batch get unknown keys.
fn batch_keys(
    records: Result<RecordReader, BatchError>,
    needed: NeededKeys,
    end: i64,
) -> (Vec<(i64, Key)>, Option<BatchError>) {
    let unknown = |first: i64| (first..end).map(|offset| (offset, Key::Unknown));
    let mut records = match records {
        Ok(records) => records.starting_at(needed.first_offset),
        Err(error) => {
            return (unknown(needed.first_offset).take(needed.count_max).collect(), Some(error));
        }
    };
    let mut found = Vec::new();
    let mut last_error = None;
    let mut next_offset = needed.first_offset;
    while found.len() < needed.count_max
        && let Some(record) = next_key(&mut records)
    {
        let (offset, key) = match record {
            Ok(record) => record,
            Err(error) => {
                last_error = Some(error);
                let Some(offset) = records.skip_oversized() else {
                    let remaining = needed.count_max - found.len();
                    found.extend(unknown(next_offset).take(remaining));
                    break;
                };
                (offset, Some(Key::Unknown))
            }
        };
        found.extend(key.map(|key| (offset, key)));
        next_offset = offset.saturating_add(1);
    }
    (found, last_error)
}

/// Reads the next record's offset and key.
fn next_key(records: &mut RecordReader) -> Option<Result<(i64, Option<Key>), BatchError>> {
    let hash = |key: &[u8]| Key::Hash(FixedState::default().hash_one(key));
    Some(records.next_view()?.map(|record| (record.offset, record.key.map(hash))))
}

#[cfg(test)]
mod tests {
    use ottla_wire::records::{Batch, BatchBuilder, BatchOptions, Compression, CompressionType};

    use super::*;

    #[test]
    fn only_oversized_records_have_unknown_keys() {
        let compression = Compression::new(CompressionType::Zstd);
        let mut builder =
            BatchBuilder::new(BatchOptions { compression, ..BatchOptions::default() });
        for size in [1, 2000, 1, 2000] {
            let value = vec![0; size];
            builder.append(1, Some(b"key"), Some(&value), &[]).expect("a valid record");
        }
        let batch = Batch::first(&builder.build().expect("a batch").freeze()).expect("a batch");
        let reader = batch.reader().map(|reader| reader.with_record_limit(1000));
        let (keys, error) = batch_keys(reader, NeededKeys { first_offset: 0, count_max: 9 }, 4);
        let key = Key::Hash(FixedState::default().hash_one(&b"key"[..]));
        assert_eq!(keys, [(0, key), (1, Key::Unknown), (2, key), (3, Key::Unknown)]);
        assert!(error.is_some());
    }
}
