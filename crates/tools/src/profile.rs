//! `ottla profile`: creates, lists and deletes profiles.

use std::process::ExitCode;

use ottla_tool_options::connect::{self, Properties};
use ottla_tool_options::options::{EarlyExit, Options, Parser, finish};
use ottla_tool_options::output;
use ottla_tool_options::profile::{self, Profile, storage};

use crate::table::table;

const ABOUT: &str = "Usage: ottla profile create NAME [OPTIONS]\n       \
     ottla profile list\n       \
     ottla profile delete NAME\n\n\
     A profile saves a cluster's addresses and client settings in a file that only you\n\
     can read. Pass --profile NAME to any tool, or set OTTLA_PROFILE=NAME. The options\n\
     of a command override the profile.\n";

/// The options that set an address, with their settings and descriptions.
const ADDRESSES: [(&str, &str, &str); 4] = [
    ("bootstrap-server", profile::BROKERS, "The brokers. The default is localhost:9092."),
    ("registry", profile::REGISTRY_URL, "The URL of the schema registry."),
    ("sql", profile::SQL_URL, "The URL of the SQL server."),
    ("connect", profile::CONNECT_URL, "The URL of Kafka Connect."),
];

/// Runs the subcommand.
pub fn run(arguments: &[String]) -> ExitCode {
    finish(execute(arguments))
}

fn execute(arguments: &[String]) -> Result<(), EarlyExit> {
    let parser = parser();
    let options = parser.parse(arguments)?;
    options.help_or_version(ABOUT)?;
    let has_only_words = options.positional.len() == arguments.len();
    let words: Vec<&str> = options.positional.iter().map(String::as_str).collect();
    match words[..] {
        ["create", name] => create(name, &options),
        ["list"] if has_only_words => list(),
        ["delete", name] if has_only_words => {
            storage::delete(name)?;
            output::line(format_args!("Deleted profile {name}."))
        }
        ["use", name] => Err(EarlyExit::error(format_args!(
            "a profile is selected by the environment\n  hint: run `export {}={name}`",
            profile::VARIABLE
        ))),
        _ => {
            Err(EarlyExit::usage_error("expected `create NAME [OPTIONS]`, `list` or `delete NAME`"))
        }
    }
}

fn parser() -> Parser {
    let mut parser = Parser::new();
    for (name, _, description) in ADDRESSES {
        parser.value(name, description).described_as("address");
    }
    parser.value("command-config", "Copy the settings of this file.").described_as("file");
    parser.value("command-property", "Add a setting. May be repeated.").described_as("key=value");
    parser.flag("replace", "Replace an existing profile.");
    parser
}

fn create(name: &str, options: &Options<'_>) -> Result<(), EarlyExit> {
    if storage::path(name)?.exists() && !options.has("replace") {
        return Err(EarlyExit::error(format!(
            "error: the profile {name} already exists\n  hint: add --replace, or edit the file that \
             `ottla profile list` shows"
        )));
    }
    let settings = settings(options)?;
    Profile::new(name, settings.clone()).map_err(EarlyExit::error)?;
    storage::write(name, &settings)?;
    output::line(format_args!("Created profile {name}."))
}

/// Collects the settings of a new profile. Placeholders are resolved only when it is used.
fn settings(options: &Options<'_>) -> Result<Properties, EarlyExit> {
    let file = options.value("command-config")?;
    let mut settings = file.map(connect::properties_file).transpose()?.unwrap_or_default();
    for property in options.values("command-property") {
        let (key, value) = property
            .split_once('=')
            .ok_or_else(|| EarlyExit::usage_error("--command-property needs KEY=VALUE"))?;
        settings.insert(key.to_owned(), value.to_owned());
    }
    for (option, key, _) in ADDRESSES {
        settings.extend(options.value(option)?.map(|address| (key.to_owned(), address.to_owned())));
    }
    // The profile must work in any directory.
    for (key, value) in &mut settings {
        if key.ends_with("store.location") && !value.trim().is_empty() && !value.contains("${") {
            let path = std::path::absolute(value.trim())
                .map_err(|error| EarlyExit::error(format!("{key}: {error}")))?;
            *value = path.display().to_string();
        }
    }
    Ok(settings)
}

fn list() -> Result<(), EarlyExit> {
    let selected = std::env::var(profile::VARIABLE).unwrap_or_default();
    let mut rows = Vec::new();
    for name in storage::names()? {
        let path = storage::path(&name)?.display().to_string();
        let brokers = connect::properties_file(&path)?.remove(profile::BROKERS).unwrap_or_default();
        let label = if name == selected { format!("{name} (selected)") } else { name };
        rows.push([label, brokers, path]);
    }
    output::line(table(["NAME", "BROKERS", "FILE"], &rows))
}
