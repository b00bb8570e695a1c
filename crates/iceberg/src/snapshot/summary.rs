//! The statistics in a snapshot summary. Query engines use them for planning, and they show users
//! what changed.

use crate::manifest::{DATA, DataFile, EQUALITY_DELETES, Manifest, POSITION_DELETES};
use crate::metadata::Properties;

const FILES_SIZE: &str = "total-files-size";
const POSITION_DELETE_COUNT: &str = "total-position-deletes";
const EQUALITY_DELETE_COUNT: &str = "total-equality-deletes";

/// The totals that cannot be derived from the manifest list.
#[derive(Clone, Copy, Debug, Default)]
pub struct Totals {
    bytes: i64,
    position_deletes: i64,
    equality_deletes: i64,
}

impl Totals {
    pub fn from_summary(summary: &Properties) -> Option<Self> {
        let number = |name: &str| summary.get(name)?.parse::<i64>().ok();
        Some(Self {
            bytes: number(FILES_SIZE)?,
            position_deletes: number(POSITION_DELETE_COUNT)?,
            equality_deletes: number(EQUALITY_DELETE_COUNT)?,
        })
    }

    pub fn to_summary(self) -> [(String, String); 3] {
        [
            (FILES_SIZE, self.bytes),
            (POSITION_DELETE_COUNT, self.position_deletes),
            (EQUALITY_DELETE_COUNT, self.equality_deletes),
        ]
        .map(|(name, total)| (name.to_owned(), total.to_string()))
    }

    pub fn add(&mut self, file: &DataFile) {
        *self = self.plus(Self::from_file(file, 1));
    }

    pub fn subtract(&mut self, file: &DataFile) {
        *self = self.plus(Self::from_file(file, -1));
    }

    pub fn plus(self, other: Self) -> Self {
        Self {
            bytes: self.bytes.saturating_add(other.bytes),
            position_deletes: self.position_deletes.saturating_add(other.position_deletes),
            equality_deletes: self.equality_deletes.saturating_add(other.equality_deletes),
        }
    }

    fn from_file(file: &DataFile, sign: i64) -> Self {
        let rows =
            |content| if file.content == content { file.rows.saturating_mul(sign) } else { 0 };
        Self {
            bytes: file.bytes.saturating_mul(sign),
            position_deletes: rows(POSITION_DELETES),
            equality_deletes: rows(EQUALITY_DELETES),
        }
    }
}

/// Returns the statistics that can be derived from a snapshot's manifest list.
pub fn counts(manifests: &[Manifest], snapshot_id: i64) -> Properties {
    let sum = |content: i64, is_change: bool, count: fn(&Manifest) -> i64| {
        let is_included = |manifest: &&Manifest| {
            manifest.content == content && (!is_change || manifest.snapshot_id == snapshot_id)
        };
        manifests.iter().filter(is_included).map(count).fold(0, i64::saturating_add)
    };
    let counts = [
        ("added-data-files", sum(DATA, true, |manifest| manifest.files[0])),
        ("added-records", sum(DATA, true, |manifest| manifest.rows[0])),
        ("deleted-data-files", sum(DATA, true, |manifest| manifest.files[2])),
        ("deleted-records", sum(DATA, true, |manifest| manifest.rows[2])),
        ("added-delete-files", sum(POSITION_DELETES, true, |manifest| manifest.files[0])),
        ("removed-delete-files", sum(POSITION_DELETES, true, |manifest| manifest.files[2])),
        ("added-position-deletes", sum(POSITION_DELETES, true, |manifest| manifest.rows[0])),
        ("removed-position-deletes", sum(POSITION_DELETES, true, |manifest| manifest.rows[2])),
        ("total-data-files", sum(DATA, false, Manifest::live_files)),
        ("total-records", sum(DATA, false, Manifest::live_rows)),
        ("total-delete-files", sum(POSITION_DELETES, false, Manifest::live_files)),
    ];
    let shown = counts.into_iter().filter(|(name, count)| *count > 0 || name.starts_with("total"));
    shown.map(|(name, count)| (name.to_owned(), count.to_string())).collect()
}
