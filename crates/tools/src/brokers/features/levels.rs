//! The default feature levels for each release, and the dependencies between features.

use ottla_metadata::MetadataVersion;
use ottla_metadata::version::{
    ELR_VERSION, GROUP_VERSION, KRAFT_VERSION, METADATA_VERSION, SHARE_VERSION, STREAMS_VERSION,
    TRANSACTION_VERSION,
};
use ottla_tool_options::options::EarlyExit;
use ottla_tool_options::output;

/// The features other than `metadata.version`, in Kafka's order. For each level, starting at 1, the
/// list gives the first `metadata.version` that enables it by default.
const FEATURES: [(&str, &[i16]); 6] = [
    (KRAFT_VERSION, &[21]),
    (TRANSACTION_VERSION, &[24, 24]),
    (GROUP_VERSION, &[22]),
    (ELR_VERSION, &[26]),
    (SHARE_VERSION, &[28, 31]),
    (STREAMS_VERSION, &[29]),
];

/// The level that introduced the records needed for eligible leader replicas.
const ELR_MIN_METADATA_VERSION: MetadataVersion = MetadataVersion(23);

/// A newer Kafka version that `version-mapping` lists even though it is unstable.
const UNSTABLE: &str = "4.5-IV0";

/// Returns a feature's default level in a release.
fn default_level(since: &[i16], version: MetadataVersion) -> i16 {
    since.iter().filter(|since| version.0 >= **since).count() as i16
}

/// Parses a release name such as `4.0`, `4.0.1` or `4.0-IV3`.
fn parse_release(name: &str, with_unstable: bool) -> Result<MetadataVersion, EarlyExit> {
    let short: Vec<&str> = name.splitn(3, '.').take(2).collect();
    let short = short.join(".");
    let levels = || (MetadataVersion::MIN.0..=MetadataVersion::LATEST.0).map(MetadataVersion);
    let is_in_release = |level: &MetadataVersion| {
        level.name().is_some_and(|name| {
            name.strip_suffix(|last: char| last.is_ascii_digit())
                .and_then(|name| name.strip_suffix("-IV"))
                == Some(&short)
        })
    };
    let found = MetadataVersion::from_name(&short).or_else(|| levels().rfind(is_in_release));
    found.ok_or_else(|| {
        let mut names: Vec<&str> = levels().filter_map(MetadataVersion::name).collect();
        if with_unstable {
            names.push(UNSTABLE);
        }
        EarlyExit::error(format!(
            "Unknown metadata.version '{name}'. Supported metadata.version are: {}",
            names.join(", ")
        ))
    })
}

/// Returns the default level of every feature in a release, starting with `metadata.version`.
pub fn release_levels(name: &str) -> Result<Vec<(&'static str, i16)>, EarlyExit> {
    let version = parse_release(name, true)?;
    let mut levels = vec![(METADATA_VERSION, version.0)];
    levels
        .extend(FEATURES.iter().map(|(feature, since)| (*feature, default_level(since, version))));
    Ok(levels)
}

/// Runs `version-mapping`.
pub fn print_mapping(name: Option<&str>) -> Result<(), EarlyExit> {
    let version = match name {
        None => MetadataVersion::LATEST,
        Some(name) => parse_release(name, true)?,
    };
    let formatted = name.or(version.name()).unwrap_or_default();
    output::line(format_args!("{METADATA_VERSION}={} ({formatted})", version.0))?;
    for (feature, since) in FEATURES {
        output::line(format_args!("{feature}={}", default_level(since, version)))?;
    }
    Ok(())
}

/// Runs `feature-dependencies`.
pub fn print_dependencies(requested: &[String]) -> Result<(), EarlyExit> {
    for setting in requested {
        let Some((feature, level)) = setting.split_once('=') else {
            return Err(EarlyExit::error(format!(
                "Invalid feature format: {setting}. Expected format: 'feature=version' (e.g. \
                 'group.version=1')"
            )));
        };
        let level: i16 = level.trim().parse().map_err(|_| {
            EarlyExit::error(format!(
                "Invalid feature level: {level}. Feature level must be a valid number."
            ))
        })?;
        if feature == METADATA_VERSION {
            let Some(name) = MetadataVersion(level).name() else {
                return Err(EarlyExit::error(format!("Unknown metadata.version {level}")));
            };
            output::line(format_args!("{feature}={level} ({name}) has no dependencies."))?;
            continue;
        }
        let known = FEATURES.iter().find(|(name, _)| *name == feature);
        let (_, since) =
            known.ok_or_else(|| EarlyExit::error(format!("Unknown feature: {feature}")))?;
        if !(0..=since.len() as i16).contains(&level) {
            let message = format!("Feature level {level} is not supported for feature {feature}");
            return Err(EarlyExit::error(message));
        }
        if feature == ELR_VERSION && level > 0 {
            output::line(format_args!("{feature}={level} requires:"))?;
            let name = ELR_MIN_METADATA_VERSION.name().unwrap_or_default();
            output::line(format_args!(
                "    {METADATA_VERSION}={} ({name})",
                ELR_MIN_METADATA_VERSION.0
            ))?;
        } else {
            output::line(format_args!("{feature}={level} has no dependencies."))?;
        }
    }
    Ok(())
}

/// The initial feature levels for a new cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FeatureLevels {
    pub metadata_version: MetadataVersion,
    pub kraft_version: i16,
    /// All other features above level 0, sorted by name.
    pub others: Vec<(&'static str, i16)>,
}

impl FeatureLevels {
    /// Derives the levels from `--release-version` and `--feature`. `is_dynamic` is true if the
    /// voter set is stored in the metadata log.
    pub fn choose(
        release_version: Option<&str>,
        settings: &[String],
        is_dynamic: bool,
    ) -> Result<Self, EarlyExit> {
        let mut specified = Vec::new();
        for setting in settings {
            specified.push(parse_setting(setting)?);
        }
        let level_of = |requested: &str| {
            specified.iter().rev().find(|(name, _)| *name == requested).map(|(_, level)| *level)
        };
        let metadata_version = match (level_of(METADATA_VERSION), release_version) {
            (Some(_), Some(_)) => {
                return Err(EarlyExit::error(format!(
                    "Use --release-version instead of --feature {METADATA_VERSION}=X to avoid ambiguity."
                )));
            }
            (Some(level), None) if MetadataVersion(level).name().is_none() => {
                return Err(EarlyExit::error(format!(
                    "No MetadataVersion with feature level {level}"
                )));
            }
            (Some(level), None) => MetadataVersion(level),
            (None, Some(name)) => parse_release(name, false)?,
            (None, None) => MetadataVersion::LATEST,
        };
        check_known(&specified)?;
        let kraft_version = kraft_version(level_of(KRAFT_VERSION), is_dynamic)?;
        let mut others: Vec<(&'static str, i16)> = FEATURES
            .iter()
            .filter(|(name, _)| *name != KRAFT_VERSION)
            .map(|(name, since)| {
                let default = default_level(since, metadata_version);
                (*name, level_of(name).unwrap_or(default))
            })
            .filter(|(_, level)| *level > 0)
            .collect();
        others.sort_unstable();
        let has_elr = others.iter().any(|(name, _)| *name == ELR_VERSION);
        if has_elr && metadata_version < ELR_MIN_METADATA_VERSION {
            return Err(EarlyExit::error(format!(
                "{ELR_VERSION} could not be set to 1 because it depends on {METADATA_VERSION} level {}",
                ELR_MIN_METADATA_VERSION.0
            )));
        }
        Ok(Self { metadata_version, kraft_version, others })
    }

    /// Returns the levels that are written as metadata records, starting with `metadata.version`.
    pub fn recorded(&self) -> Vec<(&'static str, i16)> {
        let mut recorded = vec![(METADATA_VERSION, self.metadata_version.0)];
        recorded.extend_from_slice(&self.others);
        recorded
    }
}

fn parse_setting(setting: &str) -> Result<(&str, i16), EarlyExit> {
    let reject = |reason: String| {
        EarlyExit::error(format!("Can't parse feature=level string {setting}: {reason}"))
    };
    let (name, level) =
        setting.split_once('=').ok_or_else(|| reject("equals sign not found.".to_owned()))?;
    let level = level.trim();
    let parsed =
        level.parse().map_err(|_| reject(format!("unable to parse {level} as a short.")))?;
    Ok((name.trim(), parsed))
}

fn check_known(specified: &[(&str, i16)]) -> Result<(), EarlyExit> {
    for (name, level) in specified.iter().filter(|(name, _)| *name != METADATA_VERSION) {
        let Some((_, since)) = FEATURES.iter().find(|(known, _)| known == name) else {
            let mut names: Vec<&str> = FEATURES.iter().map(|(name, _)| *name).collect();
            names.sort_unstable();
            return Err(EarlyExit::error(format!(
                "Unsupported feature: {name}. Supported features are: {}",
                names.join(", ")
            )));
        };
        if !(0..=since.len() as i16).contains(level) {
            return Err(EarlyExit::error(format!("No feature:{name} with feature level {level}")));
        }
    }
    Ok(())
}

fn kraft_version(specified: Option<i16>, is_dynamic: bool) -> Result<i16, EarlyExit> {
    match specified {
        None => Ok(i16::from(is_dynamic)),
        Some(0) if is_dynamic => Err(EarlyExit::error(
            "Cannot set kraft.version to 0 if controller.quorum.voters is empty and one of the flags \
             --standalone, --initial-controllers, or --no-initial-controllers is used. For dynamic \
             controllers support, try removing the --feature flag for kraft.version.",
        )),
        Some(level) if level > 0 && !is_dynamic => Err(EarlyExit::error(format!(
            "Cannot set kraft.version to {level} unless controller.quorum.voters is empty and one of the \
             flags --standalone, --initial-controllers, or --no-initial-controllers is used. For dynamic \
             controllers support, try using one of --standalone, --initial-controllers, or \
             --no-initial-controllers and removing controller.quorum.voters."
        ))),
        Some(level) => Ok(level),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn releases_have_levels() {
        for (name, level) in [("3.3", 7), ("3.6.1", 14), ("4.0", 25), ("4.4", 33)] {
            assert_eq!(parse_release(name, false).map(|version| version.0), Ok(level), "{name}");
        }
        for name in ["3.0", "4", "3.6-IV9", "4.5", ""] {
            assert!(parse_release(name, false).is_err(), "{name}");
        }
    }

    #[test]
    fn levels_default_to_those_of_the_release() {
        let choose = |release: &str, settings: &[&str]| {
            let settings: Vec<String> = settings.iter().map(|item| (*item).to_owned()).collect();
            FeatureLevels::choose(Some(release), &settings, false).map(|levels| levels.others)
        };
        assert_eq!(choose("3.9", &[]), Ok(Vec::new()));
        let specified = choose("3.9", &["transaction.version=2", "group.version=1"]);
        assert_eq!(specified, Ok(vec![(GROUP_VERSION, 1), (TRANSACTION_VERSION, 2)]));
        assert_eq!(choose("4.1", &["group.version=0"]).map(|levels| levels.len()), Ok(2));
        for invalid in ["foo=1", "group.version=9", "group.version", "kraft.version=1"] {
            assert!(choose("4.3", &[invalid]).is_err(), "{invalid}");
        }
        assert!(choose("3.9", &["eligible.leader.replicas.version=1"]).is_err());
    }
}
