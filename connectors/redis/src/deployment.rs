//! The servers that a task writes to: a single server, a primary managed by Sentinel, or a cluster.

use std::collections::BTreeSet;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use ottla_connect_api::ConnectError;
use ottla_connectors_common::outbound::Address;
use redis::{Value, cmd};

use crate::batch::{RejectedRecords, Write, write_pipeline, write_transaction};
use crate::cluster::Cluster;
use crate::config::SinkConfig;
use crate::connection::{Connection, Transport};
use crate::errors::error_of;
use crate::server::{Sentinel, Server, Topology};

/// Open connections. They are dropped after any error, and the servers are then looked up again.
pub enum Deployment {
    Single(Connection),
    /// A primary, and the sentinel that last reported it.
    Monitored {
        primary: Connection,
        sentinel: Box<Connection>,
    },
    Cluster(Cluster),
}

impl Deployment {
    /// Discovers and connects to the servers. `known_nodes` caches a cluster's nodes in case the
    /// configured nodes go away.
    ///
    /// # Errors
    /// Fails if no server is reachable or the connection is rejected.
    pub async fn connect(
        transport: &Transport,
        server: &Server,
        known_nodes: &mut BTreeSet<Address>,
    ) -> Result<Deployment, ConnectError> {
        let addresses = server.addresses.iter();
        let open =
            |address| Connection::open(transport, address, &server.credentials, server.database);
        match &server.topology {
            Topology::Standalone => {
                first_success(addresses.map(open)).await.map(Deployment::Single)
            }
            Topology::Sentinel(sentinel) => {
                let primaries =
                    addresses.map(|address| primary(transport, server, sentinel, address));
                first_success(primaries).await
            }
            Topology::Cluster => {
                let mut nodes = known_nodes.clone();
                nodes.extend(addresses.cloned());
                let maps = nodes.into_iter().map(|address| discover(transport, server, address));
                let cluster = first_success(maps).await?;
                known_nodes.clone_from(&cluster.nodes);
                Ok(Deployment::Cluster(cluster))
            }
        }
    }

    /// Returns the error that every write would get, because the server requires credentials or
    /// lacks a module. The user does not need the permission to run `COMMAND`.
    ///
    /// # Errors
    /// Fails if the connection is lost.
    pub async fn write_error(
        &self,
        config: &SinkConfig,
    ) -> Result<Option<ConnectError>, ConnectError> {
        let connection = match self {
            Deployment::Single(connection) | Deployment::Monitored { primary: connection, .. } => {
                Some(connection)
            }
            Deployment::Cluster(cluster) => cluster.any_connection(),
        };
        let Some(connection) = connection else { return Ok(None) };
        let name = config.target.module_command().unwrap_or("PING");
        let reply = connection.request(cmd("COMMAND").arg("INFO").arg(name)).await?;
        let error = match reply.as_sequence() {
            Some([Value::Nil]) => Some(format!("ERR unknown command '{name}'")),
            _ => error_of(&reply).filter(|error| error.starts_with("NOAUTH")),
        };
        Ok(error.map(|error| connection.server_error(&error)))
    }

    /// Writes records, and returns those that a server has rejected.
    ///
    /// # Errors
    /// A connection is lost, or a server replies with an error that is not caused by a record.
    pub async fn write(
        &mut self,
        transport: &Transport,
        config: &SinkConfig,
        writes: Vec<Write>,
    ) -> Result<RejectedRecords, ConnectError> {
        match self {
            Deployment::Single(connection) | Deployment::Monitored { primary: connection, .. }
                if config.is_transactional =>
            {
                write_transaction(connection, writes).await
            }
            Deployment::Single(connection) | Deployment::Monitored { primary: connection, .. } => {
                write_pipeline(connection, &writes).await
            }
            Deployment::Cluster(cluster) => cluster.write(transport, &config.server, writes).await,
        }
    }

    /// Returns the connections on which the last batch was sent.
    pub fn written(&self) -> Vec<&Connection> {
        match self {
            Deployment::Single(connection) | Deployment::Monitored { primary: connection, .. } => {
                vec![connection]
            }
            Deployment::Cluster(cluster) => cluster.written(),
        }
    }

    /// Returns the new primary if a sentinel reports that the primary has changed.
    ///
    /// After `SENTINEL FAILOVER`, the old primary accepts writes for several seconds, and discards
    /// them when it becomes a replica.
    ///
    /// # Errors
    /// Fails if no sentinel reports a primary.
    pub async fn new_primary(
        &mut self,
        transport: &Transport,
        server: &Server,
    ) -> Result<Option<Address>, ConnectError> {
        let Deployment::Monitored { primary, sentinel } = self else { return Ok(None) };
        let Topology::Sentinel(settings) = &server.topology else { return Ok(None) };
        let named = match primary_address(sentinel, settings).await {
            Ok(named) => named,
            Err(error) => {
                tracing::debug!(%error, "cannot ask the last sentinel, asking all sentinels");
                let responses = server
                    .addresses
                    .iter()
                    .map(|address| query_sentinel(transport, settings, address));
                let (sentinel_connection, named) = first_success(responses).await?;
                **sentinel = sentinel_connection;
                named
            }
        };
        Ok((named != primary.address).then_some(named))
    }
}

async fn discover(
    transport: &Transport,
    server: &Server,
    address: Address,
) -> Result<Cluster, ConnectError> {
    let connection =
        Connection::open(transport, &address, &server.credentials, server.database).await?;
    Cluster::discover(connection).await
}

/// Connects to the primary reported by the sentinel at `address`, following Redis's Sentinel client
/// specification.
async fn primary(
    transport: &Transport,
    server: &Server,
    sentinel: &Sentinel,
    address: &Address,
) -> Result<Deployment, ConnectError> {
    let (sentinel_connection, address) = query_sentinel(transport, sentinel, address).await?;
    let connection =
        Connection::open(transport, &address, &server.credentials, server.database).await?;
    // A sentinel may not know about a failover yet. If the user is not allowed to run ROLE, the
    // first write reveals whether the server is a replica.
    let role = connection.request(&cmd("ROLE")).await?;
    match role.as_sequence() {
        Some([Value::BulkString(role), ..]) if role != b"master" => {
            Err(ConnectError::retriable(format!("Redis at {address} is no longer the primary")))
        }
        _ => Ok(Deployment::Monitored {
            primary: connection,
            sentinel: Box::new(sentinel_connection),
        }),
    }
}

/// Connects to the sentinel at `address`, and returns the connection and the primary's address.
async fn query_sentinel(
    transport: &Transport,
    sentinel: &Sentinel,
    address: &Address,
) -> Result<(Connection, Address), ConnectError> {
    let sentinel_connection =
        Connection::open(transport, address, &sentinel.credentials, 0).await?;
    let named = primary_address(&sentinel_connection, sentinel).await?;
    Ok((sentinel_connection, named))
}

async fn primary_address(
    sentinel_connection: &Connection,
    sentinel: &Sentinel,
) -> Result<Address, ConnectError> {
    let name = &sentinel.primary_name;
    let reply =
        sentinel_connection.run(cmd("SENTINEL").arg("get-master-addr-by-name").arg(name)).await?;
    if reply == Value::Nil {
        return Err(ConnectError::connect(format!(
            "the sentinel at {} does not monitor the primary that redis.uri names; hint: SENTINEL MASTERS lists the names",
            sentinel_connection.address
        )));
    }
    let (host, port) = redis::from_redis_value::<(String, u16)>(reply)
        .map_err(|_| sentinel_connection.malformed())?;
    Ok(Address { host, port })
}

/// Runs attempts concurrently, so that an unresponsive server does not delay the others. The error
/// is retriable if any attempt's error is.
fn first_success<T>(
    attempts: impl Iterator<Item = impl Future<Output = Result<T, ConnectError>>>,
) -> impl Future<Output = Result<T, ConnectError>> {
    let mut attempts: FuturesUnordered<_> = attempts.collect();
    async move {
        let mut errors = Vec::new();
        while let Some(result) = attempts.next().await {
            match result {
                Ok(found) => return Ok(found),
                Err(error) => errors.push(error),
            }
        }
        let messages: Vec<&str> = errors.iter().map(|error| error.message.as_str()).collect();
        if errors.iter().any(ConnectError::is_retriable) {
            Err(ConnectError::retriable(messages.join("; ")))
        } else {
            Err(ConnectError::connect(messages.join("; ")))
        }
    }
}
