//! `ottla cluster`: shows the cluster ID and the brokers, and unregisters nodes, like
//! `kafka-cluster.sh`.
//!
//! `balance`, `drain`, `decommission` and `safe-to-stop` are Ottla extensions.

mod balance;
mod decommission;
mod drain;
mod printer;
mod safe_to_stop;

use std::process::ExitCode;

use ottla_client::admin::{Admin, ClusterNode, DescribeClusterOptions};
use ottla_client::{Error, ErrorKind};
use ottla_tool_options::connect;
use ottla_tool_options::failure::ToolError;
use ottla_tool_options::mode::Mode;
use ottla_tool_options::options::{Argument, Arguments, Command, EarlyExit, finish};
use ottla_tool_options::output;

use super::broker_api_versions;

/// Runs the subcommand.
pub fn run(arguments: &[String]) -> ExitCode {
    finish(cluster(arguments))
}

fn cluster(arguments: &[String]) -> Result<(), EarlyExit> {
    let command = command();
    let arguments = command.parse(arguments)?;
    let mut properties = properties(&arguments)?;
    let servers = (arguments.value("bootstrap-server"), arguments.value("bootstrap-controller"));
    let includes_fenced = arguments.has("include-fenced-brokers");
    if includes_fenced && servers.1.is_some() {
        return Err(EarlyExit::error(
            "The option --include-fenced-brokers is only supported with --bootstrap-server option",
        ));
    }
    connect::set_bootstrap_servers(&mut properties, servers.0, servers.1);
    connect::block_on(async {
        let admin = connect::admin(None, properties)?;
        let result = match arguments.subcommand {
            Some("balance") => return balance::run(&admin, &arguments).await,
            Some("decommission") => return decommission::decommission(&admin, &arguments).await,
            Some("drain") => return drain::drain(&admin, &arguments).await,
            Some("safe-to-stop") => return safe_to_stop::run(&admin, &arguments).await,
            Some("unregister") => unregister(&admin, &arguments).await,
            Some("unregister-controller") => {
                unregister_controller(&admin, arguments.number("id").unwrap_or(-1)).await
            }
            Some("api-versions") => api_versions(&admin).await,
            Some("list-endpoints") => list_endpoints(&admin, includes_fenced).await,
            _ => cluster_id(&admin).await,
        };
        result.map_err(|failure| EarlyExit::error(failure.exception))
    })
}

fn command() -> Command {
    let subcommands = [
        ("cluster-id", "Get information about the ID of a cluster."),
        ("unregister", "Unregister a broker."),
        ("unregister-controller", "Unregister a controller."),
        ("list-endpoints", "List endpoints"),
        ("api-versions", "Get information about the api versions of the brokers or controllers."),
    ];
    let mut command = Command::new("kafka-cluster")
        .show_defaults()
        .help_code(1)
        .description("The Kafka cluster tool.");
    let ottla_subcommands = [
        ("balance", "Spread replicas and leaders evenly, or show the balancer's status."),
        ("drain", "Move all replicas off a broker."),
        ("decommission", "Remove a node from the cluster."),
        ("safe-to-stop", "Check whether a node can be stopped without an outage."),
    ];
    let ottla_subcommands =
        ottla_subcommands.into_iter().filter(|_| Mode::current() != Mode::Apache);
    for (name, help) in subcommands.into_iter().chain(ottla_subcommands) {
        let mut subcommand = Command::new(name)
            .help_code(1)
            .help(help)
            .exclusive(true, "", [
                Argument::new(
                    &["--bootstrap-server", "-b"],
                    "A list of host/port pairs to use for establishing the connection to the Kafka cluster.",
                ),
                Argument::new(
                    &["--bootstrap-controller", "-C"],
                    "A list of host/port pairs to use for establishing the connection to the KRaft controllers.",
                ),
            ])
            .argument(Argument::new(
                &["--config"],
                "(DEPRECATED) A property file containing configurations for the Admin client. This option will be removed in a future version. Use --command-config instead.",
            ))
            .argument(Argument::new(
                &["--command-config", "-c"],
                "Config properties file for the Admin client.",
            ));
        let unregistered = match name {
            "unregister" => Some("broker"),
            "unregister-controller" => Some("controller"),
            _ => None,
        };
        if let Some(kind) = unregistered {
            let help = format!("The ID of the {kind} to unregister.");
            let id = Argument::new(&["--id", "-i"], help);
            subcommand = subcommand.argument(id.number::<i32>("Integer").required());
        }
        if name == "safe-to-stop" {
            subcommand = safe_to_stop::with_options(subcommand);
        }
        if name == "list-endpoints" {
            let help = "Whether to include fenced brokers when listing broker endpoints";
            let fenced = Argument::new(&["--include-fenced-brokers"], help).flag();
            subcommand = subcommand.argument(fenced);
        }
        if name == "balance" {
            subcommand = balance::with_options(subcommand);
        }
        if name == "decommission" {
            subcommand = decommission::with_options(subcommand);
        }
        if name == "drain" {
            subcommand = drain::with_options(subcommand);
        }
        command = command.subcommand(subcommand);
    }
    command
}

fn properties(arguments: &Arguments) -> Result<connect::Properties, EarlyExit> {
    let path = match (arguments.value("config"), arguments.value("command-config")) {
        (Some(_), Some(_)) => {
            return Err(EarlyExit::error(
                "--config and --command-config cannot be specified together.",
            ));
        }
        (Some(old), None) => {
            output::deprecation(
                "Option --config has been deprecated and will be removed in a future version. Use --command-config instead.",
            )?;
            Some(old)
        }
        (None, path) => path,
    };
    connect::command_config(path)
}

async fn cluster_id(admin: &Admin) -> Result<(), ToolError> {
    let cluster = admin.describe_cluster(DescribeClusterOptions::default()).await?;
    let message = match cluster.cluster_id.as_str() {
        "" => "No cluster ID found. The Kafka version is probably too old.".to_owned(),
        id => format!("Cluster ID: {id}"),
    };
    Ok(output::line(message)?)
}

async fn unregister(admin: &Admin, arguments: &Arguments) -> Result<(), ToolError> {
    let id = arguments.number("id").unwrap_or(-1);
    match admin.unregister_broker(id).await {
        Ok(()) => {
            output::line(format!("Broker {id} is no longer registered."))?;
            if Mode::current() == Mode::Ottla {
                drain::warn_about_remaining_replicas(admin, arguments, id).await;
            }
            Ok(())
        }
        Err(error) => {
            if matches!(error, Error::UnsupportedVersion { .. }) {
                output::line("The target cluster does not support the broker unregistration API.")?;
            }
            log_api_error(&format!("Unregister broker request for broker ID {id}"), &error);
            Err(error.into())
        }
    }
}

async fn unregister_controller(admin: &Admin, id: i32) -> Result<(), ToolError> {
    match admin.unregister_controller(id).await {
        Ok(()) => Ok(output::line(format!("Controller {id} is no longer registered."))?),
        Err(error) => {
            if matches!(error, Error::UnsupportedVersion { .. }) {
                output::line(
                    "The target cluster does not support the controller unregistration API.",
                )?;
            }
            log_api_error(&format!("Unregister controller request for controller ID {id}"), &error);
            Err(error.into())
        }
    }
}

/// Logs a rejected request as Kafka's admin client does.
fn log_api_error(request: &str, error: &Error) {
    if let Error::Api(api_error) = error
        && error.kind() != ErrorKind::Authentication
    {
        let reason = api_error.message.as_deref().unwrap_or_default();
        output::log_error(
            format!("[AdminClient clientId=adminclient-1] {request} failed: {reason}"),
            "org.apache.kafka.clients.admin.KafkaAdminClient",
        );
    }
}

async fn api_versions(admin: &Admin) -> Result<(), ToolError> {
    let brokers = admin.api_versions().await?;
    Ok(broker_api_versions::print_versions(brokers)?)
}

async fn list_endpoints(admin: &Admin, include_fenced_brokers: bool) -> Result<(), ToolError> {
    let options = DescribeClusterOptions { include_fenced_brokers };
    let cluster = admin.describe_cluster(options).await?;
    let are_controllers = admin.cluster().config().asks_controllers();
    Ok(output::line(endpoints(&cluster.nodes, are_controllers))?)
}

fn endpoints(nodes: &[ClusterNode], are_controllers: bool) -> String {
    let widest =
        |lengths: &mut dyn Iterator<Item = usize>, default: usize| lengths.max().unwrap_or(default);
    let host_width = widest(&mut nodes.iter().map(|known| known.node.host.chars().count()), 100);
    let racks = nodes.iter().filter_map(|known| known.node.rack.as_deref());
    let rack_width = widest(&mut racks.map(|rack| rack.chars().count()), 10);
    let row = |[id, host, port, rack, state, kind]: [&str; 6]| {
        // Controllers are never fenced.
        let state = if are_controllers { String::new() } else { format!("{state:<10} ") };
        format!("{id:<10} {host:<host_width$} {port:<10} {rack:<rack_width$} {state}{kind:<15}")
    };
    let mut rows = vec![row(["ID", "HOST", "PORT", "RACK", "STATE", "ENDPOINT_TYPE"])];
    for known in nodes {
        let node = &known.node;
        let state = if known.is_fenced { "fenced" } else { "unfenced" };
        let rack = node.rack.as_deref().unwrap_or("null");
        let id = node.id.to_string();
        let port = node.port.to_string();
        let kind = if are_controllers { "controller" } else { "broker" };
        rows.push(row([&id, &node.host, &port, rack, state, kind]));
    }
    rows.join("\n")
}

#[cfg(test)]
mod tests {
    use ottla_client::cluster::Node;

    use super::*;

    #[test]
    fn column_widths_fit_their_contents() {
        let node = |id, host: &str, rack: Option<&str>| Node {
            id,
            host: host.to_owned(),
            port: 31_092,
            rack: rack.map(str::to_owned),
        };
        let nodes = [
            ClusterNode { node: node(1, "127.0.0.1", None), is_fenced: false },
            ClusterNode { node: node(2, "h", Some("rack-b")), is_fenced: true },
        ];
        assert_eq!(
            endpoints(&nodes[..1], false),
            "ID         HOST      PORT       RACK       STATE      ENDPOINT_TYPE  \n\
             1          127.0.0.1 31092      null       unfenced   broker         "
        );
        assert_eq!(
            endpoints(&nodes, false).lines().last(),
            Some("2          h         31092      rack-b fenced     broker         ")
        );
        assert_eq!(
            endpoints(&nodes[..1], true).lines().last(),
            Some("1          127.0.0.1 31092      null       controller     ")
        );
    }
}
