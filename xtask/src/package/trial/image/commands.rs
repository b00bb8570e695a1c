//! The `docker run` commands of the manual and of earlier releases, with their volumes and users.

use anyhow::{Result, ensure};

use super::Scenario;
use super::container::{Container, Options};
use super::containerfile::Image;
use super::network::Network;

pub const ALL: &[Scenario] = &[
    ("no arguments", starts_without_arguments),
    ("volume of an earlier release", opens_volume_of_an_earlier_release),
    ("other user and cluster ID", keeps_data_in_the_volume_of_another_user),
    ("new volume on each log directory", uses_a_new_volume_on_each_log_directory),
    ("volume of the Compose file", finds_the_data_of_the_compose_file),
    ("format command appended to a script", runs_an_appended_format_command),
    ("subcommands and programs", runs_subcommands_and_programs),
];

const LOCAL: &str = "--bootstrap-server localhost:9092";

fn starts_without_arguments(image: &Image) -> Result<()> {
    let network = Network::new(image, &["ottla", "client"])?;
    let volume = image.new_volume("/var/lib/ottla")?;
    let options = Options::new("ottla").volume(&volume, "/var/lib/ottla").read_only();
    let node = Container::start_node(&network, options)?;
    node.produce_and_consume(LOCAL)?;
    // These are the health checks that compose files commonly have.
    node.exec(&format!(
        "ottla status
        /opt/kafka/bin/kafka-broker-api-versions.sh {LOCAL}
        /opt/bitnami/kafka/bin/kafka-topics.sh {LOCAL} --list
        /usr/bin/kafka-broker-api-versions {LOCAL}
        nc -zv -w 5 localhost 9092
        nc -4 localhost 9092 -z
        if nc -z localhost 9093; then exit 1; fi
        grep -q CERTIFICATE /etc/ssl/certs/ca-certificates.crt"
    ))?;
    let page = Container::start_client(&network)?.exec(
        r"exec 3<>/dev/tcp/ottla/9021
        printf 'GET /topics HTTP/1.0\r\nHost: localhost:9021\r\n\r\n' >&3
        cat <&3",
    )?;
    ensure!(page.contains("greetings"), "the console does not list the topic:\n{page}");
    let output = node.output()?;
    ensure!(!output.to_lowercase().contains("warn"), "unexpected warning:\n{output}");
    ensure!(volume.join("ottla-data/greetings-0").is_dir(), "the data is not in the volume");
    node.stop()
}

/// Earlier images ran `ottla start`, which chose a random cluster ID.
fn opens_volume_of_an_earlier_release(image: &Image) -> Result<()> {
    let network = Network::new(image, &["ottla"])?;
    let volume = image.new_volume("/var/lib/ottla")?;
    let options = Options::new("ottla").volume(&volume, "/var/lib/ottla");
    let command = ["start", "--override", "listeners=PLAINTEXT://:9092"];
    let explicit = options.clone().command(&command).variable("KAFKA_LOG_DIRS", "/tmp/other");
    let mut node = Container::start(&network, explicit)?;
    node.wait_for_output("ignores these environment variables: KAFKA_LOG_DIRS")?;
    node.wait_for_output("  stop with ")?;
    node.produce_and_consume(LOCAL)?;
    node.stop()?;

    let node = Container::start_node(&network, options.clone().working_directory("/tmp"))?;
    node.consume(LOCAL)?;
    node.stop()?;

    let mut node = Container::start(&network, options.variable("KAFKA_LOG_DIRS", "/tmp/other"))?;
    node.wait_for_output("the existing data in /var/lib/ottla/ottla-data is not used")?;
    node.wait_for_output("/tmp/other is not in a volume")
}

fn keeps_data_in_the_volume_of_another_user(image: &Image) -> Result<()> {
    let network = Network::new(image, &["kafka"])?;
    let volume = image.new_volume("/var/lib/kafka")?;
    let default_user = Options::new("kafka").volume(&volume, "/var/lib/kafka");
    let options = default_user.clone().user("1000:1000").variable("CLUSTER_ID", "first");
    let node = Container::start_node(&network, options.clone())?;
    node.produce_and_consume(LOCAL)?;
    ensure!(volume.join("data/greetings-0").is_dir(), "the data is not in the volume");
    let root = node.root();
    node.stop()?;

    // This is a restart, which keeps the container's files.
    let mut node = Container::start_in(&network, root, options.clone())?;
    node.wait_until_ready()?;
    node.consume(LOCAL)?;
    node.stop()?;

    Container::start(&network, options.variable("CLUSTER_ID", "second"))?.wait_for_error(
        "CLUSTER_ID is second, but /var/lib/kafka/data belongs to the cluster first",
    )?;
    Container::start(&network, default_user)?
        .wait_for_error("user 10001 cannot write to /var/lib/kafka/data")
}

fn uses_a_new_volume_on_each_log_directory(image: &Image) -> Result<()> {
    let network = Network::new(image, &["kafka"])?;
    for path in ["/bitnami/kafka/data", "/tmp/kraft-combined-logs", "/tmp/kafka-logs"] {
        let volume = image.new_volume(path)?;
        Container::start_node(&network, Options::new("kafka").volume(&volume, path))?.stop()?;
        ensure!(volume.join("meta.properties").is_file(), "the data is not in {path}");
    }
    Ok(())
}

fn finds_the_data_of_the_compose_file(image: &Image) -> Result<()> {
    let network = Network::new(image, &["ottla"])?;
    let volume = image.new_volume("/var/lib/ottla")?;
    let options = Options::new("ottla").volume(&volume, "/var/lib/ottla");
    let node = Container::start_node(&network, options.clone().variable("KAFKA_LOG_DIRS", "data"))?;
    node.produce_and_consume(LOCAL)?;
    node.stop()?;

    Container::start_node(&network, options)?.consume(LOCAL)
}

/// Compose files for Confluent's image use this trick to create users.
fn runs_an_appended_format_command(image: &Image) -> Result<()> {
    let network = Network::new(image, &["kafka"])?;
    let script = "echo kafka-storage format --ignore-formatted -t MkU3OEVBNTcwNTJENDM2Qk \
        -c /etc/kafka/kafka.properties --add-scram 'SCRAM-SHA-256=[name=admin,password=secret]' \
        >> /etc/confluent/docker/ensure && exec /etc/confluent/docker/run";
    let options = Options::new("kafka").variables(
        "KAFKA_NODE_ID=1
        KAFKA_PROCESS_ROLES=broker,controller
        KAFKA_LISTENERS=PLAINTEXT://:9092,CONTROLLER://:9093
        KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER
        KAFKA_CONTROLLER_QUORUM_VOTERS=1@localhost:9093",
    );
    let node = Container::start_node(&network, options.shell_command(script))?;
    let users = node.exec(&format!("kafka-configs {LOCAL} --describe --entity-type users"))?;
    ensure!(users.contains("admin"), "the user was not created: {users}");
    Ok(())
}

fn runs_subcommands_and_programs(image: &Image) -> Result<()> {
    let network = Network::new(image, &["tools"])?;
    let start = |words: &[&str]| Container::start(&network, Options::new("tools").command(words));
    for (words, expected) in [
        (&["--version"][..], "protocol and tools of Kafka"),
        // Debian also has a program with this name.
        (&["groups", "--help"], "--bootstrap-server"),
        (&["kafka-storage", "version-mapping"], "metadata.version="),
        (&["sh", "-c", "id -u"], "10001"),
    ] {
        let output = start(words)?.wait_for_success()?;
        ensure!(output.contains(expected), "{words:?} printed:\n{output}");
    }
    start(&["topcs"])?.wait_for_error("did you mean topics?")?;
    let invalid = Options::new("tools").variable("KAFKA_NUM_PARTITIONS", "");
    Container::start(&network, invalid)?.wait_for_error("num.partitions")
}
