//! Routes records to the primaries of a Redis Cluster.
//!
//! A batch is sent as one pipeline per primary. Redirected records are resent in another round,
//! along with all later records for the same key, so a key's last record is always written last.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use futures_util::future::try_join_all;
use ottla_connect_api::ConnectError;
use ottla_connectors_common::outbound::Address;
use redis::cluster_routing::Slot;
use redis::{Pipeline, Value, cmd};

use crate::batch::{RejectedRecords, Write, record_error};
use crate::connection::{Connection, Transport};
use crate::errors::{Redirection, announced, error_of, redirection};
use crate::server::Server;

const SLOT_COUNT: usize = 16_384;
/// The maximum number of rounds per batch. A migrating slot takes three.
const ROUNDS_MAX: usize = 8;
/// The maximum number of nodes that a task tracks, which is the design limit of Redis Cluster.
const NODES_MAX: usize = 1000;

/// The primary for each slot, and the connections opened so far.
pub struct Cluster {
    owners: HashMap<Slot, Address>,
    /// All nodes in the slot map, including replicas.
    pub nodes: BTreeSet<Address>,
    connections: BTreeMap<Address, Connection>,
    /// The nodes to which the last batch was sent.
    written: BTreeSet<Address>,
}

/// A record that has been routed to a node.
struct RoutedWrite {
    write: Write,
    /// Whether the node is importing the slot, so that each command must be preceded by `ASKING`.
    is_asking: bool,
}

impl Cluster {
    /// Reads the slot map from a node.
    ///
    /// # Errors
    /// The connection is lost, the node is not part of a cluster, or it knows no slots yet.
    pub async fn discover(connection: Connection) -> Result<Cluster, ConnectError> {
        let reply = connection.run(cmd("CLUSTER").arg("SLOTS")).await?;
        let mut cluster = Cluster {
            owners: HashMap::new(),
            nodes: BTreeSet::new(),
            connections: BTreeMap::new(),
            written: BTreeSet::new(),
        };
        cluster.read_slots(&reply, &connection.address).ok_or_else(|| connection.malformed())?;
        if cluster.owners.is_empty() {
            return Err(ConnectError::retriable(format!(
                "Redis at {} knows no slots of its cluster",
                connection.address
            )));
        }
        cluster.connections.insert(connection.address.clone(), connection);
        Ok(cluster)
    }

    /// Returns one of the open connections.
    pub fn any_connection(&self) -> Option<&Connection> {
        self.connections.values().next()
    }

    /// Writes records, following redirections.
    ///
    /// # Errors
    /// A connection is lost, or a node replies with an error that is not caused by a record. The cluster must be discovered again.
    pub async fn write(
        &mut self,
        transport: &Transport,
        server: &Server,
        writes: Vec<Write>,
    ) -> Result<RejectedRecords, ConnectError> {
        self.written.clear();
        let mut rejected = Vec::new();
        let mut pending = writes;
        let mut importers = HashMap::new();
        for _ in 0..ROUNDS_MAX {
            let routes = self.route(std::mem::take(&mut pending), &importers)?;
            for address in routes.keys() {
                if !self.connections.contains_key(address) {
                    let opened =
                        Connection::open(transport, address, &server.credentials, server.database)
                            .await?;
                    self.connections.insert(address.clone(), opened);
                }
                self.written.insert(address.clone());
            }
            let sends = routes
                .into_iter()
                .map(|(address, routed)| send(&self.connections[&address], routed));
            let outcomes = try_join_all(sends).await?;
            importers.clear();
            for outcome in outcomes {
                rejected.extend(outcome.rejected);
                pending.extend(outcome.unwritten);
                for (key, Redirection { address, is_temporary }) in outcome.redirections {
                    if is_temporary {
                        importers.insert(key, address);
                    } else {
                        self.owners.insert(Slot::for_key(&key), address);
                    }
                }
            }
            if pending.is_empty() {
                return Ok(rejected);
            }
        }
        Err(ConnectError::retriable("the nodes of the Redis Cluster keep redirecting a key"))
    }

    /// Returns the connections on which the last batch was sent.
    pub fn written(&self) -> Vec<&Connection> {
        self.written.iter().map(|address| &self.connections[address]).collect()
    }

    /// Parses the `CLUSTER SLOTS` reply, which lists each range's first and last slot, primary and
    /// replicas.
    fn read_slots(&mut self, reply: &Value, sender: &Address) -> Option<()> {
        let node = |node: &Value| {
            let [host, Value::Int(port), ..] = node.as_sequence()? else { return None };
            let host = match host {
                Value::BulkString(host) if host.len() <= 255 => std::str::from_utf8(host).ok()?,
                _ => "",
            };
            Some(announced(host, u16::try_from(*port).ok()?, sender))
        };
        let mut slot_count = 0;
        for range in reply.as_sequence()? {
            let [Value::Int(first), Value::Int(last), members @ ..] = range.as_sequence()? else {
                return None;
            };
            let primary = node(members.first()?)?;
            let slots = u16::try_from(*first).ok()?..=u16::try_from(*last).ok()?;
            slot_count += slots.len();
            if slot_count > SLOT_COUNT {
                return None;
            }
            for slot in slots {
                self.owners.insert(Slot::new(slot)?, primary.clone());
            }
            let remaining = NODES_MAX.saturating_sub(self.nodes.len());
            self.nodes.extend(members.iter().filter_map(node).take(remaining));
        }
        Some(())
    }

    /// Groups records by node. `importers` maps keys that have already migrated to their new node.
    fn route(
        &self,
        writes: Vec<Write>,
        importers: &HashMap<Vec<u8>, Address>,
    ) -> Result<BTreeMap<Address, Vec<RoutedWrite>>, ConnectError> {
        let mut routes: BTreeMap<Address, Vec<RoutedWrite>> = BTreeMap::new();
        for write in writes {
            let importer = importers.get(&write.commands.key);
            let owner = importer
                .or_else(|| self.owners.get(&Slot::for_key(&write.commands.key)))
                .ok_or_else(|| {
                ConnectError::retriable("no node of the Redis Cluster has the slot of a key")
            })?;
            routes
                .entry(owner.clone())
                .or_default()
                .push(RoutedWrite { write, is_asking: importer.is_some() });
        }
        Ok(routes)
    }
}

/// The result of one node's pipeline.
#[derive(Default)]
struct Outcome {
    rejected: RejectedRecords,
    /// The records to resend, in order.
    unwritten: Vec<Write>,
    redirections: Vec<(Vec<u8>, Redirection)>,
}

async fn send(connection: &Connection, routed: Vec<RoutedWrite>) -> Result<Outcome, ConnectError> {
    let mut pipeline = Pipeline::new();
    for RoutedWrite { write, is_asking } in &routed {
        for command in &write.commands.list {
            if *is_asking {
                pipeline.add_command(cmd("ASKING"));
            }
            pipeline.add_command(command.clone());
        }
    }
    let replies = connection.send(&pipeline).await?;
    let mut replies = replies.iter();
    let mut outcome = Outcome::default();
    let mut redirected_keys = HashSet::new();
    for RoutedWrite { write, is_asking } in routed {
        let count = write.commands.list.len() * if is_asking { 2 } else { 1 };
        let errors: Vec<String> = replies.by_ref().take(count).filter_map(error_of).collect();
        let key = &write.commands.key;
        if let Some(to) = errors.iter().find_map(|error| redirection(error, &connection.address))
            && redirected_keys.insert(key.clone())
        {
            outcome.redirections.push((key.clone(), to));
        }
        if redirected_keys.contains(key) {
            outcome.unwritten.push(write);
        } else {
            outcome
                .rejected
                .extend(record_error(connection, &errors)?.map(|error| (write.index, error)));
        }
    }
    Ok(outcome)
}
