//! A broker with logins and ACLs, a SQL server with the same users, and a console.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::fs;
use std::net::{SocketAddr, SocketAddrV4, TcpListener, TcpStream};
use std::path::Path;

use ottla_client::admin::{
    Acl, AclFilter, AclOperation, AclPermission, CreateTopicsOptions, NewTopic, PatternType,
    ResourceType,
};
use ottla_client::{Admin, ClientConfig, Cluster, Producer, ProducerConfig, ProducerRecord};
use tokio::runtime::Runtime;

use super::interfaces::{Endpoints, Interface, Response};
use crate::console::browser::PASSWORD;
use crate::harness::apache_kafka;
use crate::harness::child::ChildProcess;
use crate::harness::node::{Node, Setup, program};
use crate::harness::process::Process;
use crate::harness::service::Service;
use crate::harness::wait::until_true;

const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";
/// `carol` only shows when the SQL server has learned of new ACLs.
const USERS: [&str; 4] = ["admin", "alice", "bob", "carol"];

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Kind {
    /// SQL and the console in an Ottla node.
    Embedded,
    /// A SQL server beside an Ottla node.
    Standalone,
    /// A SQL server and a console beside Apache Kafka.
    ApacheKafka,
}

/// The fields are dropped in order, so the processes end before their directory is deleted.
pub struct Deployment {
    pub endpoints: Endpoints,
    admin: Admin,
    producer: Producer,
    pub runtime: Runtime,
    bootstrap: String,
    next_number: Cell<u32>,
    _services: Vec<Process>,
    _node: Option<Node>,
    _kafka: Option<ChildProcess>,
    _setup: Setup,
}

/// Returns the Kafka client settings of a user.
pub fn kafka_login(user: &str) -> String {
    format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n\
         sasl.jaas.config={PLAIN} username=\"{user}\" password=\"{PASSWORD}\";\n"
    )
}

pub fn allow(user: &str, operation: AclOperation, resource: ResourceType, name: &str) -> Acl {
    Acl {
        resource,
        name: name.into(),
        pattern: PatternType::Literal,
        principal: format!("User:{user}").into(),
        host: "*".into(),
        operation,
        permission: AclPermission::Allow,
    }
}

fn client_config(bootstrap: &str, user: &str) -> ClientConfig {
    let text = format!("bootstrap.servers={bootstrap}\n{}", kafka_login(user));
    let pairs = text.lines().filter_map(|line| line.split_once('='));
    let values: BTreeMap<_, _> = pairs.map(|(key, value)| (key.into(), value.into())).collect();
    ClientConfig::from_properties(&values).expect("valid settings").config
}

fn broker_settings() -> String {
    let users = USERS.map(|user| format!("user_{user}=\"{PASSWORD}\"")).join(" ");
    format!(
        "sasl.enabled.mechanisms=PLAIN\nsasl.mechanism.inter.broker.protocol=PLAIN\n\
         listener.name.sasl_plaintext.plain.sasl.jaas.config={PLAIN} username=\"admin\" \
         password=\"{PASSWORD}\" {users};\n\
         authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
         super.users=User:admin;User:ANONYMOUS\ngroup.initial.rebalance.delay.ms=0\n\
         auto.create.topics.enable=false\noffsets.topic.num.partitions=1\n\
         transaction.state.log.num.partitions=1\n"
    )
}

/// Writes the SQL server's password file, and returns its settings.
fn sql_settings(directory: &Path, postgres: SocketAddrV4) -> String {
    let users = directory.join("users");
    let logins = directory.join("logins");
    fs::write(&users, USERS.map(|user| format!("{user}={PASSWORD}\n")).concat()).expect("written");
    let module = "org.apache.kafka.connect.rest.basic.auth.extension.PropertyFileLoginModule";
    let context = format!("Users {{ {module} required file=\"{}\"; }};", users.display());
    fs::write(&logins, context).expect("written");
    format!(
        "{}authentication.method=BASIC\nauthentication.realm=Users\nauthentication.roles=**\n\
         authentication.skip.paths=/info\njava.security.auth.login.config={}\n\
         ottla.sql.postgres.listener={postgres}\nksql.connect.url=http://{}\n\
         ksql.streams.auto.offset.reset=earliest\nksql.streams.commit.interval.ms=30\n\
         ksql.streams.poll.ms=30\nksql.server.command.response.timeout.ms=60000\n\
         ksql.logging.processing.topic.auto.create=true\n",
        kafka_login("admin"),
        logins.display(),
        start_closing_worker()
    )
}

/// Starts a stand-in for a Connect worker, which closes every connection.
fn start_closing_worker() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("an address");
    std::thread::spawn(move || listener.incoming().for_each(drop));
    address
}

fn start_kafka(directory: &Path) -> (ChildProcess, String) {
    apache_kafka::start(directory, |settings| {
        let settings = settings
            .replace("PLAINTEXT://", "SASL_PLAINTEXT://")
            .replace("PLAINTEXT:PLAINTEXT", "SASL_PLAINTEXT:SASL_PLAINTEXT");
        format!("{settings}inter.broker.listener.name=SASL_PLAINTEXT\n{}", broker_settings())
    })
}

fn start_console(directory: &Path, bootstrap: &str, endpoints: Endpoints) -> Process {
    let mut console = Process::new("console", directory, program());
    let settings = format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nottla.console.listener={}\n\
         ottla.console.sql.url=http://{}\nottla.console.connect.url=\n",
        endpoints.console, endpoints.http
    );
    fs::write(directory.join("console.properties"), settings).expect("written");
    let arguments =
        format!("console --bootstrap-server {bootstrap} --command-config console.properties");
    console.arguments = arguments.split(' ').map(str::to_owned).collect();
    console.start(|_| TcpStream::connect(endpoints.console).is_ok());
    console
}

impl Deployment {
    pub fn start(kind: Kind) -> Deployment {
        let mut setup = Setup::new();
        let directory = setup.directory().to_owned();
        let host = *setup.address().ip();
        let [http, postgres, console] =
            [8088, 5439, 9021].map(|port| SocketAddrV4::new(host, port));
        let endpoints = Endpoints { http, postgres, console };
        let settings = sql_settings(&directory, postgres);
        let mut services = Vec::new();
        let (node, kafka, bootstrap) = if kind == Kind::ApacheKafka {
            let (kafka, bootstrap) = start_kafka(&directory);
            services.push(start_console(&directory.join("console"), &bootstrap, endpoints));
            (None, Some(kafka), bootstrap)
        } else {
            for (key, value) in broker_settings().lines().filter_map(|line| line.split_once('=')) {
                setup.change(key, value);
            }
            setup.change("listeners", format!("SASL_PLAINTEXT://{}", setup.address()));
            setup.change("ottla.console.listener", console);
            setup.change("ottla.console.connect.url", "");
            if kind == Kind::Embedded {
                let file = directory.join("sql.properties");
                fs::write(&file, &settings).expect("written");
                setup.change("ottla.sql.listener", http);
                setup.change("ottla.sql.config", file.display());
            } else {
                setup.change("ottla.console.sql.url", format!("http://{http}"));
            }
            (Some(setup.start()), None, setup.address().to_string())
        };
        if kind != Kind::Embedded {
            let settings = format!(
                "{settings}bootstrap.servers={bootstrap}\nksql.streams.state.dir=state\n\
                 super.users=User:admin\n"
            );
            let mut server = Service::sql(&directory.join("sql"), http, &settings);
            server.start();
            services.push(server.process);
        }
        let runtime = Runtime::new().expect("the runtime starts");
        let (admin, producer) = runtime.block_on(async {
            let client = client_config(&bootstrap, "admin");
            let admin = Admin::new(Cluster::new(client.clone()).expect("valid settings"));
            let config = ProducerConfig { client, ..ProducerConfig::new("") };
            (admin, Producer::new(config).expect("valid settings"))
        });
        let deployment = Deployment {
            endpoints,
            admin,
            producer,
            runtime,
            bootstrap,
            next_number: Cell::new(0),
            _services: services,
            _node: node,
            _kafka: kafka,
            _setup: setup,
        };
        until_true("SQL answers", || {
            deployment.run(Interface::Http, "admin", "SHOW TOPICS;").is_ok
        });
        deployment
    }

    pub fn client_config(&self, user: &str) -> ClientConfig {
        client_config(&self.bootstrap, user)
    }

    /// Returns a number for a new name.
    pub fn next_number(&self) -> u32 {
        self.next_number.replace(self.next_number.get() + 1)
    }

    pub fn run(&self, interface: Interface, user: &str, statement: &str) -> Response {
        self.endpoints.connect(interface, user).run(statement)
    }

    /// Runs statements that must succeed, and returns the response.
    #[track_caller]
    pub fn as_admin(&self, statements: &str) -> String {
        let response = self.run(Interface::Http, "admin", statements);
        assert!(response.is_ok, "{statements}: {}", response.text);
        response.text
    }

    /// Creates a topic with one record.
    pub fn create_topic(&self, name: &str, value: &str) {
        let topic =
            [NewTopic { name: name.to_owned(), partitions: Some(1), ..NewTopic::default() }];
        let creation = self.admin.create_topics(&topic, CreateTopicsOptions::default());
        for (_, outcome) in self.runtime.block_on(creation).expect("a response") {
            outcome.expect("the topic is created");
        }
        self.produce(name, value);
    }

    pub fn produce(&self, topic: &str, value: &str) {
        let record = ProducerRecord::new(topic.to_owned(), value.to_owned());
        let written = self.runtime.block_on(async { self.producer.send(record).await?.await });
        written.expect("the record is written");
    }

    /// Replaces all ACLs, and waits until the broker and the SQL server apply the new ones.
    pub fn set_acls(&self, acls: Vec<Acl>) {
        let marker = format!("marker_{}", self.next_number());
        let last = allow("carol", AclOperation::Describe, ResourceType::Topic, &marker);
        self.runtime.block_on(async {
            for outcome in self.admin.delete_acls(&[AclFilter::ANY]).await.expect("a response") {
                outcome.expect("the ACLs are deleted");
            }
            for acls in [acls, vec![last]].iter().filter(|acls| !acls.is_empty()) {
                for (_, outcome) in self.admin.create_acls(acls).await.expect("a response") {
                    outcome.expect("the ACL is created");
                }
            }
        });
        let assertion = format!("ASSERT NOT EXISTS TOPIC {marker};");
        until_true("the last ACL applies", || self.run(Interface::Http, "carol", &assertion).is_ok);
    }
}
