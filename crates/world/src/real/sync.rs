//! Syncs files and directories as thoroughly as their file system allows.
use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::Once;

use rustix::io::Errno;

use crate::platform::uses_portable_io;

/// The errors with which a file system rejects a kind of sync. The last two differ on macOS.
const UNSUPPORTED: [Errno; 4] = [Errno::INVAL, Errno::NOTTY, Errno::NOTSUP, Errno::OPNOTSUPP];

/// Makes a file's bytes and all metadata durable.
pub fn sync_file(file: &File) -> io::Result<()> {
    or_plain_sync(file, file.sync_all(), uses_portable_io())
}

/// Makes a file's bytes and size durable.
pub(super) fn sync_file_data(file: &File) -> io::Result<()> {
    or_plain_sync(file, file.sync_data(), uses_portable_io())
}

/// Makes a directory's entries durable. Succeeds if the file system cannot sync directories, because
/// nothing more can be done there. PostgreSQL does the same.
pub fn sync_directory(path: &Path) -> io::Result<()> {
    ignore_unsupported(path, sync_file(&File::open(path)?))
}

/// Falls back to `fsync`. On macOS, the standard library only uses `F_FULLFSYNC`, which SMB and some
/// external and FUSE volumes reject. Any other error is final, because a second sync could succeed
/// without having written the data.
fn or_plain_sync(file: &File, synced: io::Result<()>, is_portable: bool) -> io::Result<()> {
    match synced {
        Err(error) if is_portable && is_one_of(&error, &UNSUPPORTED) => {
            Ok(rustix::io::retry_on_intr(|| rustix::fs::fsync(file))?)
        }
        synced => synced,
    }
}

fn ignore_unsupported(directory: &Path, synced: io::Result<()>) -> io::Result<()> {
    static WARNING: Once = Once::new();
    match synced {
        // Some systems only sync descriptors that are open for writing, which a directory never is.
        Err(error) if is_one_of(&error, &UNSUPPORTED) || is_one_of(&error, &[Errno::BADF]) => {
            WARNING.call_once(|| {
                tracing::warn!(
                    path = %directory.display(), %error,
                    "the file system cannot sync directories: a power failure may lose new files"
                );
            });
            Ok(())
        }
        synced => synced,
    }
}

fn is_one_of(error: &io::Error, codes: &[Errno]) -> bool {
    Errno::from_io_error(error).is_some_and(|code| codes.contains(&code))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_unsupported_full_sync_is_repeated_as_a_plain_sync() {
        let file = tempfile::tempfile().unwrap();
        or_plain_sync(&file, Err(Errno::NOTSUP.into()), true).unwrap();
        or_plain_sync(&file, Err(Errno::IO.into()), true).unwrap_err();
        or_plain_sync(&file, Err(Errno::NOTSUP.into()), false).unwrap_err();
    }

    #[test]
    fn failed_directory_sync_is_an_error_unless_it_is_unsupported() {
        for (code, is_ok) in [(Errno::BADF, true), (Errno::IO, false), (Errno::NOSPC, false)] {
            assert_eq!(ignore_unsupported(Path::new("/"), Err(code.into())).is_ok(), is_ok);
        }
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn directory_on_a_file_system_without_syncs_is_accepted() {
        let path = Path::new("/proc");
        File::open(path).unwrap().sync_all().unwrap_err();
        sync_directory(path).unwrap();
    }
}
