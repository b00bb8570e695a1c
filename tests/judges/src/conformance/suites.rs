//! Runs each conformance suite and parses the test counts from its output.

use super::{Choice, Part, QUICK_JVM, Target};
use anyhow::{Context, Result, bail};
use harness::{Clients, log_directory, ottla_binary};
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

/// One client's tests.
#[derive(Clone, Copy, Debug, PartialEq, clap::ValueEnum)]
pub enum Suite {
    /// kcat, from Debian
    Kcat,
    /// confluent-kafka for Python
    ConfluentKafka,
    /// kafka-python
    KafkaPython,
    /// aiokafka
    Aiokafka,
    /// kafkajs
    Kafkajs,
    /// franz-go and its admin client, in Go
    FranzGo,
    /// Apache Kafka's Java admin client, producer and consumer
    Java,
    /// The batches that librdkafka and Java have in flight during a leader change, on test clusters
    RetryOrder,
    /// Apache Kafka's own command-line tools
    KafkaTools,
    /// confluent-kafka's registry client and serializers, against `ottla registry`
    RegistryPython,
    /// @confluentinc/schemaregistry and @kafkajs/confluent-schema-registry, against `ottla registry`
    RegistryJs,
    /// confluent-kafka-go's registry client and serializers, against `ottla registry`
    RegistryGo,
    /// ksqldb-client from npm, against the SQL server
    KsqldbClient,
    /// psql, psycopg, JDBC, node-postgres, pgx and pandas, against the SQL server and PostgreSQL
    PostgresClients,
    /// PostgreSQL's regression queries, benchmarks and random expressions, against the SQL server
    /// and PostgreSQL. `--only` names one part
    PostgresAnswers,
    /// Apache Kafka's own integration tests, each on a separate node
    KafkaTests,
    /// Apache Kafka's own request tests for share groups and streams groups
    KafkaRequests,
    /// Different clients in one group, which migrates between protocols while running
    Groups,
    /// Apache Kafka and Ottla alternating on one log directory, and side by side on two
    Exchange,
    /// An Ottla broker in an Apache Kafka cluster whose nodes are stopped in turn.
    /// `--only controller` adds an Ottla controller, `--only quorum` three of them, and with
    /// `--only voters` an Ottla controller joins a Kafka quorum
    Cluster,
    /// A share group and a streams group, while leadership moves between an Apache Kafka broker and
    /// an Ottla broker
    MovingGroups,
    /// The steps of `docs/replace-kafka.md`, with cluster mirrors whose source is Apache Kafka 4.4.
    /// With `--only zookeeper`, the source is Apache Kafka 3.9. `--only applications` runs only the
    /// promotion of Debezium, kafka-go, Kafka Streams and a materialized view
    Mirrors,
    /// Apache Kafka Connect workers and Ottla workers in the same group
    Connect,
    /// Authentication, certificates, ACLs and quotas, with clients and tools on a fully secured
    /// node
    Security,
    /// Audit events, validated against the published OCSF schema
    Audit,
    /// The programs from `docs/languages.md`, on a plain node and on the secured cluster from
    /// `docs/security.md`, and the examples of the SQL pages
    Manual,
    /// A walkthrough of the console's pages in headless Chromium
    Console,
    /// Iceberg tables in MinIO, read by pyiceberg and DuckDB
    Iceberg,
    /// Change data capture from PostgreSQL, MySQL and MariaDB, through each converter, into a JDBC
    /// sink, SQL and Iceberg tables
    ChangeData,
    /// Debezium's PostgreSQL and MySQL sources and its JDBC sink, side by side with Ottla's on
    /// generated cases
    Debezium,
}

/// A suite's test counts and output.
#[derive(Clone, Debug, Default)]
pub struct Outcome {
    pub suite: String,
    pub passed: u32,
    pub failed: u32,
    /// Why the suite did not run.
    pub skipped: Option<String>,
    /// The suite's output.
    pub log: String,
}

impl std::fmt::Display for Suite {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let value = clap::ValueEnum::to_possible_value(self).expect("no suite is hidden");
        formatter.write_str(value.get_name())
    }
}

impl Suite {
    /// The suites that run by default. Apache Kafka's own tests, `change-data` and `debezium` take
    /// too long to include.
    pub const DEFAULT: [Suite; 24] = [
        Suite::Kcat,
        Suite::ConfluentKafka,
        Suite::KafkaPython,
        Suite::Aiokafka,
        Suite::Kafkajs,
        Suite::FranzGo,
        Suite::Java,
        Suite::KafkaTools,
        Suite::RegistryPython,
        Suite::RegistryJs,
        Suite::RegistryGo,
        Suite::KsqldbClient,
        Suite::PostgresClients,
        Suite::Groups,
        Suite::Exchange,
        Suite::Cluster,
        Suite::MovingGroups,
        Suite::Mirrors,
        Suite::Connect,
        Suite::Security,
        Suite::Manual,
        Suite::Audit,
        Suite::Console,
        Suite::Iceberg,
    ];

    /// Runs the suite against the cluster at `bootstrap`.
    pub fn run(
        self,
        clients: &Clients,
        against: &Target,
        bootstrap: &str,
        choice: Choice<'_>,
        minutes: Option<f64>,
    ) -> Outcome {
        let suite = self.to_string();
        let command = match self.command(clients, against, choice, minutes) {
            Ok(command) => command,
            Err(error) => {
                return Outcome {
                    suite,
                    skipped: Some(format!("{error:#}")),
                    ..Outcome::default()
                };
            }
        };
        match finish(command, clients, &suite, bootstrap) {
            Ok((log, success)) => {
                let (passed, mut failed) = counts(&log);
                // A suite that ran no tests or exited with an error has failed, even if it reported
                // no failures.
                if failed == 0 && (!success || passed == 0) {
                    failed = 1;
                }
                Outcome { suite, passed, failed, skipped: None, log }
            }
            Err(error) => {
                Outcome { suite, failed: 1, log: format!("{error:#}"), ..Outcome::default() }
            }
        }
    }

    fn command(
        self,
        clients: &Clients,
        against: &Target,
        choice: Choice<'_>,
        minutes: Option<f64>,
    ) -> Result<Command> {
        match self {
            Suite::Kafkajs => Ok(node_test(&clients.kafkajs()?, "kafkajs.test.mjs", choice)),
            Suite::Console => {
                let mut command = node_test(&clients.console()?, "walk.test.mjs", choice);
                command.env("OTTLA_BINARY", ottla_binary(&clients.root));
                command.env("OTTLA_JUDGED", against.to_string());
                Ok(command)
            }
            Suite::RegistryPython => {
                let mut command = pytest_file(&clients.registry_python()?, "", choice);
                command.env("OTTLA_BINARY", ottla_binary(&clients.root));
                command.current_dir(clients.sources("registry"));
                Ok(command)
            }
            Suite::RegistryJs => {
                let mut command = node_test(&clients.registry_js()?, "registry.test.mjs", choice);
                command.env("OTTLA_BINARY", ottla_binary(&clients.root));
                Ok(command)
            }
            Suite::KsqldbClient => {
                let mut command = node_test(&clients.ksqldb_client()?, "client.test.mjs", choice);
                command.env("OTTLA_BINARY", ottla_binary(&clients.root));
                Ok(command)
            }
            Suite::FranzGo | Suite::RegistryGo => {
                let sources = if self == Suite::FranzGo { "go" } else { "registry-go" };
                let mut command = Command::new(clients.go(sources)?);
                command.arg("-test.v").args(choice.named().map(|text| format!("-test.run={text}")));
                command.env("OTTLA_BINARY", ottla_binary(&clients.root));
                Ok(command)
            }
            Suite::Java => {
                let classpath = clients.classes(&["java"])?;
                let mut command = Command::new("java");
                command.arg("-Dorg.slf4j.simpleLogger.defaultLogLevel=off");
                command
                    .args(QUICK_JVM)
                    .args(["-cp", &classpath, "JavaClients"])
                    .args(choice.named());
                Ok(command)
            }
            Suite::Kcat => {
                clients.kcat()?;
                pytest(clients, "test_kcat.py", choice)
            }
            Suite::ConfluentKafka => pytest(clients, "test_confluent_kafka.py", choice),
            Suite::RetryOrder => {
                let mut command = pytest(clients, "test_retry_order.py", choice)?;
                command.env("OTTLA_KAFKA_CLASSPATH", clients.classes(&["java"])?);
                command.env("OTTLA_BINARY", ottla_binary(&clients.root));
                Ok(command)
            }
            Suite::KafkaPython => pytest(clients, "test_kafka_python.py", choice),
            Suite::Aiokafka => pytest(clients, "test_aiokafka.py", choice),
            Suite::KafkaTools | Suite::Groups => {
                let tools = self == Suite::KafkaTools;
                let file = if tools { "test_kafka_tools.py" } else { "test_groups.py" };
                let mut command = pytest(clients, file, choice)?;
                command.env("OTTLA_KAFKA_CLASSPATH", clients.jars()?);
                Ok(command)
            }
            Suite::Connect => {
                let mut command = pytest(clients, "test_connect.py", choice)?;
                let classpath = clients.compiled(&[clients.root.join("bench/connect")])?;
                command.env("OTTLA_KAFKA_CLASSPATH", classpath);
                command.env("OTTLA_BINARY", ottla_binary(&clients.root));
                Ok(command)
            }
            Suite::Security => security(clients, against, choice),
            Suite::Iceberg => iceberg(clients, against, choice),
            Suite::Audit => audit(clients, against, choice),
            Suite::ChangeData => {
                let mut command = with_databases(clients, against, choice, minutes, "change-data")?;
                command.env("OTTLA_SPARK_CLASSPATH", clients.spark_jars()?);
                Ok(command)
            }
            Suite::Debezium => {
                let mut command = with_databases(clients, against, choice, minutes, "debezium")?;
                command.env("OTTLA_KAFKA_CLASSPATH", clients.jars()?);
                command.env("OTTLA_DEBEZIUM_PLUGINS", clients.debezium()?);
                Ok(command)
            }
            Suite::PostgresClients => postgres_clients(clients, against, choice),
            Suite::PostgresAnswers => postgres_answers(clients, against, choice),
            Suite::Manual => manual(clients, against, choice),
            Suite::KafkaTests => {
                kafka_tests(clients, against, choice, &clients.kafka_tests()?, "KafkaTests")
            }
            Suite::KafkaRequests => {
                kafka_tests(clients, against, choice, &clients.kafka_requests()?, "KafkaRequests")
            }
            Suite::Exchange => exchange(clients, against, choice),
            Suite::Cluster => cluster(clients, against, choice, "MixedCluster"),
            Suite::MovingGroups => cluster(clients, against, choice, "MovingGroups"),
            Suite::Mirrors => mirrors(clients, against, choice),
        }
    }
}

/// This suite starts its own servers.
fn kafka_tests(
    clients: &Clients,
    against: &Target,
    choice: Choice<'_>,
    classpath: &str,
    main: &str,
) -> Result<Command> {
    if *against != Target::Ottla {
        bail!("they judge Ottla alone");
    }
    let mut command = Command::new("java");
    command.args(QUICK_JVM).arg("-Dorg.slf4j.simpleLogger.defaultLogLevel=off");
    command.args(["-cp", classpath, main]).args(choice.named());
    command.env("OTTLA_BINARY", ottla_binary(&clients.root));
    Ok(command)
}

/// This suite generates certificates and starts its own server.
fn security(clients: &Clients, against: &Target, choice: Choice<'_>) -> Result<Command> {
    if let Target::Running(address) = against {
        bail!("it needs a node with its certificates, not {address}");
    }
    let mut command = pytest_file(&clients.python()?, "", choice);
    command.current_dir(clients.sources("security"));
    command.env("OTTLA_SECURITY_CLASSPATH", clients.classes(&["security", "java"])?);
    command.env("OTTLA_KAFKA_CLASSPATH", clients.jars()?);
    command.env("OTTLA_KAFKAJS", clients.kafkajs()?);
    command.env("OTTLA_BINARY", ottla_binary(&clients.root));
    command.env("OTTLA_JUDGED", against.to_string());
    Ok(command)
}

/// This suite starts its own nodes, following the manual.
fn manual(clients: &Clients, against: &Target, choice: Choice<'_>) -> Result<Command> {
    if *against != Target::Ottla {
        bail!("it judges Ottla alone");
    }
    let mut command = pytest_file(&clients.registry_python()?, "", choice);
    command.current_dir(clients.sources("manual"));
    command.env("OTTLA_KAFKA_CLASSPATH", clients.jars()?);
    command.env("OTTLA_KAFKAJS", clients.kafkajs()?);
    command.env("OTTLA_BINARY", ottla_binary(&clients.root));
    Ok(command)
}

/// This suite starts its own node and PostgreSQL server.
fn postgres_clients(clients: &Clients, against: &Target, choice: Choice<'_>) -> Result<Command> {
    if *against != Target::Ottla {
        bail!("it tests only Ottla");
    }
    let mut command = pytest_file(&clients.postgres_python()?, "", choice);
    command.current_dir(clients.sources("postgres-clients"));
    command.env("OTTLA_JDBC_CLASSPATH", clients.postgres_jdbc()?);
    command.env("OTTLA_NODE_POSTGRES", clients.node_postgres()?);
    command.env("OTTLA_BINARY", ottla_binary(&clients.root));
    Ok(command)
}

/// This suite starts its own node and PostgreSQL server.
fn postgres_answers(clients: &Clients, against: &Target, choice: Choice<'_>) -> Result<Command> {
    if *against != Target::Ottla {
        bail!("it tests only Ottla");
    }
    let sources = clients.sources("postgres-answers");
    let environment = clients.cache.join("answers-python");
    clients.python_environment(&environment, &sources.join("requirements.txt"))?;
    let mut command = Command::new(environment.join("bin/python"));
    command.arg("-B").arg(sources.join("run.py")).args(choice.named());
    command.arg("--report").arg(log_directory(&clients.root).join("postgres-answers.txt"));
    command.env("OTTLA_BINARY", ottla_binary(&clients.root));
    Ok(command)
}

/// This suite starts its own node and schema registry.
fn audit(clients: &Clients, against: &Target, choice: Choice<'_>) -> Result<Command> {
    if *against != Target::Ottla {
        bail!("it tests only Ottla");
    }
    let mut command = pytest_file(&clients.audit_python()?, "", choice);
    command.current_dir(clients.sources("audit"));
    command.env("OTTLA_BINARY", ottla_binary(&clients.root));
    Ok(command)
}

/// This suite starts its own nodes and object storage.
fn iceberg(clients: &Clients, against: &Target, choice: Choice<'_>) -> Result<Command> {
    if *against != Target::Ottla {
        bail!("it judges Ottla alone");
    }
    let lists = ["OTTLA_TEST_SERVERS", "PATH"].map(std::env::var_os);
    let mut directories = lists.iter().flatten().flat_map(std::env::split_paths);
    if !directories.any(|directory| directory.join("minio").is_file()) {
        bail!("minio is not installed (minio-server of conda-forge)");
    }
    let mut command = pytest_file(&clients.iceberg_python()?, "", choice);
    command.current_dir(clients.sources("iceberg"));
    command.env("OTTLA_ICEBERG_CLASSPATH", clients.iceberg_jars()?);
    command.env("OTTLA_BINARY", ottla_binary(&clients.root));
    Ok(command)
}

/// Returns the command of a suite that starts its own databases, nodes and workers. A test fails if
/// its database is not installed.
fn with_databases(
    clients: &Clients,
    against: &Target,
    choice: Choice<'_>,
    minutes: Option<f64>,
    directory: &str,
) -> Result<Command> {
    if *against != Target::Ottla {
        bail!("it tests only Ottla");
    }
    let mut command = pytest_file(&clients.iceberg_python()?, "", choice);
    command.args(minutes.map(|minutes| format!("--minutes={minutes}")));
    command.current_dir(clients.sources(directory));
    command.env("OTTLA_BINARY", ottla_binary(&clients.root));
    Ok(command)
}

/// This suite starts its own Kafka and Ottla servers.
fn exchange(clients: &Clients, against: &Target, choice: Choice<'_>) -> Result<Command> {
    if let Target::Running(address) = against {
        bail!("it needs the directory of a server, not {address}");
    }
    let classpath = clients.classes(&["exchange", "java"])?;
    let mut command = Command::new("java");
    command.args(QUICK_JVM).arg("-Dorg.slf4j.simpleLogger.defaultLogLevel=off");
    command.args(["-cp", &classpath, "Exchange"]).args(choice.named());
    command.env("OTTLA_KAFKA_CLASSPATH", clients.jars()?);
    command.env("OTTLA_BINARY", ottla_binary(&clients.root));
    command.env("OTTLA_JUDGED", against.to_string());
    if !matches!(choice, Choice::Part(Part::Short)) {
        command.env("OTTLA_PLUG_IN_CLASSPATH", clients.tiered_plugin_jars()?);
    }
    match choice {
        Choice::Part(Part::Short) => drop(command.env("OTTLA_PART", "short")),
        Choice::Part(Part::Long) => drop(command.env("OTTLA_PART", "long")),
        Choice::All | Choice::Named(_) => {}
    }
    Ok(command)
}

/// This suite starts its own Kafka and Ottla servers. Its tests depend on each other.
fn cluster(clients: &Clients, against: &Target, choice: Choice<'_>, main: &str) -> Result<Command> {
    if let Target::Running(address) = against {
        bail!("it needs nodes that it can kill, not {address}");
    }
    let classpath = clients.cluster()?;
    let mut command = Command::new("java");
    command.args(QUICK_JVM).arg("-Dorg.slf4j.simpleLogger.defaultLogLevel=off");
    command.args(["-cp", &classpath, main]).args(choice.named());
    command.env("OTTLA_KAFKA_CLASSPATH", clients.jars()?);
    command.env("OTTLA_BINARY", ottla_binary(&clients.root));
    command.env("OTTLA_JUDGED", against.to_string());
    Ok(command)
}

/// This suite starts a Kafka cluster and an Ottla cluster. Its tests depend on each other.
fn mirrors(clients: &Clients, against: &Target, choice: Choice<'_>) -> Result<Command> {
    if *against != Target::Ottla {
        bail!("it tests only Ottla");
    }
    let mut command = cluster(clients, against, choice, "Mirrors")?;
    command.env("OTTLA_ZOOKEEPER_CLASSPATH", clients.zookeeper_jars()?);
    command.env("OTTLA_PYTHON", clients.python()?);
    command.env("OTTLA_DEBEZIUM_PLUGINS", clients.debezium()?);
    command.current_dir(&clients.root);
    Ok(command)
}

/// Returns a command that runs a test file with Node.js.
fn node_test(directory: &Path, file: &str, choice: Choice<'_>) -> Command {
    let mut command = Command::new("node");
    command.args(["--test", "--test-concurrency=1", "--test-reporter=tap"]);
    command.args(choice.named().map(|text| format!("--test-name-pattern={text}")));
    command.arg(file).current_dir(directory);
    command
}

fn pytest(clients: &Clients, file: &str, choice: Choice<'_>) -> Result<Command> {
    let mut command = pytest_file(&clients.python()?, file, choice);
    command.current_dir(clients.sources("python"));
    Ok(command)
}

/// Returns a command that runs a test file with pytest in the clients' Python environment. An empty
/// name selects all files in the directory.
fn pytest_file(python: &Path, file: &str, choice: Choice<'_>) -> Command {
    let mut command = Command::new(python);
    command.args(["-m", "pytest", "--quiet", "--durations=5"]);
    command.args(Some(file).filter(|file| !file.is_empty()));
    match choice {
        Choice::All => {}
        Choice::Named(text) => drop(command.args(["-k", text])),
        Choice::Part(Part::Short) => drop(command.args(["-m", "not long"])),
        Choice::Part(Part::Long) => drop(command.args(["-m", "long"])),
    }
    command.env("PYTHONDONTWRITEBYTECODE", "1");
    command
}

/// Runs the command to completion, and also saves its output to a file.
fn finish(
    mut command: Command,
    clients: &Clients,
    suite: &str,
    bootstrap: &str,
) -> Result<(String, bool)> {
    let done = command
        .env("OTTLA_BOOTSTRAP", bootstrap)
        .stdin(Stdio::null())
        .output()
        .with_context(|| format!("cannot start {command:?}"))?;
    let mut log = String::from_utf8_lossy(&done.stdout).into_owned();
    log.push_str(&String::from_utf8_lossy(&done.stderr));
    let directory = log_directory(&clients.root);
    fs::create_dir_all(&directory)?;
    fs::write(directory.join(format!("{suite}.log")), &log)?;
    Ok((log, done.status.success()))
}

/// Parses the passed and failed counts from the last summary line: `3 failed, 4 passed in 2s` for
/// pytest, `4 passed, 3 failed` for the Java runner, or `# pass 4` and `# fail 3` for Node.js. Go
/// prints no summary, so its per-test lines are counted.
fn counts(log: &str) -> (u32, u32) {
    let mut passed = 0;
    let mut failed = 0;
    for line in log.lines() {
        if let Some(count) = line.strip_prefix("# pass ") {
            passed = count.trim().parse().unwrap_or(0);
        } else if let Some(count) = line.strip_prefix("# fail ") {
            failed = count.trim().parse().unwrap_or(0);
        } else if line.starts_with("--- PASS: ") {
            passed += 1;
        } else if line.starts_with("--- FAIL: ") {
            failed += 1;
        } else if let Some(found) = tally(line) {
            (passed, failed) = found;
        }
    }
    (passed, failed)
}

fn tally(line: &str) -> Option<(u32, u32)> {
    let words: Vec<&str> = line.split_whitespace().collect();
    words.first()?.parse::<u32>().ok()?;
    let before = |expected: &[&str]| {
        words
            .windows(2)
            .filter(|pair| expected.contains(&pair[1].trim_end_matches(',')))
            .filter_map(|pair| pair[0].parse::<u32>().ok())
            .sum()
    };
    let passed: u32 = before(&["passed"]);
    let failed: u32 = before(&["failed", "error", "errors"]);
    (passed + failed > 0).then_some((passed, failed))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_of_every_runner() {
        let cases = [
            ("...F\n1 failed, 3 passed in 2.50s\n", (3, 1)),
            ("....\n4 passed in 0.10s\n", (4, 0)),
            ("2 failed, 1 error in 3s\n", (0, 3)),
            ("ok - a\nnot ok - b\n1 passed, 1 failed\n", (1, 1)),
            ("# tests 40\n# pass 39\n# fail 1\n", (39, 1)),
            (
                "--- PASS: TestA (0.10s)\n    --- PASS: TestA/b (0.10s)\n--- FAIL: TestC (0s)\n",
                (1, 1),
            ),
            ("Traceback: the runner itself died\n", (0, 0)),
        ];
        for (log, expected) in cases {
            assert_eq!(counts(log), expected, "{log}");
        }
    }
}
