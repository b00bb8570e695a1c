//! `ottla-load`: a benchmark load generator for any Kafka cluster. Most subcommands target a single
//! node.
//!
//! Requests are encoded once and then patched, so that the generator is not the bottleneck. Each
//! subcommand prints one line of JSON. Latency is measured from the time a request was scheduled,
//! not from the time it could be sent.
//!
//! # Layout
//! - `peer`: a blocking connection with one request in flight
//! - `template`: a produce request that is patched instead of re-encoded
//! - `connections`: polling of many connections
//! - `pace`: requests at a fixed rate
//! - `produce`: producing at maximum throughput or at a fixed rate
//! - `trickle`: producing records at a fixed rate, batched as by a real producer
//! - `consume`: tailing consumers and end-to-end latency
//! - `share_join`, `share_consume`: share group members that acquire and accept records
//! - `topics`: creating topics, and waiting until every partition accepts writes
//! - `leaders`, `silence`: leadership and unavailability during node failures
//! - `steady`: producing at a fixed rate to a cluster whose leaders change
//! - `serial`: producing to one partition of a cluster, one request at a time
//! - `skewed`: producing unevenly to many partitions of a cluster, with tailing consumers
//! - `diskless`: simulated brokers whose partitions exist only in the metadata
//! - `put`: direct writes to object storage
//! - `membership`: finding coordinators and joining groups
//! - `heartbeat`, `gather`, `offsets`: coordinator throughput, memory usage and load time

mod connections;
mod consume;
mod diskless;
mod gather;
mod heartbeat;
mod leaders;
mod membership;
mod offsets;
mod pace;
mod peer;
mod produce;
mod put;
mod serial;
mod share_consume;
mod share_join;
mod silence;
mod skewed;
mod steady;
mod template;
mod topics;
mod trickle;

use anyhow::Result;
use clap::{Parser, Subcommand};
use std::process::ExitCode;

/// Load generator for benchmarks
#[derive(Debug, Parser)]
#[command(name = "ottla-load")]
struct Arguments {
    #[command(subcommand)]
    verb: Operation,
}

#[derive(Debug, Subcommand)]
enum Operation {
    /// Wait for a server and report when it acknowledged its first record
    FirstAck(topics::FirstAck),
    /// Create a topic
    Create(topics::Create),
    /// Delete a topic
    Delete(topics::Delete),
    /// Produce one record to every partition, until all are acknowledged
    AckAll(topics::AckAll),
    /// Wait until all nodes of a cluster report leaders for a topic
    AwaitLeaders(leaders::AwaitOptions),
    /// Wait until all nodes of a cluster have noticed a node failure
    AwaitLost(diskless::AwaitLostOptions),
    /// Create many partitions on simulated brokers, then fail one of the brokers
    Diskless(diskless::Options),
    /// Produce to a cluster and report the longest partition outage
    Silence(silence::Options),
    /// Produce to a cluster at a fixed rate, following the leaders
    Steady(steady::Options),
    /// Produce to one partition of a cluster, one request at a time
    Serial(serial::Options),
    /// Produce to a cluster's partitions with a Zipf distribution, and consume the records
    Skewed(skewed::Options),
    /// Produce records
    Produce(produce::Options),
    /// Produce records at a fixed rate, batching those that are due
    Trickle(trickle::Options),
    /// Write requests that arrive at a fixed rate directly to object storage
    Put(put::Options),
    /// Tail a topic and measure end-to-end latency
    Consume(consume::Options),
    /// Join a share group with several members and wait until all partitions are assigned
    ShareJoin(share_join::Options),
    /// Acquire and accept records as the members of a share group
    ShareConsume(share_consume::Options),
    /// Join groups, one member each
    Join(heartbeat::JoinOptions),
    /// Send heartbeats for members that have joined
    Beat(heartbeat::HeartbeatOptions),
    /// Create groups and open transactions
    Gather(gather::Options),
    /// Commit offsets for many groups that share one partition of the offsets topic
    Commit(offsets::CommitOptions),
    /// Wait until a group's offsets are loaded
    AwaitOffsets(offsets::AwaitOptions),
}

fn main() -> ExitCode {
    match run(Arguments::parse().verb) {
        Ok(line) => {
            println!("{line}");
            ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run(operation: Operation) -> Result<serde_json::Value> {
    match operation {
        Operation::FirstAck(options) => topics::first_ack(&options),
        Operation::Create(options) => topics::create(&options),
        Operation::Delete(options) => topics::delete(&options),
        Operation::AckAll(options) => topics::ack_all(&options),
        Operation::AwaitLeaders(options) => leaders::wait(&options),
        Operation::AwaitLost(options) => diskless::await_lost(&options),
        Operation::Diskless(options) => diskless::run(&options),
        Operation::Silence(options) => silence::run(&options),
        Operation::Steady(options) => steady::run(&options),
        Operation::Serial(options) => serial::run(&options),
        Operation::Skewed(options) => skewed::run(&options),
        Operation::Produce(options) => produce::run(&options),
        Operation::Trickle(options) => trickle::run(&options),
        Operation::Put(options) => put::run(&options),
        Operation::Consume(options) => consume::run(&options),
        Operation::ShareJoin(options) => share_join::run(&options),
        Operation::ShareConsume(options) => share_consume::run(&options),
        Operation::Join(options) => heartbeat::join_all(&options),
        Operation::Beat(options) => heartbeat::send_heartbeats(&options),
        Operation::Gather(options) => gather::run(&options),
        Operation::Commit(options) => offsets::commit(&options),
        Operation::AwaitOffsets(options) => offsets::wait(&options),
    }
}
