//! A fast path for the usual batch, whose records all begin with the same schema IDs.

use ottla_metadata::config::schema_validation::{
    SubjectNameStrategy, ValidationMode, ValidationRules,
};
use ottla_registry::framing::SchemaId;
use ottla_wire::records::Batch;

/// The schema IDs that all keys and all values of a batch have. An ID is `None` if the field is not
/// validated or is null in every record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct CommonIds {
    pub key: Option<i32>,
    pub value: Option<i32>,
}

impl CommonIds {
    /// Returns the IDs of an uncompressed batch, if they alone decide whether it is valid.
    pub(crate) fn find(rules: ValidationRules, batch: &Batch) -> Option<Self> {
        let mut strategies = [rules.key, rules.value].into_iter().flatten();
        if rules.mode != ValidationMode::Id
            || strategies.any(|strategy| strategy != SubjectNameStrategy::TopicName)
        {
            return None;
        }
        let mut ids = Self::default();
        for record in batch.view().plain_records().ok()?? {
            let record = record.ok()?;
            // A header can carry the ID instead of the data.
            let is_common = record.headers().len() == 0
                && (rules.key.is_none() || has_common_id(record.key, &mut ids.key))
                && (rules.value.is_none() || has_common_id(record.value, &mut ids.value));
            if !is_common {
                return None;
            }
        }
        Some(ids)
    }
}

/// Returns true if `data` is null or begins with the common ID, which the first such data sets.
#[inline]
fn has_common_id(data: Option<&[u8]>, common: &mut Option<i32>) -> bool {
    match data.map(SchemaId::split) {
        None => true,
        Some(Some((SchemaId::Id(id), _))) => *common.get_or_insert(id) == id,
        Some(_) => false,
    }
}
