//! A platform's binary, compressed once so that the wheel and the jar can share the result.

use std::fs::File;
use std::io;

use anyhow::Result;
use zip::write::SimpleFileOptions;
use zip::{ZipArchive, ZipWriter};

use crate::package::Package;

pub struct Binary {
    /// A temporary zip whose only entry is the binary.
    archive: File,
    /// The checksum of the uncompressed binary, in hexadecimal.
    pub sha256: String,
    pub size_bytes: u64,
}

impl Binary {
    pub fn compress(package: &Package) -> Result<Binary> {
        let options = SimpleFileOptions::default()
            .compression_level(Some(package.compression.level().into()))
            .unix_permissions(0o755);
        let mut zip = ZipWriter::new(tempfile::tempfile()?);
        zip.start_file("ottla", options)?;
        let size_bytes = io::copy(&mut File::open(&package.binary)?, &mut zip)?;
        Ok(Binary { archive: zip.finish()?, sha256: super::sha256(&package.binary)?, size_bytes })
    }

    /// Adds the binary to another zip without compressing it again.
    pub fn add_to(&self, zip: &mut ZipWriter<File>, name: &str) -> Result<()> {
        let mut archive = ZipArchive::new(&self.archive)?;
        Ok(zip.raw_copy_file_rename(archive.by_index_raw(0)?, name)?)
    }
}
