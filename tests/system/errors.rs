//! `ottla` subcommands report errors as one line and a hint. The scripts in `bin` keep the Java
//! tools' messages, output streams and exit codes.

use std::process::{Child, Command, Output, Stdio};

use crate::commands::{OTTLA, run, text};
use crate::harness::client::Client;
use crate::harness::node::Setup;

/// Complete command lines for each subcommand. `@` is a placeholder for the bootstrap server
/// option.
const COMPLETE: [&str; 21] = [
    "acls @ --list",
    "broker-api-versions @",
    "client-metrics @ --list",
    "cluster cluster-id @",
    "cluster-mirrors @ --list",
    "configs @ --describe --entity-type topics",
    "console-producer @ --topic a",
    "consumer-groups @ --list",
    "delegation-tokens @ --describe --command-config /dev/null",
    "features @ describe",
    "get-offsets @",
    "groups @ --list",
    "leader-election @ --election-type preferred --all-topic-partitions",
    "log-dirs @ --describe",
    "metadata-quorum @ describe --status",
    "reassign-partitions @ --list",
    "share-groups @ --list",
    "streams-application-reset @ --application-id a",
    "streams-groups @ --list",
    "topics @ --list",
    "transactions @ list",
];

/// Each entry has an invalid command line, Ottla's error message, and the Kafka tool's exit code
/// and output prefix. A leading `!` means standard error.
const INVALID_COMMANDS: [(&str, &str, i32, &str); 14] = [
    (
        "topics @ --create",
        "Missing required argument --topic",
        1,
        "!Missing required argument \"[topic]\"\nOption",
    ),
    ("topics @ list", "did you mean --list?", 1, "!Command must include exactly one action"),
    (
        "console-consumer @ --topc a",
        "did you mean --topic?",
        1,
        "!topc is not a recognized option\nOption",
    ),
    ("features @ descrbe", "did you mean describe?", 1, "!Command line error: invalid choice"),
    ("transactions @ describe", "--transactional-id is required", 1, "!usage: kafka-transactions"),
    (
        "topics @ --describe --topic none",
        "Topic 'none' does not exist",
        1,
        "Error while executing topic command : Topic",
    ),
    (
        "topics @ --create --topic there",
        "already exists",
        1,
        "Error while executing topic command : Topic",
    ),
    (
        "topics @ --create --topic a --partitions x",
        "Cannot parse argument 'x'",
        1,
        "Error while executing topic",
    ),
    (
        "configs @ --alter --topic there --add-config a=1",
        "Unknown topic config",
        1,
        "!Error while executing config",
    ),
    ("get-offsets @ --topic none", "Could not match", 1, "!Error occurred: Could not match"),
    ("acls @ --list", "No Authorizer", 1, "Error while executing ACL command: org.apache.kafka"),
    (
        "consumer-groups @ --describe --group none",
        "not found",
        0,
        "\nError: Executing consumer group command failed",
    ),
    (
        "consumer-groups @ --delete --group none",
        "does not exist",
        0,
        "\nError: Deletion of some consumer groups failed",
    ),
    (
        "streams-groups @ --describe --group none",
        "not found",
        1,
        "\nError: Executing streams group command failed",
    ),
];

fn spawn(mode: &str, line: &str, server: &str) -> Child {
    let line = line.replace('@', &format!("--bootstrap-server {server}"));
    let mut command = Command::new(OTTLA);
    command.args(line.split_whitespace()).env("OTTLA_TOOLS", mode).env_remove("OTTLA_LOG");
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command.spawn().expect("ottla can be started")
}

fn ended(child: Child) -> Output {
    child.wait_with_output().expect("the process exits")
}

/// Asserts that the command failed with a one-line error for this reason, and returns the hint.
#[track_caller]
fn assert_plain(line: &str, output: &Output, reason: &str) -> Option<String> {
    let err = text(&output.stderr);
    let (error, rest) = err.split_once('\n').unwrap_or_default();
    assert!(!output.status.success() && output.stdout.is_empty(), "{line}: {output:?}");
    assert!(error.starts_with("error: ") && error.contains(reason), "{line}: {err}");
    assert_eq!(err.matches("error:").count(), 1, "{line}: {err}");
    for java in ["org.apache", "joptsimple", "java.", "Exception"] {
        assert!(!err.contains(java), "{line}: {err}");
    }
    let hint = rest.strip_prefix("  hint: ").filter(|hint| hint.lines().count() == 1);
    assert!(rest.is_empty() || hint.is_some(), "{line}: {err}");
    hint.map(str::to_owned)
}

#[test]
fn unknown_options_of_every_subcommand_are_one_line_and_a_hint() {
    let subcommands = text(&run(OTTLA, "__complete").stdout);
    // The ZooKeeper stubs accept any arguments.
    let has_options =
        |subcommand: &&str| !subcommand.starts_with(['-', 'z']) && *subcommand != "help";
    for subcommand in subcommands.lines().filter(has_options) {
        let line = format!("{subcommand} --nonsense");
        assert!(assert_plain(&line, &run(OTTLA, &line), "").is_some(), "{line} has no hint");
    }
    assert_plain("--list", &run(OTTLA, "--list"), "needs a subcommand");
    let statement =
        Command::new(OTTLA).args(["sql", "SHOW STREAMS;"]).stdin(Stdio::null()).output();
    let hint = assert_plain("sql", &statement.expect("startup succeeds"), "SHOW STREAMS;");
    assert_eq!(hint.as_deref(), Some("statements go after -e\n"));
}

#[test]
fn absent_brokers_end_every_tool_with_one_line_and_a_hint() {
    // The address of a node that was never started, and a host name that is rejected without a DNS
    // query.
    let address = Setup::new().address().to_string();
    let name = "no..host:9092";
    let unknown = spawn("ottla", "topics @ --list", name);
    let tools = COMPLETE.map(|line| (line, spawn("ottla", line, &address)));
    for (line, output) in tools.map(|(line, tool)| (line, ended(tool))) {
        let hint = assert_plain(line, &output, &format!("no broker listens on {address}"));
        assert!(hint.is_some_and(|hint| hint.contains("run `ottla start` to start one")), "{line}");
    }
    assert_plain(name, &ended(unknown), "cannot resolve no..host:9092");
}

#[test]
fn errors_are_one_line_and_stay_as_they_are_for_scripts() {
    let setup = Setup::new();
    let node = setup.start();
    Client::connect(node.address).create_topic("there", 1, &[]);
    let address = node.address.to_string();
    for (line, reason, code, apache) in INVALID_COMMANDS {
        assert_plain(line, &ended(spawn("ottla", line, &address)), reason);
        let output = ended(spawn("apache", line, &address));
        let (printed, beginning) = match apache.strip_prefix('!') {
            Some(beginning) => (text(&output.stderr), beginning),
            None => (text(&output.stdout), apache),
        };
        assert!(printed.starts_with(beginning), "{line}: {output:?}");
        assert_eq!(output.status.code(), Some(code), "{line}");
    }
}
