//! Pads a fast-growing file with zeros after its last record.
//!
//! The file system allocates memory whenever a file grows. Growing in aligned 64 KiB steps is
//! cheaper than growing by unaligned 16 KB batches: 0.27 instead of 0.42 CPU-seconds per GB on
//! ext4.
//!
//! A slow log gets no padding. A fast log is truncated to its real size when it becomes idle, rolls
//! or closes. After a crash, recovery finds zeros where a batch should start and truncates them.

/// Files grow in multiples of this size.
pub const PADDING_BYTES: usize = 64 * 1024;

/// A file is considered fast if it wrote its last 64 KiB within this time, and idle if it has not
/// been written for this long.
pub const IDLE_MS: i64 = 250;

/// Zeros to copy from.
pub static ZEROS: [u8; PADDING_BYTES] = [0; PADDING_BYTES];

/// Tracks the space in a file after its last record.
#[derive(Clone, Copy, Debug, Default)]
pub struct Padding {
    /// End of the space that records may fill without the file growing.
    end: u64,
    /// Time when the records last crossed a multiple of 64 KiB.
    crossed_ms: Option<i64>,
    /// Time of the last write.
    written_ms: i64,
    /// Whether zero padding was written, as opposed to space only being reserved.
    has_zeros: bool,
}

impl Padding {
    /// Creates the state for permanently reserved space, as with Kafka's `preallocate`.
    pub fn preallocated(end: u64) -> Padding {
        Padding { end, ..Padding::default() }
    }

    /// Returns the number of zeros to write after records that will end at `end`.
    pub fn zeros_to_write(&self, end: u64, now_ms: i64) -> usize {
        let is_fast =
            self.crossed_ms.is_some_and(|crossed| (0..IDLE_MS).contains(&(now_ms - crossed)));
        if end <= self.end || !is_fast {
            return 0;
        }
        let over = (end % PADDING_BYTES as u64) as usize;
        (PADDING_BYTES - over) % PADDING_BYTES
    }

    /// Records a write from `start` to `end`, followed by `zeros` bytes of padding.
    pub fn record_write(&mut self, start: u64, end: u64, zeros: u64, now_ms: i64) {
        if start / PADDING_BYTES as u64 != end / PADDING_BYTES as u64 {
            self.crossed_ms = Some(now_ms);
        }
        self.end = self.end.max(end + zeros);
        self.has_zeros |= zeros > 0;
        self.written_ms = now_ms;
    }

    /// Returns whether the padding after `end` should be truncated, or `None` if the file is padded
    /// but still being written.
    pub fn should_trim(&self, end: u64, now_ms: i64) -> Option<bool> {
        if !self.extends_past(end) {
            return Some(false);
        }
        let is_idle = !(0..IDLE_MS).contains(&(now_ms - self.written_ms));
        is_idle.then_some(true)
    }

    /// Returns true if there is padding after the records that end at `end`.
    pub fn extends_past(&self, end: u64) -> bool {
        self.has_zeros && self.end > end
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PADDING: u64 = PADDING_BYTES as u64;

    /// Simulates writes of the given sizes and times, and returns the padding after each.
    fn write(padding: &mut Padding, writes: &[(u64, i64)]) -> Vec<usize> {
        let mut start = 0;
        let mut ahead = Vec::new();
        for (bytes, now_ms) in writes {
            let end = start + bytes;
            let zeros = padding.zeros_to_write(end, *now_ms);
            padding.record_write(start, end, zeros as u64, *now_ms);
            ahead.push(zeros);
            start = end;
        }
        ahead
    }

    #[test]
    fn fast_file_grows_in_whole_chunks() {
        let fast = write(
            &mut Padding::default(),
            &[(60_000, 0), (10_000, 10), (10_000, 20), (60_000, 30)],
        );
        // The first block has no predecessor, and the second was started before the file was known
        // to be fast.
        assert_eq!(fast, [0, 0, 2 * PADDING_BYTES - 80_000, 3 * PADDING_BYTES - 140_000]);
        let slow = write(&mut Padding::default(), &[(70_000, 0), (10_000, IDLE_MS), (60_000, 999)]);
        assert_eq!(slow, [0, 0, 0]);
        let backwards = write(&mut Padding::default(), &[(70_000, 1_000), (10_000, 0)]);
        assert_eq!(backwards, [0, 0]);
        let exact = write(&mut Padding::default(), &[(70_000, 0), (2 * PADDING - 70_000, 1)]);
        assert_eq!(exact, [0, 0]);
    }

    #[test]
    fn padding_is_trimmed_once_the_file_is_idle() {
        let mut padding = Padding::default();
        assert_eq!(
            write(&mut padding, &[(70_000, 0), (10_000, 100)]),
            [0, 2 * PADDING_BYTES - 80_000]
        );
        assert!(padding.extends_past(80_000));
        assert_eq!(padding.should_trim(80_000, 100 + IDLE_MS - 1), None);
        assert_eq!(padding.should_trim(80_000, 100 + IDLE_MS), Some(true));
        assert_eq!(padding.should_trim(2 * PADDING, 100), Some(false));
    }

    #[test]
    fn preallocated_space_stays() {
        let mut padding = Padding::preallocated(1 << 20);
        assert_eq!(write(&mut padding, &[(70_000, 0), (10_000, 1)]), [0, 0]);
        assert_eq!(
            (padding.extends_past(80_000), padding.should_trim(80_000, 9_999)),
            (false, Some(false))
        );
    }
}
