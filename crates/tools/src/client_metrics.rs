//! `ottla client-metrics`: configures which metrics clients push to brokers (KIP-714), like
//! `kafka-client-metrics.sh`.

use std::process::ExitCode;

use ottla_client::admin::{
    Admin, AlterConfigOp, ConfigAlteration, ConfigEntry, ConfigResource, ConfigResourceKind,
    DescribeConfigsOptions,
};
use ottla_java::order::sort_as_hash_map;
use ottla_tool_options::connect;
use ottla_tool_options::failure::ToolError;
use ottla_tool_options::options::{EarlyExit, Options, Parser, finish};
use ottla_tool_options::output;
use ottla_wire::Uuid;

const ABOUT: &str = "This tool helps to manipulate and describe client metrics configurations.";
const ACTIONS: [&str; 4] = ["alter", "delete", "describe", "list"];
/// The selectors that `--match` accepts.
const SELECTORS: [&str; 6] = [
    "client_id",
    "client_instance_id",
    "client_software_name",
    "client_software_version",
    "client_source_address",
    "client_source_port",
];

/// Runs the subcommand.
pub fn run(arguments: &[String]) -> ExitCode {
    finish(client_metrics(arguments))
}

fn client_metrics(arguments: &[String]) -> Result<(), EarlyExit> {
    let parser = parser();
    let options = parser.parse(arguments)?;
    let action = action(&options)?;
    let properties = connect::command_config(options.value("command-config")?)?;
    connect::block_on(async {
        let admin = connect::admin(options.value("bootstrap-server")?, properties)?;
        let result = match action {
            "alter" => alter(&admin, &options).await,
            "delete" => delete(&admin, &options).await,
            "describe" => describe(&admin, &options).await,
            _ => list(&admin).await,
        };
        result.or_else(|failure| {
            failure.report_command_failure(
                "client metrics",
                "org.apache.kafka.tools.ClientMetricsCommand",
            )
        })
    })
}

fn parser() -> Parser {
    let mut parser = Parser::new();
    parser
        .value("bootstrap-server", "REQUIRED: The Kafka server to connect to.")
        .described_as("server to connect to");
    parser
        .value("command-config", "Property file containing configs to be passed to Admin Client.")
        .described_as("command config property file");
    parser.flag("alter", "Alter the configuration for the client metrics resource.");
    parser.flag("delete", "Delete the configuration for the client metrics resource.");
    parser.flag("describe", "List configurations for the client metrics resource.");
    parser.flag("list", "List the client metrics resources.");
    parser.value("name", "Name of client metrics configuration resource.").described_as("name");
    parser.flag("generate-name", "Generate a UUID to use as the name.");
    parser
        .value(
            "interval",
            "The metrics push interval in milliseconds.\nLeave empty to reset the interval.",
        )
        .described_as("push interval");
    let selectors = SELECTORS.join("\n\t");
    parser
        .value(
            "match",
            format!(
                "Matching selector 'k1=v1,k2=v2'. The following is a list of valid selector names: \n\t{selectors}"
            ),
        )
        .described_as("k1=v1,k2=v2")
        .separated_by(',');
    parser
        .value("metrics", "Telemetry metric name prefixes 'm1,m2'.")
        .described_as("m1,m2")
        .separated_by(',');
    parser
}

/// Returns the requested action, after checking its required and forbidden options.
fn action(options: &Options<'_>) -> Result<&'static str, EarlyExit> {
    options.help_or_version(ABOUT)?;
    let actions: Vec<&'static str> =
        ACTIONS.into_iter().filter(|action| options.has(action)).collect();
    let [action] = actions[..] else {
        return Err(options.usage(
            "Command must include exactly one action: --alter, --delete, --describe or --list.",
        ));
    };
    if !options.has("bootstrap-server") {
        return Err(EarlyExit::error("--bootstrap-server must be specified."));
    }
    let settings = ["generate-name", "interval", "match", "metrics"];
    options.forbid_with("delete", &settings)?;
    options.forbid_with("describe", &settings)?;
    options.forbid_with("list", &["name", "generate-name", "interval", "match", "metrics"])?;
    if action == "alter" && options.has("name") == options.has("generate-name") {
        return Err(EarlyExit::error(
            "One of --name or --generate-name must be specified with --alter.",
        ));
    }
    if action == "delete" && !options.has("name") {
        let message = "A client metrics resource name must be specified with --delete.";
        return Err(EarlyExit::error(message));
    }
    Ok(action)
}

fn resource(name: &str) -> ConfigResource {
    ConfigResource { kind: ConfigResourceKind::ClientMetrics, name: name.to_owned() }
}

async fn alter(admin: &Admin, options: &Options<'_>) -> Result<(), ToolError> {
    let name = match options.value("name")? {
        Some(name) => name.to_owned(),
        None => {
            let mut bytes = [0; 16];
            admin.cluster().random().fill(&mut bytes);
            Uuid::from_random(bytes).to_string()
        }
    };
    let interval = options.value("interval")?;
    if interval.is_some_and(|interval| !interval.is_empty() && interval.parse::<i32>().is_err()) {
        let message = "Invalid interval value. Enter an integer, or leave empty to reset.";
        return Err(ToolError::illegal_argument(message));
    }
    let joined = |name| options.has(name).then(|| options.values(name).join(","));
    let settings = [
        ("interval.ms", interval.map(str::to_owned)),
        ("metrics", joined("metrics")),
        ("match", joined("match")),
    ];
    let changes = settings.into_iter().filter_map(|(key, value)| {
        let value = value?;
        let change =
            if value.is_empty() { AlterConfigOp::Delete } else { AlterConfigOp::Set(value) };
        Some((key.to_owned(), change))
    });
    let alteration = ConfigAlteration { resource: resource(&name), changes: changes.collect() };
    change(admin, alteration).await?;
    Ok(output::line(format_args!("Altered client metrics config for {name}."))?)
}

async fn change(admin: &Admin, alteration: ConfigAlteration) -> Result<(), ToolError> {
    for (_, result) in admin.alter_configs(&[alteration], false).await? {
        result?;
    }
    Ok(())
}

async fn delete(admin: &Admin, options: &Options<'_>) -> Result<(), ToolError> {
    let name = options.value("name")?.unwrap_or_default();
    let entries = entries(admin, name).await?;
    let changes = entries.into_iter().map(|entry| (entry.name, AlterConfigOp::Delete)).collect();
    change(admin, ConfigAlteration { resource: resource(name), changes }).await?;
    Ok(output::line(format_args!("Deleted client metrics config for {name}."))?)
}

async fn describe(admin: &Admin, options: &Options<'_>) -> Result<(), ToolError> {
    let known = names(admin).await?;
    let named = match options.value("name")? {
        Some(name) if !known.iter().any(|known| known == name) => {
            return Ok(output::line(format_args!(
                "The client metric resource {name} doesn't exist and doesn't have dynamic config."
            ))?);
        }
        Some(name) => vec![name.to_owned()],
        None => known,
    };
    for name in named {
        output::line(format_args!("Client metrics configs for {name} are:"))?;
        for entry in entries(admin, &name).await? {
            let value = entry.value.unwrap_or_else(|| "null".to_owned());
            output::line(format_args!("  {}={value}", entry.name))?;
        }
    }
    Ok(())
}

async fn list(admin: &Admin) -> Result<(), ToolError> {
    Ok(output::line(names(admin).await?.join("\n"))?)
}

async fn names(admin: &Admin) -> Result<Vec<String>, ToolError> {
    let resources = admin.list_config_resources(&[ConfigResourceKind::ClientMetrics]).await?;
    Ok(resources.into_iter().map(|resource| resource.name).collect())
}

/// Returns a resource's settings in the same order as the Java client.
async fn entries(admin: &Admin, name: &str) -> Result<Vec<ConfigEntry>, ToolError> {
    let options = DescribeConfigsOptions::default();
    let mut entries = Vec::new();
    for (_, result) in admin.describe_configs(&[resource(name)], &options).await? {
        entries.extend(result?);
    }
    sort_as_hash_map(&mut entries, |entry| &entry.name);
    Ok(entries)
}
