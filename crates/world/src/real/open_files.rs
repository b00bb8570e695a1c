//! The operating system's open file limit for this process.
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// macOS's `OPEN_MAX`, the soft limit that its `setrlimit` man page recommends and that the JVM
/// sets.
const OPEN_MAX: u64 = 10_240;

/// Raises the soft limit on open files as far as the system allows, as the JVM does, and returns
/// the effective limit.
pub fn raise_open_files_limit() -> u64 {
    let limit = getrlimit(Resource::Nofile);
    raise(limit, |soft| {
        setrlimit(Resource::Nofile, Rlimit { current: Some(soft), maximum: limit.maximum }).is_ok()
    })
}

/// Tries the hard limit and then `OPEN_MAX`, and never lowers the soft limit.
///
/// On macOS, the hard limit is usually unlimited. Depending on its version, macOS either rejects an
/// unlimited soft limit or accepts it and enforces a smaller limit, so only finite values are
/// tried.
fn raise(limit: Rlimit, mut try_set: impl FnMut(u64) -> bool) -> u64 {
    let Some(current) = limit.current else { return u64::MAX };
    let fallback = limit.maximum.is_none_or(|maximum| maximum > OPEN_MAX).then_some(OPEN_MAX);
    for soft in [limit.maximum, fallback].into_iter().flatten() {
        if soft > current && try_set(soft) {
            return soft;
        }
    }
    current
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn soft_limit_rises_to_the_highest_accepted_value() {
        for (current, maximum, highest_accepted, expected) in [
            (1024, Some(524_288), 524_288, 524_288),
            (64, Some(64), 64, 64),
            (256, None, u64::MAX, OPEN_MAX),
            (256, Some(1 << 20), 24_576, OPEN_MAX),
            (20_000, None, 24_576, 20_000),
            (256, None, 256, 256),
        ] {
            let limit = Rlimit { current: Some(current), maximum };
            assert_eq!(raise(limit, |soft| soft <= highest_accepted), expected, "{limit:?}");
        }
    }

    #[test]
    fn returned_limit_is_the_effective_limit() {
        let raised = raise_open_files_limit();
        assert_eq!(getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX), raised);
    }
}
