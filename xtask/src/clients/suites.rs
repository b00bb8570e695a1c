//! The lists of test suites: short suites for CI, and long suites. The soak test runs both.

use std::fs;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};

use super::suite::{SeedInput, TestSuite};

/// Kafka test classes that take more than about a minute: the class, the number of suites it is
/// split into, and the minutes per suite.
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

const MINUTES: &str = "OTTLA_TEST_MINUTES";
const ROUNDS: &str = "OTTLA_TEST_ROUNDS";

/// Returns the short and the long suites.
pub fn all(root: &Path) -> Result<Vec<TestSuite>> {
    Ok([short(), long(root)?].concat())
}

/// Returns the suites from which CI selects.
pub fn short() -> Vec<TestSuite> {
    let suite = |name: &str, minutes| TestSuite::new(name, minutes, &["conformance", name]);
    vec![
        suite("kcat", 0.5),
        suite("confluent-kafka", 1.0),
        suite("kafka-python", 1.0),
        suite("aiokafka", 1.0),
        suite("kafkajs", 1.0),
        suite("franz-go", 1.0),
        suite("java", 1.5),
        suite("retry-order", 1.0),
        suite("security", 1.5),
        suite("registry-python", 0.5),
        suite("registry-js", 0.5),
        suite("registry-go", 1.0),
        suite("ksqldb-client", 0.5),
        suite("postgres-clients", 1.0),
        suite("manual", 3.0),
        suite("audit", 0.5),
        suite("console", 3.0),
        TestSuite::new("kafka-tools", 4.0, &["conformance", "kafka-tools", "--part", "short"]),
        TestSuite::new("groups", 3.0, &["conformance", "groups", "--part", "short"]),
        TestSuite::new("exchange", 3.5, &["conformance", "exchange", "--part", "short"]),
        TestSuite::new("differ", 5.0, &["differ", "--short"]),
        TestSuite::new("nginx", 1.0, &["nginx"]),
        TestSuite::xtask(
            "packages",
            2.0,
            &["package", "--only", "server", "--trial", "--folder", "package-trial"],
        ),
        TestSuite::xtask("test-kit", 6.0, &["test-kit"]),
        TestSuite::xtask("kubernetes", 2.0, &["kubernetes", "--only", "not long"]),
        crash_test("java", "2"),
    ]
}

/// Returns the suites that run only when named, or in the soak test.
fn long(root: &Path) -> Result<Vec<TestSuite>> {
    let mut suites = vec![
        TestSuite::new("differ-all", 8.0, &["differ"]),
        TestSuite::new("kafka-tools-long", 3.0, &["conformance", "kafka-tools", "--part", "long"]),
        TestSuite::new("groups-long", 3.0, &["conformance", "groups", "--part", "long"]),
        TestSuite::new("exchange-long", 4.5, &["conformance", "exchange", "--part", "long"]),
        TestSuite::new("connect-group", 4.5, &["conformance", "connect"]),
        TestSuite::new("console-kafka", 3.5, &["conformance", "console", "--against", "kafka"]),
        TestSuite::new("iceberg", 3.5, &["conformance", "iceberg"]),
        TestSuite::new("postgres-answers", 4.0, &["conformance", "postgres-answers"]),
        TestSuite::new("moving-groups", 5.0, &["conformance", "moving-groups"]),
        TestSuite::new("mirrors", 5.5, &["conformance", "mirrors"]),
        TestSuite::new(
            "mirrors-zookeeper",
            3.0,
            &["conformance", "mirrors", "--only", "zookeeper"],
        ),
        TestSuite::xtask("life", 4.5, &["life", "--minutes", "3"]),
        TestSuite::xtask("life-upgrade", 20.0, &["life", "--minutes", "3", "--upgrade"]),
        TestSuite::xtask("previous-release", 5.0, &["previous-release"]),
        TestSuite::new("mixed-cluster", 5.0, &["conformance", "cluster"]),
        TestSuite::new("streams", 5.0, &["streams", "--records", "20000"]),
        TestSuite::new("pipeline", 1.0, &["pipeline", "--lines", "10000"]),
        TestSuite::new("notes", 0.5, &["pipeline", "--notes"]),
        TestSuite::xtask("clouds", 4.0, &["clouds"]),
        TestSuite::xtask("kubernetes-long", 4.5, &["kubernetes", "--only", "long"]),
    ];
    for part in ["controller", "quorum", "voters"] {
        let name = format!("mixed-cluster-{part}");
        suites.push(TestSuite::new(&name, 5.0, &["conformance", "cluster", "--only", part]));
    }
    suites.extend(system_tests());
    suites.extend(simulations());
    for program in ["java", "confluent-kafka", "aiokafka", "ottla"] {
        let versions =
            ["0", "1", "2"].into_iter().filter(|version| (program, *version) != ("java", "2"));
        suites.extend(versions.map(|version| crash_test(program, version)));
    }
    for database in ["postgres", "mysql", "mariadb"] {
        let converters = ["avro", "protobuf", "json_schema", "json_with_schemas"];
        suites.extend(converters.map(|converter| change_data(&format!("{database}-{converter}"))));
    }
    suites.push(change_data("applications"));
    suites.extend(["source-postgres", "source-mysql", "sink-postgres", "sink-mysql"].map(debezium));
    suites.extend(["source-standby", "transforms"].map(debezium));
    suites.extend(["mongodb", "clickhouse", "opensearch"].map(connector_tests));
    suites.extend(kafka_tests(root, "kafka-tests", "KafkaTests.java")?);
    suites.extend(kafka_tests(root, "kafka-requests", "requests/KafkaRequests.java")?);
    Ok(suites)
}

/// Rust tests that start real processes.
fn system_tests() -> Vec<TestSuite> {
    vec![
        TestSuite::tests("postgres", 2.5, "--test system clients::postgres::life").env(MINUTES, 1),
        TestSuite::tests("mariadb", 2.5, "--test system clients::mysql::life").env(MINUTES, 1),
        TestSuite::tests(
            "mirror-maker",
            8.0,
            "--test system clients::mirror::comparison -- --ignored",
        )
        .env(ROUNDS, 1),
        TestSuite::tests("mirror-differences", 8.0, "--test system mirrors::generated")
            .env(ROUNDS, 50),
        TestSuite::tests("tiered", 4.0, "--test system tiered::outage -- --ignored")
            .env("OTTLA_TEST_OUTAGE_SECONDS", 90),
        TestSuite::tests("faults", 4.0, "--test system faults::faults_of_one_node").env(MINUTES, 3),
        TestSuite::tests("cluster-shapes", 4.0, "--test system faults::shapes").env(ROUNDS, 12),
        TestSuite::tests("generated-sql", 3.0, "--test system sql_queries::generated")
            .env(ROUNDS, 200),
        TestSuite::tests("views", 20.0, "--test system sql_queries::views::generated")
            .env(ROUNDS, 200),
        TestSuite::tests(
            "views-on-kafka",
            4.0,
            "--test system sql_queries::views::generated -- --ignored",
        )
        .env(ROUNDS, 30),
        TestSuite::tests("standard-sql", 20.0, "--test system sql_queries::standard::")
            .env(ROUNDS, 300),
        TestSuite::tests(
            "sql-rights",
            8.0,
            "--test system sql_rights::generated -- --include-ignored",
        )
        .env(ROUNDS, 10),
        TestSuite::tests("flink-sql", 6.0, "--lib expected_rows_equal_flinks -- --ignored"),
        TestSuite::tests("restart-scenarios", 7.0, "--test scenarios").env(MINUTES, 5),
        TestSuite::tests("storage-combinations", 3.0, "--test system diskless::combinations")
            .env("OTTLA_TEST_STEPS", 30),
        TestSuite::tests("crash-seeds", 2.0, "--test system -- crash:: damage::"),
        TestSuite::tests("request-seeds", 1.0, "--test system -- hostile:: mutations::"),
    ]
}

/// Simulations and property tests, with more seeds than `cargo xtask test` runs.
fn simulations() -> Vec<TestSuite> {
    let disk = |durability: &str| {
        let arguments = ["sim", "--seeds", "3000", "--durability", durability];
        let suite = TestSuite::xtask(&format!("disk-seeds-{durability}"), 2.0, &arguments);
        TestSuite { seed_input: SeedInput::FromOption, ..suite }
    };
    // Two packages have a test target with this name.
    let client = "--test simulation -- --skip every_record_is_delivered_until_it_is_done";
    let share = "--test simulation every_record_is_delivered_until_it_is_done";
    let cluster = TestSuite::xtask("simulator-seeds", 15.0, &["simulate", "--seeds", "2000"]);
    let mirrors = ["simulate", "--mirrors", "--seeds", "2000"];
    let mirrors = TestSuite::xtask("simulator-mirrors", 20.0, &mirrors);
    let properties = "--lib -- acl::tests batches:: assignor::tests::properties foreign_key_tests";
    let tables = "--lib -- tests::seeded tests::unchanged two_writers_that_are_killed \
                  --skip unchanged_toast_values";
    vec![
        disk("os"),
        disk("fsync"),
        TestSuite { seed_input: SeedInput::SeedOption, ..cluster },
        TestSuite { seed_input: SeedInput::SeedOption, ..mirrors },
        // This suite always starts at the same seed, so that it does not miss a rare bug by chance.
        TestSuite::xtask("simulator-bugs", 60.0, &["simulate-bugs"]),
        TestSuite::tests("client-seeds", 2.0, client).with_seed(1000).env(ROUNDS, 4000),
        TestSuite::tests("share-seeds", 0.5, share).with_seed(1000).env(ROUNDS, 300),
        TestSuite::tests("parser-seeds", 3.0, "--test mutations").env(ROUNDS, 300),
        TestSuite::tests("journal-seeds", 2.0, "--test stored").env(ROUNDS, 800),
        TestSuite::tests("coordinator-seeds", 3.0, "--lib simulation::").env(ROUNDS, 1000),
        TestSuite::tests("raft-seeds", 1.5, "--test quorum").env(ROUNDS, 1500),
        TestSuite::tests("remote-log-seeds", 1.5, "--test remote").env(ROUNDS, 1000),
        TestSuite::tests("wire-seeds", 0.5, "--test messages --test records_properties"),
        TestSuite::tests("property-seeds", 2.0, properties).env(ROUNDS, 1000),
        TestSuite::tests("table-seeds", 2.0, tables).env(ROUNDS, 20),
        TestSuite::tests("sql-seeds", 25.0, "--test generated").env(ROUNDS, 5000),
        TestSuite::tests("schema-seeds", 2.0, "--lib --test inference -- leaves:: every_leaf")
            .env(ROUNDS, 600),
    ]
}

/// Returns a crash test in which `program` copies records exactly once while the node is killed, at
/// the given `transaction.version`.
fn crash_test(program: &str, version: &str) -> TestSuite {
    let name = format!("drill-{program}-{version}");
    TestSuite::new(
        &name,
        1.5,
        &["drill", "--minutes", "1", "--only", program, "--versions", version],
    )
}

/// Returns a suite that runs one round of change data capture events for one database and
/// converter.
fn change_data(test: &str) -> TestSuite {
    TestSuite::new(
        &format!("change-data-{test}"),
        4.0,
        &["conformance", "change-data", "--only", test],
    )
}

/// Returns a suite that compares one connector with Debezium's, on consecutive seeds.
fn debezium(test: &str) -> TestSuite {
    let arguments = ["conformance", "debezium", "--only", test, "--minutes", "4"];
    TestSuite::new(&format!("debezium-{test}"), 5.0, &arguments)
}

/// Returns a suite that runs the connector tests for a server that only the soak test installs. As
/// in every suite, a skipped test is a failure.
fn connector_tests(server: &str) -> TestSuite {
    TestSuite::tests(server, 3.0, &format!("--test system clients::{server}:: -- --test-threads 1"))
}

/// Returns one suite for each Apache Kafka test class listed in `file`. Slow classes are split into
/// several suites.
fn kafka_tests(root: &Path, suite: &str, file: &str) -> Result<Vec<TestSuite>> {
    let path = root.join("tests/conformance/kafka-tests").join(file);
    let text = fs::read_to_string(&path).with_context(|| path.display().to_string())?;
    let list = text.split("CLASSES = List.of(").nth(1).and_then(|rest| rest.split(");").next());
    let mut suites = Vec::new();
    for class in list.unwrap_or_default().split('"').filter(|part| part.contains("Test")) {
        let class = class.rsplit('.').next().unwrap_or(class);
        let slow = SLOW_CLASSES.iter().find(|(name, ..)| *name == class);
        let (parts, minutes) = slow.map_or((1, 1.0), |(_, parts, minutes)| (*parts, *minutes));
        for part in 1..=parts {
            let (name, only) = match parts {
                1 => (format!("{suite}-{class}"), format!("{class}.")),
                _ => (format!("{suite}-{class}-{part}"), format!("{class}.@{part}/{parts}")),
            };
            suites.push(TestSuite::new(&name, minutes, &["conformance", suite, "--only", &only]));
        }
    }
    ensure!(!suites.is_empty(), "{} lists no classes", path.display());
    Ok(suites)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn suite_names_are_unique() {
        let long = long(harness::root()).expect("the list of Kafka's tests");
        assert!(long.len() > 50, "{}", long.len());
        let suites: Vec<TestSuite> = short().into_iter().chain(long).collect();
        let names: BTreeSet<&str> = suites.iter().map(|suite| suite.name.as_str()).collect();
        assert_eq!(names.len(), suites.len());
    }
}
