//! Servers with HTTP in front of a cluster: the schema registry and SQL. They run as a process of their own, or beside a
//! node.

use std::collections::BTreeMap;
use std::process::ExitCode;

use anyhow::Result;
use ottla_command_line::options::{Stop, end};
use ottla_command_line::{files, java_options};
use ottla_http_server::HttpConfig;
use ottla_text_files::properties::Property;

use super::log_levels;
use super::output::Output;
use super::signals::Signals;

/// Settings as a file has them.
pub(super) type Values = BTreeMap<String, String>;

/// A server that is a client of the cluster.
pub(super) trait Part {
    /// Its name in the keys of a node.
    const NAME: &'static str;
    /// Its name in sentences.
    const TITLE: &'static str;
    /// Beginning of the keys for its clients of Kafka.
    const CLIENT: &'static str;
    /// Variables in which people give its Java program system properties.
    const OPTIONS: &'static [&'static str];
}

/// A server that listens.
pub(super) trait HttpPart: Part + Sized {
    /// Its settings, checked.
    type Config;

    /// Its verb in the greeting.
    const SERVES: &'static str;
    /// Content that it reads at the start.
    const CONTENT: &'static str;

    /// Reads the settings, and logs warnings about them.
    fn read(values: &Values) -> Result<Self::Config>;

    /// Certificates and users in front of the routes.
    fn http(config: &Self::Config) -> &HttpConfig;

    /// Addresses to listen on.
    fn listeners(config: &Self::Config) -> &[String];

    /// Listens.
    async fn start(config: Self::Config) -> Result<Self>;

    /// Reads the content.
    async fn load(&self) -> Result<()>;

    /// Addresses with their protocol.
    fn urls(&self) -> Vec<String>;

    /// Line of the greeting with a command to try, if there is one.
    fn first_command(&self) -> String;

    async fn stop(self);
}

/// Runs a server until it is stopped, with the settings of a file and others that go before.
pub(super) fn run<P: HttpPart>(file: Option<&str>, others: Values) -> ExitCode {
    with_output(|output| serve::<P>(file, others, output))
}

/// Runs a server that prints through an [`Output`], and prints its failure there too.
pub(super) fn with_output(serve: impl FnOnce(&Output) -> Result<()>) -> ExitCode {
    let output = match Output::start() {
        Ok(output) => output,
        Err(error) => return end(Err(Stop::refused(format_args!("error: cannot print: {error}")))),
    };
    let outcome = serve(&output);
    if let Err(error) = &outcome {
        output.print_error(&format!("error: {error:#}\n"));
    }
    output.flush();
    if outcome.is_ok() { ExitCode::SUCCESS } else { ExitCode::from(1) }
}

/// The settings of a server's file, with what its variables stand for.
pub(super) fn with_variables(entries: Vec<Property>) -> Result<Values> {
    let mut values = entries.into_iter().map(|entry| (entry.key, entry.value)).collect();
    ottla_config_providers::look_up(&mut values).map_err(anyhow::Error::msg)?;
    // The servers themselves have no such key.
    values.remove("config.providers");
    Ok(values)
}

fn serve<P: HttpPart>(file: Option<&str>, others: Values, output: &Output) -> Result<()> {
    let _levels = log_levels::begin(output);
    ottla_world::real::raise_open_files_limit();
    let entries = file.map(files::properties).transpose().map_err(|error| {
        anyhow::anyhow!("{error}\n  hint: name a readable file, or none for the defaults")
    })?;
    let mut values = with_variables(entries.unwrap_or_default())?;
    values.extend(others);
    java_options::add_login_file(&mut values, P::OPTIONS);
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    runtime.block_on(async {
        let mut signals = Signals::listen()?;
        let started = signals.unless_stopped(P::start(P::read(&values)?)).await;
        let Some(server) = started.transpose()? else { return Ok(()) };
        if signals.unless_stopped(server.load()).await.transpose()?.is_none() {
            tracing::info!("stopped before the {} were read", P::CONTENT);
            server.stop().await;
            return Ok(());
        }
        output.print(&format!(
            "Ottla {} serves {} on {}\n{}  stop with    Ctrl-C\n",
            env!("CARGO_PKG_VERSION"),
            P::SERVES,
            server.urls().join(", "),
            server.first_command(),
        ));
        let signal = signals.stop().await;
        tracing::info!(signal, "stopping");
        server.stop().await;
        Ok(())
    })
}
