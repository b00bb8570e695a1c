//! Test fixtures for this crate.
use std::path::Path;

use bytes::Bytes;
use ottla_ids::LeaderEpoch;
use ottla_wire::records::{BatchOptions, EndTransactionMarker};
use ottla_world::Disk;
use ottla_world::memory::MemoryDisk;

use crate::{Isolation, LeaderAppendOptions, ReadOptions, Verification};

/// The current time in tests.
pub(crate) const NOW: i64 = 1_700_000_000_000;

/// Returns a disk with a durably created log directory.
pub(crate) fn disk(seed: u64) -> MemoryDisk {
    let disk = MemoryDisk::new(seed);
    disk.create_dir_all(Path::new("/data")).expect("an unused name");
    disk.sync_dir(Path::new("/")).expect("no disk error");
    disk
}

/// Returns options for an append in `leader_epoch` without transaction verification.
pub(crate) fn leader(leader_epoch: i32) -> LeaderAppendOptions {
    LeaderAppendOptions {
        leader_epoch: LeaderEpoch(leader_epoch),
        now_ms: NOW,
        transaction_version: 0,
        verification: Verification::NotRequired,
    }
}

/// Returns options to read the rest of a segment from `start_offset`, up to 1 MiB.
pub(crate) fn everything(start_offset: i64) -> ReadOptions {
    ReadOptions {
        start_offset,
        max_bytes: 1 << 20,
        min_one_batch: true,
        isolation: Isolation::LogEnd,
    }
}

/// Returns options for a transactional batch in producer epoch 0.
pub(crate) fn in_transaction(producer_id: i64, base_sequence: i32) -> BatchOptions {
    BatchOptions {
        producer_id,
        producer_epoch: 0,
        base_sequence,
        is_transactional: true,
        ..BatchOptions::default()
    }
}

/// Returns a transaction marker for producer epoch 0.
pub(crate) fn marker(producer_id: i64, is_commit: bool) -> Bytes {
    let marker = EndTransactionMarker { is_commit, coordinator_epoch: 0 };
    marker.batch(producer_id, 0, NOW).expect("a marker is a small batch").freeze()
}
