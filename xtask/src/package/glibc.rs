//! Finds the glibc version that a Linux binary requires.

use anyhow::{Context as _, Result, ensure};
use memchr::memmem;

use crate::cross::{GLIBC_BASELINE, GlibcVersion};

const PREFIX: &[u8] = b"GLIBC_";

/// The first version that reads packed relocations, which a binary requests as `GLIBC_ABI_DT_RELR`.
const PACKED_RELOCATIONS: GlibcVersion = GlibcVersion { major: 2, minor: 36 };

/// Returns the newest symbol version that the binary references.
pub fn required(binary: &[u8]) -> Result<GlibcVersion> {
    let versions = memmem::find_iter(binary, PREFIX)
        .filter_map(|index| parse(&binary[index + PREFIX.len()..]));
    versions.max().context("the binary does not reference a glibc version")
}

/// Fails if a binary that requires `version` would not start on every supported distribution.
pub fn check_baseline(version: GlibcVersion) -> Result<()> {
    ensure!(
        version <= GLIBC_BASELINE,
        "the binary requires glibc {version}, but packages must run on {GLIBC_BASELINE}\n\
         hint: `objdump -T` lists the symbols that require GLIBC_{version}"
    );
    Ok(())
}

fn parse(suffix: &[u8]) -> Option<GlibcVersion> {
    if suffix.starts_with(b"ABI_DT_RELR") {
        return Some(PACKED_RELOCATIONS);
    }
    let end = suffix.iter().position(|byte| !byte.is_ascii_digit() && *byte != b'.')?;
    let mut numbers = std::str::from_utf8(&suffix[..end]).ok()?.split('.').map(str::parse);
    Some(GlibcVersion { major: numbers.next()?.ok()?, minor: numbers.next()?.ok()? })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_binaries_for_the_baseline_pass() {
        let old = required(b"GLIBC_2.3.4\0GLIBC_2.28\0GLIBC_2.9\0GLIBC_PRIVATE\0").unwrap();
        assert_eq!(old.to_string(), "2.28");
        assert!(check_baseline(old).is_ok());
        assert!(check_baseline(required(b"GLIBC_2.29\0").unwrap()).is_err());
        assert_eq!(required(b"GLIBC_2.17\0GLIBC_ABI_DT_RELR\0").unwrap(), PACKED_RELOCATIONS);
        assert!(required(b"musl").is_err());
    }
}
