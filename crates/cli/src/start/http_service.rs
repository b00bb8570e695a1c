//! Common code for the schema registry and the SQL server, which are HTTP services in front of a
//! cluster. Each runs either as a separate process or embedded in a node.

use std::collections::BTreeMap;
use std::process::ExitCode;

use anyhow::Result;
use ottla_audit::{Auditor, Service};
use ottla_http_server::HttpConfig;
use ottla_text_files::properties::Property;
use ottla_tool_options::options::{EarlyExit, finish};
use ottla_tool_options::{files, java_options};

use super::log_levels;
use super::output::Output;
use super::signals::Signals;

/// Unvalidated settings by name.
pub(super) type Values = BTreeMap<String, String>;

/// A service that is a client of the cluster.
pub(super) trait ClientService {
    /// The service's name in node settings.
    const NAME: &'static str;
    /// The service's name in messages.
    const TITLE: &'static str;
    /// The prefix of its Kafka client settings.
    const CLIENT_PREFIX: &'static str;
    /// The environment variables that pass system properties to the equivalent Java program.
    const OPTIONS: &'static [&'static str];
}

/// A service with HTTP listeners.
pub(super) trait HttpService: ClientService + Sized {
    /// The validated settings.
    type Config;

    /// The name of what the service provides, for the startup message.
    const SERVES: &'static str;
    /// The name of the state that the service loads at startup.
    const CONTENT: &'static str;
    /// The service's identity in the audit log.
    const AUDITED_AS: Service;

    /// Reads the settings, and logs warnings about them.
    fn read(values: &Values) -> Result<Self::Config>;

    /// Returns the TLS and authentication settings.
    fn http(config: &Self::Config) -> &HttpConfig;

    /// Like [`HttpService::http`], for changes.
    fn http_mut(config: &mut Self::Config) -> &mut HttpConfig;

    /// Returns the auditor for a standalone server, which reports with its Kafka credentials.
    fn auditor(config: &Self::Config) -> Auditor;

    /// Returns the addresses to listen on.
    fn listeners(config: &Self::Config) -> Vec<String>;

    /// Starts listening.
    async fn start(config: Self::Config) -> Result<Self>;

    /// Loads the service's state.
    async fn load(&self) -> Result<()>;

    /// Returns the URLs of the listeners.
    fn urls(&self) -> Vec<String>;

    /// Returns the startup message line that suggests a command to try, or an empty string.
    fn first_command(&self) -> String;

    async fn stop(self);
}

/// Runs a service until it is stopped. `overrides` overrides the settings in the file.
pub(super) fn run<P: HttpService>(file: Option<&str>, overrides: Values) -> ExitCode {
    with_output(|output| serve::<P>(file, overrides, output))
}

/// Runs a server that prints through an [`Output`], and prints its failure there too.
pub(super) fn with_output(serve: impl FnOnce(&Output) -> Result<()>) -> ExitCode {
    let output = match Output::start() {
        Ok(output) => output,
        Err(error) => {
            return finish(Err(EarlyExit::error(format_args!("error: cannot print: {error}"))));
        }
    };
    let outcome = serve(&output);
    if let Err(error) = &outcome {
        output.print_error(&format!("error: {error:#}\n"));
    }
    output.flush();
    if outcome.is_ok() { ExitCode::SUCCESS } else { ExitCode::from(1) }
}

/// Returns the settings from a service's file, with config provider variables resolved.
pub(super) fn with_variables(entries: Vec<Property>) -> Result<Values> {
    let mut values = entries.into_iter().map(|entry| (entry.key, entry.value)).collect();
    ottla_config_providers::look_up(&mut values).map_err(anyhow::Error::msg)?;
    // The services themselves do not have this setting.
    values.remove("config.providers");
    Ok(values)
}

fn serve<P: HttpService>(file: Option<&str>, overrides: Values, output: &Output) -> Result<()> {
    let _levels = log_levels::init(output);
    ottla_world::real::raise_open_files_limit();
    crate::file_modes::restrict_new_files();
    let entries = file.map(files::properties).transpose().map_err(|error| {
        anyhow::anyhow!("{error}\n  hint: specify a readable file, or omit it to use the defaults")
    })?;
    let mut values = with_variables(entries.unwrap_or_default())?;
    values.extend(overrides);
    java_options::add_jaas_file(&mut values, P::OPTIONS);
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    runtime.block_on(async {
        let mut signals = Signals::listen()?;
        let mut config = P::read(&values)?;
        P::http_mut(&mut config).audit = P::auditor(&config);
        let started = signals.unless_stopped(P::start(config)).await;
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
        let signal = signals.wait_for_stop().await;
        tracing::info!(signal, "stopping");
        server.stop().await;
        Ok(())
    })
}
