//! A test node with a temporary data directory, and the servers that connect to it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hyper::header::{ACCEPT, CONTENT_TYPE};
use hyper::{Method, Request};
use ottla_client::{Admin, ClientConfig, Cluster as Client, Producer, ProducerConfig};
use ottla_metadata::config::ServerConfig;
use ottla_metadata::config::properties::Property;
use ottla_node::{Environment, LogLevels, Node};
use ottla_registry_client::http::exchange;
use ottla_registry_server::{RegistryConfig, RegistryServer};
use ottla_sql_server::{SqlConfig, SqlServer};
use tempfile::TempDir;
use tokio::runtime::Runtime;

const SETTINGS: [(&str, &str); 7] = [
    ("listeners", "PLAINTEXT://127.0.0.1:0"),
    ("group.initial.rebalance.delay.ms", "0"),
    ("offsets.topic.num.partitions", "4"),
    ("transaction.state.log.num.partitions", "4"),
    ("auto.create.topics.enable", "false"),
    ("num.partitions", "1"),
    // Many test records have timestamps in 1970.
    ("log.retention.ms", "-1"),
];

/// Request timeout.
const TIMEOUT: Duration = Duration::from_secs(30);

/// A stub, because these tests do not change log levels.
struct NoLevels;

impl LogLevels for NoLevels {
    fn all(&self) -> BTreeMap<String, String> {
        BTreeMap::new()
    }

    fn exists(&self, _: &str) -> bool {
        false
    }

    fn set(&self, _: &str, _: Option<&str>) {}
}

pub struct Cluster {
    pub runtime: Runtime,
    pub admin: Admin,
    pub producer: Producer,
    pub broker: String,
    node: Node,
    directory: TempDir,
}

/// A SQL server with its own schema registry.
pub struct Server {
    pub sql: SqlServer,
    pub registry: RegistryServer,
    pub service: String,
}

impl Cluster {
    pub fn start() -> Self {
        let runtime =
            tokio::runtime::Builder::new_multi_thread().enable_all().build().expect("a runtime");
        let directory = TempDir::new().expect("a temporary directory");
        let data = ("log.dirs", directory.path().join("data").display().to_string());
        let settings = SETTINGS
            .map(|(key, value)| (key, value.to_owned()))
            .into_iter()
            .chain([data])
            .map(|(key, value)| Property { line: 0, key: key.to_owned(), value });
        let (config, _) = ServerConfig::new(settings).expect("valid settings");
        let environment = Environment::real(Arc::new(NoLevels));
        let node = runtime.block_on(Node::start(config, environment)).expect("a node");
        let broker = node.listening[0].trim_start_matches("PLAINTEXT://").to_owned();
        let (admin, producer) = runtime.block_on(async {
            let client = Client::new(ClientConfig::new(&broker)).expect("an address");
            (Admin::new(client), Producer::new(ProducerConfig::new(&broker)).expect("valid"))
        });
        Self { runtime, admin, producer, broker, node, directory }
    }

    pub fn stop(self) {
        self.runtime.block_on(self.node.stop());
        self.runtime.shutdown_timeout(Duration::from_secs(1));
    }

    /// Starts a schema registry with its own topic.
    pub fn registry(&self, number: usize, listener: &str) -> RegistryServer {
        let registry = RegistryConfig {
            listeners: vec![listener.to_owned()],
            topic: format!("_schemas{number}"),
            group_id: format!("registry{number}"),
            ..RegistryConfig::new(&self.broker)
        };
        self.runtime.block_on(RegistryServer::start(registry)).expect("a registry")
    }

    /// Starts a server that shares only the node with other servers.
    pub fn server(
        &self,
        number: usize,
        defaults: impl Iterator<Item = (String, String)>,
    ) -> Server {
        let service = format!("case{number}_");
        let registry = self.registry(number, "127.0.0.1:0");
        let mut sql = self.config(&service, &format!("http://{}", registry.addresses[0]), &service);
        sql.settings = defaults.chain(sql.settings).collect();
        let sql = self.runtime.block_on(SqlServer::start(sql)).expect("a server");
        Server { sql, registry, service }
    }

    /// Returns the configuration for a server that keeps its state stores in `directory`.
    pub fn config(&self, service: &str, registry: &str, directory: &str) -> SqlConfig {
        let mut sql = SqlConfig::new(&self.broker);
        sql.listeners = vec!["127.0.0.1:0".to_owned()];
        sql.registry_url = Some(registry.to_owned());
        let state = self.directory.path().join(directory).display().to_string();
        let settings = [
            ("ksql.service.id", service),
            ("ksql.output.topic.name.prefix", service),
            ("processing.guarantee", "exactly_once_v2"),
            ("cache.max.bytes.buffering", "0"),
            ("commit.interval.ms", "50"),
            ("auto.offset.reset", "earliest"),
            ("ksql.query.push.v2.enabled", "true"),
            ("state.dir", &state),
        ];
        sql.settings.extend(settings.map(|(key, value)| (key.to_owned(), value.to_owned())));
        sql
    }

    /// Sends a JSON request and returns the response status and body.
    pub fn post(&self, server: &Server, path: &str, accept: &str, body: String) -> (u16, String) {
        self.send(&server.sql.addresses[0].to_string(), Method::POST, path, accept, body)
    }

    pub fn send(
        &self,
        address: &str,
        method: Method,
        path: &str,
        accept: &str,
        body: String,
    ) -> (u16, String) {
        let request = Request::builder()
            .method(method)
            .uri(path)
            .header(ACCEPT, accept)
            .header(CONTENT_TYPE, "application/json")
            .body(Bytes::from(body))
            .expect("a request");
        let response = self
            .runtime
            .block_on(exchange(address, request, TIMEOUT))
            .unwrap_or_else(|error| panic!("{path}: {error}"));
        let text = String::from_utf8_lossy(response.body()).into_owned();
        (response.status().as_u16(), text)
    }
}
