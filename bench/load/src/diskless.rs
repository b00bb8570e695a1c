//! Simulated brokers without storage. They heartbeat to the controller and lead partitions that
//! exist only in the metadata, so one machine can measure the cost of a million partitions.

use crate::peer::{CLIENT_ID, Peer, RESPONSE_TIMEOUT};
use anyhow::{Context, Result, ensure};
use ottla_wire::messages::broker_registration_request::{Feature, Listener};
use ottla_wire::messages::create_topics_request::{CreatableReplicaAssignment, CreatableTopic};
use ottla_wire::messages::{
    ApiVersionsRequest, BrokerHeartbeatRequest, BrokerHeartbeatResponse, BrokerRegistrationRequest,
    CreateTopicsRequest, MetadataRequest,
};
use ottla_wire::{ErrorCode, Uuid};
use serde_json::{Value, json};
use std::net::TcpListener;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

const IDS: std::ops::Range<i32> = 11..14;
const PARTITIONS_PER_TOPIC: u32 = 5_000;
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(250);
const RETRY_BACKOFF: Duration = Duration::from_millis(5);

/// Options for `diskless`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// host:port of a node's client listener
    #[arg(long)]
    bootstrap: String,
    /// host:port of the active controller
    #[arg(long)]
    controller: String,
    #[arg(long)]
    cluster_id: String,
    /// Number of single-replica partitions, a multiple of 5,000
    #[arg(long)]
    partitions: u32,
}

/// Options for `await-lost`.
#[derive(Debug, clap::Args)]
pub struct AwaitLostOptions {
    /// The nodes to query, as comma-separated host:port pairs
    #[arg(long, value_delimiter = ',')]
    bootstrap: Vec<String>,
    /// ID of the failed node
    #[arg(long)]
    node: i32,
}

/// A registered broker that sends heartbeats.
struct Broker {
    epoch: i64,
    /// Accepts the connections that the controller uses to check that the broker is alive.
    _listener: TcpListener,
    is_stopped: Arc<AtomicBool>,
    heartbeats: JoinHandle<Result<()>>,
}

/// Creates the partitions, stops a broker and restarts it. Returns the duration of each step.
pub fn run(options: &Options) -> Result<Value> {
    let mut brokers = Vec::new();
    for id in IDS {
        brokers.push(Broker::start(options, id, -1)?);
    }
    let started_at = Instant::now();
    let mut peer = Peer::connect(&options.bootstrap)?;
    for topic in 0..options.partitions / PARTITIONS_PER_TOPIC {
        create(&mut peer, &format!("diskless-{topic}"))?;
    }
    let created = started_at.elapsed();
    let started_at = Instant::now();
    let lost = |node| AwaitLostOptions { bootstrap: vec![options.bootstrap.clone()], node };
    let epoch = brokers.pop().context("no broker was started")?.stop()?;
    await_lost(&lost(IDS.end - 1))?;
    let lost_after = started_at.elapsed();
    let started_at = Instant::now();
    brokers.push(Broker::start(options, IDS.end - 1, epoch)?);
    let back = started_at.elapsed();
    for (id, broker) in IDS.zip(brokers) {
        broker.stop()?;
        await_lost(&lost(id))?;
    }
    Ok(json!({
        "create_s": created.as_secs_f64(),
        "lost_s": lost_after.as_secs_f64(),
        "back_s": back.as_secs_f64(),
    }))
}

/// Waits until every node has noticed the failure. By then the failed node's partitions have a new
/// leader or are offline.
pub fn await_lost(options: &AwaitLostOptions) -> Result<Value> {
    let started_at = Instant::now();
    let request = MetadataRequest { topics: Some(Vec::new()), ..MetadataRequest::default() };
    for address in &options.bootstrap {
        let mut peer = Peer::connect(address)?;
        while peer.call(&request, 12)?.brokers.iter().any(|node| node.node_id == options.node) {
            ensure!(
                started_at.elapsed() < RESPONSE_TIMEOUT,
                "node {} is still listed",
                options.node
            );
            thread::sleep(RETRY_BACKOFF);
        }
    }
    Ok(json!({ "seconds": started_at.elapsed().as_secs_f64() }))
}

fn create(peer: &mut Peer, name: &str) -> Result<()> {
    let assignments = (0..).zip(IDS.cycle()).take(PARTITIONS_PER_TOPIC as usize).map(
        |(partition_index, broker)| CreatableReplicaAssignment {
            partition_index,
            broker_ids: vec![broker],
            ..CreatableReplicaAssignment::default()
        },
    );
    let topic = CreatableTopic {
        name: name.to_owned(),
        num_partitions: -1,
        replication_factor: -1,
        assignments: assignments.collect(),
        ..CreatableTopic::default()
    };
    let request = CreateTopicsRequest {
        topics: vec![topic],
        timeout_ms: 60_000,
        ..CreateTopicsRequest::default()
    };
    let response = peer.call(&request, 7)?;
    ensure!(response.topics.iter().all(|topic| topic.error_code == 0), "{response:?}");
    Ok(())
}

impl Broker {
    /// Registers a broker and waits until the controller unfences it.
    fn start(options: &Options, id: i32, previous_broker_epoch: i64) -> Result<Broker> {
        let mut peer = Peer::connect(&options.controller)?;
        let versions_request = ApiVersionsRequest {
            client_software_name: CLIENT_ID.to_owned(),
            client_software_version: "1".to_owned(),
            ..ApiVersionsRequest::default()
        };
        // Older versions omit features whose minimum level is 0.
        let features =
            peer.call(&versions_request, 4)?.supported_features.into_iter().map(|known| Feature {
                name: known.name,
                min_supported_version: known.min_version,
                max_supported_version: known.max_version,
                ..Feature::default()
            });
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let own = Listener {
            name: "PLAINTEXT".to_owned(),
            host: "127.0.0.1".to_owned(),
            port: listener.local_addr()?.port(),
            ..Listener::default()
        };
        let registration = BrokerRegistrationRequest {
            broker_id: id,
            cluster_id: options.cluster_id.clone(),
            incarnation_id: Uuid::from_halves(
                crate::template::now_ns(),
                u64::from(id.unsigned_abs()),
            ),
            listeners: vec![own],
            features: features.collect(),
            rack: None,
            log_dirs: vec![Uuid::from_halves(1, u64::from(id.unsigned_abs()))],
            previous_broker_epoch,
            ..BrokerRegistrationRequest::default()
        };
        let started_at = Instant::now();
        let epoch = loop {
            let response = peer.call(&registration, 4)?;
            match ErrorCode::from_code(response.error_code) {
                ErrorCode::None => break response.broker_epoch,
                // The previous incarnation's session has not expired yet.
                ErrorCode::DuplicateBrokerRegistration
                    if started_at.elapsed() < RESPONSE_TIMEOUT =>
                {
                    thread::sleep(RETRY_BACKOFF);
                }
                code => anyhow::bail!("the registration of broker {id} was rejected: {code:?}"),
            }
        };
        while heartbeat(&mut peer, id, epoch)?.is_fenced {
            ensure!(started_at.elapsed() < RESPONSE_TIMEOUT, "broker {id} is still fenced");
            thread::sleep(RETRY_BACKOFF);
        }
        let is_stopped = Arc::<AtomicBool>::default();
        let end = Arc::clone(&is_stopped);
        let heartbeats = thread::spawn(move || {
            while !end.load(Ordering::Relaxed) {
                heartbeat(&mut peer, id, epoch)?;
                thread::sleep(HEARTBEAT_INTERVAL);
            }
            Ok(())
        });
        Ok(Broker { epoch, _listener: listener, is_stopped, heartbeats })
    }

    /// Stops the broker without a controlled shutdown, and returns its epoch.
    fn stop(self) -> Result<i64> {
        self.is_stopped.store(true, Ordering::Relaxed);
        self.heartbeats.join().map_err(|_| anyhow::anyhow!("the heartbeat thread panicked"))??;
        Ok(self.epoch)
    }
}

fn heartbeat(
    peer: &mut Peer,
    broker_id: i32,
    broker_epoch: i64,
) -> Result<BrokerHeartbeatResponse> {
    let request = BrokerHeartbeatRequest {
        broker_id,
        broker_epoch,
        // The broker does not fetch the metadata log, so it always claims to be caught up.
        current_metadata_offset: i64::MAX / 2,
        ..BrokerHeartbeatRequest::default()
    };
    let response = peer.call(&request, 1)?;
    // A busy controller drops heartbeats that have been queued too long. Brokers simply send the
    // next heartbeat.
    let code = ErrorCode::from_code(response.error_code);
    let is_expected = matches!(code, ErrorCode::None | ErrorCode::RequestTimedOut);
    ensure!(is_expected, "the heartbeat of broker {broker_id} failed: {response:?}");
    Ok(response)
}
