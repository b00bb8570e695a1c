//! Random differences between two clusters. If `--verify` names none, an application must notice none.
//! If only the brokers' settings differ, that also holds whenever `--verify` succeeds.
//!
//! `OTTLA_TEST_ROUNDS` sets the number of pairs of clusters. The first pair has no difference.

use std::fs;
use std::net::SocketAddrV4;
use std::time::Duration;

use ottla_client::{Error, Producer, ProducerConfig, ProducerRecord};
use tokio::runtime::Runtime;

use super::fixture::{Pair, Run, start_cluster};
use crate::harness::client::now_ms;
use crate::harness::cluster::Cluster;
use crate::harness::random::Random;
use crate::harness::records::{self, Settings};
use crate::harness::service::request;
use crate::harness::wait::{WAIT_TIMEOUT, retry, until, within};

const LOGIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";
const LOGIN_PORT: u16 = 9094;
const REGISTRY_PORT: u16 = 8081;

const GRANTS: [&str; 3] = ["--topic orders", "--group billing", "--transactional-id checkout"];

#[derive(Clone, Copy, Debug, PartialEq)]
enum Difference {
    /// Lines in a configuration file.
    SourceBroker(&'static str),
    DestinationBroker(&'static str),
    Mirror(&'static str),
    /// A tool's arguments. The destination's tool runs once the topic is mirrored.
    SourceTool(&'static str),
    DestinationTool(&'static str),
    /// The source allows everyone to use resources without ACLs, and lacks one of [`GRANTS`].
    OpenResource(usize),
    /// The destination's registry has given the application's schema ID to another schema.
    ForeignSchema,
}

const DIFFERENCES: [Difference; 32] = {
    use Difference::{
        DestinationBroker, DestinationTool, ForeignSchema, Mirror, OpenResource, SourceBroker,
        SourceTool,
    };
    [
        SourceBroker("log.retention.hours=1000"),
        SourceBroker("compression.type=zstd"),
        SourceBroker("log.message.timestamp.type=LogAppendTime"),
        DestinationBroker("message.max.bytes=10000"),
        DestinationBroker("socket.request.max.bytes=150000"),
        DestinationBroker("log.cleanup.policy=compact"),
        DestinationBroker("log.retention.ms=1"),
        DestinationBroker("min.insync.replicas=2"),
        DestinationBroker("log.message.timestamp.after.max.ms=1000"),
        DestinationBroker("log.message.timestamp.before.max.ms=1000"),
        DestinationBroker("transaction.max.timeout.ms=60000"),
        DestinationBroker("transaction.state.log.replication.factor=3"),
        DestinationBroker("offsets.topic.replication.factor=3"),
        DestinationBroker("group.min.session.timeout.ms=60000"),
        DestinationBroker("group.max.session.timeout.ms=10000"),
        DestinationBroker(
            "plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule \
             required user_other=\"secret\";",
        ),
        Mirror("topics.include=orders"),
        Mirror("groups.exclude=billing"),
        Mirror("acls.exclude=GROUP"),
        Mirror("acls.exclude=TRANSACTIONAL_ID"),
        Mirror("acls.include="),
        Mirror("topic.properties.exclude=.*"),
        SourceTool("topics --alter --topic orders --partitions 3"),
        SourceTool("configs --alter --topic orders --add-config max.message.bytes=2000000"),
        DestinationTool("configs --alter --topic orders --add-config max.message.bytes=10000"),
        DestinationTool("acls --add --deny-principal User:app --operation Read --group billing"),
        DestinationTool("acls --add --deny-principal User:app --operation Write --topic orders"),
        DestinationTool(
            "consumer-groups --group billing --topic orders --reset-offsets --to-earliest --execute",
        ),
        OpenResource(0),
        OpenResource(1),
        OpenResource(2),
        ForeignSchema,
    ]
};

#[test]
fn application_works_on_the_destination_unless_a_difference_is_named() {
    let mut random = Random::new();
    let rounds = std::env::var("OTTLA_TEST_ROUNDS").ok().and_then(|text| text.parse().ok());
    // Every difference occurs alone before they are combined.
    let mut singles = random.shuffled(DIFFERENCES.to_vec());
    let never_checked = check(&[], &[]).expect("equal clusters are safe");
    let mut failures = Vec::new();
    for _ in 1..rounds.unwrap_or(4) {
        let differences = match singles.pop() {
            Some(single) => vec![single],
            None => combination(&mut random),
        };
        failures.extend(check(&differences, &never_checked).err());
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

fn combination(random: &mut Random) -> Vec<Difference> {
    let mut differences = random.shuffled(DIFFERENCES.to_vec());
    differences.truncate(2 + random.below(2));
    // Several of these settings keep the destination's registry from accepting any schema.
    if differences.iter().any(|difference| matches!(difference, Difference::DestinationBroker(_))) {
        differences.retain(|difference| *difference != Difference::ForeignSchema);
    }
    differences
}

/// Returns the findings of `--verify`, apart from those that it prints for equal clusters too.
fn check(differences: &[Difference], never_checked: &[String]) -> Result<Vec<String>, String> {
    println!("{differences:?}");
    let (pair, schema) = migrate(differences);
    // A difference can keep the mirror from ever becoming safe.
    let timeout = if differences.is_empty() { WAIT_TIMEOUT } else { Duration::from_secs(5) };
    let verified = within(timeout, || match pair.run("--verify --mirror m") {
        run if run.code == Some(0) => Ok(run),
        run => Err(run),
    });
    let run = verified.unwrap_or_else(Run::failure);
    let labels = ["UNSAFE", "NOTE", "EXCLUDED", "UNCHECKED"];
    let lines = run.stdout.lines().map(str::to_owned).filter(|line| !never_checked.contains(line));
    let named: Vec<_> =
        lines.filter(|line| labels.iter().any(|label| line.starts_with(label))).collect();
    let is_setting = |difference: &Difference| {
        matches!(difference, Difference::SourceBroker(_) | Difference::DestinationBroker(_))
    };
    if differences.is_empty() {
        let names_none = named.iter().all(|line| line.starts_with("UNCHECKED"));
        assert!(run.code == Some(0) && names_none, "the clusters are equal: {run:?}");
    } else if run.code != Some(0) || !(named.is_empty() || differences.iter().all(is_setting)) {
        println!("  status {:?}: {named:?} {}", run.code, run.stderr.trim());
        return Ok(named);
    }
    pair.run("--promote --mirror m --topics .*").success();
    let application = Application::new(&pair.destination);
    let outcome = application.run("second").and_then(|()| match application.schema() {
        found if found == schema => Ok(()),
        found => Err(format!("the schema is {found}")),
    });
    println!("  safe: {outcome:?}");
    outcome.map(|()| named).map_err(|error| format!("{differences:?} is not named, but {error}"))
}

/// Runs the application on a source, and mirrors it. Returns the application's schema too.
fn migrate(differences: &[Difference]) -> (Pair, String) {
    let mut source = String::new();
    let mut destination = String::new();
    let mut mirror = String::new();
    for difference in differences {
        let (file, line) = match *difference {
            Difference::SourceBroker(line) => (&mut source, line),
            Difference::OpenResource(_) => (&mut source, "allow.everyone.if.no.acl.found=true"),
            Difference::DestinationBroker(line) => (&mut destination, line),
            Difference::Mirror(line) => (&mut mirror, line),
            _ => continue,
        };
        file.extend([line, "\n"]);
    }
    let pair = Pair { source: start(&source), destination: start(&destination) };
    pair.source.client(1).create_topic("orders", 1, &[]);
    for (index, resource) in GRANTS.iter().enumerate() {
        if !differences.contains(&Difference::OpenResource(index)) {
            tool(&pair.source, &format!("acls --add --allow-principal User:app {resource}"));
        }
    }
    let application = Application::new(&pair.source);
    application.register("string");
    for value in ["first", "second"] {
        let framed = [b"\0\0\0\0\x01", value.as_bytes()].concat();
        let written = pair.source.client(1).produce("orders", &[&framed]);
        written.expect("a response").expect("the record is accepted");
    }
    application.run("first").expect("the application works on the source");
    for difference in differences {
        match difference {
            Difference::SourceTool(arguments) => tool(&pair.source, arguments),
            Difference::ForeignSchema => Application::new(&pair.destination).register("long"),
            _ => {}
        }
    }
    pair.create(&mirror);
    pair.wait_until_copied("orders");
    for difference in differences {
        if let Difference::DestinationTool(arguments) = difference {
            tool(&pair.destination, arguments);
        }
    }
    let schema = application.schema();
    (pair, schema)
}

fn start(lines: &str) -> Cluster {
    let settings = format!(
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
         super.users=User:ANONYMOUS\nsasl.enabled.mechanisms=PLAIN\n\
         plain.sasl.jaas.config={LOGIN} user_app=\"secret\";\n\
         offsets.topic.num.partitions=2\ntransaction.state.log.num.partitions=2\n{lines}"
    );
    start_cluster(1, &settings, |setup| {
        let host = *setup.address().ip();
        let protocols = "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,LOGIN:SASL_PLAINTEXT";
        let listeners =
            format!("PLAINTEXT://{host}:9092,CONTROLLER://{host}:9093,LOGIN://{host}:{LOGIN_PORT}");
        setup
            .set("listeners", listeners)
            .set("listener.security.protocol.map", protocols)
            .set("ottla.registry.listener", format!("{host}:{REGISTRY_PORT}"))
    })
}

fn tool(cluster: &Cluster, arguments: &str) {
    let words: Vec<_> = arguments.split(' ').collect();
    // The tool cannot work if another difference has left the cluster without a coordinator.
    if let Err(output) = cluster.try_tool(words[0], &words[1..]) {
        assert_eq!(words[0], "consumer-groups", "{output}");
    }
}

/// The clients of an ordinary user.
struct Application<'a> {
    cluster: &'a Cluster,
    servers: String,
    settings: Settings,
    registry: SocketAddrV4,
}

impl<'a> Application<'a> {
    fn new(cluster: &'a Cluster) -> Self {
        let host = *cluster.setup(1).address().ip();
        let servers = format!("{host}:{LOGIN_PORT}");
        let login = [
            ("security.protocol", "SASL_PLAINTEXT".to_owned()),
            ("sasl.mechanism", "PLAIN".to_owned()),
            ("sasl.jaas.config", format!("{LOGIN} username=\"app\" password=\"secret\";")),
        ];
        let mut settings = records::at(&servers);
        settings.extend(login.map(|(name, value)| (name.to_owned(), value)));
        Self { cluster, servers, settings, registry: SocketAddrV4::new(host, REGISTRY_PORT) }
    }

    fn register(&self, schema_type: &str) {
        let body = format!(r#"{{"schema":"\"{schema_type}\""}}"#);
        retry(WAIT_TIMEOUT, || {
            match request(self.registry, "POST", "/subjects/orders-value/versions", &body) {
                Some((200, _)) => Ok(()),
                other => Err(format!("{other:?}")),
            }
        });
    }

    fn schema(&self) -> String {
        until("a response", || request(self.registry, "GET", "/schemas/ids/1/schema", "")).1
    }

    /// Consumes the group's next record, which must end with `expected`, and then produces.
    fn run(&self, expected: &str) -> Result<(), String> {
        let consumed = self.consume()?;
        if !consumed.trim_end().ends_with(expected) {
            return Err(format!("the group continues with {consumed:?}"));
        }
        let runtime = Runtime::new().expect("the runtime starts");
        runtime.block_on(self.produce()).map_err(|error| format!("the producer fails: {error}"))
    }

    fn consume(&self) -> Result<String, String> {
        let mut command = self.cluster.setup(1).command();
        let path = self.cluster.setup(1).directory().join("client.properties");
        let lines = self.settings.iter().map(|(name, value)| [name, "=", value, "\n"].concat());
        fs::write(&path, lines.collect::<String>()).expect("the directory is writable");
        command.args(["console-consumer", "--bootstrap-server", &self.servers, "--command-config"]);
        let arguments =
            "--topic orders --group billing --from-beginning --max-messages 1 --timeout-ms 30000";
        let output = command.arg(path).args(arguments.split(' ')).output();
        let output = output.expect("the tool starts");
        if output.stdout.is_empty() {
            return Err(format!("the group fails: {}", String::from_utf8_lossy(&output.stderr)));
        }
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// Writes a large, an early and a late record without keys in a long transaction.
    async fn produce(&self) -> Result<(), Error> {
        let own = [
            ("transactional.id", "checkout"),
            ("transaction.timeout.ms", "600000"),
            ("max.block.ms", "30000"),
            ("delivery.timeout.ms", "35000"),
        ];
        let own = own.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let config = ProducerConfig::from_pairs(self.settings.iter().cloned().chain(own))?;
        let producer = Producer::new(config)?;
        producer.init_transactions().await?;
        producer.begin_transaction()?;
        for (size, skew_ms) in [(200_000, 0), (1, 600_000), (1, -600_000)] {
            let record = ProducerRecord::new("orders", vec![b'x'; size]).with_partition(0);
            producer.send(record.with_timestamp(now_ms() + skew_ms)).await?.await?;
        }
        producer.commit_transaction().await
    }
}
