//! Properties given on the command line, such as `--command-property acks=1`, or in properties
//! files.

use ottla_client::config::{ConfigError, Configured};
use ottla_tool_options::connect::{self, Properties};
use ottla_tool_options::mode::Mode;
use ottla_tool_options::options::{EarlyExit, Options};
use ottla_tool_options::output;

/// Returns the client settings of [`read_file`], overridden by the values of the option
/// `property_option`.
pub(crate) fn collect(
    options: &Options<'_>,
    file: &str,
    property_option: &str,
) -> Result<Properties, EarlyExit> {
    let mut properties = read_file(options, file)?;
    properties.extend(parse_entries(options.values(property_option)));
    Ok(properties)
}

/// Like [`collect`], for the properties of a reader or formatter, to which a profile's client
/// settings do not apply.
pub(crate) fn collect_without_profile(
    options: &Options<'_>,
    file: &str,
    property_option: &str,
) -> Result<Properties, EarlyExit> {
    let file = options.value(file)?;
    let mut properties = file.map(connect::resolved_file).transpose()?.unwrap_or_default();
    properties.extend(parse_entries(options.values(property_option)));
    Ok(properties)
}

/// Returns the client settings of the profile and of the file named by the `file` option.
pub(crate) fn read_file(options: &Options<'_>, file: &str) -> Result<Properties, EarlyExit> {
    connect::command_config(options.value(file)?)
}

/// Parses `key=value` entries. As in the Apache tools, an entry without `=` has an empty value.
pub(crate) fn parse_entries(entries: &[String]) -> impl Iterator<Item = (String, String)> {
    let entries = entries.iter().filter(|entry| !entry.is_empty());
    entries.map(|entry| {
        let (key, value) = entry.split_once('=').unwrap_or((entry, ""));
        (key.to_owned(), value.to_owned())
    })
}

/// Copies an option into `properties`. An explicit value always wins; the option's default applies
/// only if the property is not set.
pub(crate) fn merge(
    properties: &mut Properties,
    key: &str,
    options: &Options<'_>,
    option: &str,
) -> Result<(), EarlyExit> {
    if options.has(option) || !properties.contains_key(key) {
        match options.value(option)? {
            Some(value) => properties.insert(key.to_owned(), value.to_owned()),
            None => properties.remove(key),
        };
    }
    Ok(())
}

/// Gives a consumer the Java client's defaults if the tool stands in for one of Kafka's scripts.
pub(crate) fn add_script_defaults(consumer: &mut Properties) {
    if Mode::current() != Mode::Apache {
        return;
    }
    for (key, value) in [("auto.offset.reset", "latest"), ("isolation.level", "read_uncommitted")] {
        consumer.entry(key.to_owned()).or_insert_with(|| value.to_owned());
    }
}

/// Returns a client configuration after printing its warnings, or the Java exception text if it is
/// invalid.
pub(crate) fn unwrap_config<T>(read: Result<Configured<T>, ConfigError>) -> Result<T, String> {
    let Configured { config, warnings } =
        read.map_err(|error| format!("org.apache.kafka.common.config.ConfigException: {error}"))?;
    warnings.iter().for_each(output::warn);
    Ok(config)
}
