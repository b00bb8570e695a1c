//! Chooses between Linux-specific system calls and their portable replacements.
//!
//! The replacements are compiled on every platform. `OTTLA_PORTABLE_IO=1` selects them on Linux
//! too, so that the code that runs on macOS can be tested there.
use std::ffi::OsStr;
use std::sync::LazyLock;

/// Environment variable that selects the portable implementations, unless it is empty or `0`.
const PORTABLE_IO: &str = "OTTLA_PORTABLE_IO";

/// Returns true if this process avoids Linux-specific system calls. The environment is read once.
pub fn uses_portable_io() -> bool {
    static IS_PORTABLE: LazyLock<bool> = LazyLock::new(|| {
        !cfg!(target_os = "linux") || is_enabled(std::env::var_os(PORTABLE_IO).as_deref())
    });
    *IS_PORTABLE
}

fn is_enabled(value: Option<&OsStr>) -> bool {
    value.is_some_and(|value| !value.is_empty() && value != "0")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variable_is_enabled_unless_absent_empty_or_zero() {
        for (value, expected) in [
            (None, false),
            (Some(""), false),
            (Some("0"), false),
            (Some("1"), true),
            (Some("true"), true),
        ] {
            assert_eq!(is_enabled(value.map(OsStr::new)), expected, "{value:?}");
        }
    }
}
