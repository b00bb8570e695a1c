//! `ottla features`: shows and changes a cluster's feature levels, like `kafka-features.sh`.

pub mod levels;

use std::process::ExitCode;

use ottla_client::Error;
use ottla_client::admin::{Admin, BrokerApiVersions, FeatureUpdate, FeatureUpgrade};
use ottla_metadata::MetadataVersion;
use ottla_metadata::version::{METADATA_VERSION, SHARE_VERSION, STREAMS_VERSION};
use ottla_tool_options::connect;
use ottla_tool_options::options::{Argument, Arguments, Command, EarlyExit, finish};
use ottla_tool_options::output;

use levels::{print_dependencies, print_mapping, release_levels};

/// Runs the subcommand.
pub fn run(arguments: &[String]) -> ExitCode {
    finish(features(arguments))
}

fn command_line_error(message: &str) -> EarlyExit {
    EarlyExit::error(format!("Command line error: {message}. Type --help for help."))
}

fn features(arguments: &[String]) -> Result<(), EarlyExit> {
    let arguments = command().error_formatter(command_line_error).parse(arguments)?;
    match arguments.subcommand {
        Some("version-mapping") => return print_mapping(arguments.value("release-version")),
        Some("feature-dependencies") => {
            let requested = arguments.values("feature");
            for setting in requested {
                parse_feature_level(setting)?;
            }
            return print_dependencies(requested);
        }
        _ => {}
    }
    let servers = (arguments.value("bootstrap-server"), arguments.value("bootstrap-controller"));
    if servers == (None, None) {
        let message = "You must specify either --bootstrap-controller or --bootstrap-server.";
        return Err(command_line_error(message));
    }
    let mut properties = connect::command_config(arguments.value("command-config"))?;
    connect::set_bootstrap_servers(&mut properties, servers.0, servers.1);
    connect::block_on(async {
        let admin = connect::admin(None, properties)?;
        match arguments.subcommand {
            Some("describe") | None => describe(&admin, &arguments).await,
            Some(operation) => update(&admin, operation, &arguments).await,
        }
    })
}

fn command() -> Command {
    let moves = |name, to| {
        let metadata = format!(
            "DEPRECATED -- The level to which we should {name} the metadata. For example, {to}."
        );
        let release = format!(
            "The release version to {} all features to. For example, 3.9-IV0 will set metadata.version=21 and kraft.version=1. Use the version-mapping command to learn which features will be set for any given version.",
            if name == "upgrade" { "update" } else { name }
        );
        let feature = format!(
            "A feature {name} we should perform, in feature=level format. For example: `metadata.version=5`."
        );
        Command::new(name)
            .argument(Argument::new(&["--metadata"], metadata))
            .argument(Argument::new(&["--release-version"], release))
            .argument(Argument::new(&["--feature"], feature).append())
    };
    let flag = |name, help: &str| Argument::new(name, help).flag();
    let node = Argument::new(
        &["--node-id"],
        "The node id to which the requests should be sent. If not specified, the requests will be sent to an arbitrary controller/broker.",
    );
    connection()
        .subcommand(
            Command::new("describe")
                .help("Describes the current active feature flags.")
                .argument(node.number::<i32>("Integer")),
        )
        .subcommand(
            moves("upgrade", "3.3-IV3")
                .help("Upgrade one or more feature flags.")
                .argument(flag(&["--dry-run"], "Validate this upgrade, but do not perform it.")),
        )
        .subcommand(
            moves("downgrade", "3.3-IV0")
                .help("Downgrade one or more feature flags.")
                .argument(flag(
                    &["--unsafe"],
                    "Perform this downgrade even if it may irreversibly destroy metadata.",
                ))
                .argument(flag(&["--dry-run"], "Validate this downgrade, but do not perform it.")),
        )
        .subcommand(
            Command::new("disable")
                .help("Disable one or more feature flags. This is the same as downgrading the version to zero.")
                .argument(Argument::new(&["--feature"], "A feature flag to disable.").append())
                .argument(flag(
                    &["--unsafe"],
                    "Disable this feature flag even if it may irreversibly destroy metadata.",
                ))
                .argument(flag(&["--dry-run"], "Perform a dry-run of this disable operation.")),
        )
        .subcommand(version_mapping())
        .subcommand(feature_dependencies())
}

fn version_mapping() -> Command {
    Command::new("version-mapping")
        .help("Look up the corresponding features for a given metadata version. Using the command with no --release-version  argument will return the mapping for the latest stable metadata version")
        .argument(Argument::new(
            &["--release-version"],
            "The release version to use for the corresponding feature mapping. The minimum is 3.3-IV3; the default is 4.3-IV0",
        ))
}

fn feature_dependencies() -> Command {
    let feature = Argument::new(
        &["--feature"],
        "The feature and version to look up dependencies for, in feature=version format. For example: `metadata.version=5`.",
    );
    Command::new("feature-dependencies")
        .help("Look up dependencies for a given feature version. If the feature is not known or the version not yet defined, an error is thrown. Multiple features can be specified.")
        .argument(feature.append().required())
}

fn connection() -> Command {
    Command::new("kafka-features")
        .description("This tool manages feature flags in Kafka.")
        .exclusive(
            false,
            "",
            [
                Argument::new(
                    &["--bootstrap-server"],
                    "A comma-separated list of host:port pairs to use for establishing the connection to the Kafka cluster.",
                ),
                Argument::new(
                    &["--bootstrap-controller"],
                    "A comma-separated list of host:port pairs to use for establishing the connection to the KRaft quorum.",
                ),
            ],
        )
        .argument(Argument::new(
            &["--command-config"],
            "Property file containing configs to be passed to Admin Client.",
        ))
}

/// Formats a feature level. Levels of `metadata.version` are shown by name.
fn format_level(feature: &str, level: i16) -> String {
    if feature != METADATA_VERSION {
        return level.to_string();
    }
    MetadataVersion(level).name().map_or_else(|| format!("UNKNOWN {level}"), str::to_owned)
}

async fn describe(admin: &Admin, arguments: &Arguments) -> Result<(), EarlyExit> {
    let node: Option<i32> = arguments.number("node-id");
    if let Some(node) = node.filter(|node| *node < 0) {
        return Err(EarlyExit::error(format!("Invalid node id {node}: must be non-negative.")));
    }
    let metadata = admin
        .describe_features(node)
        .await
        .map_err(|error| EarlyExit::error(connect::exception(&error)))?;
    let epoch = metadata.finalized_epoch.map_or_else(|| "-".to_owned(), |epoch| epoch.to_string());
    for (feature, range) in &metadata.supported {
        let finalized = metadata.finalized.iter().find(|(name, _)| name == feature);
        let level = finalized.map_or(0, |(_, range)| range.max);
        output::line(format!(
            "Feature: {feature:<40}  SupportedMinVersion: {:<15}  SupportedMaxVersion: {:<15}  FinalizedVersionLevel: {:<15}  Epoch: {epoch}",
            format_level(feature, range.min),
            format_level(feature, range.max),
            format_level(feature, level),
        ))?;
    }
    Ok(())
}

/// Returns the levels requested on the command line, sorted by feature name.
fn requested_levels(
    operation: &str,
    arguments: &Arguments,
) -> Result<Vec<(String, i16)>, EarlyExit> {
    let metadata = arguments.value("metadata");
    let specified = arguments.values("feature");
    let mut levels: Vec<(String, i16)> = Vec::new();
    if let Some(release) = arguments.value("release-version") {
        if metadata.is_some() || !specified.is_empty() {
            let message = "Can not specify `release-version` with other feature flags.";
            return Err(EarlyExit::error(message));
        }
        let all = release_levels(release)?.into_iter();
        let moved = all.filter(|(_, level)| operation != "upgrade" || *level > 0);
        levels.extend(moved.map(|(feature, level)| (feature.to_owned(), level)));
    }
    if let Some(release) = metadata {
        output::deprecation(
            " `metadata` flag is deprecated and may be removed in a future release.",
        )?;
        let level = release_levels(release)?.into_iter().next();
        levels.extend(level.map(|(feature, level)| (feature.to_owned(), level)));
    }
    for setting in specified {
        let (name, level) = match operation {
            "disable" => (setting.as_str(), 0),
            _ => parse_feature_level(setting)?,
        };
        if levels.iter().any(|(known, _)| known == name) {
            let message = format!("Feature {name} was specified more than once.");
            return Err(EarlyExit::error(message));
        }
        levels.push((name.to_owned(), level));
    }
    levels.sort();
    Ok(levels)
}

fn parse_feature_level(setting: &str) -> Result<(&str, i16), EarlyExit> {
    let prefix = format!("Can't parse feature=level string {setting}");
    let Some((name, level)) = setting.split_once('=') else {
        return Err(EarlyExit::error(format!("{prefix}: equals sign not found.")));
    };
    let name = name.trim();
    let level = level.trim();
    let invalid = |_| EarlyExit::error(format!("{prefix}: unable to parse {level} as a short."));
    Ok((name, level.parse().map_err(invalid)?))
}

/// Features that some clusters advertise but do not implement, each with the API key that indicates
/// actual support: ShareGroupHeartbeat and StreamsGroupHeartbeat.
const OPTIONAL_FEATURES: [(&str, i16); 2] = [(SHARE_VERSION, 76), (STREAMS_VERSION, 88)];

/// Returns true if `--release-version` changes a feature. An unimplemented feature is changed only
/// if it was enabled explicitly.
fn should_update(operation: &str, is_supported: bool, current: i16, target: i16) -> bool {
    is_supported
        || match operation {
            "upgrade" => current > 0,
            _ => current > target,
        }
}

/// Removes the features that `--release-version` must not change.
async fn retain_updatable(
    admin: &Admin,
    operation: &str,
    levels: &mut Vec<(String, i16)>,
) -> Result<(), EarlyExit> {
    let metadata = admin
        .describe_features(None)
        .await
        .map_err(|error| EarlyExit::error(connect::exception(&error)))?;
    let brokers = admin.api_versions().await.unwrap_or_default();
    let api_versions: Vec<&BrokerApiVersions> =
        brokers.iter().filter_map(|(_, versions)| versions.as_ref().ok()).collect();
    for (feature, target) in std::mem::take(levels) {
        let finalized = metadata.finalized.iter().find(|(name, _)| *name == feature);
        let current = finalized.map_or(0, |(_, range)| range.max);
        let optional = OPTIONAL_FEATURES.iter().find(|(name, _)| *name == feature);
        let is_supported = optional.is_none_or(|(_, api)| {
            let supports = |broker: &&BrokerApiVersions| {
                broker.versions.iter().any(|versions| versions.key == *api)
            };
            !api_versions.is_empty() && api_versions.iter().all(supports)
        });
        if should_update(operation, is_supported, current, target) {
            levels.push((feature, target));
        } else if current != target {
            output::line(format!(
                "{feature} stays at {current}: not all brokers support it. Use --feature \
                 {feature}={target} to set it anyway."
            ))?;
        }
    }
    Ok(())
}

async fn update(admin: &Admin, operation: &str, arguments: &Arguments) -> Result<(), EarlyExit> {
    let mut levels = requested_levels(operation, arguments)?;
    if arguments.value("release-version").is_some() {
        retain_updatable(admin, operation, &mut levels).await?;
    }
    if levels.is_empty() {
        let message = format!("You must specify at least one feature to {operation}");
        return Err(EarlyExit::error(message));
    }
    let upgrade = match (operation, arguments.has("unsafe")) {
        ("upgrade", _) => FeatureUpgrade::Upgrade,
        (_, true) => FeatureUpgrade::UnsafeDowngrade,
        (_, false) => FeatureUpgrade::SafeDowngrade,
    };
    let updates: Vec<FeatureUpdate> = levels
        .into_iter()
        .map(|(feature, level)| FeatureUpdate { feature, level, upgrade })
        .collect();
    let is_dry_run = arguments.has("dry-run");
    let results: Vec<Result<(), Error>> = match admin.update_features(&updates, is_dry_run).await {
        Ok(results) => results.into_iter().map(|(_, result)| result.map_err(Error::Api)).collect(),
        Err(error) => vec![Err(error); updates.len()],
    };
    let mut failures = 0;
    for (update, result) in updates.iter().zip(results) {
        let feature = &update.feature;
        let target = match operation {
            "disable" => String::new(),
            _ => format!(" to {}", update.level),
        };
        output::line(match result {
            Ok(()) => {
                let verb = if is_dry_run { "can be" } else { "was" };
                let done = operation.strip_suffix('e').unwrap_or(operation);
                format!("{feature} {verb} {done}ed{target}.")
            }
            Err(error) => {
                failures += 1;
                let verb = if is_dry_run { "Can" } else { "Could" };
                format!("{verb} not {operation} {feature}{target}. {}", connect::message(&error))
            }
        })?;
    }
    if failures > 0 {
        let all = updates.len();
        return Err(EarlyExit::error(format!("{failures} out of {all} operation(s) failed.")));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn release_version_updates_unsupported_features_only_if_enabled() {
        for (operation, is_supported, (current, target), expected) in [
            ("upgrade", true, (0, 1), true),
            ("upgrade", false, (0, 2), false),
            ("upgrade", false, (1, 2), true),
            ("downgrade", false, (0, 1), false),
            ("downgrade", false, (1, 0), true),
            ("downgrade", true, (1, 0), true),
        ] {
            assert_eq!(
                should_update(operation, is_supported, current, target),
                expected,
                "{operation} from {current} to {target}"
            );
        }
    }

    #[test]
    fn levels_are_parsed_and_formatted_like_kafka() {
        assert_eq!(parse_feature_level("metadata.version = 5"), Ok(("metadata.version", 5)));
        for (setting, invalid) in [
            ("x", "Can't parse feature=level string x: equals sign not found.\n"),
            ("x=y", "Can't parse feature=level string x=y: unable to parse y as a short.\n"),
        ] {
            assert_eq!(
                parse_feature_level(setting).map_err(|stop| stop.err),
                Err(invalid.to_owned())
            );
        }
        assert_eq!(format_level(METADATA_VERSION, 30), "4.3-IV0");
        assert_eq!(format_level(METADATA_VERSION, 99), "UNKNOWN 99");
        assert_eq!(format_level("group.version", 1), "1");
    }
}
