//! Reads the bootstrap records that `storage format` writes for a new cluster.
//!
//! Since Kafka 4.4 they are in the initial snapshot of the metadata log; earlier versions use
//! `bootstrap.checkpoint` (KIP-1170). They apply only while the log is empty, and the first active
//! controller appends them to the log.

use std::io::ErrorKind;
use std::path::Path;

use ottla_wire::messages::MetadataRecord;
use ottla_wire::records::Batches;
use ottla_world::Disk;
use ottla_world::disk::read_file;

use super::format::FIRST_SNAPSHOT;
use crate::error::StartError;
use crate::metadata_log::DIRECTORY;
use crate::metadata_log::log::decode;

pub(super) const LEGACY_FILE_NAME: &str = "bootstrap.checkpoint";

/// Far more than is needed for feature levels and a few users' credentials.
const FILE_BYTES_MAX: u64 = 16 << 20;

/// The bootstrap records in a metadata directory.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct BootstrapRecords {
    /// Feature levels by name; empty if no tool has formatted the directory. A feature without a level is not in use.
    pub levels: Vec<(String, i16)>,
    /// All other records, such as SCRAM credentials.
    pub others: Vec<MetadataRecord>,
}

impl BootstrapRecords {
    /// Reads the bootstrap records from a metadata directory.
    ///
    /// # Errors
    /// A file cannot be read.
    pub fn read(disk: &dyn Disk, directory: &Path) -> Result<Self, StartError> {
        let first = read_records(disk, &directory.join(DIRECTORY).join(FIRST_SNAPSHOT))?;
        let records = if first.is_empty() {
            read_records(disk, &directory.join(LEGACY_FILE_NAME))?
        } else {
            first
        };
        let mut bootstrap = Self::default();
        for record in records {
            match record {
                MetadataRecord::FeatureLevel(feature) => {
                    bootstrap.levels.push((feature.name, feature.feature_level));
                }
                other => bootstrap.others.push(other),
            }
        }
        Ok(bootstrap)
    }
}

/// Reads the metadata records from a file in snapshot format. A missing file yields no records.
fn read_records(disk: &dyn Disk, path: &Path) -> Result<Vec<MetadataRecord>, StartError> {
    let bytes = match read_file(disk, path, FILE_BYTES_MAX) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(StartError::directory_failed(path, &error)),
    };
    let corrupt = |detail: String| {
        StartError::directory(path, detail)
            .hint("format the directory again: `ottla storage format`")
    };
    let mut records = Vec::new();
    for batch in Batches::new(bytes.into()) {
        let batch = batch.map_err(|error| corrupt(error.to_string()))?;
        batch.check_crc().map_err(|error| corrupt(error.to_string()))?;
        if !batch.view().header().attributes.is_control() {
            let decoded = decode(&batch).map_err(|error| corrupt(error.to_string()))?;
            records.extend(decoded.into_iter().map(|(_, record)| record));
        }
    }
    Ok(records)
}
