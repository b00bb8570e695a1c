//! Compares the tools' output with Apache Kafka's for each command in `tests/golden/cli/*.txt`.
//!
//! `tests/golden/cli/capture.py` wrote those files and documents their format. Each file runs from
//! top to bottom against one fresh node, which is started at the first line that mentions BROKER or
//! CONTROLLER. The node uses the certificates in `crates/tls/fixtures`.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

use harness::address::free_address;
use harness::launch::{CONFIG_FILE, format_storage};
use harness::node::{self, Setup};
use regex::{Regex, RegexBuilder};

const OTTLA: &str = env!("CARGO_BIN_EXE_ottla");

fn golden() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/golden/cli")
}

/// A command line, with the output and exit code of the Apache tool.
struct Case {
    line: String,
    /// The names and contents of files to create first.
    files: Vec<(String, String)>,
    /// Standard input.
    stdin: String,
    out: Vec<String>,
    err: Vec<String>,
    code: String,
}

/// Returns the node settings for a golden file. `directory` contains the certificates.
fn settings(file: &str, directory: &str) -> Vec<(String, String)> {
    let text = fs::read_to_string(golden().join(file)).expect("a captured file");
    let text = text.replace("DIR", directory);
    let settings = text.lines().filter_map(|line| line.strip_prefix("@ ")?.split_once('='));
    settings.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}

fn cases(file: &str) -> Vec<Case> {
    let text = fs::read_to_string(golden().join(file)).expect("a captured file");
    let mut cases: Vec<Case> = Vec::new();
    let mut files = Vec::new();
    let mut stdin = String::new();
    for line in text.lines().filter(|line| !line.starts_with(['#', '@'])) {
        if let Some(file) = line.strip_prefix("> ") {
            let (name, text) = file.split_once(' ').expect("a file name and its contents");
            files.push((name.to_owned(), text.replace("\\n", "\n")));
        } else if let Some(text) = line.strip_prefix("< ") {
            stdin = text.replace("\\n", "\n");
        } else if let Some(line) = line.strip_prefix("$ ") {
            let out = Vec::new();
            let err = Vec::new();
            let code = String::new();
            let files = std::mem::take(&mut files);
            let stdin = std::mem::take(&mut stdin);
            cases.push(Case { line: line.to_owned(), files, stdin, out, err, code });
        } else if let Some(case) = cases.last_mut() {
            match line.split_at(2) {
                ("1|", text) => case.out.push(text.to_owned()),
                ("2|", text) => case.err.push(text.to_owned()),
                (_, code) => code.clone_into(&mut case.code),
            }
        }
    }
    cases
}

/// Splits a line as a shell does, supporting only the syntax that the cases use.
fn words(line: &str) -> Vec<String> {
    let mut words = Vec::new();
    for (at, part) in line.split('\'').enumerate() {
        if at % 2 == 1 {
            words.push(part.to_owned());
        } else {
            words.extend(part.split_whitespace().map(str::to_owned));
        }
    }
    words
}

/// Patterns for values that vary between runs, and their placeholders in the captured files.
const VOLATILE_PATTERNS: [(&str, &str); 7] = [
    (r"\[\d{4}-\d\d-\d\d \d\d:\d\d:\d\d,\d{3}\]", "[TIME]"),
    (HMAC, "HMAC"),
    (r"(?m)(tokenId : )[\w-]{22}|^[\w-]{22}( HMAC)", "${1}ID${2}"),
    (r"\d{4}-\d\d-\d\dT\d\d:\d\d", "DATE"),
    (r"(?m)(Cluster ID: |ClusterId: +)[\w-]{22}|( Epoch: |^HighWatermark: +)\d+$", "${1}${2}N"),
    (r"adminclient-\d+", "adminclient-N"),
    (r"(TopicId: |directory\.id=)[\w-]{22}", "${1}ID"),
];

/// A delegation token's secret.
const HMAC: &str = r"[\w+/]{86}==";

/// Matches a consumer's random number and the padding after it.
const MEMBER: &str = r"perf-consumer-(\d+)\)( *)";

/// Compiles an ASCII-only pattern. Compilation is slow, so each pattern is compiled only once.
fn pattern(text: &str) -> Regex {
    RegexBuilder::new(text).unicode(false).build().expect("the input is valid")
}

/// Replaces values that vary between runs with the placeholders used in the captured files.
fn normalize(text: &str, names: &[(&str, &str)]) -> Vec<String> {
    static PATTERNS: LazyLock<Vec<(Regex, &str)>> = LazyLock::new(|| {
        VOLATILE_PATTERNS.iter().map(|(text, name)| (pattern(text), *name)).collect()
    });
    static COLUMN: LazyLock<Regex> = LazyLock::new(|| pattern(MEMBER));
    let mut text = text.to_owned();
    for (value, name) in names.iter().filter(|(value, _)| !value.is_empty()) {
        text = text.replace(value, name);
    }
    for (pattern, name) in PATTERNS.iter() {
        text = pattern.replace_all(&text, *name).into_owned();
    }
    // The column has a fixed width, so adjust the padding to the five-digit number in the capture.
    let text = COLUMN.replace_all(&text, |found: &regex::Captures<'_>| {
        let width = (found[1].len() + found[2].len()).saturating_sub(5);
        format!("perf-consumer-N){}", " ".repeat(width))
    });
    text.lines().map(str::to_owned).collect()
}

/// Ottla-specific options by tool. Their help lines are excluded from the comparison.
const OWN_OPTIONS: [(&str, &[&str]); 2] = [
    ("consumer-groups", &["--expiry", "--rates", "--rebalances"]),
    ("share-groups", &["--redrive"]),
];

/// The beginnings of the lines in which `topics` reports its changes. Apache's tool prints none.
const OWN_REPORTS: [&str; 2] = ["Deleted topic ", "Increased the partitions of topic "];

/// Removes the help lines for Ottla-specific options, all of which must be present.
fn without_own(tool: &str, lines: Vec<String>) -> Vec<String> {
    let own = OWN_OPTIONS.iter().find(|(name, _)| *name == tool).map_or(&[][..], |(_, own)| own);
    if !lines.iter().any(|line| line.starts_with("--help ")) {
        return lines;
    }
    let mut is_own = false;
    let mut found = 0;
    let mut kept = Vec::new();
    for line in lines {
        if line.starts_with("--") {
            is_own = own.iter().any(|name| line.split_whitespace().next() == Some(name));
            found += usize::from(is_own);
        }
        if !is_own {
            kept.push(line);
        }
    }
    assert_eq!(found, own.len(), "the help for {tool} should list its Ottla-specific options");
    kept
}

struct Node {
    _running: node::Node,
    _setup: Setup,
    address: String,
    controller: String,
}

impl Node {
    /// Starts a node with these settings. The `protocol` entry selects the listener's security
    /// protocol.
    fn start(directory: &Path, mut settings: Vec<(String, String)>, has_controller: bool) -> Self {
        let at = settings.iter().position(|(key, _)| key == "protocol");
        let protocol = at.map_or("PLAINTEXT".to_owned(), |at| settings.remove(at).1);
        let address = free_address();
        let mut listeners = format!("{protocol}://{address}");
        let mut add = |key: &str, value: String| settings.push((key.to_owned(), value));
        let mut controller = String::new();
        if has_controller {
            controller = free_address().to_string();
            listeners.push_str(&format!(",CONTROLLER://{controller}"));
            add("controller.listener.names", "CONTROLLER".to_owned());
            add("controller.quorum.voters", format!("1@{controller}"));
        }
        if at.is_some() {
            add("inter.broker.listener.name", protocol.clone());
        }
        add("listeners", listeners);
        add("log.dirs", directory.join("data").display().to_string());
        if has_controller {
            format_as_captured(
                directory,
                settings.iter().map(|(key, value)| format!("{key}={value}")),
            );
        }
        let mut setup = Setup::at(address).without_test_defaults();
        setup.program = OTTLA.into();
        settings.iter().for_each(|(key, value)| setup.change(key, value));
        Self { _running: setup.start(), _setup: setup, address: address.to_string(), controller }
    }
}

/// Formats the node's directory with the feature levels that `capture.py` gives Apache Kafka.
fn format_as_captured(directory: &Path, settings: impl Iterator<Item = String>) {
    let config = directory.join(CONFIG_FILE);
    let mut lines = vec!["process.roles=broker,controller".to_owned(), "node.id=1".to_owned()];
    lines.extend(settings);
    fs::write(&config, lines.join("\n")).expect("the directory is writable");
    let options = ["-f", "eligible.leader.replicas.version=0"];
    format_storage(Command::new(OTTLA).arg("storage"), directory, &options)
        .expect("valid settings");
}

/// Runs every case in a file and reports all differences together.
fn compare(file: &str) {
    let dir = tempfile::tempdir().expect("temp dir is created");
    let directory = dir.path().join("work");
    fs::create_dir(&directory).expect("the directory is writable");
    let shown = directory.display().to_string();
    for entry in fs::read_dir(golden()).expect("the directory of captured files").flatten() {
        let path = entry.path();
        if path.extension().is_some_and(|extension| extension == "properties") {
            let text = fs::read_to_string(&path).expect("valid text").replace("DIR", &shown);
            fs::write(directory.join(entry.file_name()), text).expect("the write succeeds");
        }
    }
    let certificates = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tls/fixtures");
    for entry in fs::read_dir(certificates).expect("the certificate directory").flatten() {
        fs::copy(entry.path(), directory.join(entry.file_name())).expect("copied");
    }
    let mut node: Option<Node> = None;
    let mut secret = String::new();
    let tokens = pattern(HMAC);
    let mut differences = String::new();
    let cases = cases(file);
    assert!(!cases.is_empty(), "{file} has no cases");
    for case in &cases {
        let needs_node = case.line.contains("BROKER") || case.line.contains("CONTROLLER");
        if needs_node && node.is_none() {
            let has_controller = cases.iter().any(|case| case.line.contains("CONTROLLER"));
            node = Some(Node::start(dir.path(), settings(file, &shown), has_controller));
        }
        for (name, text) in &case.files {
            fs::write(directory.join(name), text.replace("DIR", &shown))
                .expect("the write succeeds");
        }
        let (address, controller) = node
            .as_ref()
            .map(|node| (node.address.clone(), node.controller.clone()))
            .unwrap_or_default();
        let line = case.line.replace("HMAC", &secret).replace("DIR", &shown);
        let line = line.replace("BROKER", &address).replace("CONTROLLER", &controller);
        let input = directory.join("input");
        fs::write(&input, &case.stdin).expect("the write succeeds");
        let ended = Command::new(OTTLA)
            .args(words(&line))
            .env("OTTLA_TOOLS", "apache")
            .stdin(File::open(&input).expect("just written"))
            .output()
            .expect("ottla can be started");
        let logs = dir.path().join("data").display().to_string();
        let names = [
            (address.as_str(), "BROKER"),
            (controller.as_str(), "CONTROLLER"),
            (shown.as_str(), "DIR"),
            (logs.as_str(), "LOGS"),
        ];
        let out = String::from_utf8_lossy(&ended.stdout);
        if let Some(found) = tokens.find_iter(&out).last() {
            found.as_str().clone_into(&mut secret);
        }
        let out = normalize(&out, &names);
        let err = normalize(&String::from_utf8_lossy(&ended.stderr), &names);
        let tool = line.split_whitespace().next().unwrap_or_default();
        // The captures omit causes, which are part of stack traces, and the clients' connection
        // warnings.
        let is_kept =
            |line: &&String| !line.starts_with("Caused by: ") && !line.starts_with("[TIME]  WARN ");
        let mut err: Vec<String> = without_own(tool, err).iter().filter(is_kept).cloned().collect();
        err.retain(|line| tool != "topics" || !OWN_REPORTS.iter().any(|own| line.starts_with(own)));
        let expected: Vec<String> = case.err.iter().filter(is_kept).cloned().collect();
        let code = ended.status.code().map_or_else(String::new, |code| code.to_string());
        let parts = [("out", &case.out, &out), ("err", &expected, &err)];
        for (part, expected, stdin) in parts.iter().filter(|(_, expected, stdin)| expected != stdin)
        {
            let first = expected.iter().zip(stdin.iter()).position(|(one, other)| one != other);
            let at = first.unwrap_or(expected.len().min(stdin.len()));
            differences.push_str(&format!(
                "\n$ {}\n  {part}, line {}:\n    kafka {:?}\n    ottla {:?}\n",
                case.line,
                at + 1,
                expected.get(at),
                stdin.get(at)
            ));
        }
        if case.code != code {
            differences.push_str(&format!(
                "\n$ {}\n  exit code: kafka {}, ottla {code}\n",
                case.line, case.code
            ));
        }
    }
    assert!(differences.is_empty(), "{file} differs from Apache Kafka's tools:\n{differences}");
}

#[test]
fn help_matches_apache_kafka() {
    compare("help.txt");
}

#[test]
fn topics_output_matches_apache_kafka() {
    compare("topics.txt");
}

#[test]
fn configs_output_matches_apache_kafka() {
    compare("configs.txt");
}

#[test]
fn group_configs_output_matches_apache_kafka() {
    compare("group-configs.txt");
}

#[test]
fn storage_output_matches_apache_kafka() {
    compare("storage.txt");
}

#[test]
fn rejections_match_apache_kafka() {
    compare("missing.txt");
}

#[test]
fn broker_and_quorum_output_matches_apache_kafka() {
    compare("brokers.txt");
}

#[test]
fn placement_output_matches_apache_kafka() {
    compare("placement.txt");
}

#[test]
fn streams_application_reset_output_matches_apache_kafka() {
    compare("streams-application-reset.txt");
}

#[test]
fn acls_output_matches_apache_kafka() {
    compare("acls.txt");
}

#[test]
fn users_output_matches_apache_kafka() {
    compare("users.txt");
}

#[test]
fn delegation_tokens_output_matches_apache_kafka() {
    compare("delegation-tokens.txt");
}

#[test]
fn output_on_a_secured_node_matches_apache_kafka() {
    compare("secured.txt");
}

#[test]
fn share_consumers_output_matches_apache_kafka() {
    compare("share-consumers.txt");
}

#[test]
fn share_groups_output_matches_apache_kafka() {
    compare("share-groups.txt");
}

#[test]
fn streams_groups_output_matches_apache_kafka() {
    compare("streams-groups.txt");
}

#[test]
fn controllers_output_matches_apache_kafka() {
    compare("controllers.txt");
}
