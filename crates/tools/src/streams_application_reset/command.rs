//! The subcommand's entry point, which handles members, then offsets, then internal topics.

use std::process::ExitCode;

use ottla_client::Consumer;
use ottla_client::admin::Admin;
use ottla_client::consumer::ConsumerConfig;
use ottla_java::order::sort_as_hash_map;
use ottla_tool_options::connect;
use ottla_tool_options::files::{self, FileError};
use ottla_tool_options::mode::Mode;
use ottla_tool_options::options::{EarlyExit, Options, finish};
use ottla_tool_options::output;

use super::error::ResetError;
use super::{internal_topics, members, options, positions};

/// Runs the subcommand.
pub fn run(arguments: &[String]) -> ExitCode {
    finish(reset(arguments))
}

fn reset(arguments: &[String]) -> Result<(), EarlyExit> {
    let parser = options::parser();
    let options = options::parse(&parser, arguments)?;
    connect::block_on(async {
        if reset_application(&options).await.map_err(ResetError::into_stop)? {
            Ok(())
        } else {
            Err(EarlyExit { out: String::new(), err: String::new(), code: 1 })
        }
    })
}

/// Resets the application. Returns false if any of the topics does not exist.
async fn reset_application(options: &Options<'_>) -> Result<bool, ResetError> {
    let application = options::text(options, "application-id")?.unwrap_or_default();
    let properties = properties(options)?;
    let servers = options::text(options, "bootstrap-server")?.unwrap_or("localhost:9092");
    let admin = connect::admin(Some(servers), properties.clone())?;
    members::remove(&admin, application, options).await?;
    let mut topics: Vec<String> = admin
        .list_topics(false)
        .await
        .map_err(ResetError::wrapped)?
        .into_iter()
        .map(|topic| topic.name)
        .collect();
    sort_as_hash_map(&mut topics, |name| name);
    if options.has("dry-run") {
        output::line(
            "----Dry run displays the actions which will be performed when running Streams Reset Tool----",
        )?;
    }
    let consumer = consumer(&admin, application, servers, properties)?;
    let all_found = positions::reset(consumer, application, options, &topics).await?;
    internal_topics::delete(&admin, application, options, &topics).await?;
    Ok(all_found)
}

/// Reads the client settings.
fn properties(options: &Options<'_>) -> Result<connect::Properties, ResetError> {
    let path = match options::text(options, "config-file")? {
        Some(old) => {
            output::deprecation(
                "Option --config-file has been deprecated and will be removed in a future version. Use --command-config instead.",
            )?;
            Some(old)
        }
        None => options::text(options, "command-config")?,
    };
    let mut properties = ottla_tool_options::profile::client_settings();
    let Some(path) = path else { return Ok(properties) };
    let entries = files::properties(path)
        .map_err(|error| unreadable(&error, "java.nio.file.NoSuchFileException", path))?;
    properties.extend(entries.into_iter().map(|entry| (entry.key, entry.value)));
    Ok(properties)
}

/// Reports an unusable input file. `class` and `message` describe the exception that the Apache
/// tool throws for a missing file.
pub(super) fn unreadable(error: &FileError, class: &str, message: &str) -> ResetError {
    match error {
        FileError::Unreadable { .. } if Mode::current() == Mode::Apache => {
            ResetError::new(class, message)
        }
        _ => EarlyExit::error(format!("ERROR: {error}")).into(),
    }
}

/// Creates a consumer that commits offsets for the application's group without joining it.
fn consumer(
    admin: &Admin,
    application: &str,
    servers: &str,
    mut properties: connect::Properties,
) -> Result<Consumer, ResetError> {
    let protocol = properties.remove("group.protocol");
    if protocol.is_some_and(|protocol| !protocol.eq_ignore_ascii_case("classic")) {
        output::line(
            "WARNING: provided group protocol will be ignored. Using supported CLASSIC protocol instead",
        )?;
    }
    for (key, value) in
        [("bootstrap.servers", servers), ("group.id", application), ("enable.auto.commit", "false")]
    {
        properties.insert(key.to_owned(), value.to_owned());
    }
    // As in the other tools that reset offsets, the latest offset includes open transactions.
    properties.entry("isolation.level".to_owned()).or_insert_with(|| "read_uncommitted".to_owned());
    let configured = ConsumerConfig::from_properties(&properties)
        .map_err(|error| EarlyExit::error(format!("ERROR: {error}")))?;
    Ok(Consumer::with_cluster(admin.cluster().clone(), configured.config))
}
