//! Actionable startup errors, legacy configurations, and a node that advertises the machine's host
//! name.

use std::fs;
use std::io::Write as _;
use std::net::{IpAddr, TcpListener, ToSocketAddrs as _};
use std::path::Path;
use std::process::{Command, Output, Stdio};

use rustix::system::uname;

use crate::harness::client::Client;
use crate::harness::node::{ProcessExit, Setup};

/// Asserts that a failed startup reports the error, its cause and a hint exactly once.
#[track_caller]
fn assert_startup_error(ended: &ProcessExit, parts: &[&str]) {
    let output = &ended.output;
    let errors = output.lines().filter(|line| line.starts_with("error: ")).count();
    assert_eq!(errors, 1, "{output}");
    for part in parts.iter().chain(&["hint: "]) {
        assert!(output.contains(part), "no {part:?} in:\n{output}");
    }
    assert!(!output.contains("panicked"), "{output}");
}

#[test]
fn a_taken_port_is_found_before_anything_is_written() {
    let setup = Setup::new();
    let _taken = TcpListener::bind(setup.address()).expect("a free address");
    let address = setup.address().to_string();
    assert_startup_error(&setup.fail(), &["cannot listen on", &address, "in use"]);
    assert!(!setup.data.exists(), "the directory should not have been created");

    let setup = Setup::new().set("ottla.http.listener", &address);
    assert_startup_error(&setup.fail(), &["cannot listen on", &address, "for HTTP"]);
    assert!(!setup.data.exists(), "the directory should not have been created");
}

#[test]
fn a_directory_that_cannot_be_written_to() {
    // Use a file instead of a directory, because root can access any directory.
    let setup = Setup::new();
    fs::write(&setup.data, "not a directory").expect("the directory is writable");
    assert_startup_error(&setup.fail(), &["cannot open log directory"]);
    assert_eq!(
        fs::read_to_string(&setup.data).expect("the file should still exist"),
        "not a directory"
    );

    // A directory in place of a file that must be written.
    let setup = Setup::new();
    fs::create_dir_all(setup.data.join(".lock")).expect("the directory is writable");
    assert_startup_error(&setup.fail(), &["cannot open log directory", ".lock"]);

    // A path that is readable but not writable, even for root.
    let setup = Setup::new().set("log.dirs", "/proc/self");
    assert_startup_error(&setup.fail(), &["cannot open log directory", "/proc/self"]);
}

#[test]
fn a_directory_of_another_cluster_or_node() {
    let setup = Setup::new();
    setup.start().stop();
    let properties = setup.data.join("meta.properties");
    let own = fs::read_to_string(&properties).expect("a formatted directory");

    let other = setup.directory().join("other");
    fs::create_dir_all(&other).expect("the directory is writable");
    let foreign = own
        .lines()
        .map(|line| match line.split_once('=') {
            Some(("cluster.id", _)) => "cluster.id=AAAAAAAAQACAAAAAAAAAAA".to_owned(),
            Some(("directory.id", _)) => "directory.id=AAAAAAAAQACAAAAAAAAAAB".to_owned(),
            _ => line.to_owned(),
        })
        .collect::<Vec<_>>()
        .join("\n");
    fs::write(other.join("meta.properties"), foreign).expect("the directory is writable");
    let both = format!("{},{}", setup.data.display(), other.display());
    let setup = setup.set("log.dirs", both);
    assert_startup_error(&setup.fail(), &["cannot open log directory", "belongs to cluster"]);

    let setup = setup.set("log.dirs", other.display()).set("node.id", 9);
    assert_startup_error(
        &setup.fail(),
        &["cannot open log directory", "belongs to node 1", "this is node 9"],
    );

    fs::write(other.join("meta.properties"), "version=1\nnode.id=x\n")
        .expect("the directory is writable");
    assert_startup_error(&setup.fail(), &["cannot open log directory", "meta.properties"]);
}

#[test]
fn logs_of_a_zookeeper_broker_are_rejected_and_left_unchanged() {
    const PROPERTIES: &str = "version=0\nbroker.id=1\ncluster.id=AAAAAAAAQACAAAAAAAAAAA\n";
    let setup = Setup::new();
    let log = setup.data.join("orders-0");
    let properties = setup.data.join("meta.properties");
    fs::create_dir_all(&log).expect("the directory is writable");
    fs::write(&properties, PROPERTIES).expect("the directory is writable");

    assert_startup_error(&setup.fail(), &["cannot open log directory", "ZooKeeper"]);

    assert!(log.is_dir());
    assert_eq!(fs::read_to_string(properties).expect("the file exists"), PROPERTIES);
}

#[test]
fn a_second_process_is_kept_out_and_harms_nothing() {
    let setup = Setup::new();
    let node = setup.start();
    let mut client = Client::connect(node.address);
    client.create_topic("kept", 1, &[]);
    client.produce("kept", &[b"one"]).expect("the server responds").expect("the write succeeds");
    let second = Setup::new().set("log.dirs", setup.data.display());
    assert_startup_error(&second.fail(), &["cannot open log directory", ".lock", "another"]);
    client.produce("kept", &[b"two"]).expect("the server responds").expect("the write succeeds");
    assert_eq!(client.read_all("kept"), ["one", "two"]);
    node.stop();
    second.start().stop();
}

#[test]
fn all_invalid_values_are_reported() {
    let setup = Setup::new().set("log.retention.hours", "soon").set("num.partitions", 0);
    assert_startup_error(&setup.fail(), &["log.retention.hours", "num.partitions"]);
    let setup = Setup::new().set("listeners", "localhost:9092");
    assert_startup_error(&setup.fail(), &["listeners", "PLAINTEXT://localhost:9092"]);
    let setup = Setup::new().set("process.roles", "broker");
    assert_startup_error(
        &setup.fail(),
        &["controller.quorum.bootstrap.servers", "a broker needs controllers"],
    );
    let setup = Setup::new().set("process.roles", "controller");
    assert_startup_error(
        &setup.fail(),
        &["listeners", "no listener for the controller", "CONTROLLER://:9093"],
    );
    let setup = Setup::new().set("controller.quorum.bootstrap.servers", "a:9093,b:9093");
    assert_startup_error(
        &setup.fail(),
        &["controller.quorum.bootstrap.servers", "a:9093,b:9093", "CONTROLLER://:9093"],
    );
}

/// Settings common to the three files in the Apache distribution.
const SHIPPED: &str = "controller.listener.names=CONTROLLER\n\
     listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL\n\
     num.network.threads=3\nnum.io.threads=8\nsocket.send.buffer.bytes=102400\n\
     socket.receive.buffer.bytes=102400\nsocket.request.max.bytes=104857600\n\
     num.partitions=1\nnum.recovery.threads.per.data.dir=1\noffsets.topic.replication.factor=1\n\
     share.coordinator.state.topic.replication.factor=1\nshare.coordinator.state.topic.min.isr=1\n\
     transaction.state.log.replication.factor=1\ntransaction.state.log.min.isr=1\n\
     log.retention.hours=168\nlog.segment.bytes=1073741824\nlog.retention.check.interval.ms=300000\n";

#[test]
fn controller_on_a_directory_of_no_cluster_says_how_to_format_it() {
    let (setup, _) = shipped(
        "process.roles=controller\nnode.id=1\ncontroller.quorum.bootstrap.servers=HOST:9093\n\
         listeners=CONTROLLER://HOST:9093\nadvertised.listeners=CONTROLLER://HOST:9093\n",
    );
    assert_startup_error(
        &setup.fail(),
        &["do not identify the cluster", "ottla storage format", "--cluster-id"],
    );
}

#[test]
fn broker_on_a_directory_of_no_cluster_says_how_to_format_it() {
    let (setup, _) = shipped(
        "process.roles=broker\nnode.id=2\ncontroller.quorum.bootstrap.servers=HOST:9093\n\
         listeners=PLAINTEXT://HOST:9092\ninter.broker.listener.name=PLAINTEXT\n\
         advertised.listeners=PLAINTEXT://HOST:9092\n",
    );
    assert_startup_error(
        &setup.fail(),
        &["do not identify the cluster", "ottla storage format", "--cluster-id"],
    );
}

/// A file from the Apache distribution with the settings `own`, and the address that replaces its
/// `HOST`.
fn shipped(own: &str) -> (Setup, String) {
    let setup = Setup::new();
    let host = setup.address().ip().to_string();
    let data = format!("log.dirs={}\n", setup.data.display());
    let setup = setup.file(&format!("{}{data}{SHIPPED}", own.replace("HOST", &host)));
    (setup, host)
}

#[test]
fn a_configuration_file_that_is_not_there() {
    let setup = Setup::new().file("");
    fs::remove_file(setup.directory().join("server.properties")).expect("the file should exist");
    assert_startup_error(&setup.fail(), &["server.properties"]);
}

#[test]
fn a_file_of_zookeeper_days_starts_and_each_old_key_is_explained() {
    let setup = Setup::new();
    let host = setup.address().ip().to_string();
    let data = setup.data.display().to_string();
    let setup = setup.file(&format!(
        "# A copy of a 2.x server.properties\n\
         broker.id=7\nport=9092\nhost.name={host}\nadvertised.host.name={host}\n\
         num.network.threads=3\nlog.dirs={data}\nnum.partitions=1\n\
         zookeeper.connect=localhost:2181\nzookeeper.connection.timeout.ms=18000\n\
         offsets.topic.num.partitions=3\nlog.cleaner.enable=true\nlog.retentoin.hours=5\n"
    ));
    let node = setup.start();
    for text in ["broker.id", "zookeeper.connect", "host.name", "log.retention.hours"] {
        assert!(node.output().contains(text), "no mention of {text}:\n{}", node.output());
    }
    assert!(node.output().contains("node 7"), "{}", node.output());
    let mut client = Client::connect(node.address);
    client.create_topic("old", 1, &[]);
    client.produce("old", &[b"works"]).expect("the server responds").expect("the write succeeds");
    assert_eq!(client.read_all("old"), ["works"]);
    node.stop();
    let properties = fs::read_to_string(setup.data.join("meta.properties")).expect("formatted");
    assert!(properties.contains("node.id=7\n"), "{properties}");
}

#[test]
fn kraft_configuration_starts_unchanged() {
    let setup = Setup::new();
    let host = setup.address().ip().to_string();
    let data = setup.data.display().to_string();
    let setup = setup.file(&format!(
        "process.roles=broker,controller\nnode.id=1\n\
         controller.quorum.bootstrap.servers={host}:9093\n\
         listeners=PLAINTEXT://{host}:9092,CONTROLLER://{host}:9093\n\
         inter.broker.listener.name=PLAINTEXT\n\
         advertised.listeners=PLAINTEXT://{host}:9092,CONTROLLER://{host}:9093\n\
         log.dirs={data}\n{SHIPPED}"
    ));
    let node = setup.start();
    // Unsupported settings cause a warning. All other settings are accepted silently.
    let is_surprising =
        |line: &&str| line.contains(" WARN ") && !line.contains("have no effect in this version");
    let warned: Vec<String> =
        node.output().lines().filter(is_surprising).map(str::to_owned).collect();
    assert!(warned.is_empty(), "{warned:#?}");
    assert!(Client::connect(node.address).is_responsive());
    node.stop();
}

#[test]
fn two_nodes_on_one_host_need_other_listeners_and_directories_and_nothing_more() {
    let first = Setup::new();
    let second = Setup::new();
    let one = first.start();
    let two = second.start();
    for node in [&one, &two] {
        let mut client = Client::connect(node.address);
        client.create_topic("same-name", 1, &[]);
        let text = node.address.to_string();
        client
            .produce("same-name", &[text.as_bytes()])
            .expect("the server responds")
            .expect("the write succeeds");
        assert_eq!(client.read_all("same-name"), [text]);
    }
    one.stop();
    assert!(Client::connect(two.address).is_responsive());
    two.stop();
}

const TOPIC: &str = "manhattan_message_refund";

/// Returns the machine's host name and its address, if it resolves to a loopback address.
fn own_name() -> Option<(String, IpAddr)> {
    let name = uname().nodename().to_str().ok()?.to_owned();
    let mut addresses = (name.as_str(), 0).to_socket_addrs().ok()?;
    let address = addresses.find(|address| address.ip().is_loopback() && address.is_ipv4())?;
    Some((name, address.ip()))
}

/// Runs a launcher from its own directory, as tutorials do.
fn run(launcher: &str, arguments: &[&str], input: &str) -> Output {
    let bin = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../bin");
    let mut command = Command::new(format!("./{launcher}"));
    command.args(arguments).current_dir(bin).env("OTTLA_BINARY", env!("CARGO_BIN_EXE_ottla"));
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().expect("the launcher starts");
    let mut typed = child.stdin.take().expect("stdio is piped");
    typed.write_all(input.as_bytes()).expect("the process reads its input");
    drop(typed);
    child.wait_with_output().expect("the process exits")
}

#[test]
fn clients_connect_through_the_advertised_host_name() {
    let Some((name, address)) = own_name() else {
        println!("skipped: the name of this machine stands for no loopback address");
        return;
    };
    let setup = Setup::new()
        .set("listeners", format!("PLAINTEXT://{address}:0"))
        .set("advertised.listeners", format!("PLAINTEXT://{name}:0"));
    let node = setup.start();
    let output = node.output();
    let (_, advertised) = output.split_once("(advertised as ").expect("the output has the address");
    let (advertised, _) = advertised.split_once(')').expect("the output has the address");
    let (host, port) = advertised.rsplit_once(':').expect("host and port");
    assert_eq!(host, name);

    // The producer bootstraps from the IP address, and the metadata redirects it to the host name.
    let by_address = format!("{address}:{port}");
    let sent = run(
        "kafka-console-producer.sh",
        &["--topic", TOPIC, "--broker-list", &by_address],
        "one\ntwo\n",
    );
    assert!(sent.status.success(), "{sent:?}");
    let arguments = ["--bootstrap-server", advertised, "--from-beginning", "--topic", TOPIC];
    let limits = ["--max-messages", "2", "--timeout-ms", "60000"];
    let read = run("kafka-console-consumer.sh", &[&arguments[..], &limits[..]].concat(), "");
    assert_eq!(String::from_utf8_lossy(&read.stdout), "one\ntwo\n", "{read:?}");
    assert_eq!(String::from_utf8_lossy(&read.stderr), "Processed a total of 2 messages\n");

    // The broker advertises its host name, not its address.
    let message = run("kafka-broker-api-versions.sh", &["--bootstrap-server", &by_address], "");
    let message = String::from_utf8_lossy(&message.stdout).into_owned();
    assert!(message.starts_with(&format!("{name}:{port} (id: 1 ")), "{message}");
    node.stop();
}

#[test]
fn variables_of_container_images_cause_a_warning_and_are_not_applied() {
    let setup = Setup::new().shell("export KAFKA_CFG_LOG_DIRS=other KAFKA_HOME=/opt/kafka");
    let output = setup.start().stop().output;
    assert!(output.contains("environment variables: KAFKA_CFG_LOG_DIRS; hint"), "{output}");
    assert!(!output.contains("Kafka Server started"), "{output}");
    assert!(setup.data.join("meta.properties").exists());
}
