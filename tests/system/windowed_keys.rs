//! The console consumer prints a Streams application's windowed counts.

use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::{SystemTime, UNIX_EPOCH};

use ottla_client::{Producer, ProducerConfig, ProducerRecord};
use ottla_streams::{KStream, KafkaStreams, StreamsBuilder, StreamsConfig, TimeWindows};

use crate::harness::child::ChildProcess;
use crate::harness::node::Setup;
use crate::harness::wait::WAIT_TIMEOUT;

const OTTLA: &str = env!("CARGO_BIN_EXE_ottla");
/// The command as it appears in tutorials.
const COMMAND: &str = r"bin/kafka-console-consumer.sh --bootstrap-server localhost:9092 --topic os-check --from-beginning --property value.deserializer=org.apache.kafka.common.serialization.LongDeserializer --property print.key=true --property key.deserializer=org.apache.kafka.streams.kstream.TimeWindowedDeserializer --property key.deserializer.default.windowed.key.serde.inner=org.apache.kafka.common.serialization.Serdes\$StringSerde";
const WINDOW_MS: i64 = 2_000;

#[test]
fn console_consumer_prints_windowed_counts() {
    let setup = Setup::new().set("group.initial.rebalance.delay.ms", 0);
    let node = setup.start();
    let address = node.address.to_string();
    for topic in ["access_log", "os-check"] {
        let create = ["topics", "--create", "--topic", topic, "--bootstrap-server", &address];
        let created = Command::new(OTTLA).args(create).output().expect("ottla can be started");
        assert!(created.status.success(), "{created:?}");
    }
    let now = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .expect("the clock is past the Unix epoch")
        .as_millis();
    let start = i64::try_from(now).expect("a time") / WINDOW_MS * WINDOW_MS;
    let runtime = tokio::runtime::Runtime::new().expect("the runtime starts");
    let counting = runtime.block_on(async {
        write(&address, &[("linux", start), ("linux", start + 1_500), ("android", start + 1_999)])
            .await;
        write(&address, &[("linux", start + WINDOW_MS)]).await;
        count(&address, setup.directory())
    });

    let command = COMMAND.replace("localhost:9092", &address);
    assert_ne!(command, COMMAND);
    let mut consumer = ChildProcess::spawn_unlogged(
        Command::new("sh")
            .args(["-c", &format!("exec {command}")])
            .current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("../.."))
            .env("OTTLA_BINARY", OTTLA)
            .env_remove("OTTLA_TOOLS")
            .stdin(Stdio::null())
            .stdout(Stdio::piped()),
    )
    .expect("sh can be started");
    let output = BufReader::new(consumer.take_stdout());
    let (printed, lines) = mpsc::channel();
    // The receiver is gone once the test has seen enough.
    thread::spawn(move || {
        output.lines().map_while(Result::ok).try_for_each(|line| printed.send(line))
    });
    // The script prints the deprecation warning to standard output, as Kafka's does.
    let deprecated = lines.recv_timeout(WAIT_TIMEOUT).expect("a line");
    assert!(deprecated.starts_with("Option --property is deprecated"), "{deprecated}");
    for (system, start, count) in [
        ("linux", start, 1),
        ("linux", start, 2),
        ("android", start, 1),
        ("linux", start + WINDOW_MS, 1),
    ] {
        // The serialized key has no window end, and the command sets no window size.
        let expected = format!("[{system}@{start}/{}]\t{count}", i64::MAX);
        assert_eq!(lines.recv_timeout(WAIT_TIMEOUT).as_ref(), Ok(&expected));
    }
    runtime.block_on(counting.close(WAIT_TIMEOUT));
}

async fn write(address: &str, records: &[(&str, i64)]) {
    let producer = Producer::new(ProducerConfig::new(address)).expect("the config is valid");
    for (system, time) in records {
        let record = ProducerRecord::new("access_log", (*system).to_owned()).with_timestamp(*time);
        producer
            .send(record)
            .await
            .expect("the record is queued")
            .await
            .expect("the write succeeds");
    }
}

/// Starts an application that counts operating systems per window and emits every update.
fn count(address: &str, directory: &Path) -> KafkaStreams {
    let state = directory.join("state").display().to_string();
    let config = StreamsConfig::new([
        ("application.id", "os-check"),
        ("bootstrap.servers", address),
        ("state.dir", &state),
        ("statestore.cache.max.bytes", "0"),
    ]);
    let builder = StreamsBuilder::new(&config);
    let log: KStream<Option<String>, String> = builder.stream("access_log");
    log.group_by(|_, system| system.to_owned())
        .windowed_by(TimeWindows::of_size_with_no_grace(WINDOW_MS).expect("the input is valid"))
        .count()
        .to_stream()
        .to("os-check");
    let streams = KafkaStreams::new(&builder.build().expect("the config is valid"), config)
        .expect("the config is valid");
    streams.start().expect("startup succeeds");
    streams
}
