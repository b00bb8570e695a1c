//! The two servers under comparison, each with its connections and remembered response values.

use super::case::{Mode, Step};
use super::connection::{Connection, Received};
use super::response::{ResponseOutcome, correlation_id};
use super::symbols::Symbols;
use super::variables::Variables;
use crate::conformance::Server;
use anyhow::{Context, Result, anyhow};
use harness::{Clients, cache_directory, ottla_binary};
use ottla_wire::codec::{Reader, Tree};
use ottla_wire::header::{decode_response_header, encode_request_header};
use ottla_wire::messages::{ApiVersionsResponse, DescribeClusterResponse};
use ottla_wire::{ApiKey, Message, Writer};
use std::collections::{BTreeMap, VecDeque};
use std::ops::RangeInclusive;
use std::path::Path;

/// The test records have old timestamps, and retention must not delete them before they are
/// compared.
const SETTINGS: &str = "log.retention.ms=-1\n";

/// The default user on servers that require authentication.
const SUPER_USER: &str = "main";
/// The user that never authenticates.
const STRANGER: &str = "stranger";

/// Apache Kafka and Ottla.
pub struct Pair {
    pub kafka: Side,
    pub ottla: Side,
}

/// One of the two servers.
pub struct Side {
    server: Server,
    connections: BTreeMap<String, Connection>,
    /// Correlation IDs of the pending requests on each connection.
    pending: BTreeMap<String, VecDeque<i32>>,
    correlation_id: i32,
    /// Whether clients must authenticate.
    requires_authentication: bool,
    pub variables: Variables,
    pub symbols: Symbols,
    /// The API versions that the server advertises.
    pub versions: BTreeMap<i16, RangeInclusive<i16>>,
}

impl Pair {
    /// Starts both servers with identical settings, including those in `extra`.
    pub fn start(root: &Path, binary: Option<&Path>, extra: &str) -> Result<Pair> {
        let clients = Clients { root: root.to_owned(), cache: cache_directory()? };
        let built = ottla_binary(root);
        let (kafka, ottla) =
            Server::pair(&clients, binary.unwrap_or(&built), &format!("{SETTINGS}{extra}"))?;
        let requires_authentication = extra.contains("SASL_PLAINTEXT");
        let side = |server| Side::new(server, requires_authentication);
        Ok(Pair { kafka: side(kafka)?, ottla: side(ottla)? })
    }

    pub fn restart(&mut self) -> Result<()> {
        for side in [&mut self.kafka, &mut self.ottla] {
            side.connections.clear();
            side.pending.clear();
            side.server.restart()?;
        }
        Ok(())
    }

    pub fn stop(self) -> Result<()> {
        self.kafka.server.stop()?;
        self.ottla.server.stop()
    }
}

impl Side {
    fn new(server: Server, requires_authentication: bool) -> Result<Side> {
        let address = server.bootstrap().to_owned();
        let port: u16 =
            address.rsplit(':').next().and_then(|port| port.parse().ok()).context("no port")?;
        let mut side = Side {
            server,
            connections: BTreeMap::new(),
            pending: BTreeMap::new(),
            correlation_id: 0,
            requires_authentication,
            variables: Variables::default(),
            symbols: Symbols::default(),
            versions: BTreeMap::new(),
        };
        let listed: ApiVersionsResponse = side.plain(ApiKey::ApiVersions, 0, &[])?;
        for api in listed.api_keys {
            side.versions.insert(api.api_key, api.min_version..=api.max_version);
        }
        let cluster: DescribeClusterResponse = side.plain(ApiKey::DescribeCluster, 0, &[0, 0])?;
        side.symbols = Symbols::new(
            port,
            vec![
                (address.clone(), "<address>"),
                (side.server.directory().display().to_string(), "<folder>"),
                (side.server.controller().to_owned(), "<controller>"),
                (cluster.cluster_id, "<cluster>"),
            ],
        );
        Ok(side)
    }

    /// Sends a step's request. Returns `None` if it cannot be encoded in the step's version.
    pub fn send(&mut self, step: &Step) -> Result<Option<()>> {
        if step.mode == Mode::Finish {
            return Ok(Some(()));
        }
        self.correlation_id += 1;
        let id = self.correlation_id;
        let frame = match (step.frame)(&self.variables, id) {
            Ok(frame) => frame,
            Err(_) if step.may_not_fit => return Ok(None),
            Err(error) => return Err(anyhow!("{}: {error}", step.name)),
        };
        self.connection(&step.connection).send(&frame)?;
        self.pending.entry(step.connection.clone()).or_default().push_back(id);
        if step.mode == Mode::Probe {
            self.correlation_id += 1;
            let probe = request(ApiKey::ApiVersions, 0, self.correlation_id, &[])?;
            self.connection(&step.connection).send(&probe)?;
        }
        Ok(Some(()))
    }

    /// Waits for a step's response.
    pub fn receive(&mut self, step: &Step) -> Result<ResponseOutcome> {
        let started_at = self.pending.entry(step.connection.clone()).or_default();
        let id = started_at.pop_front().context("nothing was begun on this connection")?;
        let received = self.connection(&step.connection).receive()?;
        if let (Mode::Probe, Received::Frame(frame)) = (step.mode, &received) {
            if correlation_id(frame) == Some(id + 1) {
                return Ok(ResponseOutcome::Silent);
            }
            self.connection(&step.connection).receive()?;
        }
        if received == Received::Closed {
            self.pending.remove(&step.connection);
        }
        let mut response = ResponseOutcome::read(
            received,
            step.api,
            step.version,
            step.correlation_id.unwrap_or(id),
        );
        if let ResponseOutcome::Body(Tree::Struct(fields)) = &mut response
            && step.learn.is_empty()
        {
            without_instance_hash(fields);
        }
        Ok(response)
    }

    /// Remembers the values that the step asks for, topic IDs by topic name, and producer IDs by
    /// transactional ID.
    pub fn learn(&mut self, step: &Step, tree: &Tree) -> Result<(), String> {
        let leaves = tree.leaves();
        for (name, path) in &step.learn {
            let Some((_, value)) = leaves.iter().find(|(index, _)| index == path) else {
                return Err(format!("there is no {path} to learn {name} from"));
            };
            let field = path.rsplit('.').next().unwrap_or(path);
            // If the topic already exists, its ID was remembered earlier.
            if !matches!(value, Tree::Uuid(id) if id.is_zero()) {
                self.variables.learn(name, field, (*value).clone());
            }
        }
        for (path, value) in &leaves {
            let named = |field: &str, names: &[&str]| {
                let start = path.strip_suffix(field)?;
                let is_name =
                    |index: &str| names.iter().any(|name| index == format!("{start}{name}"));
                leaves.iter().find(|(index, _)| is_name(index))
            };
            let topic = named("topicId", &["name", "topic", "topicName"]);
            if let (Tree::Uuid(id), Some((_, Tree::Text(name)))) = (value, topic)
                && !id.is_zero()
            {
                self.variables.learn(name, "topicId", (*value).clone());
            }
            let transaction = named("producerId", &["transactionalId"]);
            if let (Tree::Integer(0..), Some((_, Tree::Text(name)))) = (value, transaction) {
                self.variables.learn(&format!("{name}.id"), "producerId", (*value).clone());
            }
        }
        Ok(())
    }

    /// Returns whether the process is still running.
    pub fn is_alive(&self) -> bool {
        self.server.is_alive()
    }

    /// Returns the last lines of the server's log.
    pub fn log(&self) -> String {
        self.server.log()
    }

    /// Returns the named connection. The name may be prefixed with a user, as in `bob@main`.
    /// [`STRANGER`] does not authenticate.
    fn connection(&mut self, name: &str) -> &mut Connection {
        let address = self.server.bootstrap();
        let user = name.split_once('@').map_or(SUPER_USER, |(user, _)| user);
        let user = Some(user).filter(|user| self.requires_authentication && *user != STRANGER);
        self.connections.entry(name.to_owned()).or_insert_with(|| Connection::new(address, user))
    }

    /// Sends a request on behalf of the harness, outside any case.
    fn plain<M: Message>(&mut self, api: ApiKey, version: i16, body: &[u8]) -> Result<M> {
        self.correlation_id += 1;
        let frame = request(api, version, self.correlation_id, body)?;
        let connection = self.connection("harness");
        connection.send(&frame)?;
        let Received::Frame(frame) = connection.receive()? else {
            return Err(anyhow!("{api} was not answered"));
        };
        let mut reader = Reader::new(&frame);
        decode_response_header(&mut reader, api, version)?;
        Ok(M::decode(&mut reader, version)?)
    }
}

/// Removes the hash of the client instance ID from a subscription ID, because the server may have
/// generated the instance ID randomly.
fn without_instance_hash(fields: &mut [(&'static str, Tree)]) {
    if let [
        _,
        _,
        ("clientInstanceId", Tree::Uuid(instance)),
        ("subscriptionId", Tree::Integer(id)),
        ..,
    ] = fields
    {
        let (words, _) = instance.as_bytes().as_chunks::<4>();
        words.iter().for_each(|word| *id ^= i64::from(i32::from_be_bytes(*word)));
    }
}

fn request(api: ApiKey, version: i16, correlation_id: i32, body: &[u8]) -> Result<Vec<u8>> {
    let mut writer = Writer::contiguous(64);
    encode_request_header(&mut writer, api, version, correlation_id, Some("differ"))?;
    let mut frame = writer.into_bytes().to_vec();
    frame.extend_from_slice(body);
    Ok(frame)
}
