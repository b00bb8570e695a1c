//! Tests the MQTT source and sink against Mosquitto and its command-line clients.

use std::collections::BTreeSet;
use std::fs::File;
use std::ops::Range;
use std::process::Command;

use ottla_client::ConsumerRecord;

use crate::clients::stores::{
    DEAD_LETTERS, Platform, STRING_CONVERTERS, fixture, headers, json, output, until,
};
use crate::harness::child::ChildProcess;
use crate::harness::server::{Server, program};

const SOURCE: &str = "connector.class=io.confluent.connect.mqtt.MqttSourceConnector";
const SINK: &str = "connector.class=io.confluent.connect.mqtt.MqttSinkConnector";
/// Settings that make the server persist each queued message.
const SAVING: &str = "persistence true\nautosave_on_changes true\nautosave_interval 1";

struct Mosquitto(Server);

impl Mosquitto {
    /// Starts a server with additional configuration lines, or returns `None` if Mosquitto is not
    /// installed.
    fn start(extra: &str) -> Option<Mosquitto> {
        program("mosquitto_pub", "apt-get install mosquitto-clients")?;
        let program = program("mosquitto", "apt-get install mosquitto")?;
        let mut server = Server::prepare();
        let mut passwords = Command::new("mosquitto_passwd");
        output(
            passwords
                .args(["-c", "-b", "passwords", "myuser", "mypassword"])
                .current_dir(server.directory()),
        );
        // When started as root, Mosquitto would switch to a user that cannot read the directory.
        let config = format!(
            "user root\nlog_type all\npassword_file passwords\n{extra}\nlistener {} 127.0.0.1\n",
            server.port
        );
        std::fs::write(server.directory().join("mosquitto.conf"), config)
            .expect("the write succeeds");
        server.start(&program, &["-c".to_owned(), "mosquitto.conf".to_owned()]);
        Some(Mosquitto(server))
    }

    fn client(&self, program: &str, arguments: &str) -> Command {
        let mut client = Command::new(program);
        client.args(["-h", "127.0.0.1", "-p", &self.0.port.to_string()]);
        client.args(["-u", "myuser", "-P", "mypassword"]).args(arguments.split(' '));
        client
    }

    fn run(&self, program: &str, arguments: &str) -> String {
        output(&mut self.client(program, arguments))
    }

    fn publish(&self, topic: &str, numbers: Range<u32>) {
        let path = self.0.directory().join("lines");
        std::fs::write(&path, texts(numbers).map(|text| text + "\n").collect::<String>())
            .expect("the write succeeds");
        let mut client = self.client("mosquitto_pub", &format!("-q 2 -l -t {topic}"));
        let status = client.stdin(File::open(path).expect("opened")).status();
        assert!(status.expect("mosquitto_pub runs").success());
    }

    /// Waits until the log contains `text` at least `count` times.
    fn wait_for_log(&self, text: &str, count: usize) {
        until(|| self.0.log(), |log| log.matches(text).count() >= count);
    }

    fn login(&self) -> String {
        let port = self.0.port;
        format!(
            "mqtt.server.uri=tcp://127.0.0.1:{port}\nmqtt.username=myuser\nmqtt.password=mypassword"
        )
    }
}

fn texts(numbers: Range<u32>) -> impl Iterator<Item = String> {
    numbers.map(|number| format!("message-{number}"))
}

#[test]
fn quick_starts_work_as_pasted_and_over_tls() {
    let second = Server::prepare();
    let port = second.port;
    let root = fixture("root.pem");
    let chain = fixture("chain.pem");
    let key = fixture("key.pem");
    let listener = format!(
        "listener {port} 127.0.0.1\ncafile {root}\ncertfile {chain}\nkeyfile {key}\nrequire_certificate true"
    );
    let Some(server) = Mosquitto::start(&listener) else { return };
    let platform = Platform::start(&["mqtt-source-1", "sink-messages", "mqtt"]);
    let pasted = format!(
        "tasks.max=1\n{}\nmqtt.qos=2\nconfluent.license=
        confluent.topic.bootstrap.servers={}\nconfluent.topic.replication.factor=1",
        server.login(),
        platform.node.address
    );
    let source =
        format!("{SOURCE}\n{pasted}\nmqtt.topics=my-mqtt-topic\nkafka.topic=mqtt-source-1");
    platform.configure("source-mqtt", &source);
    platform.configure("wrong", &format!("{source}\nmqtt.password=xyzzy"));
    platform.configure(
        "sink-mqtt",
        &format!("{SINK}\n{pasted}\ntopics=sink-messages\n{STRING_CONVERTERS}"),
    );
    server.wait_for_log("Sending SUBACK", 1);
    server.run("mosquitto_pub", "-t my-mqtt-topic -m sample-msg-1");
    let record = platform.read("mqtt-source-1", |records| !records.is_empty()).remove(0);
    let key = r#"{"schema":{"type":"string","optional":false},"payload":"my-mqtt-topic"}"#;
    let value = r#"{"schema":{"type":"bytes","optional":false},"payload":"c2FtcGxlLW1zZy0x"}"#;
    assert_eq!((record.key_str(), record.value_str()), (Some(key), Some(value)));
    assert_eq!(
        headers(&record),
        "mqtt.message.id=0\nmqtt.qos=0\nmqtt.retained=false\nmqtt.duplicate=false\n"
    );
    platform.write("sink-messages", [("", "This is my message")]);
    assert_eq!(server.run("mosquitto_sub", "-t sink-messages -C 1 -W 30"), "This is my message\n");
    let error = platform.worker().wait_for_states("wrong", "RUNNING,FAILED");
    assert!(error.contains("not authorized") && !error.contains("xyzzy"), "{error}");
    for (extra, expected) in [("", "\"error_count\":0"), ("mqtt.password=xyzzy", "not authorized")]
    {
        let config = json("checked", &format!("{source}\n{extra}"));
        let path = "/connector-plugins/MqttSource/config/validate";
        let (_, response) = platform.worker().send("PUT", path, Some(&config));
        assert!(response.contains(expected), "{response}");
    }
    let status = platform.worker().wait_for_states("source-mqtt", "RUNNING,RUNNING");
    assert!(!status.contains("warnings"), "{status}");

    let encrypted = format!(
        "{SOURCE}\n{}\nmqtt.server.uri=ssl://127.0.0.1:{port}\nmqtt.topics=+\nmqtt.client.id=secure
        mqtt.ssl.trust.store.path={}\nmqtt.ssl.trust.store.password=secret\nmqtt.keepalive.interval.seconds=2
        mqtt.ssl.key.store.path={}\nmqtt.ssl.key.store.password=secret\nmqtt.ssl.key.password=another",
        server.login(),
        fixture("truststore.jks"),
        fixture("keystore.jks")
    );
    platform.configure("encrypted", &encrypted);
    let retained = platform.read("mqtt", |records| !records.is_empty()).remove(0);
    assert!(headers(&retained).contains("mqtt.retained=true"), "{retained:?}");
    // A paused task keeps its connection.
    platform.worker().send("PUT", "/connectors/encrypted/pause", None);
    platform.worker().wait_for_states("encrypted", "PAUSED,PAUSED");
    let ping = "Received PINGREQ from secure";
    server.wait_for_log(ping, server.0.log().matches(ping).count() + 1);
}

#[test]
fn lasting_sessions_lose_nothing_when_node_worker_and_server_are_killed() {
    let Some(mut server) = Mosquitto::start(SAVING) else { return };
    let mut platform = Platform::start(&["qos1", "qos2"]);
    let source = |qos: u8, filter: &str, login: &str| {
        // QoS 1 and a persistent session are the defaults.
        let level = if qos == 1 { String::new() } else { format!("mqtt.qos={qos}") };
        format!(
            "{SOURCE}\n{login}\nmqtt.topics={filter}\nkafka.topic=qos{qos}\n{level}
            records.buffer.queue.size=10\nerrors.tolerance=all
            value.converter=org.apache.kafka.connect.converters.ByteArrayConverter"
        )
    };
    let arrive = |platform: &Platform, count: u32| {
        for topic in ["qos1", "qos2"] {
            platform.read(topic, |records| {
                let values: BTreeSet<_> =
                    records.iter().filter_map(ConsumerRecord::value_str).collect();
                texts(0..count).all(|text| values.contains(text.as_str()))
            });
        }
    };
    for qos in [1, 2] {
        platform.configure(&format!("qos{qos}"), &source(qos, "a/#", &server.login()));
    }
    server.wait_for_log("Sending SUBACK", 2);
    server.publish("a/b", 0..30);
    arrive(&platform, 30);
    // The server allows only twenty unacknowledged messages.
    server.wait_for_log("Received PUBACK from ottla-qos1", 30);
    server.wait_for_log("Received PUBCOMP from ottla-qos2", 30);

    // The worker receives messages while no broker is available.
    platform.node.stop();
    server.publish("a/b", 30..45);
    server.wait_for_log("Sending PUBLISH to ottla-qos", 2 * 45);
    platform.kill_worker();
    server.publish("a/c", 45..60);
    // Mosquitto persists a message after it responds to the publisher, but before it responds to
    // another client.
    server.publish("other", 0..1);
    server.0.kill();
    platform.node.restart();
    platform.start_worker();
    let status = || platform.worker().send("GET", "/connectors/qos1/status", None).1;
    until(status, |status| status.contains("no connection to the MQTT server"));
    server.0.restart();
    arrive(&platform, 60);
    server.wait_for_log("Sending SUBACK", 4);

    // A message that is too large for the topic is skipped, and does not hold up the others.
    server.0.restart();
    server.wait_for_log("Sending SUBACK", 6);
    let large = server.0.directory().join("large");
    std::fs::write(&large, vec![b'x'; 2_000_000]).expect("the write succeeds");
    server.run("mosquitto_pub", &format!("-q 1 -t a/b -f {}", large.display()));
    server.publish("a/b", 60..90);
    arrive(&platform, 90);
    until(status, |status| status.contains("cannot be written") && !status.contains("retrying"));

    platform.configure("qos1", &source(1, "b", &server.login()));
    server.wait_for_log("Received UNSUBSCRIBE from ottla-qos1", 1);
}

#[test]
fn sinks_publish_all_but_bad_records_when_worker_and_server_are_killed() {
    let Some(mut server) = Mosquitto::start(&format!("{SAVING}\nmax_packet_size 1000")) else {
        return;
    };
    let mut platform = Platform::start(&["t", "dead"]);
    let records = |numbers| texts(numbers).map(|text| (String::new(), format!("\"{text}\"")));
    let reader = "-c -i reader -q 1 -t t";
    server.run("mosquitto_sub", &format!("{reader} -E"));
    platform.write("t", records(0..15));
    platform.write("t", [("", format!("\"{}\"", "x".repeat(2000)).as_str()), ("", r#"{"new":1}"#)]);
    platform.write("t", records(15..30));
    let sink = format!(
        "{SINK}\n{}\ntopics=t\nmqtt.qos=2\nmqtt.retained.enabled=false\n{STRING_CONVERTERS}\n{DEAD_LETTERS}
        value.converter=org.apache.kafka.connect.json.JsonConverter\nvalue.converter.schemas.enable=false",
        server.login()
    );
    platform.configure("t", &sink);
    let dead = platform.read("dead", |records| records.len() >= 2);
    assert!(headers(&dead[0]).contains("may be too large"), "{dead:?}");
    assert!(headers(&dead[1]).contains("a string or bytes"), "{dead:?}");
    // The subscriber exits only once it has every message. With its own timeout, it would
    // acknowledge messages without printing them.
    let arrive = |server: &Mosquitto, count: u32| {
        let path = server.0.directory().join("heard");
        let file = File::options().create(true).append(true).open(&path).expect("opened");
        let client =
            ChildProcess::spawn_unlogged(server.client("mosquitto_sub", reader).stdout(file));
        let _client = client.expect("mosquitto_sub runs");
        let events = || std::fs::read_to_string(&path).expect("the read succeeds");
        until(events, |events| texts(0..count).all(|text| events.lines().any(|line| line == text)));
    };
    arrive(&server, 30);

    server.0.restart();
    platform.write("t", records(30..45));
    arrive(&server, 45);
    server.0.kill();
    platform.write("t", records(45..60));
    platform.kill_worker();
    platform.start_worker();
    server.0.restart();
    arrive(&server, 60);
    platform.worker().wait_for_states("t", "RUNNING,RUNNING");
}
