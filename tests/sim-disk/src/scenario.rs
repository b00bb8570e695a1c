//! Derives the disk, partition and write-ahead log (WAL) settings from a seed.
use ottla_log::{BrokerCompression, CleanupPolicy, Durability, LogConfig, TimestampType, WalSize};
use ottla_sim_support::SimRng;

/// Start time of the simulated clock.
pub const EPOCH_MS: i64 = 1_700_000_000_000;

/// The parameters of a simulation.
#[derive(Clone, Debug)]
pub struct Scenario {
    /// Whether a crash loses unsynced directory operations newest first. Otherwise it can lose any
    /// of them.
    pub ordered_directory_ops: bool,
    /// Per-partition settings.
    pub partitions: Vec<LogConfig>,
    /// The default `ottla.durability` for the partitions.
    pub durability: Durability,
    /// The size of the WAL, if there is one.
    pub wal: WalSize,
    /// Number of times that the node starts.
    pub runs: u64,
    /// Maximum number of steps between restarts.
    pub steps_max: u64,
}

impl Scenario {
    /// Generates a random scenario.
    pub fn new(rng: &SimRng, durability: Durability) -> Scenario {
        let ordered_directory_ops = !rng.one_in(4);
        let mut partitions: Vec<LogConfig> = (0..1 + rng.below(2)).map(|_| config(rng)).collect();
        if !ordered_directory_ops {
            // On every platform that Ottla runs on, deletions of adjacent segments become durable
            // in order.
            let nothing_is_deleted = CleanupPolicy { delete: false, compact: false };
            partitions.iter_mut().for_each(|config| config.cleanup_policy = nothing_is_deleted);
        }
        let mut wal = WalSize::default();
        if durability == Durability::Fsync {
            let files = rng.pick(&[2, 3]);
            let file_bytes = rng.pick(&[3 * 4096, 6 * 4096, 1 << 17]);
            wal = WalSize { files, file_bytes };
            for config in &mut partitions {
                // Topics can override the durability.
                config.durability = rng.pick(&[durability, durability, durability, Durability::Os]);
            }
        }
        Scenario {
            ordered_directory_ops,
            partitions,
            durability,
            wal,
            runs: 2 + rng.below(4),
            steps_max: 20 + rng.below(120),
        }
    }
}

/// Generates a configuration with small files, so that rolls, retention and compaction happen
/// early.
fn config(rng: &SimRng) -> LogConfig {
    let (delete, compact) = rng.pick(&[
        (true, false),
        (true, false),
        (false, true),
        (false, true),
        (true, true),
        (false, false),
    ]);
    LogConfig {
        segment_bytes: rng.pick(&[900, 2_000, 9_000]),
        segment_ms: rng.pick(&[60_000, 3_600_000, i64::MAX]),
        segment_jitter_ms: rng.pick(&[0, 30_000]),
        segment_index_bytes: rng.pick(&[60, 240, 2_400]),
        index_interval_bytes: rng.pick(&[0, 200, 4_096]),
        retention_bytes: rng.pick(&[-1, -1, 5_000]),
        retention_ms: rng.pick(&[-1, 600_000, 7_200_000]),
        flush_messages: rng.pick(&[i64::MAX, i64::MAX, 1, 7]),
        flush_ms: rng.pick(&[i64::MAX, 30_000]),
        file_delete_delay_ms: rng.pick(&[0, 60_000]),
        delete_retention_ms: rng.pick(&[0, 1_000, 100_000]),
        min_compaction_lag_ms: rng.pick(&[0, 0, 30_000]),
        min_cleanable_dirty_ratio: rng.pick(&[0.0, 0.3]),
        cleanup_policy: CleanupPolicy { delete, compact },
        compression: compression(rng),
        preallocate: rng.one_in(8),
        timestamp_type: rng.pick(&[
            TimestampType::CreateTime,
            TimestampType::CreateTime,
            TimestampType::LogAppendTime,
        ]),
        timestamp_after_max_ms: i64::MAX,
        producer_id_expiration_ms: rng.pick(&[i64::MAX, i64::MAX, 1_800_000]),
        ..LogConfig::default()
    }
}

fn compression(rng: &SimRng) -> BrokerCompression {
    match rng.below(12) {
        0 => BrokerCompression::Uncompressed,
        1 => BrokerCompression::Gzip(1),
        2 => BrokerCompression::Snappy,
        3 => BrokerCompression::Lz4(1),
        4 => BrokerCompression::Zstd(1),
        _ => BrokerCompression::Producer,
    }
}
