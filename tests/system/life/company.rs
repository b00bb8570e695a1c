//! The company's nodes, servers, programs and clients, and the verification of their results.

use std::collections::BTreeMap;
use std::net::SocketAddrV4;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use history::{check_distinct, check_exactly_once};
use tempfile::TempDir;
use tokio::runtime::Runtime;

use crate::harness::cluster::{Cluster, Voters};
use crate::harness::disk::PrivateDisk;
use crate::harness::node::{Setup, unique_host};
use crate::harness::private_network::PrivateNetwork;
use crate::harness::process::Process;
use crate::harness::service::Service;
use crate::life::application;
use crate::life::expected::{self, Expected};
use crate::life::logins::{self, Login};
use crate::life::readers::Reader;
use crate::life::results::{Results, difference};
use crate::life::writer::{Writer, WriterTask};

/// Timeout for results to be correct after an event. Group sessions have to expire first, and then
/// transactions have to complete.
const WAIT_TIMEOUT: Duration = Duration::from_secs(90);

/// The node that has a small dedicated disk, and the size of that disk.
pub const DISK_NODE: i32 = 3;
const DISK_MEGABYTES: usize = 768;

/// Group IDs that identify each service's packets to the firewall. They follow the nodes' group
/// IDs.
pub const STREAMS: i32 = 11;
pub const SQL: i32 = 12;
pub const CONNECT: i32 = 13;
pub const REGISTRY: i32 = 14;

/// The topics and their partition counts, except for topics that the services create themselves.
const TOPICS: [(&str, i32); 8] = [
    ("customers", 3),
    ("orders", 3),
    ("visits-0", 3),
    ("clicks", 2),
    ("lines", 1),
    ("named", 3),
    ("closed", 3),
    ("visited", 3),
];

const STATEMENTS: &str = "\
    CREATE STREAM orders (customer STRING KEY) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='AVRO');
    CREATE TABLE sums WITH (KAFKA_TOPIC='sums', VALUE_FORMAT='JSON') AS
      SELECT customer, COUNT(*) AS n, SUM(amount) AS total FROM orders GROUP BY customer;";

/// The cluster's users.
pub struct Users {
    pub clients: Login,
    pub registry: Login,
    pub sql: Login,
    pub connect: Login,
    pub streams: Login,
}

pub struct Company {
    writing: Option<WriterTask>,
    readers: Vec<Reader>,
    results: [Results; 5],
    pub streams: Process,
    pub sql: Service,
    pub connect: Service,
    pub registry: Service,
    pub users: Users,
    pub cluster: Cluster,
    /// The third node's disk, if this system allows mounting it.
    pub disk: Option<PrivateDisk>,
    /// The private network, if this system supports it.
    pub network: Option<PrivateNetwork>,
    /// The two addresses that the registry alternates between.
    pub registry_addresses: [SocketAddrV4; 2],
    /// File name of the nodes' current certificate.
    pub certificate: &'static str,
    names: usize,
    directory: TempDir,
    runtime: Runtime,
}

impl Company {
    /// Starts all components and the flow of orders. The nodes and servers run `program`.
    pub fn start(network: Option<PrivateNetwork>, program: &Path) -> Company {
        let setups = [(); 3].map(|()| {
            let mut setup = logins::listen(Setup::new());
            program.clone_into(&mut setup.program);
            setup
        });
        let disk = PrivateDisk::small(&setups[2].data, DISK_MEGABYTES);
        let disks = [None, None, disk.as_ref()];
        let placed = (1..).zip(setups).zip(disks).map(|((id, setup), disk)| {
            let group = network.as_ref().map(|_| PrivateNetwork::prefix(id));
            let prefixes = [group, disk.map(PrivateDisk::prefix)];
            let prefix: Vec<String> = prefixes.into_iter().flatten().collect();
            if prefix.is_empty() { setup } else { setup.within(&prefix.join(" ")) }
        });
        let settings = format!(
            "default.replication.factor=3\nmin.insync.replicas=2\ngroup.min.session.timeout.ms=1000\n\
             group.initial.rebalance.delay.ms=500\ngroup.consumer.min.session.timeout.ms=1000\n\
             group.consumer.session.timeout.ms=3000\ngroup.consumer.min.heartbeat.interval.ms=100\n\
             group.consumer.heartbeat.interval.ms=500\n{}",
            logins::node_settings()
        );
        let cluster = Cluster::start_on(placed.collect(), Voters::InLog, &settings);
        for (topic, partitions) in TOPICS {
            cluster.client(1).create_replicated(topic, partitions, 3, &[]);
        }
        let user = |name| Login::new(&cluster, name);
        let users = Users {
            clients: user("clients"),
            registry: user("registry"),
            sql: user("sql"),
            connect: user("connect"),
            streams: user("streams"),
        };
        let directory = TempDir::new().expect("temp dir is created");
        let location = |name: &str, port| {
            (directory.path().join(name), SocketAddrV4::new(unique_host(), port))
        };
        let (registry_dir, address) = location("registry", 8081);
        let mut registry = Service::registry(&registry_dir, address, "");
        let registry_addresses = [address, SocketAddrV4::new(unique_host(), address.port())];
        let (sql_dir, address) = location("sql", 8088);
        let mut sql = Service::sql(&sql_dir, address, "");
        let (connect_dir, address) = location("connect", 8083);
        let mut connect = Service::connect(&connect_dir, address, "");
        for part in [&mut registry, &mut sql, &mut connect] {
            program.clone_into(&mut part.process.program);
        }
        let mut streams = application::process(&directory.path().join("streams"));
        if network.is_some() {
            for (process, group) in [
                (&mut streams, STREAMS),
                (&mut sql.process, SQL),
                (&mut connect.process, CONNECT),
                (&mut registry.process, REGISTRY),
            ] {
                process.prefix = PrivateNetwork::prefix(group);
            }
        }
        let runtime = Runtime::new().expect("the runtime starts");
        let settings = users.clients.settings(&cluster);
        registry.settings = users.registry.lines(&cluster, "kafkastore.");
        registry.start();
        let urls = urls(&registry_addresses);
        let lines = directory.path().join("lines.txt");
        let writer = runtime.block_on(Writer::new(&settings, &urls, &lines));
        let readers = ["classic", "consumer"];
        let readers = readers.map(|protocol| Reader::start(&runtime, protocol, &settings)).into();
        let results = ["named", "closed", "visited", "sums", "lines"];
        let results = results.map(|topic| Results::new(topic, &settings));
        let writing = Some(WriterTask::start(&runtime, writer));
        let mut company = Company {
            writing,
            readers,
            results,
            streams,
            sql,
            connect,
            registry,
            users,
            cluster,
            disk,
            network,
            registry_addresses,
            certificate: logins::FIRST_CERTIFICATE,
            names: 0,
            directory,
            runtime,
        };
        company.start_streams();
        company.start_sql();
        // The orders' schema is registered with the first order.
        crate::harness::wait::until("the statements run", || company.sql.run(STATEMENTS).ok());
        company.start_connect();
        let config = format!(
            r#"{{"connector.class":"FileStreamSource","file":"{}","topic":"lines"}}"#,
            lines.display()
        );
        company.connect.request_ok("PUT", "/connectors/lines/config", &config);
        company
    }

    /// Starts the application with the current settings.
    #[track_caller]
    pub fn start_streams(&mut self) {
        let settings = self.users.streams.settings(&self.cluster);
        let registry = urls(&self.registry_addresses);
        application::configure(&mut self.streams, &settings, &registry);
        self.streams.start(application::is_in_running_state);
    }

    #[track_caller]
    pub fn start_sql(&mut self) {
        self.sql.settings = format!(
            "{}ksql.schema.registry.url={}\nksql.streams.state.dir=state\n\
             ksql.streams.auto.offset.reset=earliest\nksql.streams.processing.guarantee=exactly_once_v2\n\
             ksql.streams.session.timeout.ms=3000\nksql.streams.heartbeat.interval.ms=500\n\
             ksql.streams.producer.delivery.timeout.ms=6000\nksql.streams.producer.request.timeout.ms=3000\n\
             ksql.streams.request.timeout.ms=3000\nksql.streams.commit.interval.ms=200\n",
            self.users.sql.lines(&self.cluster, ""),
            urls(&self.registry_addresses)
        );
        self.sql.start();
    }

    #[track_caller]
    pub fn start_connect(&mut self) {
        self.connect.settings = format!(
            "{}group.id=workers\nconfig.storage.topic=connect-configs\n\
             offset.storage.topic=connect-offsets\nstatus.storage.topic=connect-status\n\
             exactly.once.source.support=enabled\nscheduled.rebalance.max.delay.ms=0\n\
             session.timeout.ms=3000\nheartbeat.interval.ms=500\noffset.flush.interval.ms=200\n\
             key.converter=org.apache.kafka.connect.storage.StringConverter\n\
             value.converter=org.apache.kafka.connect.storage.StringConverter\n",
            self.users.connect.lines(&self.cluster, "")
        );
        self.connect.start();
    }

    #[track_caller]
    pub fn start_registry(&mut self) {
        self.registry.settings = self.users.registry.lines(&self.cluster, "kafkastore.");
        self.registry.start();
    }

    /// Creates an empty directory, which simulates a new machine.
    pub fn new_directory(&mut self) -> PathBuf {
        let name = self.new_name("machine");
        let directory = self.directory.path().join(name);
        std::fs::create_dir(&directory).expect("the directory is writable");
        directory
    }

    /// Returns a unique name.
    pub fn new_name(&mut self, kind: &str) -> String {
        self.names += 1;
        format!("{kind}-{}", self.names)
    }

    /// Pauses the input, changes it, and resumes it.
    #[track_caller]
    pub fn change_input(&mut self, change: impl FnOnce(&mut Writer)) {
        let mut writer = self.writing.take().expect("the writer is running").pause(&self.runtime);
        change(&mut writer);
        self.writing = Some(WriterTask::start(&self.runtime, writer));
    }

    /// Replaces the member of each consumer group.
    pub fn replace_readers(&mut self, replace: impl Fn(&mut Reader, &Runtime)) {
        self.readers.iter_mut().for_each(|reader| replace(reader, &self.runtime));
    }

    /// Pauses the input, and compares all results with the expected results.
    #[track_caller]
    pub fn verify(&mut self, event: &str) {
        let writer = self.writing.take().expect("the writer is running").pause(&self.runtime);
        let expected = Expected::from_writer(&writer);
        let started_at = Instant::now();
        loop {
            let differences = self.differences(&writer, &expected);
            if differences.is_empty() {
                break;
            }
            for process in [&mut self.streams, &mut self.sql.process, &mut self.connect.process] {
                process.assert_running();
            }
            if started_at.elapsed() >= WAIT_TIMEOUT {
                self.describe();
                let differences = differences.join("\n");
                panic!("results are still wrong {WAIT_TIMEOUT:?} after {event}:\n{differences}");
            }
            std::thread::sleep(Duration::from_millis(100));
        }
        self.writing = Some(WriterTask::start(&self.runtime, writer));
    }

    /// Prints diagnostics for a failure.
    fn describe(&self) {
        for (subcommand, arguments) in [
            ("transactions", &["list"][..]),
            (
                "transactions",
                &["find-hanging", "--broker-id", "1", "--max-transaction-timeout", "0"],
            ),
            ("topics", &["--describe", "--unavailable-partitions"]),
            ("consumer-groups", &["--describe", "--all-groups"]),
            ("get-offsets", &[]),
        ] {
            let output = self.cluster.try_tool(subcommand, arguments);
            println!(
                "{subcommand} {}:\n{}",
                arguments.join(" "),
                output.unwrap_or_else(|error| error)
            );
        }
    }

    fn differences(&mut self, writer: &Writer, expected: &Expected) -> Vec<String> {
        self.results.iter_mut().for_each(|results| results.read_more(&self.runtime));
        let [named, closed, visited, sums, lines] = &self.results;
        let checks = [
            check_exactly_once(named.topic, &expected.named, &named.records),
            check_exactly_once(closed.topic, &expected.closed, &closed.records),
            check_exactly_once(lines.topic, &expected.lines, &lines.records),
            // Every count update is a distinct record, so none may repeat.
            check_distinct(visited.topic, &visited.records),
            check_distinct(sums.topic, &sums.records),
        ];
        let groups = self.readers.iter().map(|reader| reader.check(writer.clicks));
        let violations = checks.into_iter().chain(groups).filter_map(Result::err);
        let mut all: Vec<String> = violations.map(|violation| violation.to_string()).collect();
        all.extend(difference("visits", &visited.latest, &expected.visited));
        all.extend(difference("sums in SQL", &sums.latest, &expected.sums));
        if all.is_empty() {
            all.extend(self.difference_of_table(&expected.sums));
        }
        all
    }

    /// Queries the SQL table, which is served from state stores, and compares it with `expected`.
    fn difference_of_table(&self, expected: &BTreeMap<String, String>) -> Option<String> {
        let rows = match self.sql.run("SELECT * FROM sums;") {
            Ok(rows) => rows,
            Err(error) => return Some(format!("SQL gives no rows: {error}")),
        };
        let row = |row: &str| match row.split(',').collect::<Vec<_>>()[..] {
            [customer, count, sum] => (customer.to_owned(), expected::sum(count, sum)),
            _ => (row.to_owned(), String::new()),
        };
        difference("rows in SQL", &rows.lines().skip(1).map(row).collect(), expected)
    }

    /// Shuts everything down cleanly.
    pub fn close(mut self) {
        let writer = self.writing.take().expect("the writer is running").pause(&self.runtime);
        println!("{} orders in all", writer.orders.len());
        self.runtime.block_on(writer.close());
        self.readers.drain(..).for_each(|reader| reader.close(&self.runtime));
        for process in [
            &mut self.streams,
            &mut self.sql.process,
            &mut self.connect.process,
            &mut self.registry.process,
        ] {
            process.stop();
        }
        (1..=3).for_each(|id| self.cluster.stop(id));
    }
}

fn urls(addresses: &[SocketAddrV4]) -> String {
    addresses.iter().map(|address| format!("http://{address}")).collect::<Vec<_>>().join(",")
}
