//! The zip for Windows: `ottla.exe`, the launchers from `bin/windows`, sample settings and the
//! manual.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use anyhow::Result;
use zip::ZipWriter;
use zip::write::SimpleFileOptions;

use super::{DOCUMENTS, Package};

/// Writes the zip and returns its path.
pub fn build(package: &Package) -> Result<PathBuf> {
    let path = package.directory.join(package.archive_name());
    let top = package.directory_name();
    let mut zip = ZipWriter::new(File::create(&path)?);
    add(&mut zip, &package.binary, &format!("{top}/bin/ottla.exe"))?;
    for name in ["bin/windows", "changelogs", "config", "docs"].into_iter().chain(DOCUMENTS) {
        add(&mut zip, &package.root.join(name), &format!("{top}/{name}"))?;
    }
    zip.finish()?;
    Ok(path)
}

/// Adds a file, or all files under a directory, sorted by name.
fn add(zip: &mut ZipWriter<File>, path: &Path, name: &str) -> Result<()> {
    if path.is_dir() {
        let mut entries = fs::read_dir(path)?.collect::<io::Result<Vec<_>>>()?;
        entries.sort_by_key(fs::DirEntry::file_name);
        for entry in entries {
            add(zip, &entry.path(), &format!("{name}/{}", entry.file_name().display()))?;
        }
    } else {
        zip.start_file(name, SimpleFileOptions::default())?;
        io::copy(&mut File::open(path)?, zip)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cross::Target;

    #[test]
    fn the_zip_has_the_binary_where_the_launchers_look_for_it() {
        let directory = tempfile::tempdir().unwrap();
        let package = Package::example(directory.path(), Target::WINDOWS);
        fs::write(&package.binary, "MZ").unwrap();
        let path = build(&package).unwrap();
        assert!(path.ends_with("ottla-1.2.3-windows-x86_64.zip"));
        let mut zip = zip::ZipArchive::new(File::open(path).unwrap()).unwrap();
        assert!(zip.by_name("ottla-1.2.3/bin/ottla.exe").is_ok());
        assert!(zip.by_name("ottla-1.2.3/bin/windows/kafka-topics.bat").is_ok());
    }
}
