//! Output settings, and the inconsistencies found during a run.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};

use super::decode::Decoder;

/// Output settings.
#[derive(Clone, Copy, Debug)]
pub(super) struct Settings {
    /// Whether to list records even if their contents are not printed.
    pub lists_records: bool,
    /// Whether to print keys and values.
    pub prints_contents: bool,
    /// Whether to omit each record's offset, sizes and other metadata.
    pub skips_record_metadata: bool,
    /// A key and value decoder.
    pub decoder: Decoder,
    /// The maximum number of bytes to read from each segment.
    pub bytes_max: u32,
    /// The largest batch an index may point at.
    pub message_bytes_max: u32,
    /// Whether to verify indexes against their segment without printing them.
    pub verify_only: bool,
    /// Whether to run only the check that a broker uses to decide if an index needs rebuilding.
    pub sanity_check_only: bool,
}

impl Settings {
    /// Returns true if the records inside batches are read.
    pub(super) fn is_deep(&self) -> bool {
        self.lists_records || self.prints_contents
    }
}

/// Pairs of numbers that should agree, by file.
type Pairs = BTreeMap<String, Vec<(i64, i64)>>;

/// Inconsistencies in the files, printed to standard error at the end.
#[derive(Debug, Default)]
pub(super) struct Findings {
    /// The offset in an index entry, and the offset found at that position in the log.
    pub index_mismatches: BTreeMap<String, BTreeMap<i64, i64>>,
    /// The timestamp in an index entry, and the timestamp found in the log.
    pub time_mismatches: Pairs,
    /// An out-of-order index timestamp, and the equal or larger timestamp before it.
    pub times_out_of_order: Pairs,
    /// The offset in a time index entry, and the offset found in the log instead.
    pub offsets_not_found: Pairs,
    /// Pairs of adjacent records whose offsets are not consecutive.
    pub gaps: BTreeMap<String, BTreeMap<i64, i64>>,
}

impl Findings {
    /// Prints all findings.
    pub(super) fn print(&self, out: &mut dyn Write) -> io::Result<()> {
        for (file, mismatches) in &self.index_mismatches {
            writeln!(out, "Mismatches in :{file}")?;
            for (index, log) in mismatches.iter().rev() {
                writeln!(out, "  Index offset: {index}, log offset: {log}")?;
            }
        }
        for (file, mismatches) in &self.time_mismatches {
            writeln!(out, "Found timestamp mismatch in :{file}")?;
            for (index, log) in mismatches {
                writeln!(out, "  Index timestamp: {index}, log timestamp: {log}")?;
            }
        }
        for (file, times) in &self.times_out_of_order {
            writeln!(out, "Found out of order timestamp in :{file}")?;
            for (index, previous) in times {
                writeln!(
                    out,
                    "  Index timestamp: {index}, Previously indexed timestamp: {previous}"
                )?;
            }
        }
        for (file, offsets) in &self.offsets_not_found {
            writeln!(out, "The following indexed offsets are not found in :{file}")?;
            for (index, log) in offsets {
                writeln!(out, "Indexed offset: {index}, found log offset: {log}")?;
            }
        }
        for (file, gaps) in &self.gaps {
            writeln!(out, "Non-consecutive offsets in {file}")?;
            for (offset, next) in gaps {
                writeln!(out, "  {offset} is followed by {next}")?;
            }
        }
        Ok(())
    }
}

/// Returns the last component of a path.
pub(super) fn file_name(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

/// Returns the absolute path without resolving symbolic links.
pub(super) fn absolute(path: &Path) -> String {
    std::path::absolute(path).unwrap_or_else(|_| path.to_owned()).display().to_string()
}

/// Parses the base offset from a file name.
pub(super) fn base_offset(path: &Path) -> Result<i64> {
    let name = file_name(path);
    let digits = name.split('.').next().unwrap_or_default();
    digits.parse().with_context(|| format!("{name} does not begin with an offset"))
}

/// Returns the path to a sibling file for the same segment, with a different suffix.
pub(super) fn sibling_path(path: &Path, suffix: &str) -> PathBuf {
    let name = file_name(path);
    let digits = name.split('.').next().unwrap_or_default();
    path.with_file_name(format!("{digits}.{suffix}"))
}

/// Formats an optional number like Java's `OptionalLong`.
pub(super) fn optional_long(number: Option<i64>) -> String {
    number
        .map_or_else(|| "OptionalLong.empty".to_owned(), |number| format!("OptionalLong[{number}]"))
}
