//! The `ottla` command line: help, defaults, daemon mode and symlinks.

use std::fs::File;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use crate::harness::client::Client;
use crate::harness::node::Setup;
use crate::harness::wait::until_true;

pub(crate) const OTTLA: &str = env!("CARGO_BIN_EXE_ottla");

pub(crate) fn run(program: impl AsRef<Path>, line: &str) -> Output {
    let mut command = Command::new(program.as_ref());
    command.args(line.split_whitespace()).env_remove("OTTLA_TOOLS").stdin(Stdio::null());
    command.output().expect("ottla can be started")
}

pub(crate) fn text(bytes: &[u8]) -> String {
    String::from_utf8(bytes.to_vec()).expect("valid text")
}

#[test]
fn every_subcommand_has_help_on_standard_output() {
    let subcommands = text(&run(OTTLA, "__complete").stdout);
    let subcommands: Vec<&str> = subcommands
        .lines()
        .filter(|subcommand| !subcommand.starts_with('-') && *subcommand != "help")
        .collect();
    assert!(subcommands.contains(&"topics") && subcommands.contains(&"start"), "{subcommands:?}");
    for subcommand in subcommands {
        for line in [
            format!("{subcommand} --help"),
            format!("{subcommand} -h"),
            format!("help {subcommand}"),
        ] {
            let helped = run(OTTLA, &line);
            assert!(helped.status.success(), "{line}: {helped:?}");
            assert!(!helped.stdout.is_empty() && helped.stderr.is_empty(), "{line}: {helped:?}");
        }
    }
}

#[test]
fn every_subcommand_completes_its_options() {
    let subcommands = text(&run(OTTLA, "__complete").stdout);
    for subcommand in subcommands
        .lines()
        .filter(|subcommand| !subcommand.starts_with('-') && *subcommand != "help")
    {
        let names = text(&run(OTTLA, &format!("__complete {subcommand}")).stdout);
        assert!(!names.is_empty() && !names.contains(' '), "{subcommand}: {names}");
    }
    let names = text(&run(OTTLA, "__complete topics --topic x --nonsense").stdout);
    assert!(names.contains("--bootstrap-server\n"), "{names}");
    let names = text(&run(OTTLA, "__complete storage format --config x").stdout);
    assert!(names.contains("--cluster-id\n"), "{names}");
}

#[test]
fn help_names_the_subcommand_and_has_single_blanks() {
    let help = text(&run(OTTLA, "stop --help").stdout);
    assert!(help.starts_with("usage: ottla stop "), "{help}");
    let help = text(&run(OTTLA, "features upgrade --help").stdout);
    let descriptions = help.lines().filter_map(|line| line.strip_prefix(&" ".repeat(25)));
    assert!(descriptions.map(str::trim).all(|line| !line.contains("  ")), "{help}");
}

/// The ID of a background node, which is stopped on drop.
struct Background(u32);

impl Drop for Background {
    fn drop(&mut self) {
        run(OTTLA, &format!("stop --node-id {}", self.0));
    }
}

#[test]
fn nodes_in_the_background_report_their_start_and_are_named_when_stopped() {
    let setup = Setup::new();
    // The ID is unique, so no other node is stopped.
    let id = 1_000_000_000 + std::process::id();
    let data = setup.data.display();
    let _background = Background(id);
    let start = || {
        let line = format!(
            "start -daemon --override listeners=PLAINTEXT://{} --override log.dirs={data} --override node.id={id}",
            setup.address()
        );
        let mut command = Command::new(OTTLA);
        command.args(line.split(' ')).env_remove("OTTLA_TOOLS").env("LOG_DIR", setup.directory());
        command.env("PATH", "").output().expect("ottla can be started")
    };
    let log = setup.directory().join("server.log");
    let logged = || std::fs::read_to_string(&log).expect("a log");
    let started = start();
    until_true("the node serves", || logged().contains("  stop with    kill "));
    let second = start();
    until_true("the second node has failed", || logged().contains("error: cannot listen"));
    let stopped = run(OTTLA, &format!("stop --node-id {id}"));
    assert!(
        text(&stopped.stdout).contains(&format!("stopping node {id}, process ")),
        "{stopped:?}"
    );
    assert!(
        setup.data.join(".kafka_cleanshutdown").exists(),
        "the command should wait for the shutdown"
    );
    assert!(!run(OTTLA, &format!("stop --node-id {id}")).status.success());

    // A busy machine may take longer than the command waits.
    let is_late = |output: &Output| text(&output.stdout).contains("is still starting");
    let greeting = text(&started.stdout);
    assert!(started.status.success() && greeting.contains(&*log.to_string_lossy()), "{started:?}");
    assert!(is_late(&started) || greeting.contains("/ottla topics --bootstrap"), "{greeting}");
    let is_rejected = !second.status.success() && text(&second.stderr).contains("ss -tanp");
    assert!(is_late(&second) || is_rejected, "{second:?}");
}

#[test]
fn records_that_are_not_written_fail_the_console_producer() {
    let setup = Setup::new();
    let node = setup.start();
    Client::connect(node.address).create_topic("short", 1, &[("max.message.bytes", "100")]);
    let lines = setup.directory().join("lines");
    let code = |text: &str, tools: &str| {
        std::fs::write(&lines, text).expect("the directory is writable");
        let mut command = Command::new(OTTLA);
        let address = node.address.to_string();
        command.args(["console-producer", "--bootstrap-server", &address, "--topic", "short"]);
        command.env("OTTLA_TOOLS", tools).stdin(File::open(&lines).expect("the write succeeds"));
        command.output().expect("ottla can be started").status.code()
    };
    let long = format!("short\n{}\nshort\n", "long".repeat(100));
    assert_eq!(code("short\n", "ottla"), Some(0));
    assert_eq!(code(&long, "ottla"), Some(1));
    assert_eq!(code(&long, "apache"), Some(0), "scripts rely on this exit code");
}

#[test]
fn links_with_the_names_of_apaches_scripts_behave_as_those() {
    let directory = tempfile::tempdir().expect("temp dir is created");
    for name in ["kafka-topics", "kafka-topics.sh"] {
        let link = directory.path().join(name);
        symlink(OTTLA, &link).expect("a link");
        let helped = run(&link, "--help");
        assert_eq!(helped.status.code(), Some(1));
        assert!(
            text(&helped.stderr).starts_with("This tool helps to create, delete"),
            "{helped:?}"
        );
    }
}

#[test]
fn json_errors_are_located() {
    let directory = tempfile::tempdir().expect("temp dir is created");
    let path = directory.path().join("delete.json");
    let line = format!("delete-records --offset-json-file {}", path.display());
    std::fs::write(
        &path,
        "{\"partitions\":[\n{\"topic\":\"a\",\"partition\":\"0\",\"offset\":1}]}",
    )
    .expect("the write succeeds");
    let err = text(&run(OTTLA, &line).stderr);
    assert!(err.contains("delete.json, line 2, column"), "{err}");
    assert!(err.contains("partitions[0].partition: "), "{err}");
}
