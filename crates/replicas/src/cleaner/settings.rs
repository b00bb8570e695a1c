//! Log cleaner settings (`log.cleaner.*`).

use std::time::Duration;

use ottla_log::CleanerMemory;
use ottla_metadata::config::{BrokerValues, broker};

/// Maximum offset map size per thread. This matches Kafka, which is limited by the size of a Java
/// array.
const DEDUPE_BYTES_MAX: usize = i32::MAX as usize;

/// A snapshot of the cleaner's settings.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct CleanerSettings {
    /// `log.cleaner.enable`.
    pub is_enabled: bool,
    /// `log.cleaner.threads`.
    pub threads: usize,
    /// `log.cleaner.dedupe.buffer.size`, shared by all threads.
    pub dedupe_bytes: u64,
    /// `log.cleaner.io.buffer.load.factor`.
    pub load_factor: f64,
    /// `log.cleaner.io.buffer.size`, shared by all threads and split evenly between reading and
    /// writing.
    pub io_bytes: u64,
    /// `log.cleaner.io.max.bytes.per.second`, shared by all threads.
    pub bytes_per_second_max: f64,
    /// `log.cleaner.backoff.ms`.
    pub backoff: Duration,
}

impl Default for CleanerSettings {
    fn default() -> Self {
        Self {
            is_enabled: true,
            threads: 1,
            dedupe_bytes: 128 << 20,
            load_factor: 0.9,
            io_bytes: 512 << 10,
            bytes_per_second_max: f64::MAX,
            backoff: Duration::from_secs(15),
        }
    }
}

impl CleanerSettings {
    /// Reads the cleaner's settings from the broker configuration.
    pub(super) fn from_config(values: &BrokerValues) -> Self {
        let fraction = |setting| values.text(setting).and_then(|value| value.parse::<f64>().ok());
        let own = Self::default();
        Self {
            is_enabled: values.flag(broker::LOG_CLEANER_ENABLE),
            threads: values.size(broker::LOG_CLEANER_THREADS),
            dedupe_bytes: values.size(broker::LOG_CLEANER_DEDUPE_BUFFER_SIZE) as u64,
            load_factor: fraction(broker::LOG_CLEANER_IO_BUFFER_LOAD_FACTOR)
                .unwrap_or(own.load_factor),
            io_bytes: values.size(broker::LOG_CLEANER_IO_BUFFER_SIZE) as u64,
            bytes_per_second_max: fraction(broker::LOG_CLEANER_IO_MAX_BYTES_PER_SECOND)
                .unwrap_or(own.bytes_per_second_max),
            backoff: values.duration(broker::LOG_CLEANER_BACKOFF_MS).unwrap_or(own.backoff),
        }
    }

    /// Returns one thread's share of the memory.
    pub(super) fn memory(&self) -> CleanerMemory {
        let threads = self.threads.max(1) as u64;
        let share = |bytes: u64| usize::try_from(bytes / threads).unwrap_or(usize::MAX);
        CleanerMemory {
            dedupe_bytes: share(self.dedupe_bytes).min(DEDUPE_BYTES_MAX),
            load_factor: self.load_factor,
            io_bytes: share(self.io_bytes) / 2,
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_ids::NodeId;
    use ottla_metadata::MetadataImage;

    use super::*;

    #[test]
    fn defaults_match_the_setting_definitions() {
        let values = BrokerValues::new(Default::default(), NodeId(1), &MetadataImage::empty());
        assert_eq!(CleanerSettings::from_config(&values), CleanerSettings::default());
    }

    #[test]
    fn memory_is_shared_by_the_threads() {
        let settings = CleanerSettings { threads: 4, ..CleanerSettings::default() };
        let memory = settings.memory();
        assert_eq!((memory.dedupe_bytes, memory.io_bytes), (32 << 20, 64 << 10));
        let huge = CleanerSettings { dedupe_bytes: u64::MAX, ..CleanerSettings::default() };
        assert_eq!(huge.memory().dedupe_bytes, DEDUPE_BYTES_MAX);
    }
}
