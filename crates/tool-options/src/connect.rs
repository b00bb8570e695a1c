//! Creates clients from `--bootstrap-server` and `--command-config`, and formats their errors as
//! the Apache tools do.

use std::collections::BTreeMap;
use std::future::Future;
use std::pin::{Pin, pin};

use ottla_client::admin::Admin;
use ottla_client::config::ConfigError;
use ottla_client::{ClientConfig, Cluster, Error};

use crate::files;
use crate::java_options;
use crate::local_broker;
use crate::mode::Mode;
use crate::options::EarlyExit;
use crate::output;
use crate::profile::{self, BROKERS};

const CONTROLLERS: &str = "bootstrap.controllers";

/// Client properties by name.
pub type Properties = BTreeMap<String, String>;

/// Returns the client settings of the selected profile, overridden by those of the
/// `--command-config` file.
pub fn command_config(path: Option<&str>) -> Result<Properties, EarlyExit> {
    let mut properties = profile::client_settings();
    if let Some(path) = path {
        properties.extend(resolved_file(path)?);
    }
    Ok(properties)
}

/// Reads a `.properties` file. Resolves placeholders such as `${env:PASSWORD}` with the config
/// providers that the file defines.
pub fn resolved_file(path: &str) -> Result<Properties, EarlyExit> {
    let mut properties = properties_file(path)?;
    // A file without placeholders may name a Java provider that is never needed.
    if properties.values().any(|value| value.contains("${")) {
        ottla_config_providers::look_up(&mut properties)
            .map_err(|error| EarlyExit::error(format_args!("{path}: {error}")))?;
        properties.remove("config.providers");
    }
    Ok(properties)
}

/// Reads a `.properties` file without resolving placeholders.
pub fn properties_file(path: &str) -> Result<Properties, EarlyExit> {
    // The Java exception's message is just the path.
    let entries = files::properties(path).map_err(|error| EarlyExit::error(error.message(path)))?;
    Ok(entries.into_iter().map(|entry| (entry.key, entry.value)).collect())
}

/// Sets the bootstrap brokers or controllers, overriding any in `properties`.
pub fn set_bootstrap_servers(
    properties: &mut Properties,
    brokers: Option<&str>,
    controllers: Option<&str>,
) {
    let (own, other, servers) = match controllers {
        Some(controllers) => (CONTROLLERS, BROKERS, Some(controllers)),
        None => (BROKERS, CONTROLLERS, brokers),
    };
    if let Some(servers) = servers {
        properties.remove(other);
        properties.insert(own.to_owned(), servers.to_owned());
    }
}

/// Creates an admin client for `bootstrap_servers` with the settings in `properties`. Warns about
/// unknown settings on standard error. Must be called inside [`block_on`].
pub fn admin(bootstrap_servers: Option<&str>, properties: Properties) -> Result<Admin, EarlyExit> {
    let cluster = cluster(bootstrap_servers, properties)?;
    local_broker::wait_until_listening(cluster.config().bootstrap())?;
    crate::advertised::warn_if_unreachable(&cluster);
    Ok(Admin::new(cluster))
}

/// Connects like [`admin`], for tools that report an unreachable broker themselves.
pub fn cluster(
    bootstrap_servers: Option<&str>,
    mut properties: Properties,
) -> Result<Cluster, EarlyExit> {
    set_bootstrap_servers(&mut properties, bootstrap_servers, None);
    java_options::add_to_client(&mut properties);
    let configured = ClientConfig::from_properties(&properties).map_err(invalid_config)?;
    for warning in &configured.warnings {
        output::warn(warning);
    }
    let servers = configured.config.bootstrap().to_vec();
    Cluster::new(configured.config).map_err(|error| {
        let hint = local_broker::missing_port_hint(&servers);
        EarlyExit::error(format!("Failed to create new KafkaAdminClient: {error}{hint}"))
    })
}

/// Reports an invalid client configuration. The Java client validates individual values first; any
/// later error appears as the cause of a failure to create the client.
fn invalid_config(error: ConfigError) -> EarlyExit {
    match error {
        ConfigError::Conflict { detail }
            if Mode::current() == Mode::Apache && !detail.starts_with("Invalid value") =>
        {
            EarlyExit::error(format!("Failed to create new KafkaAdminClient\nCaused by: {detail}"))
        }
        error => EarlyExit::error(error),
    }
}

/// Runs a tool's work on this thread.
pub fn block_on<T>(work: impl Future<Output = Result<T, EarlyExit>>) -> Result<T, EarlyExit> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| EarlyExit::error(format!("cannot start: {error}")))?;
    output::log_to_stderr();
    // Erase the future's type, so that the runtime code is compiled once per result type rather
    // than once per tool.
    let work: Pin<&mut dyn Future<Output = Result<T, EarlyExit>>> = pin!(work);
    let outcome = runtime.block_on(work);
    // Do not wait for pending DNS lookups.
    runtime.shutdown_background();
    outcome
}

/// Returns the error message as Java's `getMessage()` would.
pub fn message(error: &Error) -> String {
    match error {
        Error::Timeout { operation, last: Some(last), .. }
            if is_unreachable(last) && Mode::current() == Mode::Apache =>
        {
            format!("Timed out waiting for a node assignment. Call: {operation}")
        }
        Error::Tls { .. } if Mode::current() == Mode::Apache => "SSL handshake failed".to_owned(),
        other => other.to_string(),
    }
}

/// Returns the exception class and message as Java's `toString()` would. The cause of a failed
/// handshake follows on a separate line, as in a Java stack trace.
pub fn exception(error: &Error) -> String {
    if let Error::Tls { detail, .. } = error
        && Mode::current() == Mode::Apache
    {
        let class = "org.apache.kafka.common.errors.SslAuthenticationException";
        let cause = format!("Caused by: javax.net.ssl.SSLHandshakeException: {detail}");
        return format!("{class}: {}\n{cause}", message(error));
    }
    let class = match error {
        Error::Timeout { .. } | Error::RequestTimeout { .. } | Error::ConnectTimeout { .. } => {
            "org.apache.kafka.common.errors.TimeoutException"
        }
        Error::Disconnected { .. } | Error::Connect { .. } => {
            "org.apache.kafka.common.errors.DisconnectException"
        }
        Error::Tls { .. } => "org.apache.kafka.common.errors.SslAuthenticationException",
        Error::NoOffset { .. } => "org.apache.kafka.clients.consumer.NoOffsetForPartitionException",
        Error::Config(_) => "org.apache.kafka.common.config.ConfigException",
        other => match other.code() {
            Some(code) => return format!("{}: {}", code.exception_name(), message(error)),
            None => "org.apache.kafka.common.KafkaException",
        },
    };
    format!("{class}: {}", message(error))
}

fn is_unreachable(error: &Error) -> bool {
    use Error::{Connect, ConnectTimeout, Disconnected, Resolve};
    matches!(error, Connect { .. } | ConnectTimeout { .. } | Disconnected { .. } | Resolve { .. })
}
