//! The files of profiles. They can hold passwords, so only their owner may have access.

use std::fs;
use std::io::{self, ErrorKind, Write as _};
use std::path::{Path, PathBuf};

use tempfile::NamedTempFile;

use crate::connect::Properties;
use crate::files;
use crate::options::EarlyExit;

const EXTENSION: &str = ".properties";

/// Returns the names of all profiles, sorted.
///
/// # Errors
/// Fails if their directory cannot be read.
pub fn names() -> Result<Vec<String>, EarlyExit> {
    let directory = directory()?;
    let entries = match fs::read_dir(&directory) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.map_err(|error| failure("read", &directory, &error))?,
    };
    let mut names = Vec::new();
    for entry in entries {
        let file_name = entry.map_err(|error| failure("read", &directory, &error))?.file_name();
        let name = file_name.to_str().and_then(|name| name.strip_suffix(EXTENSION));
        names.extend(name.filter(|name| is_valid_name(name)).map(str::to_owned));
    }
    names.sort_unstable();
    Ok(names)
}

/// Returns the path of a profile, which need not exist.
///
/// # Errors
/// Fails if the name is invalid.
pub fn path(name: &str) -> Result<PathBuf, EarlyExit> {
    if !is_valid_name(name) {
        return Err(EarlyExit::error(format!(
            "error: {name:?} is not a valid name for a profile\n  hint: start with a letter or \
             digit, and continue with letters, digits, dots, dashes and underscores"
        )));
    }
    Ok(directory()?.join(format!("{name}{EXTENSION}")))
}

/// Returns the path of an existing profile to which only its owner has access.
pub(super) fn readable_path(name: &str) -> Result<PathBuf, EarlyExit> {
    let path = path(name)?;
    let metadata = fs::metadata(&path).map_err(|error| access_failure(name, &path, &error))?;
    if !is_private(&metadata) {
        let path = path.display();
        return Err(EarlyExit::error(format!(
            "error: other users have access to the profile {name}\n  hint: run `chmod 600 {path}`"
        )));
    }
    Ok(path)
}

/// Creates or replaces a profile atomically.
///
/// # Errors
/// Fails if the file cannot be written.
pub fn write(name: &str, settings: &Properties) -> Result<(), EarlyExit> {
    let path = path(name)?;
    let directory = directory()?;
    let write = || -> io::Result<()> {
        fs::create_dir_all(&directory)?;
        // Only its owner has access to a temporary file.
        let mut file = NamedTempFile::new_in(&directory)?;
        file.write_all(files::properties_text(settings).as_bytes())?;
        file.as_file().sync_all()?;
        file.persist(&path)?;
        Ok(())
    };
    write().map_err(|error| failure("write", &path, &error))
}

/// Deletes a profile.
///
/// # Errors
/// Fails if the profile does not exist or cannot be deleted.
pub fn delete(name: &str) -> Result<(), EarlyExit> {
    let path = path(name)?;
    fs::remove_file(&path).map_err(|error| access_failure(name, &path, &error))
}

fn directory() -> Result<PathBuf, EarlyExit> {
    let variable =
        |name| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let configuration = variable("XDG_CONFIG_HOME")
        .or_else(|| variable("APPDATA").filter(|_| cfg!(windows)))
        .or_else(|| Some(std::env::home_dir()?.join(".config")));
    let configuration = configuration.ok_or_else(|| {
        EarlyExit::error("error: cannot find the profiles\n  hint: set HOME or XDG_CONFIG_HOME")
    })?;
    Ok(configuration.join("ottla").join("profiles"))
}

fn is_valid_name(name: &str) -> bool {
    name.starts_with(|first: char| first.is_alphanumeric())
        && name.chars().all(|character| character.is_alphanumeric() || "._-".contains(character))
}

#[cfg(unix)]
fn is_private(metadata: &fs::Metadata) -> bool {
    const GROUP_AND_OTHERS: u32 = 0o077;
    std::os::unix::fs::MetadataExt::mode(metadata) & GROUP_AND_OTHERS == 0
}

/// On Windows, the file inherits the access rights of the user's application data.
#[cfg(not(unix))]
fn is_private(_: &fs::Metadata) -> bool {
    true
}

fn access_failure(name: &str, path: &Path, error: &io::Error) -> EarlyExit {
    if error.kind() != ErrorKind::NotFound {
        return failure("access", path, error);
    }
    EarlyExit::error(format!(
        "error: the profile {name} does not exist\n  hint: `ottla profile list` shows the profiles, \
         and `ottla profile create` adds one"
    ))
}

fn failure(action: &str, path: &Path, error: &io::Error) -> EarlyExit {
    EarlyExit::error(format!("error: cannot {action} {}: {error}", path.display()))
}
