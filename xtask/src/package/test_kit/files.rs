//! The small files of a package, and reproducible archives of those files.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{Read, Write as _};
use std::path::Path;

use anyhow::{Context as _, Result};
use flate2::write::GzEncoder;
use zip::ZipWriter;
use zip::write::SimpleFileOptions;

use super::binary::Binary;
use crate::package::Package;

/// File contents by their path in the archive.
#[derive(Default)]
pub struct Files(BTreeMap<String, Vec<u8>>);

impl Files {
    pub fn add(&mut self, name: &str, content: impl Into<Vec<u8>>) {
        self.0.insert(name.to_owned(), content.into());
    }

    pub fn add_file(&mut self, path: &Path, name: &str) -> Result<()> {
        self.add(name, fs::read(path).with_context(|| path.display().to_string())?);
        Ok(())
    }

    /// Adds a directory recursively, except for hidden files and Python's bytecode cache.
    pub fn add_all(&mut self, directory: &Path, prefix: &str) -> Result<()> {
        for entry in fs::read_dir(directory).with_context(|| directory.display().to_string())? {
            let entry = entry?;
            let file_name = entry.file_name().to_string_lossy().into_owned();
            if file_name.starts_with('.') || file_name == "__pycache__" {
                continue;
            }
            let name = format!("{prefix}/{file_name}");
            if entry.file_type()?.is_dir() {
                self.add_all(&entry.path(), &name)?;
            } else {
                self.add_file(&entry.path(), &name)?;
            }
        }
        Ok(())
    }

    pub fn iter(&self) -> impl Iterator<Item = (&String, &Vec<u8>)> {
        self.0.iter()
    }

    /// Writes a zip. `binary` is an optional executable with its path in the archive.
    pub fn write_zip(&self, path: &Path, binary: Option<(&str, &Binary)>) -> Result<()> {
        let mut zip = ZipWriter::new(File::create(path)?);
        if let Some((name, binary)) = binary {
            binary.add_to(&mut zip, name)?;
        }
        for (name, content) in self.iter() {
            zip.start_file(name, SimpleFileOptions::default())?;
            zip.write_all(content)?;
        }
        zip.finish()?;
        Ok(())
    }

    /// Writes a gzipped tar. It includes the package's binary if `binary_name` is given.
    pub fn write_tgz(
        &self,
        path: &Path,
        package: &Package,
        binary_name: Option<&str>,
    ) -> Result<()> {
        let level = flate2::Compression::new(package.compression.level().into());
        let mut tar = tar::Builder::new(GzEncoder::new(File::create(path)?, level));
        let modified = package.date.parse()?;
        let mut append = |name: &str, mode: u32, size: u64, content: &mut dyn Read| {
            let mut header = tar::Header::new_ustar();
            header.set_mode(mode);
            header.set_uid(0);
            header.set_gid(0);
            header.set_size(size);
            header.set_mtime(modified);
            tar.append_data(&mut header, name, content)
        };
        for (name, content) in self.iter() {
            append(name, 0o644, content.len() as u64, &mut content.as_slice())?;
        }
        if let Some(name) = binary_name {
            let mut binary = File::open(&package.binary)?;
            append(name, 0o755, binary.metadata()?.len(), &mut binary)?;
        }
        tar.into_inner()?.finish()?;
        Ok(())
    }
}
