//! The lanes: commands of the project, or of cargo, with the minutes that they take.

use std::fs;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};

/// Program that a lane runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Program {
    Judges,
    /// This one.
    Xtask,
    Cargo,
}

/// Classes of Kafka's tests that take longer than a minute or so: into how many lanes they are split, and the minutes of each.
const SLOW_CLASSES: [(&str, u8, f64); 9] = [
    ("DeleteStreamsGroupTest", 1, 1.5),
    ("DescribeConsumerGroupTest", 1, 3.0),
    ("EosIntegrationTest", 3, 4.5),
    ("KStreamRepartitionIntegrationTest", 2, 3.5),
    ("RestoreIntegrationTest", 1, 3.5),
    ("ShareConsumerTest", 8, 4.0),
    ("ShareFetchAcknowledgeRequestTest", 2, 4.5),
    ("SmokeTestDriverIntegrationTest", 1, 4.0),
    ("StreamsUncaughtExceptionHandlerIntegrationTest", 1, 3.0),
];

/// One command with nodes of its own.
#[derive(Clone, Debug)]
pub struct Lane {
    pub name: String,
    /// Measured on two cores beside two other lanes.
    pub minutes: f64,
    pub program: Program,
    pub arguments: Vec<String>,
    pub environment: Vec<(&'static str, &'static str)>,
}

impl Lane {
    /// A command of the judges.
    pub fn new(name: &str, minutes: f64, arguments: &[&str]) -> Lane {
        let arguments = arguments.iter().map(|argument| (*argument).to_owned()).collect();
        let name = name.to_owned();
        Lane { name, minutes, program: Program::Judges, arguments, environment: Vec::new() }
    }

    fn of_xtask(name: &str, minutes: f64, arguments: &[&str]) -> Lane {
        Lane { program: Program::Xtask, ..Lane::new(name, minutes, arguments) }
    }

    /// Tests with more random rounds than `cargo test` runs, as the tests' build has compiled them.
    fn seeds(
        name: &str,
        minutes: f64,
        arguments: &[&str],
        rounds: (&'static str, &'static str),
    ) -> Lane {
        let arguments = [&["test", "--quiet", "--workspace"], arguments].concat();
        let lane = Lane::new(name, minutes, &arguments);
        Lane { program: Program::Cargo, environment: vec![rounds], ..lane }
    }
}

/// Lanes that always run.
pub fn short() -> Vec<Lane> {
    let suite = |name: &str, minutes| Lane::new(name, minutes, &["conformance", name]);
    vec![
        suite("kcat", 0.5),
        suite("confluent-kafka", 1.0),
        suite("kafka-python", 1.0),
        suite("aiokafka", 1.0),
        suite("kafkajs", 1.0),
        suite("franz-go", 1.0),
        suite("java", 1.5),
        suite("security", 1.5),
        suite("registry-python", 0.5),
        suite("registry-js", 0.5),
        suite("registry-go", 1.0),
        suite("manual", 0.5),
        suite("console", 3.0),
        Lane::new("kafka-tools", 8.0, &["conformance", "kafka-tools"]),
        Lane::new("groups", 3.0, &["conformance", "groups", "--part", "short"]),
        Lane::new("exchange", 3.5, &["conformance", "exchange", "--part", "short"]),
        Lane::new("differ", 7.0, &["differ"]),
        Lane::new("nginx", 1.0, &["nginx"]),
        Lane::of_xtask("packages", 2.0, &["package", "--trial"]),
        drill("java", "2"),
    ]
}

/// Lanes that run when they are named, or drawn.
pub fn long(root: &Path) -> Result<Vec<Lane>> {
    let mut lanes = vec![
        Lane::new("groups-long", 3.0, &["conformance", "groups", "--part", "long"]),
        Lane::new("exchange-long", 4.5, &["conformance", "exchange", "--part", "long"]),
        Lane::new("connect-group", 4.5, &["conformance", "connect"]),
        Lane::new("console-kafka", 3.5, &["conformance", "console", "--against", "kafka"]),
        Lane::new("iceberg", 3.5, &["conformance", "iceberg"]),
        Lane::new("moving-groups", 5.0, &["conformance", "moving-groups"]),
        Lane::of_xtask("life", 4.5, &["life", "--minutes", "3"]),
        Lane::seeds(
            "postgres",
            2.5,
            &["--test", "clients", "postgres::life"],
            ("OTTLA_TEST_MINUTES", "1"),
        ),
        Lane::seeds(
            "mariadb",
            2.5,
            &["--test", "clients", "mysql::life"],
            ("OTTLA_TEST_MINUTES", "1"),
        ),
        Lane::seeds(
            "tiered",
            4.0,
            &["--test", "system", "tiered::outage", "--", "--ignored"],
            ("OTTLA_TEST_OUTAGE_SECONDS", "90"),
        ),
        Lane::new("pipeline", 1.0, &["pipeline", "--lines", "10000"]),
        Lane::new("notes", 0.5, &["pipeline", "--notes"]),
        Lane::of_xtask("disk-seeds-os", 2.0, &["sim", "--seeds", "3000"]),
        Lane::of_xtask(
            "disk-seeds-fsync",
            2.0,
            &["sim", "--seeds", "3000", "--durability", "fsync"],
        ),
        Lane::seeds("client-seeds", 2.0, &["--test", "simulation"], ("CLIENT_SEEDS", "1000..5000")),
        Lane::seeds("parser-seeds", 3.0, &["--test", "mutations"], ("OTTLA_TEST_ROUNDS", "300")),
        Lane::of_xtask("clouds", 4.0, &["clouds"]),
        Lane::seeds("journal-seeds", 2.0, &["--test", "stored"], ("OTTLA_TEST_ROUNDS", "800")),
        Lane::seeds(
            "coordinator-seeds",
            3.0,
            &["--lib", "simulation::"],
            ("OTTLA_TEST_ROUNDS", "1000"),
        ),
    ];
    for program in ["java", "confluent-kafka", "aiokafka", "ottla"] {
        let versions =
            ["0", "1", "2"].into_iter().filter(|version| (program, *version) != ("java", "2"));
        lanes.extend(versions.map(|version| drill(program, version)));
    }
    lanes.extend(["postgres-json_with_schemas", "mysql-protobuf", "mariadb-avro"].map(change_data));
    lanes.extend(kafka_tests(root, "kafka-tests", "KafkaTests.java")?);
    lanes.extend(kafka_tests(root, "kafka-requests", "requests/KafkaRequests.java")?);
    Ok(lanes)
}

/// A program copies exactly once while the node is killed, at one level of `transaction.version`.
fn drill(program: &str, version: &str) -> Lane {
    let name = format!("drill-{program}-{version}");
    Lane::new(&name, 1.5, &["drill", "--minutes", "1", "--only", program, "--versions", version])
}

/// One round of the change data pipeline's events, for one database and one converter.
fn change_data(test: &str) -> Lane {
    Lane::new(&format!("change-data-{test}"), 4.0, &["conformance", "change-data", "--only", test])
}

/// A suite of Apache Kafka's own tests: a lane for each class that its file lists, and several for a slow one.
fn kafka_tests(root: &Path, suite: &str, file: &str) -> Result<Vec<Lane>> {
    let path = root.join("tests/conformance/kafka-tests").join(file);
    let text = fs::read_to_string(&path).with_context(|| path.display().to_string())?;
    let list = text.split("CLASSES = List.of(").nth(1).and_then(|rest| rest.split(");").next());
    let mut lanes = Vec::new();
    for class in list.unwrap_or_default().split('"').filter(|part| part.contains("Test")) {
        let class = class.rsplit('.').next().unwrap_or(class);
        let slow = SLOW_CLASSES.iter().find(|(name, ..)| *name == class);
        let (parts, minutes) = slow.map_or((1, 1.0), |(_, parts, minutes)| (*parts, *minutes));
        for part in 1..=parts {
            let (name, only) = match parts {
                1 => (format!("{suite}-{class}"), format!("{class}.")),
                _ => (format!("{suite}-{class}-{part}"), format!("{class}.@{part}/{parts}")),
            };
            lanes.push(Lane::new(&name, minutes, &["conformance", suite, "--only", &only]));
        }
    }
    ensure!(!lanes.is_empty(), "{} lists no classes", path.display());
    Ok(lanes)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn lanes_have_names_of_their_own_and_fit_what_a_commit_draws() {
        let long = long(tooling::root()).expect("the list of Kafka's tests");
        assert!(long.len() > 50, "{}", long.len());
        assert!(long.iter().all(|lane| lane.minutes <= super::super::DRAWN_MINUTES));
        let lanes: Vec<Lane> = short().into_iter().chain(long).collect();
        let names: BTreeSet<&str> = lanes.iter().map(|lane| lane.name.as_str()).collect();
        assert_eq!(names.len(), lanes.len());
    }
}
