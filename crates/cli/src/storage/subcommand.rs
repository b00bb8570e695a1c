//! The entry point of `ottla storage`, which dispatches to its subcommands.

use std::path::Path;
use std::process::ExitCode;

use ottla_metadata::config::ServerConfig;
use ottla_tool_options::options::{Arguments, EarlyExit, finish};
use ottla_tool_options::output;
use ottla_tools::features::levels;

use super::directories::random_id;
use super::{arguments, format, info, restore};
use crate::configuration::{self, ConfigurationError};

/// Runs the subcommand.
pub(crate) fn run(arguments: &[String]) -> ExitCode {
    finish(execute(arguments))
}

fn execute(arguments: &[String]) -> Result<(), EarlyExit> {
    let arguments = arguments::command().parse(arguments)?;
    crate::file_modes::restrict_new_files();
    match arguments.subcommand {
        Some("info") => info::info(&configuration(&arguments)?),
        Some("format") => format::format(&arguments, &configuration(&arguments)?),
        Some("restore") => restore::restore(&arguments),
        Some("version-mapping") => levels::print_mapping(arguments.value("release-version")),
        Some("feature-dependencies") => levels::print_dependencies(arguments.values("feature")),
        _ => output::line(random_id()),
    }
}

/// Loads the configuration given with `--config`.
fn configuration(arguments: &Arguments) -> Result<ServerConfig, EarlyExit> {
    let path = arguments.value("config").unwrap_or_default();
    let (config, _) =
        configuration::read(Some(Path::new(path)), &[]).map_err(|error| match error {
            ConfigurationError::File(error) => EarlyExit::error(error.message(path)),
            ConfigurationError::Invalid(errors) => EarlyExit::error(errors.join("\n")),
        })?;
    Ok(config)
}
