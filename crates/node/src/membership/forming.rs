//! `ottla.auto.format`: a node with empty directories joins the cluster of its seeds, or forms a
//! cluster with them.
//!
//! The node polls all seeds in rounds until it can decide. There is no timeout, because a missing
//! seed may be the one that holds the cluster.

mod apis;
mod decision;
mod report;

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_connection::{ConnectionOptions, Network, PeerConnection, Security};
use ottla_metadata::config::ServerConfig;
use ottla_metadata::config::broker::{
    CONTROLLER_QUORUM_VOTERS, OTTLA_AUTO_FORMAT, OTTLA_BOOTSTRAP_SCRAM,
};
use ottla_node_network::config::{bootstrap_servers, static_voters};
use ottla_node_network::connections::{
    Endpoints, Limits, NetworkOptions, SecuredListeners, serve_while_forming,
};
use ottla_raft::{Address, ReplicaKey};
use ottla_time::ExponentialBackoff;
use ottla_wire::ErrorCode;
use ottla_wire::additions::Addition as _;
use ottla_wire::messages::{DescribeClusterRequest, UserScramCredentialRecord};
use ottla_world::Random;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

use self::apis::FormingApis;
use self::decision::{Decision, Forming, SeedError, SeedResponse};
use self::report::Member;
pub(crate) use self::report::SeedReport;
use super::admission::CANNOT_JOIN;
use super::roles::are_shared;
use crate::controller::apis::CONTROLLERS;
use crate::controller::bootstrap::{Voter, own_voter, scram};
use crate::error::StartError;
use crate::fatal_error::FatalError;
use crate::node::NodeContext;
use crate::quorum::host_and_port;
use crate::storage::EmptyStorage;
use crate::waits::log_while_waiting;

const SEEDS: &str = "controller.quorum.bootstrap.servers";

/// Initial and maximum delay between rounds.
const ROUND_BACKOFF: Duration = Duration::from_millis(25);
const ROUND_BACKOFF_MAX: Duration = Duration::from_millis(400);

/// Timeout for each step of a request to a seed.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// How long a name may still resolve to an address that now belongs to another node. Kubernetes
/// caches names for 30 seconds.
const STALE_NAME_TIME: Duration = Duration::from_secs(35);

/// Far more than any response from a controller needs.
const RESPONSE_BYTES_MAX: usize = 1 << 20;

/// Inputs for forming or joining a cluster.
pub(crate) struct FormingParts<'a> {
    pub node: NodeContext<'a>,
    pub endpoints: &'a Endpoints,
    /// The controller listeners, which are empty on a broker-only node.
    pub listeners: &'a mut SecuredListeners,
    pub limits: &'a Arc<Limits>,
    pub options: &'a NetworkOptions,
    /// TLS and SASL configuration for connections to the seeds.
    pub security: &'a Security,
}

/// Formats the node's directories if they are empty and `ottla.auto.format` is enabled. The future
/// can be dropped at any time.
///
/// # Errors
/// The configuration does not allow forming, or the directories cannot be used.
pub(crate) async fn format_if_empty(parts: FormingParts<'_>) -> Result<(), StartError> {
    let NodeContext { config, environment, node_id, membership } = parts.node;
    if !config.flag(OTTLA_AUTO_FORMAT) {
        return Ok(());
    }
    let random = environment.random.as_ref();
    let Some(storage) = EmptyStorage::open(config, node_id, &environment.disk, random)? else {
        return Ok(());
    };
    let users = first_users(config, random)?;
    let seeds = seeds(parts.node)?;
    let key = ReplicaKey { id: node_id, directory_id: storage.directory_id() };
    let endpoints = parts.endpoints;
    let own = own_voter(config, node_id, key.directory_id);
    let is_static = !config.list(CONTROLLER_QUORUM_VOTERS).is_empty();
    // If the only seed's name leads here but is not this node's name, it is an alias or is stale.
    let may_be_stale =
        !is_static && matches!(&seeds[..], [seed] if are_different_names(&seed.host, &own.host));
    let delay = if may_be_stale { STALE_NAME_TIME } else { Duration::ZERO };
    let names = users.iter().map(|user| (user.mechanism, user.name.as_str()));
    let waiting = wait_for_cluster(parts, Forming::new(key, seeds.clone(), names), delay);
    let (cluster_id, voters) = if !membership.is_standalone {
        waiting.await?
    } else if may_be_stale && let Ok(found) = timeout(delay, waiting).await {
        found?
    } else {
        let voters = vec![own];
        (decision::cluster_id(&voters), if is_static { Vec::new() } else { voters })
    };
    // Every node behind a shared name would take itself for the only seed.
    let network = environment.network.as_ref();
    let is_shared = |seed: &&Address| {
        are_shared(network.addresses_of(&seed.host), &endpoints.controller, network)
    };
    if voters.len() == 1
        && let Some(seed) = seeds.iter().find(is_shared)
    {
        let detail = format!("{} has several addresses, so it cannot be the only seed", seed.host);
        return Err(
            StartError::config(SEEDS, detail).hint("list each seed by a separate name or address")
        );
    }
    storage.format(config, &cluster_id, &voters, users, environment.clock.now_ms())?;
    let is_first_voter = !voters.is_empty();
    tracing::info!(cluster_id, is_first_voter, "formatted the metadata directory");
    Ok(())
}

/// Returns true if both are names of hosts on the network, and their first labels differ.
fn are_different_names(first: &str, second: &str) -> bool {
    let label = |host: &str| {
        let label = host.split('.').next()?.to_ascii_lowercase();
        let is_address = host.contains(':') || host.parse::<Ipv4Addr>().is_ok();
        (!is_address && label != "localhost").then_some(label)
    };
    label(first).zip(label(second)).is_some_and(|(first, second)| first != second)
}

fn first_users(
    config: &ServerConfig,
    random: &dyn Random,
) -> Result<Vec<UserScramCredentialRecord>, StartError> {
    let entries = scram::split(config.text(OTTLA_BOOTSTRAP_SCRAM).unwrap_or_default());
    let parsed = entries.into_iter().zip(1..).map(|(entry, number): (&str, u32)| {
        // The parser's message may quote a password.
        scram::parse(entry, random).map_err(|_| {
            StartError::config(OTTLA_BOOTSTRAP_SCRAM.name(), format!("entry {number} is not valid"))
                .hint(
                    "separate entries such as SCRAM-SHA-512=[name=admin,password=secret] with \
                 commas; a password cannot contain a comma, and iterations must be between 4096 \
                 and 16384",
                )
        })
    });
    parsed.collect()
}

/// Returns the addresses to poll.
fn seeds(node: NodeContext<'_>) -> Result<Vec<Address>, StartError> {
    let NodeContext { config, membership, .. } = node;
    let mut seeds = bootstrap_servers(config)?;
    let voters = static_voters(config)?;
    if !seeds.is_empty() && !membership.may_have_peers {
        let detail = format!("{SEEDS} lists a seed, but this node has no controller listener");
        return Err(StartError::config(OTTLA_AUTO_FORMAT.name(), detail).hint(
            "add controller.listener.names=CONTROLLER, and CONTROLLER://:9093 to listeners",
        ));
    }
    // A static quorum cannot tell a voter that lost its disk from the voter that it used to be.
    if !voters.is_empty() && membership.is_controller && !membership.is_standalone {
        let detail =
            format!("a controller in {CONTROLLER_QUORUM_VOTERS} cannot be formatted automatically");
        return Err(StartError::config(OTTLA_AUTO_FORMAT.name(), detail).hint(format!(
            "for a new cluster, list the controllers in {SEEDS} instead; otherwise run `ottla \
             storage format`"
        )));
    }
    if seeds.is_empty() {
        seeds.extend(voters.into_iter().map(|(_, address)| address));
    }
    Ok(seeds)
}

/// Polls the seeds, and responds to their polls, until this node knows its cluster. Returns the
/// cluster ID, and the first voters if this node is one of them, which it does not become before
/// `delay` has passed.
///
/// # Errors
/// A seed that belongs to a cluster has this node's ID.
async fn wait_for_cluster(
    parts: FormingParts<'_>,
    mut forming: Forming,
    delay: Duration,
) -> Result<(String, Vec<Voter>), StartError> {
    let FormingParts { node, listeners, limits, options, security, .. } = parts;
    let network: &dyn Network = node.environment.network.as_ref();
    let connection = ConnectionOptions {
        client_id: format!("forming-{}", node.node_id),
        security: security.clone(),
        connect_timeout: REQUEST_TIMEOUT,
        request_timeout: REQUEST_TIMEOUT,
        response_bytes_max: RESPONSE_BYTES_MAX,
        ..ConnectionOptions::default()
    };
    let apis = Arc::new(FormingApis::new(forming.report()));
    let missing = Mutex::new("the seeds to respond".to_owned());
    let polling = async {
        let started_at = Instant::now();
        let mut backoff = ExponentialBackoff::new(ROUND_BACKOFF, ROUND_BACKOFF_MAX);
        loop {
            let polls = forming.seeds().iter().map(|seed| poll_seed(network, seed, &connection));
            let responses = join_all(polls).await;
            match forming.finish_round(&responses) {
                Decision::Format { voters, .. }
                    if !voters.is_empty() && started_at.elapsed() < delay =>
                {
                    *missing.lock() = format!(
                        "the name {} to keep leading to this node for {delay:?}; hint: list the \
                         seed by the name that it advertises",
                        voters[0].host
                    );
                }
                Decision::Format { cluster_id, voters } => return Ok((cluster_id, voters)),
                Decision::DuplicateId(address) => {
                    let error = FatalError::DuplicateId { node_id: node.node_id, address };
                    return Err(StartError::new(CANNOT_JOIN, &error).hint(error.hint()));
                }
                Decision::Wait(reason) => *missing.lock() = reason,
            }
            if apis.publish(forming.report()) {
                backoff.reset();
            }
            tokio::time::sleep(backoff.next_delay()).await;
        }
    };
    tokio::select! {
        biased;
        formed = log_while_waiting(|| missing.lock().clone(), polling) => formed,
        never = serve_while_forming(listeners, Arc::clone(&apis) as _, limits, options) => match never {},
    }
}

async fn poll_seed(
    network: &dyn Network,
    seed: &Address,
    options: &ConnectionOptions,
) -> SeedResponse {
    let request = DescribeClusterRequest {
        endpoint_type: CONTROLLERS,
        unknown_tagged_fields: vec![SeedReport::question()],
        ..DescribeClusterRequest::default()
    };
    let exchange = async {
        let connection = PeerConnection::open(network, &host_and_port(seed), None, options).await?;
        let version = connection.newest_version::<DescribeClusterRequest>(&(1..=i16::MAX))?;
        connection.call(&request, version, REQUEST_TIMEOUT).await
    };
    let response = exchange.await.map_err(|error| match error.authentication() {
        Some(_) if options.security.tokens.kerberos().is_none() => {
            SeedError::Authentication(Arc::new(error))
        }
        _ => SeedError::Connection(Arc::new(error)),
    })?;
    let code = ErrorCode::from_code(response.error_code);
    if code == ErrorCode::ClusterAuthorizationFailed {
        return Err(SeedError::NotAuthorized);
    }
    if code != ErrorCode::None {
        let message = response.error_message.as_deref().unwrap_or(code.message());
        return Err(SeedError::Rejected { code, message: message.to_owned() });
    }
    match SeedReport::find(&response.unknown_tagged_fields) {
        Ok(Some(report)) => Ok(report),
        Ok(None) if response.cluster_id.is_empty() => Err(SeedError::NoClusterId),
        // Apache Kafka is always formatted by hand, with a final cluster ID.
        Ok(None) => Ok(SeedReport::Member(Member {
            node_id: None,
            cluster_id: response.cluster_id,
            has_elected: true,
            first_voters: Vec::new(),
        })),
        Err(error) => Err(SeedError::Malformed(error)),
    }
}
