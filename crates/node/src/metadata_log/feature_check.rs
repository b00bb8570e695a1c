//! Checks that this version supports a metadata log's feature levels before anything is written to
//! the log.

use std::fmt;

use ottla_metadata::MetadataVersion;
use ottla_metadata::image::VersionRange;
use ottla_metadata::version::{METADATA_VERSION, SUPPORTED_FEATURES};
use ottla_wire::messages::MetadataRecord;

/// A feature level that this version does not support.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnsupportedLevel {
    pub feature: String,
    pub level: i16,
    /// The supported levels; `None` for an unknown feature.
    pub supported: Option<VersionRange>,
}

impl fmt::Display for UnsupportedLevel {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { feature, level, supported } = self;
        match supported {
            Some(VersionRange { min, max }) => {
                write!(
                    formatter,
                    "{feature} is {level}, and this version supports {min} to {max}"
                )?;
                let name = MetadataVersion(*max).name().filter(|_| feature == METADATA_VERSION);
                name.map_or(Ok(()), |name| write!(formatter, " ({name})"))
            }
            None => write!(formatter, "{feature} is {level}, and this version does not know it"),
        }
    }
}

impl std::error::Error for UnsupportedLevel {}

impl UnsupportedLevel {
    /// Returns the `kafka-features.sh` arguments that make the log usable.
    pub fn downgrade(&self) -> String {
        let level = self.supported.map_or(0, |range| range.max);
        format!("downgrade --feature {}={level}", self.feature)
    }
}

/// Returns the first unsupported level. Level 0 means that a feature is disabled.
pub fn first_unsupported<'a>(
    levels: impl IntoIterator<Item = (&'a str, i16)>,
) -> Option<UnsupportedLevel> {
    levels.into_iter().filter(|(_, level)| *level != 0).find_map(|(feature, level)| {
        let known = SUPPORTED_FEATURES.iter().find(|(name, _)| *name == feature);
        let supported = known.map(|(_, range)| *range);
        let is_supported = supported.is_some_and(|range| (range.min..=range.max).contains(&level));
        (!is_supported).then(|| UnsupportedLevel { feature: feature.to_owned(), level, supported })
    })
}

/// Extracts the feature levels from records.
pub fn levels_of<'a>(
    records: impl IntoIterator<Item = &'a MetadataRecord>,
) -> impl Iterator<Item = (&'a str, i16)> {
    records.into_iter().filter_map(|record| match record {
        MetadataRecord::FeatureLevel(feature) => Some((&*feature.name, feature.feature_level)),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn newer_levels_and_unknown_features_are_reported_with_the_downgrade() {
        let latest = MetadataVersion::LATEST;
        let supported = [(METADATA_VERSION, latest.0), ("group.version", 1), ("future.version", 0)];
        assert_eq!(first_unsupported(supported), None);
        let newer = first_unsupported([(METADATA_VERSION, latest.0 + 1)]).expect("unsupported");
        let name = latest.name().expect("a known level");
        let max = latest.0;
        assert_eq!(
            newer.to_string(),
            format!(
                "metadata.version is {}, and this version supports 7 to {max} ({name})",
                max + 1
            )
        );
        assert_eq!(newer.downgrade(), format!("downgrade --feature metadata.version={max}"));
        let unknown = first_unsupported([("future.version", 2)]).expect("unsupported");
        assert!(unknown.to_string().contains("does not know it"));
        assert_eq!(unknown.downgrade(), "downgrade --feature future.version=0");
    }
}
