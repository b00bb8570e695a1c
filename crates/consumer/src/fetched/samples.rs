//! Batches for tests.

use ottla_wire::records::{
    BatchBuilder, BatchOptions, Compression, CompressionType, EndTransactionMarker,
};

pub(crate) fn batch(base_offset: i64, count: u8, producer_id: i64) -> Vec<u8> {
    let is_transactional = producer_id >= 0;
    let (producer_epoch, base_sequence) = if is_transactional { (0, 0) } else { (-1, -1) };
    let mut builder = BatchBuilder::new(BatchOptions {
        base_offset,
        producer_id,
        producer_epoch,
        base_sequence,
        is_transactional,
        partition_leader_epoch: 3,
        ..BatchOptions::default()
    });
    for index in 0..count {
        builder.append(1, None, Some(&[index]), &[]).expect("within the size limit");
    }
    builder.build().expect("within the size limit").to_vec()
}

pub(crate) fn marker(offset: i64, producer_id: i64, committed: bool) -> Vec<u8> {
    let marker = EndTransactionMarker { is_commit: committed, coordinator_epoch: 0 };
    let mut builder = BatchBuilder::new(BatchOptions {
        base_offset: offset,
        producer_id,
        producer_epoch: 0,
        is_transactional: true,
        is_control: true,
        ..BatchOptions::default()
    });
    let key = marker.control_type().key();
    builder.append(1, Some(&key), Some(&marker.value()), &[]).expect("within the size limit");
    builder.build().expect("within the size limit").to_vec()
}

/// Builds a compressed batch at offset 0 with values of the given sizes.
pub(crate) fn compressed(value_sizes: &[usize]) -> Vec<u8> {
    let compression = Compression::new(CompressionType::Zstd);
    let mut builder = BatchBuilder::new(BatchOptions { compression, ..BatchOptions::default() });
    for size in value_sizes {
        builder.append(1, None, Some(&vec![0; *size]), &[]).expect("a valid record");
    }
    builder.build().expect("a valid batch").to_vec()
}
