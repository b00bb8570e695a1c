//! Compose files that were written for other images: the variables of the examples in Apache
//! Kafka's `docker/examples`, and typical variables for the Confluent and Bitnami images.

use std::fs;

use anyhow::{Result, ensure};

use super::Scenario;
use super::container::{Container, Options};
use super::containerfile::Image;
use super::credentials::{PLAIN_MODULE, certificates, client_options};
use super::network::Network;

pub const ALL: &[Scenario] = &[
    ("Apache, single node", single_node),
    ("Apache, three nodes", three_nodes),
    ("Apache, isolated controller", isolated_controller),
    ("Apache, TLS and mounted file", tls),
    ("Apache, SASL", sasl),
    ("Confluent, in Kubernetes", confluent),
    ("Bitnami, dynamic quorum", bitnami),
];

const SECRETS: &str = "/etc/kafka/secrets";

/// The variables that Apache's examples share.
const APACHE: &str = "CLUSTER_ID=4L6g3nShT-eMCtK--X86sw
    KAFKA_NODE_ID=1
    KAFKA_PROCESS_ROLES=broker,controller
    KAFKA_CONTROLLER_QUORUM_VOTERS=1@broker:29093
    KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER
    KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT
    KAFKA_INTER_BROKER_LISTENER_NAME=PLAINTEXT
    KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1
    KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS=0
    KAFKA_TRANSACTION_STATE_LOG_MIN_ISR=1
    KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR=1
    KAFKA_SHARE_COORDINATOR_STATE_TOPIC_REPLICATION_FACTOR=1
    KAFKA_SHARE_COORDINATOR_STATE_TOPIC_MIN_ISR=1
    KAFKA_LOG_DIRS=/tmp/kraft-combined-logs";

fn single_node(image: &Image) -> Result<()> {
    let network = Network::new(image, &["broker", "client"])?;
    let options = Options::new("broker").variables(APACHE).variables(
        "KAFKA_LISTENERS=CONTROLLER://:29093,PLAINTEXT_HOST://:9092,PLAINTEXT://:19092
        KAFKA_ADVERTISED_LISTENERS=PLAINTEXT_HOST://localhost:9092,PLAINTEXT://broker:19092",
    );
    let node = Container::start_node(&network, options)?;
    Container::start_client(&network)?.produce_and_consume("--bootstrap-server broker:19092")?;
    node.consume("--bootstrap-server localhost:9092")?;
    node.exec(
        "grep -x cluster.id=4L6g3nShT-eMCtK--X86sw /tmp/kraft-combined-logs/meta.properties",
    )?;
    let output = node.output()?;
    ensure!(!output.contains("WARN"), "unexpected warning:\n{output}");
    node.stop()
}

fn three_nodes(image: &Image) -> Result<()> {
    let network = Network::new(image, &["kafka-1", "kafka-2", "kafka-3", "client"])?;
    let mut nodes = Vec::new();
    for id in 1..=3 {
        let options = cluster_broker(id).variables(
            "KAFKA_CONTROLLER_QUORUM_VOTERS=1@kafka-1:9093,2@kafka-2:9093,3@kafka-3:9093
            KAFKA_LISTENERS=PLAINTEXT://:19092,CONTROLLER://:9093,PLAINTEXT_HOST://:9092",
        );
        let mut node = Container::start(&network, options)?;
        if id == 1 {
            node.wait_for_port(9093)?;
            let output = node.output()?;
            ensure!(!output.contains("RUNNING"), "the node is ready without a quorum:\n{output}");
        }
        nodes.push(node);
    }
    nodes.iter_mut().try_for_each(Container::wait_until_ready)?;
    let client = Container::start_client(&network)?;
    let connection = "--bootstrap-server kafka-1:19092";
    client.exec(&format!("kafka-topics {connection} --create --topic t --replication-factor 3"))?;
    client.produce_and_consume(connection)
}

fn isolated_controller(image: &Image) -> Result<()> {
    let network = Network::new(image, &["controller", "kafka-2", "client"])?;
    let voters = "KAFKA_CONTROLLER_QUORUM_VOTERS=1@controller:9093";
    let options = Options::new("controller").variables(APACHE).variables(voters).variables(
        "KAFKA_PROCESS_ROLES=controller
        KAFKA_LISTENERS=CONTROLLER://:9093",
    );
    let _controller = Container::start_node(&network, options)?;
    let options = cluster_broker(2).variables(voters).variables(
        "KAFKA_PROCESS_ROLES=broker
        KAFKA_LISTENERS=PLAINTEXT://:19092,PLAINTEXT_HOST://:9092",
    );
    let _broker = Container::start_node(&network, options)?;
    Container::start_client(&network)?.produce_and_consume("--bootstrap-server kafka-2:19092")
}

fn cluster_broker(id: u32) -> Options {
    let host_name = format!("kafka-{id}");
    let published = (id + 1) * 10_000 + 9092;
    Options::new(&host_name).variables(APACHE).variables(&format!(
        "KAFKA_NODE_ID={id}
        KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://{host_name}:19092,PLAINTEXT_HOST://localhost:{published}"
    ))
}

fn tls(image: &Image) -> Result<()> {
    let network = Network::new(image, &["broker", "client"])?;
    let secrets = certificates(image)?;
    let mounted = image.new_directory()?;
    fs::write(mounted.join("server.properties"), "process.roles=broker\nnum.partitions=2\n")?;
    let options = Options::new("broker").variables(APACHE).variables(
        "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=SSL:SSL,CONTROLLER:PLAINTEXT,SSL-INTERNAL:SSL
        KAFKA_LISTENERS=SSL://:9093,CONTROLLER://:29093,SSL-INTERNAL://:19093
        KAFKA_ADVERTISED_LISTENERS=SSL://localhost:9093,SSL-INTERNAL://broker:19093
        KAFKA_INTER_BROKER_LISTENER_NAME=SSL-INTERNAL
        KAFKA_SSL_KEYSTORE_FILENAME=kafka.keystore.jks
        KAFKA_SSL_KEYSTORE_CREDENTIALS=password
        KAFKA_SSL_KEY_CREDENTIALS=password
        KAFKA_SSL_TRUSTSTORE_FILENAME=kafka.truststore.jks
        KAFKA_SSL_TRUSTSTORE_CREDENTIALS=password
        KAFKA_SSL_CLIENT_AUTH=required
        KAFKA_SSL_ENDPOINT_IDENTIFICATION_ALGORITHM=",
    );
    let options = options.volume(&secrets, SECRETS).volume(&mounted, "/mnt/shared/config");
    let node = Container::start_node(&network, options)?;
    let client = Container::start_client(&network)?;
    client.produce_and_consume(&client_options(image, &client, "broker:19093", "SSL")?)?;
    // The mounted file sets the number of partitions, and a variable overrides its roles.
    node.exec("test -d /tmp/kraft-combined-logs/greetings-1").map(drop)
}

fn sasl(image: &Image) -> Result<()> {
    let network = Network::new(image, &["broker", "client"])?;
    let secrets = image.new_directory()?;
    let users = r#"username="admin" password="one" user_admin="one" user_alice="two""#;
    let jaas = format!("KafkaServer {{ {PLAIN_MODULE} required {users}; }};");
    fs::write(secrets.join("broker_jaas.conf"), jaas)?;
    let options = Options::new("broker").volume(&secrets, SECRETS).variables(APACHE).variables(
        "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_PLAINTEXT_HOST:SASL_PLAINTEXT
        KAFKA_LISTENERS=CONTROLLER://:29093,SASL_PLAINTEXT_HOST://:9094,SASL_PLAINTEXT://:19094
        KAFKA_ADVERTISED_LISTENERS=SASL_PLAINTEXT_HOST://localhost:9094,SASL_PLAINTEXT://broker:19094
        KAFKA_INTER_BROKER_LISTENER_NAME=SASL_PLAINTEXT
        KAFKA_SASL_ENABLED_MECHANISMS=PLAIN
        KAFKA_SASL_MECHANISM_INTER_BROKER_PROTOCOL=PLAIN
        KAFKA_OPTS=-Djava.security.auth.login.config=/etc/kafka/secrets/broker_jaas.conf",
    );
    let _node = Container::start_node(&network, options)?;
    let client = Container::start_client(&network)?;
    let login = "SASL_PLAINTEXT PLAIN alice two";
    client.produce_and_consume(&client_options(image, &client, "broker:19094", login)?)
}

/// A ZooKeeper-era configuration that relies on the image's listeners and log directory.
fn confluent(image: &Image) -> Result<()> {
    let network = Network::new(image, &["kafka", "client"])?;
    let volume = image.new_volume("/var/lib/kafka/data")?;
    let options = Options::new("kafka").volume(&volume, "/var/lib/kafka/data").variables(
        "KAFKA_BROKER_ID=0
        KAFKA_ZOOKEEPER_CONNECT=zookeeper:2181
        KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:PLAINTEXT,MY_HOST:SASL_PLAINTEXT
        KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://kafka:29092,MY_HOST://localhost:9092
        KAFKA_SASL_ENABLED_MECHANISMS=PLAIN
        KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1
        KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS=0
        KAFKA_CONFLUENT_SUPPORT_METRICS_ENABLE=false
        KAFKA_JMX_PORT=9101
        KAFKA_PORT=tcp://192.0.2.1:9092
        KAFKA_PORT_9092_TCP_PROTO=tcp
        KAFKA_SERVICE_HOST=192.0.2.1",
    );
    let jaas = format!("{PLAIN_MODULE} required \\\n  user_bob=\"b\"\n  user_alice=\"a $b#c\";\n");
    let options = options.variable("KAFKA_LISTENER_NAME_MY__HOST_PLAIN_SASL_JAAS_CONFIG", &jaas);
    let mut node = Container::start_node(&network, options)?;
    Container::start_client(&network)?.produce_and_consume("--bootstrap-server kafka:29092")?;
    node.consume(&client_options(
        image,
        &node,
        "localhost:9092",
        "SASL_PLAINTEXT PLAIN alice a $b#c",
    )?)?;
    ensure!(volume.join("greetings-0").is_dir(), "the data is not in the volume");
    node.wait_for_output("KAFKA_JMX_PORT has no effect")?;
    node.wait_for_output("unknown setting confluent.support.metrics.enable")?;
    node.wait_for_output("node 0, cluster ")?;
    let output = node.output()?;
    ensure!(!output.contains("5L6g3nShT"), "the cluster ID is not random:\n{output}");
    let mentions_link = ["port is", "port.9092", "service.host"].iter().any(|t| output.contains(t));
    ensure!(!mentions_link, "a service link was applied:\n{output}");
    Ok(())
}

fn bitnami(image: &Image) -> Result<()> {
    let network = Network::new(image, &["kafka-0", "kafka-1", "client"])?;
    let mut nodes = Vec::new();
    let mut volumes = Vec::new();
    for id in 0..2 {
        let volume = image.new_volume("/bitnami")?;
        let options = Options::new(&format!("kafka-{id}")).volume(&volume, "/bitnami").variables(
            "KAFKA_KRAFT_CLUSTER_ID=abcdefghijklmnopqrstuv
            KAFKA_INITIAL_CONTROLLERS=0@kafka-0:9093:AAAAAAAAAAEAAAAAAAAAAA,1@kafka-1:9093:AAAAAAAAAAIAAAAAAAAAAA
            KAFKA_CFG_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS=kafka-0:9093,kafka-1:9093
            KAFKA_CFG_PROCESS_ROLES=controller,broker
            KAFKA_CFG_LISTENERS=PLAINTEXT://:9092,CONTROLLER://:9093
            KAFKA_CFG_ADVERTISED_LISTENERS=PLAINTEXT://:9092
            KAFKA_CFG_CONTROLLER_LISTENER_NAMES=CONTROLLER
            KAFKA_CFG_OFFSETS_TOPIC_REPLICATION_FACTOR=2
            KAFKA_CFG_GROUP_INITIAL_REBALANCE_DELAY_MS=0",
        );
        let options = options.user("1001:0").variable("KAFKA_CFG_NODE_ID", &id.to_string());
        nodes.push(Container::start(&network, options)?);
        volumes.push(volume);
    }
    nodes.iter_mut().try_for_each(Container::wait_until_ready)?;
    Container::start_client(&network)?.produce_and_consume("--bootstrap-server kafka-0:9092")?;
    for volume in volumes {
        let identity = fs::read_to_string(volume.join("kafka/data/meta.properties"))?;
        ensure!(identity.contains("cluster.id=abcdefghijklmnopqrstuv"), "{identity}");
    }
    Ok(())
}
