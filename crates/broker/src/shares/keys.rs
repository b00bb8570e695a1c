//! Keys of the log's records, for share groups with `share.ordering=key`.

use std::hash::BuildHasher as _;

use foldhash::quality::FixedState;
use ottla_log::Isolation;
use ottla_share_partition::{Key, SharePartition, WantedKeys};
use ottla_wire::ErrorCode;
use ottla_wire::records::{BatchError, RecordReader};

use super::acquire::{Extent, LogBatches, read_batches};
use super::leader::ShareLeader;
use super::unpack::unpack;

/// Bytes of the log whose keys are read at once.
const READ_BYTES_MAX: usize = 1 << 20;

/// Reads keys that a share partition lacks. Returns true if it knows more than before.
pub(super) fn read_keys(
    leader: &ShareLeader,
    records: &mut SharePartition,
    isolation: Isolation,
) -> Result<bool, ErrorCode> {
    let Some(wanted) = records.wanted_keys() else { return Ok(false) };
    let records_max = i64::try_from(wanted.count_max / 2).unwrap_or(i64::MAX);
    let extent = Extent { bytes_max: READ_BYTES_MAX, records_max };
    let Some(LogBatches { slice, borders, places }) =
        read_batches(leader, records, wanted.first_offset, isolation, extent)?
    else {
        return Ok(records.start_offset() > wanted.first_offset);
    };
    let (mut keys, mut end) = (Vec::new(), wanted.first_offset);
    for (batch, place) in borders.iter().zip(&places) {
        end = batch.last_offset + 1;
        if !batch.has_records {
            continue;
        }
        let first_offset = batch.first_offset.max(wanted.first_offset);
        let rest = WantedKeys { first_offset, count_max: wanted.count_max - keys.len() };
        match unpack(&slice, place)?.and_then(|unpacked| hashes(unpacked, rest)) {
            Ok(found) => keys.extend(found),
            Err(error) => {
                let (topic, partition) = (leader.partition().topic(), leader.partition().index());
                tracing::warn!(
                    %topic, partition, offset = first_offset, group = %leader.group_id(), %error,
                    "cannot read the keys of a batch: its records are delivered one at a time"
                );
                keys.extend((first_offset..end).take(rest.count_max).map(|at| (at, Key::Unknown)));
            }
        }
        if keys.len() == wanted.count_max
            && let Some((last, _)) = keys.last()
        {
            end = last + 1;
            break;
        }
    }
    records.learn_keys(keys, end);
    Ok(true)
}

/// The offsets and keys of the wanted records that have a key.
fn hashes(records: RecordReader, wanted: WantedKeys) -> Result<Vec<(i64, Key)>, BatchError> {
    let mut records = records.starting_at(wanted.first_offset);
    let mut found = Vec::new();
    while found.len() < wanted.count_max
        && let Some(record) = records.next_view()
    {
        let record = record?;
        if let Some(key) = record.key {
            found.push((record.offset, Key::Hash(FixedState::default().hash_one(key))));
        }
    }
    Ok(found)
}
