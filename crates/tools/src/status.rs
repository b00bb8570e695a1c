//! `ottla status`: a one-screen summary of a cluster's nodes and any problems that need attention.

mod json;
mod screen;

use std::io::IsTerminal as _;
use std::process::ExitCode;
use std::time::Duration;

use ottla_client::{Admin, Error, ErrorKind};
use ottla_cluster_view::health::{Health, Sources};
use ottla_cluster_view::services::{Service, ServiceKind, Services};
use ottla_tool_options::connect::{self, Properties};
use ottla_tool_options::options::{EarlyExit, Options, Parser, finish};
use ottla_tool_options::{output, profile};

const ABOUT: &str = "Shows what needs attention in a cluster. Exits with status 0 if nothing does, 1 if something \
     does, and 2 if no broker responds.\n\n\
     If the broker is localhost:9092, these servers are also checked if they are running:\n  Kafka \
     Connect   http://localhost:8083\n  the SQL server  http://localhost:8088\n\
     Set their credentials as user:password in the --command-config file:\n  \
     connect.basic.auth.user.info\n  sql.basic.auth.user.info\n";

const NEEDS_ATTENTION: u8 = 1;
const UNREACHABLE: u8 = 2;

/// Default addresses for the broker and the servers that may run alongside it.
const DEFAULT_BROKER: &str = "localhost:9092";
const DEFAULT_SERVERS: [(ServiceKind, &str); 2] =
    [(ServiceKind::Connect, "http://localhost:8083"), (ServiceKind::Sql, "http://localhost:8088")];

/// The `--watch` refresh interval.
const WATCH_INTERVAL: Duration = Duration::from_secs(5);
/// Moves the cursor to the top, and clears the screen.
const CLEAR: &str = "\x1b[H\x1b[2J";

/// The cluster to check.
struct Target {
    brokers: String,
    client: Properties,
    services: Services,
    optional: Vec<ServiceKind>,
}

/// Runs the subcommand.
pub fn run(arguments: &[String]) -> ExitCode {
    finish(status(arguments))
}

fn status(arguments: &[String]) -> Result<(), EarlyExit> {
    let parser = parser();
    let options = parser.parse(arguments)?;
    options.help_or_version(ABOUT)?;
    let target = Target::read(&options)?;
    let is_json = options.has("json");
    let watches = options.has("watch");
    connect::block_on(async {
        let admin = Admin::new(connect::cluster(None, target.client.clone())?);
        loop {
            let health_result = target.check_health(&admin).await;
            if !watches {
                return report_once(&target.brokers, &health_result, is_json);
            }
            output::line(match (&health_result, is_json) {
                (_, true) => json::json(&health_result).to_string(),
                (Ok(health), _) => frame(&admin, &screen::screen(&target.brokers, health)),
                (Err(error), _) => frame(&admin, &unreachable_message(&target.brokers, error)),
            })?;
            tokio::time::sleep(WATCH_INTERVAL).await;
        }
    })
}

fn parser() -> Parser {
    let mut parser = Parser::new();
    parser.value("bootstrap-server", "The brokers to connect to.").described_as("host:port");
    let about_file = "File with client settings, and credentials for the Connect and SQL servers.";
    parser.value("command-config", about_file).described_as("file");
    for (kind, _) in DEFAULT_SERVERS {
        parser.value(kind.name(), format!("Address of {kind}.")).described_as("url");
    }
    parser.flag("json", "Print one line of JSON with all findings.");
    parser.flag("watch", "Refresh every 5 seconds until interrupted.");
    parser
}

fn report_once(
    brokers: &str,
    health_result: &Result<Health, Error>,
    is_json: bool,
) -> Result<(), EarlyExit> {
    match health_result {
        _ if is_json => output::line(json::json(health_result))?,
        Ok(health) => output::line(screen::screen(brokers, health))?,
        Err(_) => {}
    }
    let (err, code) = match health_result {
        Ok(health) if health.needs_attention() => (String::new(), NEEDS_ATTENTION),
        Ok(_) => return Ok(()),
        Err(error) => (unreachable_message(brokers, error), UNREACHABLE),
    };
    Err(EarlyExit { out: String::new(), err, code })
}

fn unreachable_message(brokers: &str, error: &Error) -> String {
    let hint = match error.kind() {
        ErrorKind::Authentication => {
            "check the credentials and the trust store in --command-config"
        }
        _ if matches!(error, Error::Disconnected { .. }) => {
            "a listener with TLS or SASL needs --command-config"
        }
        _ => "run `ottla start` to start a node, or specify another with --bootstrap-server",
    };
    format!("error: no broker answers at {brokers}: {error}\n  hint: {hint}\n")
}

/// Returns one screen of `--watch` output, with a timestamp.
fn frame(admin: &Admin, text: &str) -> String {
    let clear = if std::io::stdout().is_terminal() { CLEAR } else { "" };
    format!(
        "{clear}{}\n{}\n",
        crate::datetime::format_datetime(admin.cluster().now_ms()),
        text.trim_end()
    )
}

impl Target {
    fn read(options: &Options<'_>) -> Result<Self, EarlyExit> {
        let mut client = connect::command_config(options.value("command-config")?)?;
        let configured = client.get("bootstrap.servers").map_or(DEFAULT_BROKER, String::as_str);
        let brokers = options.value("bootstrap-server")?.unwrap_or(configured).to_owned();
        connect::set_bootstrap_servers(&mut client, Some(&brokers), None);
        for (key, value) in [("client.id", "ottla-status"), ("enable.metrics.push", "false")] {
            client.entry(key.to_owned()).or_insert_with(|| value.to_owned());
        }
        let mut services = Vec::new();
        let mut optional = Vec::new();
        for (kind, default_url) in DEFAULT_SERVERS {
            let user_info_key = format!("{}.basic.auth.user.info", kind.name());
            let user_info = client
                .remove(&user_info_key)
                .or_else(|| profile::setting(&user_info_key).map(str::to_owned));
            let profile_urls = profile::setting(&format!("{}.url", kind.name()));
            let urls = match options.value(kind.name())?.or(profile_urls) {
                Some(urls) => urls,
                // Local servers are unrelated to a remote cluster.
                None if brokers != DEFAULT_BROKER => continue,
                None => {
                    optional.push(kind);
                    default_url
                }
            };
            services.push(
                Service::with_truststore(&client, kind, urls)
                    .map_err(EarlyExit::usage_error)?
                    .with_credentials(user_info),
            );
        }
        Ok(Self { brokers, client, services: services.into_iter().collect(), optional })
    }

    async fn check_health(&self, admin: &Admin) -> Result<Health, Error> {
        let client = &self.client;
        let services = &self.services;
        let optional = &self.optional;
        Health::check(admin, &Sources { client, services, optional, has_credentials: true }).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_config_overrides_the_default_broker() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "bootstrap.servers=a:1").unwrap();
        let arguments = ["--command-config".to_owned(), file.path().display().to_string()];
        let parser = parser();
        assert_eq!(Target::read(&parser.parse(&arguments).unwrap()).unwrap().brokers, "a:1");
    }

    #[test]
    fn default_services_are_checked_only_with_the_default_broker() {
        let servers = |arguments: &str| {
            let parser = parser();
            let arguments = arguments.split(' ').map(str::to_owned).collect::<Vec<_>>();
            let target = Target::read(&parser.parse(&arguments).unwrap()).unwrap();
            let urls = DEFAULT_SERVERS
                .map(|(kind, _)| target.services.get(kind).map(Service::urls).unwrap_or_default());
            (urls.join(" "), target.optional)
        };
        assert_eq!(servers("--bootstrap-server a:1"), (" ".to_owned(), Vec::new()));
        let named = servers("--bootstrap-server localhost:9092 --sql b:2");
        assert_eq!(
            named,
            ("http://localhost:8083 http://b:2".to_owned(), vec![ServiceKind::Connect])
        );
    }
}
