//! The steps of the Testcontainers modules for Java 2.0, Go 0.40, Python 4.15 and Node 12.2.
//!
//! Each module starts a shell that waits for a script, copies the script into the container once it
//! knows the published port, and waits for a log line or for open ports. No port is published here,
//! so the scripts advertise the container's own name and port.

use anyhow::Result;

use super::Scenario;
use super::container::{Container, Options};
use super::containerfile::Image;
use super::network::Network;

pub const ALL: &[Scenario] = &[
    ("Testcontainers, Java", |image| java("/etc/kafka/docker/run").test(image)),
    ("Testcontainers, Java for Confluent", |image| java("/etc/confluent/docker/run").test(image)),
    ("Testcontainers, Go", |image| go().test(image)),
    ("Testcontainers, Python", |image| python_with_zookeeper().test(image)),
    ("Testcontainers, Python with KRaft", |image| python_with_kraft().test(image)),
    ("Testcontainers, Node", |image| node_with_zookeeper().test(image)),
    ("Testcontainers, Node with KRaft and SCRAM", |image| node_with_kraft().test(image)),
];

const COMMON: &str = "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=BROKER:PLAINTEXT,PLAINTEXT:PLAINTEXT
    KAFKA_INTER_BROKER_LISTENER_NAME=BROKER
    KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1
    KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS=1
    KAFKA_LOG_FLUSH_INTERVAL_MESSAGES=9223372036854775807
    KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS=0";

const ZOOKEEPER: &str = "KAFKA_BROKER_ID=1
    KAFKA_LISTENERS=PLAINTEXT://0.0.0.0:9093,BROKER://0.0.0.0:9092";

const KRAFT: &str = "CLUSTER_ID=4L6g3nShT-eMCtK--X86sw
    KAFKA_NODE_ID=1
    KAFKA_PROCESS_ROLES=broker,controller
    KAFKA_LISTENERS=PLAINTEXT://0.0.0.0:9093,BROKER://0.0.0.0:9092,CONTROLLER://0.0.0.0:9094
    KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=BROKER:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT
    KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER
    KAFKA_CONTROLLER_QUORUM_VOTERS=1@localhost:9094";

const ADVERTISE: &str =
    "export KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://kafka:9093,BROKER://kafka:9092";

const START_ZOOKEEPER: &str = "echo 'clientPort=2181' > zookeeper.properties
    echo 'dataDir=/var/lib/zookeeper/data' >> zookeeper.properties
    zookeeper-server-start zookeeper.properties &";

/// How a module starts its container.
struct Module {
    options: Options,
    /// The program that runs the script, or an empty string if the script is executed directly.
    shell: &'static str,
    script_path: &'static str,
    script: String,
    readiness: Readiness,
    /// The port that the module gives to clients.
    port: u16,
    /// A command that must succeed in the container when the node is ready.
    check: Option<&'static str>,
}

enum Readiness {
    Line(&'static str),
    Ports(&'static [u16]),
}

impl Module {
    fn test(self, image: &Image) -> Result<()> {
        let network = Network::new(image, &["kafka", "client"])?;
        let client = Container::start_client(&network)?;
        let Module { shell, script_path: path, .. } = self;
        let waiting = format!("while [ ! -f {path} ]; do sleep 0.1; done; {shell} {path}");
        let mut node = Container::start(&network, self.options.shell_command(&waiting))?;
        node.copy_in(path, &format!("#!/bin/bash\n{}\n", self.script), 0o755)?;
        match self.readiness {
            Readiness::Line(line) => node.wait_for_output(line)?,
            Readiness::Ports(ports) => {
                ports.iter().try_for_each(|port| node.wait_for_port(*port))?
            }
        }
        client.produce_and_consume(&format!("--bootstrap-server kafka:{}", self.port))?;
        self.check.map_or(Ok(()), |check| node.exec(check).map(drop))
    }
}

fn options(variables: &str) -> Options {
    Options::new("kafka").variables(COMMON).variables(variables)
}

/// Returns the commands with which a module makes `configure` format the storage.
fn append_format(arguments: &str) -> String {
    format!(
        "sed -i '/KAFKA_ZOOKEEPER_CONNECT/d' /etc/confluent/docker/configure
        echo 'kafka-storage format --ignore-formatted {arguments} -c /etc/kafka/kafka.properties' \
            >> /etc/confluent/docker/configure"
    )
}

fn java(run: &str) -> Module {
    Module {
        options: options(KRAFT).variables(
            "KAFKA_LISTENERS=PLAINTEXT://0.0.0.0:9092,BROKER://0.0.0.0:9093,CONTROLLER://0.0.0.0:9094
            KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR=1
            KAFKA_TRANSACTION_STATE_LOG_MIN_ISR=1",
        ),
        shell: "",
        script_path: "/tmp/testcontainers_start.sh",
        script: format!(
            "export KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://kafka:9092,BROKER://kafka:9093
            {run}"
        ),
        readiness: Readiness::Line("Transitioning from RECOVERY to RUNNING"),
        port: 9092,
        check: Some("grep -x cluster.id=4L6g3nShT-eMCtK--X86sw ottla-data/meta.properties"),
    }
}

fn go() -> Module {
    Module {
        options: options(KRAFT).entry_point("sh").variables(
            "CLUSTER_ID=test-cluster
            KAFKA_BROKER_ID=1
            KAFKA_REST_BOOTSTRAP_SERVERS=PLAINTEXT://0.0.0.0:9093,BROKER://0.0.0.0:9092",
        ),
        shell: "bash",
        script_path: "/usr/sbin/testcontainers_start.sh",
        script: format!(
            "source /etc/confluent/docker/bash-config
            {ADVERTISE}
            {}
            echo '' > /etc/confluent/docker/ensure
            /etc/confluent/docker/configure
            /etc/confluent/docker/launch",
            append_format("-t \"$(kafka-storage random-uuid)\"")
        ),
        readiness: Readiness::Line("Transitioning from RECOVERY to RUNNING"),
        port: 9093,
        check: None,
    }
}

fn python_with_zookeeper() -> Module {
    let boot = format!("{START_ZOOKEEPER}\nexport KAFKA_ZOOKEEPER_CONNECT='localhost:2181'");
    python(options(ZOOKEEPER), &boot, "[KafkaServer id=1] started")
}

fn python_with_kraft() -> Module {
    let options = options(KRAFT).variables("CLUSTER_ID=MkU3OEVBNTcwNTJENDM2Qk\nKAFKA_BROKER_ID=1");
    python(options, &append_format("-t MkU3OEVBNTcwNTJENDM2Qk"), "Kafka Server started")
}

fn python(options: Options, boot: &str, line: &'static str) -> Module {
    Module {
        options,
        shell: "sh",
        script_path: "/tc-start.sh",
        script: format!(
            "{boot}
            export KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://kafka:9093,BROKER://$(hostname -i):9092
            . /etc/confluent/docker/bash-config
            /etc/confluent/docker/configure
            /etc/confluent/docker/launch"
        ),
        readiness: Readiness::Line(line),
        port: 9093,
        check: None,
    }
}

/// The module's default for tags below 8.0.0.
fn node_with_zookeeper() -> Module {
    let options = options(ZOOKEEPER).variable("KAFKA_ZOOKEEPER_CONNECT", "localhost:2181");
    let boot = format!("echo '' > /etc/confluent/docker/ensure\n{START_ZOOKEEPER}");
    node(options, &boot, &[9093, 2181])
}

/// `withSaslSslListener` sets a variable with hyphens, and adds a user when the storage is formatted.
fn node_with_kraft() -> Module {
    let options = options(KRAFT).variables(
        "KAFKA_BROKER_ID=1
        KAFKA_SASL_ENABLED_MECHANISMS=SCRAM-SHA-512
        KAFKA_LISTENER_NAME_SECURE_SCRAM-SHA-512_SASL_JAAS_CONFIG=org.apache.kafka.common.security.scram.ScramLoginModule required;",
    );
    let boot = append_format(
        "-t \"4L6g3nShT-eMCtK--X86sw\" --add-scram \"SCRAM-SHA-512=[name=alice,password=secret]\"",
    );
    let check =
        "grep listener.name.secure.scram-sha-512.sasl.jaas.config /etc/kafka/kafka.properties
        kafka-configs --bootstrap-server kafka:9092 --describe --entity-type users | grep alice";
    Module { check: Some(check), ..node(options, &boot, &[9093]) }
}

fn node(options: Options, boot: &str, ports: &'static [u16]) -> Module {
    Module {
        options: options.entry_point("sh").variables(
            "KAFKA_ADVERTISED_LISTENERS=BROKER://localhost:9092
            KAFKA_TRANSACTION_STATE_LOG_MIN_ISR=1
            KAFKA_CONFLUENT_SUPPORT_METRICS_ENABLE=false",
        ),
        shell: "",
        script_path: "/tmp/testcontainers_start.sh",
        script: format!("{ADVERTISE}\n{boot}\n/etc/confluent/docker/run"),
        readiness: Readiness::Ports(ports),
        port: 9093,
        check: None,
    }
}
