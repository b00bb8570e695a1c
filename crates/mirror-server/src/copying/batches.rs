//! Pure. Inspects the headers of fetched batches. The log checks their checksums.

use bytes::{Bytes, BytesMut};
use ottla_wire::records::{BatchError, BatchMut, BatchViews};

/// Fetched batches that are ready for the log.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Fetched {
    pub records: Bytes,
    /// The leader epoch of the last batch.
    pub last_epoch: i32,
    /// True if the source has removed records from these offsets.
    pub has_gap: bool,
}

/// Inspects the response to a fetch at `offset`, for a log that ends in `last_epoch`.
///
/// Replication needs leader epochs that never decrease, but some implementations of the protocol have
/// none. Such a batch gets the epoch of the batch before it, which does not affect its checksum.
pub(super) fn inspect(
    records: &Bytes,
    mut offset: i64,
    last_epoch: Option<i32>,
) -> Result<Fetched, BatchError> {
    let mut last_epoch = last_epoch.unwrap_or(0);
    let mut has_gap = false;
    let mut patched: Option<BytesMut> = None;
    let mut kept = 0..0;
    for batch in BatchViews::new(records).rejecting_old_formats() {
        let batch = batch?;
        let position = kept.end;
        kept.end += batch.size();
        if position == kept.start && batch.last_offset() < offset {
            kept.start = kept.end;
            continue;
        }
        if batch.partition_leader_epoch < last_epoch {
            let bytes = patched.get_or_insert_with(|| BytesMut::from(&records[..]));
            BatchMut::first(&mut bytes[position..])?.set_partition_leader_epoch(last_epoch);
        }
        last_epoch = last_epoch.max(batch.partition_leader_epoch);
        has_gap |= batch.base_offset > offset || batch.count <= batch.last_offset_delta;
        offset = batch.next_offset();
    }
    let records = patched.map_or_else(|| records.clone(), BytesMut::freeze).slice(kept);
    Ok(Fetched { records, last_epoch, has_gap })
}

#[cfg(test)]
mod tests {
    use ottla_wire::records::{BatchBuilder, BatchOptions};

    use super::*;

    /// Builds one batch of one record for each pair of an offset and a leader epoch.
    fn batches(headers: &[(i64, i32)]) -> Bytes {
        let mut all = BytesMut::new();
        for (offset, epoch) in headers {
            let mut builder = BatchBuilder::new(BatchOptions::default());
            builder.append(1, None, Some(b"value"), &[]).unwrap();
            let mut bytes = builder.build().unwrap();
            let mut batch = BatchMut::first(&mut bytes).unwrap();
            batch.set_base_offset(*offset);
            batch.set_partition_leader_epoch(*epoch);
            all.extend_from_slice(&bytes);
        }
        all.freeze()
    }

    #[test]
    fn missing_and_decreasing_epochs_are_replaced() {
        let fetched = inspect(&batches(&[(0, -1), (1, 4), (2, 3)]), 0, None).unwrap();
        let records = batches(&[(0, 0), (1, 4), (2, 4)]);
        assert_eq!(fetched, Fetched { records, last_epoch: 4, has_gap: false });
    }

    #[test]
    fn earlier_and_partial_batches_are_dropped() {
        let response = batches(&[(4, 1), (5, 2), (7, 2), (8, 9)]);
        let fetched = inspect(&response.slice(..response.len() - 1), 5, Some(2)).unwrap();
        let records = batches(&[(5, 2), (7, 2)]);
        assert_eq!(fetched, Fetched { records, last_epoch: 2, has_gap: true });
    }
}
