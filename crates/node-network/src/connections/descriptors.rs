//! Raises the file descriptor limit and reserves some descriptors for the logs.
//!
//! The operating system assigns the lowest free descriptor, so the number of an accepted socket
//! indicates how many are in use. The highest numbers are reserved so that logs stay writable no
//! matter how many clients connect.

use ottla_world::real::raise_open_files_limit;

/// An eighth of the descriptors is reserved, within these bounds.
const RESERVED_DIVISOR: u64 = 8;
const RESERVED_MIN: u64 = 16;
const RESERVED_MAX: u64 = 1024;

/// Returns how many files the logs may keep open: `ottla.log.open.files.max`, or half of the
/// process limit.
pub fn for_logs(configured: i64) -> usize {
    let max = match u64::try_from(configured) {
        Ok(max) => max,
        Err(_) => raise_open_files_limit() / 2,
    };
    usize::try_from(max).unwrap_or(usize::MAX)
}

/// Raises this process's limit to the maximum allowed, as the JVM does, and returns the first
/// descriptor that is reserved for logs.
pub fn raise_limit() -> u64 {
    ceiling(raise_open_files_limit())
}

fn ceiling(limit: u64) -> u64 {
    limit.saturating_sub((limit / RESERVED_DIVISOR).clamp(RESERVED_MIN, RESERVED_MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn logs_get_half_unless_configured() {
        assert_eq!(for_logs(100), 100);
        let half = for_logs(-1);
        assert!(half >= 100 && half as u64 <= raise_open_files_limit() / 2, "{half}");
    }

    #[test]
    fn an_eighth_is_reserved_within_bounds() {
        for (limit, first) in [(8, 0), (64, 48), (1024, 896), (1 << 20, (1 << 20) - 1024)] {
            assert_eq!(ceiling(limit), first);
        }
    }
}
