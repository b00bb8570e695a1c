//! The table of subcommands, and `ottla --help`.

use std::path::Path;
use std::process::ExitCode;

use ottla_console_tools::{
    console_consumer, console_producer, consumer_perf_test, load, producer_perf_test,
    schema_formats, tail, verifiable_consumer, verifiable_producer,
};
use ottla_tool_options::mode::{Mode, set_subcommand};
use ottla_tool_options::options::{EarlyExit, KAFKA_VERSION, finish, most_similar};
use ottla_tool_options::profile;
use ottla_tools::{
    acls, broker_api_versions, client_metrics, cluster, cluster_mirrors, configs, consumer_groups,
    delegation_tokens, delete_records, dump_log, features, get_offsets, groups, leader_election,
    log_dirs, metadata_quorum, reassign_partitions, replica_verification, share_groups,
    streams_application_reset, streams_groups, topics, transactions,
};

use crate::{completion, platform, run_class};

/// The environment variable that selects the mode. `apache`, which the launchers in `bin` set,
/// makes all tools behave like the Apache tools; `ottla` selects Ottla's behavior.
const MODE: &str = "OTTLA_TOOLS";

const PROFILE_HELP: &str =
    "--profile NAME or OTTLA_PROFILE=NAME selects a cluster that `ottla profile` has saved.";

/// A subcommand of `ottla`. The help shows `about` next to its name.
pub(crate) struct Subcommand {
    pub(crate) name: &'static str,
    about: &'static str,
    run: fn(&[String]) -> ExitCode,
    /// Whether the subcommand is a client of a cluster, which a profile can name.
    pub(crate) uses_profile: bool,
}

impl Subcommand {
    /// Runs the subcommand with the profile that the arguments or the environment select.
    pub(crate) fn execute(&self, arguments: &[String]) -> ExitCode {
        set_subcommand(self.name);
        if !self.uses_profile || Mode::current() == Mode::Complete {
            return (self.run)(arguments);
        }
        let arguments = match profile::select(arguments) {
            Ok(arguments) => arguments,
            Err(exit) => return finish(Err(exit)),
        };
        let code = (self.run)(&arguments);
        let shows_help = arguments.iter().any(|word| word == "--help" || word == "-h");
        if shows_help && code == ExitCode::SUCCESS && Mode::current() == Mode::Ottla {
            return finish(Err(EarlyExit::with_output(format!("\n{PROFILE_HELP}\n"))));
        }
        code
    }
}

const fn subcommand(
    name: &'static str,
    about: &'static str,
    run: fn(&[String]) -> ExitCode,
) -> Subcommand {
    Subcommand { name, about, run, uses_profile: false }
}

const fn tool(
    name: &'static str,
    about: &'static str,
    run: fn(&[String]) -> ExitCode,
) -> Subcommand {
    Subcommand { name, about, run, uses_profile: true }
}

/// The parts of `ottla --help` that depend on the operating system.
pub(crate) struct PlatformHelp {
    /// The description of `ottla` without a subcommand.
    pub(crate) without_subcommand: &'static str,
    /// Text that follows the server commands heading.
    pub(crate) servers_note: &'static str,
    /// The command that starts a node for the examples.
    pub(crate) start_example: &'static str,
}

/// Heading for the commands that run or manage a server on this machine.
const SERVERS: &str = "Run a node";

/// All subcommands, grouped as in the help.
const GROUPS: &[(&str, &[Subcommand])] = &[
    (
        SERVERS,
        &[
            subcommand("start", "start a broker, a controller, or both", platform::start),
            subcommand("dev", "run a cluster on this machine, to try things out", platform::dev),
            subcommand(
                "test-cluster",
                "run a temporary cluster for tests, with fault injection",
                platform::test_cluster,
            ),
            subcommand("stop", "stop a node that runs on this machine", platform::stop),
            subcommand("storage", "format, inspect and restore log directories", platform::storage),
            tool("console", "serve the web console for any Kafka cluster", platform::console),
            subcommand("registry", "run a schema registry for a cluster", platform::registry),
            subcommand(
                "sql-server",
                "run a SQL server for streams and tables",
                platform::sql_server,
            ),
            subcommand(
                "connect-standalone",
                "run Kafka Connect connectors in one process",
                platform::connect_standalone,
            ),
            subcommand(
                "connect-distributed",
                "run connectors in a group of workers",
                platform::connect_distributed,
            ),
            subcommand(
                "connect-internal-topics",
                "create Kafka Connect's internal topics",
                platform::connect_internal_topics,
            ),
            subcommand(
                "connect-mirror-maker",
                "replicate topics and groups between clusters",
                platform::connect_mirror_maker,
            ),
            subcommand(
                "zookeeper-start",
                "explain that ZooKeeper is not needed",
                platform::zookeeper_start,
            ),
            subcommand("zookeeper-stop", "do nothing, for old scripts", platform::zookeeper_stop),
        ],
    ),
    (
        "Write and read records",
        &[
            tool("tail", "print a topic's last or new records, decoded and filtered", tail::run),
            tool("load", "write a CSV or JSON Lines file to a topic", load::run),
            tool(
                "console-producer",
                "send each line of standard input to a topic",
                console_producer::run,
            ),
            tool(
                "console-consumer",
                "print the records of topics to standard output",
                console_consumer::run,
            ),
            tool(
                "producer-perf-test",
                "measure how fast records are written",
                producer_perf_test::run,
            ),
            tool(
                "consumer-perf-test",
                "measure how fast records are read",
                consumer_perf_test::run,
            ),
            tool(
                "verifiable-producer",
                "write numbers, report each acknowledgement",
                verifiable_producer::run,
            ),
            tool(
                "verifiable-consumer",
                "read as a member of a group, report each event",
                verifiable_consumer::run,
            ),
            tool(
                "console-share-consumer",
                "print and acknowledge records as a member of a share group",
                console_consumer::share::run,
            ),
            tool(
                "share-consumer-perf-test",
                "measure how fast a share group reads",
                consumer_perf_test::share::run,
            ),
            tool(
                "verifiable-share-consumer",
                "read as a member of a share group, report each event",
                verifiable_consumer::share::run,
            ),
        ],
    ),
    (
        "Query streams and tables",
        &[tool("sql", "open a SQL prompt, or run statements", ottla_sql_prompt::run)],
    ),
    (
        "Manage a cluster",
        &[
            tool("status", "show what needs attention, on one screen", ottla_tools::status::run),
            tool("topics", "create, list, describe, alter and delete topics", topics::run),
            tool("configs", "show and change settings, quotas and SCRAM credentials", configs::run),
            tool("acls", "add, remove and list ACLs", acls::run),
            tool(
                "delegation-tokens",
                "create, describe, renew and expire short-lived credentials",
                delegation_tokens::run,
            ),
            tool("get-offsets", "print offsets of partitions", get_offsets::run),
            tool("delete-records", "delete records before an offset", delete_records::run),
            tool(
                "cluster",
                "list, balance and decommission nodes, check if one is safe to stop",
                cluster::run,
            ),
            tool(
                "cluster-mirrors",
                "copy another cluster with its offsets, and switch over",
                cluster_mirrors::run,
            ),
            tool("features", "show and change the feature levels of a cluster", features::run),
            tool("log-dirs", "print the sizes of replicas by log directory", log_dirs::run),
            tool(
                "reassign-partitions",
                "move partitions to other brokers and directories",
                reassign_partitions::run,
            ),
            tool(
                "replica-verification",
                "check that replicas hold the same records",
                replica_verification::run,
            ),
            tool(
                "leader-election",
                "trigger preferred or unclean leader elections",
                leader_election::run,
            ),
            tool(
                "metadata-quorum",
                "describe the quorum, add and remove controllers",
                metadata_quorum::run,
            ),
            tool(
                "broker-api-versions",
                "print the API versions of each broker",
                broker_api_versions::run,
            ),
        ],
    ),
    (
        "Manage consumers and producers",
        &[
            tool(
                "consumer-groups",
                "list, describe and delete groups, reset their offsets",
                consumer_groups::run,
            ),
            tool(
                "streams-groups",
                "list, describe and delete streams groups, reset their offsets",
                streams_groups::run,
            ),
            tool("client-metrics", "choose the metrics that clients push", client_metrics::run),
            tool(
                "share-groups",
                "manage share groups and offsets, redrive dead-letter records",
                share_groups::run,
            ),
            tool("groups", "list groups of all types", groups::run),
            tool(
                "transactions",
                "list and describe transactions, abort hanging ones",
                transactions::run,
            ),
            tool(
                "streams-application-reset",
                "reset a Kafka Streams application to reprocess its input",
                streams_application_reset::run,
            ),
        ],
    ),
    (
        "Inspect files",
        &[subcommand("dump-log", "print segments, indexes and snapshots of logs", dump_log::run)],
    ),
    (
        "Use from a shell",
        &[
            subcommand(
                "profile",
                "save a cluster's addresses and settings under a name",
                ottla_tools::profile::run,
            ),
            subcommand(
                "completion",
                "print a completion script for bash, zsh or fish",
                completion::run,
            ),
            subcommand("run-class", "run a tool by the name of its Java class", run_class::run),
        ],
    ),
];

/// The console tools for records with schemas, which the help summarizes in one line.
const SCHEMA_TOOLS: [Subcommand; 6] = [
    tool("avro-console-producer", "", schema_formats::avro_producer),
    tool("avro-console-consumer", "", schema_formats::avro_consumer),
    tool("json-schema-console-producer", "", schema_formats::json_schema_producer),
    tool("json-schema-console-consumer", "", schema_formats::json_schema_consumer),
    tool("protobuf-console-producer", "", schema_formats::protobuf_producer),
    tool("protobuf-console-consumer", "", schema_formats::protobuf_consumer),
];

/// The entry point of the container image, which the help omits.
const CONTAINER: Subcommand = subcommand("container", "", platform::container);

/// Runs the subcommand selected by the program name or the first argument.
pub(crate) fn run(program: &str, arguments: &[String]) -> ExitCode {
    if let Some((completion::QUERY, words)) =
        arguments.split_first().map(|(name, words)| (name.as_str(), words))
    {
        return completion::print_candidates(words);
    }
    let program = Path::new(program).file_name().and_then(|name| name.to_str());
    let script = program.and_then(for_script);
    match std::env::var(MODE).as_deref() {
        Ok("apache") => Mode::Apache,
        Ok("ottla") => Mode::Ottla,
        _ if script.is_some() => Mode::Apache,
        _ => Mode::Ottla,
    }
    .set_current();
    if let Some(subcommand) = script {
        return subcommand.execute(arguments);
    }
    let Some((name, rest)) = arguments.split_first() else { return platform::start(&[]) };
    match (name.as_str(), rest) {
        ("help", [name, rest @ ..]) if find(name).is_some() => {
            run_subcommand(name, &[rest, &["--help".to_owned()]].concat())
        }
        (profile::OPTION, [value, name, rest @ ..]) => {
            run_subcommand(name, &[&[profile::OPTION.to_owned(), value.clone()], rest].concat())
        }
        (option, [name, rest @ ..]) if option.starts_with("--profile=") => {
            run_subcommand(name, &[&[option.to_owned()], rest].concat())
        }
        ("-h" | "--help" | "help", _) => finish(Err(EarlyExit::with_output(help(&platform::HELP)))),
        ("-V" | "--version" | "version", _) => {
            let version = env!("CARGO_PKG_VERSION");
            finish(Err(EarlyExit::with_output(format!(
                "ottla {version} (protocol and tools of Kafka {KAFKA_VERSION})\n"
            ))))
        }
        _ => run_subcommand(name, rest),
    }
}

fn run_subcommand(name: &str, arguments: &[String]) -> ExitCode {
    if let Some(subcommand) = find(name) {
        return subcommand.execute(arguments);
    }
    if name.starts_with('-') {
        let err = format!(
            "error: {name} needs a subcommand before it\n  hint: `ottla --help` lists the \
             subcommands\n"
        );
        return finish(Err(EarlyExit { out: String::new(), err, code: 2 }));
    }
    let suggestion = nearest(name).map(|subcommand| format!(", did you mean {subcommand}?"));
    let err = format!(
        "error: unknown subcommand {name}{}\n  hint: `ottla --help` lists the subcommands\n",
        suggestion.unwrap_or_default()
    );
    finish(Err(EarlyExit { out: String::new(), err, code: 2 }))
}

/// Returns all subcommand names, in the order they appear in the help.
pub(crate) fn names() -> impl Iterator<Item = &'static str> {
    GROUPS.iter().flat_map(|(_, subcommands)| subcommands.iter()).map(|subcommand| subcommand.name)
}

/// Looks up a subcommand by name.
pub(crate) fn find(name: &str) -> Option<&'static Subcommand> {
    let listed = GROUPS.iter().flat_map(|(_, subcommands)| subcommands.iter());
    listed.chain(&SCHEMA_TOOLS).chain([&CONTAINER]).find(|subcommand| subcommand.name == name)
}

/// Returns the subcommand for an Apache script name such as `kafka-topics.sh`. Packaged
/// distributions omit the extension.
pub(crate) fn for_script(name: &str) -> Option<&'static Subcommand> {
    // Windows passes the program name as it was typed, in uppercase or lowercase.
    let name = name.to_ascii_lowercase();
    let name = name.trim_end_matches(".sh").trim_end_matches(".bat").trim_end_matches(".exe");
    match name {
        "kafka-server-start" => find("start"),
        "kafka-server-stop" => find("stop"),
        "zookeeper-server-start" => find("zookeeper-start"),
        "zookeeper-server-stop" => find("zookeeper-stop"),
        "schema-registry-start" => find("registry"),
        "ksql-server-start" => find("sql-server"),
        "ksql" => find("sql"),
        "connect-standalone"
        | "connect-distributed"
        | "connect-internal-topics"
        | "connect-mirror-maker" => find(name),
        _ => find(name.strip_prefix("kafka-")?),
    }
}

/// Suggests a subcommand for a script name, a prefix or a misspelling. `stop` is never guessed,
/// because it stops all of the user's nodes.
fn nearest(name: &str) -> Option<&'static str> {
    let console_name = format!("console-{name}");
    let console_name =
        names().find(|subcommand| name.len() > 3 && subcommand.starts_with(&console_name));
    let guessed = || most_similar(name, names().filter(|subcommand| *subcommand != "stop"));
    for_script(name).map(|subcommand| subcommand.name).or(console_name).or_else(guessed)
}

fn help(platform: &PlatformHelp) -> String {
    let PlatformHelp { without_subcommand, servers_note, start_example } = platform;
    let mut text = format!(
        "Ottla is the Kafka platform in one binary: broker, controller, Connect, schema registry,\n\
         SQL, web console and tools.\n\n\
         Usage: ottla                      {without_subcommand}\n       ottla COMMAND [OPTION]...  \
         run one of the commands below\n       ottla COMMAND --help       show its options\n",
    );
    for (group, subcommands) in GROUPS {
        let note = if *group == SERVERS { servers_note } else { "" };
        text.push_str(&format!("\n{group}{note}\n"));
        for subcommand in *subcommands {
            text.push_str(&format!("  {:<27}{}\n", subcommand.name, subcommand.about));
        }
    }
    text.push_str(&format!(
        "\n\
         Tools take the options of Apache Kafka's scripts: bin/kafka-topics.sh is `ottla \
         topics`.\n\
         Without --bootstrap-server they connect to localhost:9092.\n\
         {PROFILE_HELP}\n\
         Records with schemas: avro-console-producer and -consumer, and the same with \
         json-schema- and protobuf-.\n\n\
         Try\n  {start_example}\n  ottla topics --create --topic first\n  ottla topics \
         --describe --topic first\n",
    ));
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn help_lists_each_subcommand_once() {
        let help = help(&platform::HELP);
        for subcommand in GROUPS.iter().flat_map(|(_, subcommands)| subcommands.iter()) {
            let rows = help
                .lines()
                .filter(|line| line.trim().starts_with(&format!("{} ", subcommand.name)));
            assert_eq!(rows.count(), 1, "{}", subcommand.name);
            assert!(subcommand.name.len() < 27, "{} is too long for its column", subcommand.name);
        }
    }

    #[test]
    fn help_on_windows_marks_only_the_server_commands() {
        let help = help(&crate::wsl::HELP);
        let marked: Vec<&str> =
            help.split("\n\n").filter(|part| part.contains("need WSL 2")).collect();
        assert_eq!(marked.len(), 1, "{help}");
        assert!(marked[0].contains("\n  start ") && marked[0].contains("\n  connect-standalone "));
        assert!(!marked[0].contains("\n  topics "));
        assert!(!help.contains("/tmp"), "{help}");
    }

    #[test]
    fn script_names_map_to_subcommands() {
        for (script, subcommand) in [
            ("kafka-topics.sh", Some("topics")),
            ("kafka-topics", Some("topics")),
            ("kafka-server-start.sh", Some("start")),
            ("zookeeper-server-stop", Some("zookeeper-stop")),
            ("schema-registry-start", Some("registry")),
            ("kafka-avro-console-consumer", Some("avro-console-consumer")),
            ("kafka-topics.exe", Some("topics")),
            ("Kafka-Topics.EXE", Some("topics")),
            ("ottla.exe", None),
            ("topics", None),
            ("ottla", None),
        ] {
            assert_eq!(
                for_script(script).map(|subcommand| subcommand.name),
                subcommand,
                "{script}"
            );
        }
    }

    #[test]
    fn misspelled_subcommands_suggest_the_nearest() {
        for (typed, suggestion) in [
            ("kafka-topics.sh", Some("topics")),
            ("topcs", Some("topics")),
            ("console-con", Some("console-consumer")),
            ("consumer", Some("console-consumer")),
            ("produce", Some("console-producer")),
            ("xxxxxxxxxxxx", None),
        ] {
            assert_eq!(nearest(typed), suggestion, "{typed}");
        }
        assert_ne!(nearest("stpo"), Some("stop"));
    }
}
