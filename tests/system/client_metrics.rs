//! Metrics pushed by `ottla-client` appear on the node's metrics page and at an OTLP collector.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::time::Duration;

use ottla_client::{Consumer, ConsumerConfig, ErrorKind, Producer, ProducerConfig, ProducerRecord};
use ottla_wire::messages::GetTelemetrySubscriptionsRequest;
use tokio::runtime::Runtime;

use crate::harness::client::Client;
use crate::harness::node::{Node, Setup};
use crate::harness::tools::Tools;
use crate::harness::wait::{WAIT_TIMEOUT, until, until_true};

const ENDPOINT: &str = "ottla.client.metrics.otlp.endpoint";

/// Starts a node with a topic and a subscription to all metrics.
fn start(setup: &Setup) -> Node {
    let node = setup.start();
    Client::connect(node.address).create_topic("measured", 1, &[]);
    let arguments = ["--alter", "--name", "all", "--metrics", "*", "--interval", "100"];
    Tools::at(setup, 9092, "").run("client-metrics", &arguments).expect("a subscription");
    node
}

fn producer(runtime: &Runtime, node: &Node) -> Producer {
    let _inside = runtime.enter();
    let mut config = ProducerConfig::new(&node.address.to_string());
    config.client.client_id = "writer".to_owned();
    Producer::new(config).expect("the config is valid")
}

fn produce(runtime: &Runtime, producer: &Producer, count: usize) {
    runtime.block_on(async {
        for _ in 0..count {
            let delivery = producer.send(ProducerRecord::new("measured", "x")).await;
            delivery.expect("the write is accepted").await.expect("the write succeeds");
        }
    });
}

fn page(address: SocketAddr) -> String {
    let mut stream = TcpStream::connect(address).expect("the server is listening");
    stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").expect("the send succeeds");
    std::io::read_to_string(stream).expect("a page")
}

#[test]
fn clients_are_on_the_page_until_they_close_and_again_after_a_crash() {
    let setup = Setup::new();
    let address = SocketAddr::new((*setup.address().ip()).into(), 9464);
    let setup = setup.set("ottla.http.listener", address);
    let node = start(&setup);
    let runtime = Runtime::new().expect("the runtime starts");
    let shows = |line: String| until_true(&line, || page(address).contains(&line));
    let producer = producer(&runtime, &node);
    let id = runtime.block_on(producer.client_instance_id(WAIT_TIMEOUT)).expect("an id");
    let writer = format!("client_id=\"writer\",client_instance_id=\"{id}\"");
    for total in [3, 6] {
        produce(&runtime, &producer, 3);
        shows(format!("kafka_client_producer_record_send_total{{{writer}}} {total}\n"));
    }
    shows(format!("ottla_client_info{{{writer},client_software_name=\"ottla\""));

    let (consumer, id) = runtime.block_on(async {
        let config = ConsumerConfig::from_pairs([
            ("bootstrap.servers", &*node.address.to_string()),
            ("client.id", "reader"),
            ("auto.offset.reset", "earliest"),
            ("fetch.max.wait.ms", "50"),
        ]);
        let mut consumer =
            Consumer::new(config.expect("the config is valid")).expect("the input is valid");
        let partitions = consumer.partitions_of("measured").await.expect("a topic");
        consumer.assign(&partitions).await.expect("the consumer has no subscription");
        for _ in 0..6 {
            consumer.recv().await.expect("a record");
        }
        consumer.poll(Duration::ZERO).await.expect("the poll succeeds");
        let id = consumer.client_instance_id(WAIT_TIMEOUT).await.expect("an id");
        (consumer, id)
    });
    let reader = format!("client_id=\"reader\",client_instance_id=\"{id}\"");
    shows(format!("kafka_client_consumer_fetch_manager_records_consumed_total{{{reader}}} 6\n"));
    shows(format!("kafka_client_consumer_coordinator_assigned_partitions{{{reader}}} 1\n"));
    shows(format!("kafka_client_consumer_node_request_latency_avg{{{reader},node_id=\"node-"));
    runtime.block_on(consumer.close(WAIT_TIMEOUT)).expect("close succeeds");
    until_true("the consumer is gone", || !page(address).contains(&reader));

    node.kill();
    let node = setup.start();
    shows(format!("kafka_client_producer_record_send_total{{{writer}}} 0\n"));
    drop(producer);
    shows("kafka_server_client_metrics_instance_count 0\n".to_owned());
    assert!(!page(address).contains("kafka_client_"));
    node.stop();
}

/// Reads an HTTP request, and returns its lowercased head and its body.
fn request(stream: &TcpStream) -> (String, Vec<u8>) {
    stream.set_nonblocking(false).expect("a socket");
    stream.set_read_timeout(Some(WAIT_TIMEOUT)).expect("a socket");
    let mut reader = BufReader::new(stream);
    let lines = reader.by_ref().lines().map(|line| line.expect("a line").to_lowercase());
    let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
    let length = head.iter().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    let mut body = vec![0; length.expect("a length")];
    reader.read_exact(&mut body).expect("a body");
    (head.join("\n"), body)
}

#[test]
fn collector_gets_the_pushes_from_before_it_was_there_and_holds_up_no_client() {
    let setup = Setup::new();
    let address = SocketAddr::new((*setup.address().ip()).into(), 4318);
    let setup = setup.set(ENDPOINT, format!("http://{address}"));
    let node = start(&setup);
    let runtime = Runtime::new().expect("the runtime starts");
    let producer = producer(&runtime, &node);
    let id = runtime.block_on(producer.client_instance_id(WAIT_TIMEOUT)).expect("an id");
    node.wait_for_output("is not accepting client metrics");
    produce(&runtime, &producer, 1);
    runtime.block_on(producer.close(WAIT_TIMEOUT)).expect("close succeeds");

    let collector = TcpListener::bind(address).expect("the test's address should be free");
    collector.set_nonblocking(true).expect("a socket");
    let (mut stream, _) = until("the node connects", || collector.accept().ok());
    let (head, body) = request(&stream);
    assert!(head.starts_with("post /v1/metrics ") && head.contains("application/x-protobuf"));
    let body = String::from_utf8_lossy(&body);
    let name = "org.apache.kafka.producer.connection.creation.total";
    for part in [name, "writer", &id.to_string(), "ottla", "User:ANONYMOUS"] {
        assert!(body.contains(part), "{part} is not in {body:?}");
    }
    // The collector has not responded yet.
    produce(&runtime, &self::producer(&runtime, &node), 1);
    stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n").expect("the send succeeds");
    node.wait_for_output("is accepting client metrics again");
    node.stop();
}

#[test]
fn node_without_an_exporter_does_not_serve_the_apis_and_an_invalid_one_is_rejected() {
    let setup = Setup::new();
    let node = start(&setup);
    let runtime = Runtime::new().expect("the runtime starts");
    let error = runtime.block_on(producer(&runtime, &node).client_instance_id(WAIT_TIMEOUT));
    assert_eq!(error.expect_err("the API should not be advertised").kind(), ErrorKind::Unsupported);
    let request = GetTelemetrySubscriptionsRequest::default();
    assert!(Client::connect(node.address).call(&request, 0).is_err());
    node.stop();
    let output = setup.set(ENDPOINT, "127.0.0.1:4318").fail().output;
    assert!(output.contains(&format!("invalid configuration {ENDPOINT}")), "{output}");
}
