//! Measures unavailability: the longest time during which a partition acknowledges no writes, for
//! example during a failover.
//!
//! Each partition has one request in flight. The request is abandoned as soon as any node reports a
//! new leader, which models a client that does not wait for the request timeout.

use crate::leaders::{self, Leader, POLL_INTERVAL};
use crate::peer::Peer;
use crate::template::{Codec, PRODUCE_VERSION, RecordOptions, Template, now_ns};
use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use ottla_wire::header::decode_response_header;
use ottla_wire::messages::ProduceResponse;
use ottla_wire::{ApiKey, Message, Reader};
use serde_json::{Value, json};
use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

/// Records are produced with `acks=all`.
const SHAPE: RecordOptions =
    RecordOptions { record_bytes: 100, batch_records: 1, codec: Codec::None, acks: -1 };
/// Pause after an acknowledgment.
const INTERVAL: Duration = Duration::from_millis(5);
/// How often a producer checks for a new leader while waiting for a response.
const LEADER_CHECK_INTERVAL: Duration = Duration::from_millis(5);
const CONNECT_TIMEOUT: Duration = Duration::from_millis(200);

/// Options for `silence`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// The nodes, as comma-separated host:port pairs
    #[arg(long, value_delimiter = ',')]
    bootstrap: Vec<String>,
    #[arg(long)]
    topic: String,
    #[arg(long)]
    partitions: usize,
    #[arg(long)]
    seconds: f64,
}

/// For each partition, the leader with the highest epoch that any node has reported.
struct Leaders(Mutex<Vec<Option<Leader>>>);

impl Leaders {
    fn get(&self, partition: usize) -> Option<Leader> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)[partition].clone()
    }

    /// Updates the leaders from one node's metadata.
    fn refresh(&self, peer: &mut Peer, topic: &str) -> Result<()> {
        let (partitions, nodes) = leaders::fetch_metadata(peer, topic)?;
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        for partition in partitions {
            let slot = known
                .get_mut(usize::try_from(partition.partition_index)?)
                .context("more partitions than expected")?;
            let epoch = partition.leader_epoch;
            if let Some(address) = nodes.get(&partition.leader_id)
                && slot.as_ref().is_none_or(|leader| leader.epoch < epoch)
            {
                *slot = Some(Leader { epoch, address: address.clone() });
            }
        }
        Ok(())
    }
}

/// Produces to every partition for the given time, and returns the longest gap between
/// acknowledgments.
pub fn run(options: &Options) -> Result<Value> {
    let leaders = Leaders(Mutex::new(vec![None; options.partitions]));
    let end = Instant::now() + Duration::from_secs_f64(options.seconds);
    let stats: Vec<(Duration, u64)> = thread::scope(|scope| {
        for address in &options.bootstrap {
            let leaders = &leaders;
            scope.spawn(move || watch(address, &options.topic, leaders, end));
        }
        let produce = |partition| {
            let leaders = &leaders;
            scope.spawn(move || produce(&options.topic, partition, leaders, end))
        };
        let threads: Vec<_> = (0..options.partitions).map(produce).collect();
        let ended = threads.into_iter().map(|handle| handle.join());
        let stats = ended.map(|stats| stats.unwrap_or_else(|_| bail!("a producer panicked")));
        stats.collect::<Result<_>>()
    })?;
    ensure!(stats.iter().all(|(_, records)| *records > 0), "a partition acknowledged no records");
    let longest = stats.iter().map(|(gap, _)| *gap).max().unwrap_or_default();
    let records: u64 = stats.iter().map(|(_, records)| records).sum();
    Ok(json!({ "longest_ms": longest.as_secs_f64() * 1000.0, "records": records }))
}

/// Polls one node for the leaders until `end`.
fn watch(address: &str, topic: &str, leaders: &Leaders, end: Instant) {
    let mut peer = None;
    while Instant::now() < end {
        if peer.is_none() {
            peer = leaders::connect(address).ok();
        }
        if let Some(open) = &mut peer
            && leaders.refresh(open, topic).is_err()
        {
            peer = None;
        }
        thread::sleep(POLL_INTERVAL);
    }
}

/// Produces to one partition until `end`. Returns the longest gap between acknowledgments and the
/// number of records.
fn produce(
    topic: &str,
    partition: usize,
    leaders: &Leaders,
    end: Instant,
) -> Result<(Duration, u64)> {
    let mut template = Template::new(topic, &SHAPE)?;
    let index = i32::try_from(partition)?;
    let mut connection: Option<(Leader, TcpStream)> = None;
    let mut last = Instant::now();
    let mut longest = Duration::ZERO;
    let mut records = 0;
    while Instant::now() < end {
        let leader = leaders.get(partition);
        if connection.as_ref().map(|(leader, _)| leader) != leader.as_ref() {
            connection =
                leader.and_then(|leader| Some((leader.clone(), connect(&leader.address).ok()?)));
        }
        let Some((leader, stream)) = &mut connection else {
            thread::sleep(INTERVAL);
            continue;
        };
        let should_wait =
            || Instant::now() < end && leaders.get(partition).as_ref() == Some(leader);
        match exchange(stream, template.patched(0, index, now_ns()), should_wait) {
            Ok(true) => {
                longest = longest.max(last.elapsed());
                last = Instant::now();
                records += 1;
            }
            Ok(false) => {}
            Err(_) => connection = None,
        }
        thread::sleep(INTERVAL);
    }
    Ok((longest.max(last.elapsed()), records))
}

fn connect(address: &str) -> Result<TcpStream> {
    let address: SocketAddr =
        address.to_socket_addrs()?.next().context("cannot resolve the address")?;
    let stream = TcpStream::connect_timeout(&address, CONNECT_TIMEOUT)?;
    stream.set_nodelay(true)?;
    stream.set_read_timeout(Some(LEADER_CHECK_INTERVAL))?;
    Ok(stream)
}

/// Sends a request and waits for the response as long as `should_wait` holds. Returns whether the
/// records were accepted.
fn exchange(stream: &mut TcpStream, frame: &[u8], should_wait: impl Fn() -> bool) -> Result<bool> {
    stream.write_all(frame)?;
    let mut length = [0; 4];
    loop {
        match stream.peek(&mut length) {
            Ok(4) => break,
            Ok(0) => bail!("the node closed the connection"),
            Ok(_) => {}
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {}
            Err(error) => return Err(error.into()),
        }
        ensure!(should_wait(), "the leader changed");
    }
    let mut result = vec![0; 4 + usize::try_from(u32::from_be_bytes(length))?];
    stream.read_exact(&mut result)?;
    let result = Bytes::from(result).slice(4..);
    let mut reader = Reader::new(&result);
    decode_response_header(&mut reader, ApiKey::Produce, PRODUCE_VERSION)?;
    let response = ProduceResponse::decode(&mut reader, PRODUCE_VERSION)?;
    let partitions = response.responses.iter().flat_map(|topic| &topic.partition_responses);
    Ok(partitions.map(|partition| partition.error_code).eq([0]))
}
