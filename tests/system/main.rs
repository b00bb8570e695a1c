//! Real processes and what can happen to them: hostile clients, faults of the disk, sudden death.
//!
//! Each test starts its own node on a loopback address of its own, with its data in a temporary
//! directory, and stops it by its process id. Nothing waits blindly: see [`harness::wait`].
//!
//! # Layout
//! - `harness`: a node as a process, connections to it, load on it, and waiting
//! - `hostile`: bytes that are no requests; `mutations`: requests that were spoiled; `slow`: clients that stall
//! - `decoding`: small input that grows when it is decompressed or parsed
//! - `logins`: SASL, right and wrong; `secured`: listeners with TLS and logins, between nodes too
//! - `beside`: SQL and schemas beside a node; `workers`: Kafka Connect
//! - `console`: the web console over HTTP, `ottla status` and `ottla tail`
//! - `security_page`: the commands of `docs/security.md`; `manual`: the other pages, and the files of `packaging/`
//! - `cluster`: three nodes, of which one ends; `faults`: whatever else can happen to one of them under load
//! - `voters`: controllers that join and leave; `elections`: leaders of partitions, also for want of a better one
//! - `transactions`: several producers, while one of the nodes hangs
//! - `queues`: share groups with order by key and dead letters, whose leader is killed
//! - `connections`: many of them, and the limits on them; `descriptors`: none left, or fewer than files
//! - `startup`: why a node does not start, and configurations of other days
//! - `damage`: files that a crash or a disk has spoiled; `full_disk`: no room left
//! - `directories`: several log directories, one of which fails
//! - `deleted_records`: DeleteRecords in a cluster that loses nodes
//! - `new_topics`: programs that create topics and read them at once
//! - `moves`: logs that move to another directory
//! - `tiered`: old segments in an object store; `bucket`, `server`: MinIO for them
//! - `restore`: lost clusters that come back from their stores
//! - `diskless`: records that the store acknowledges, while their brokers end, hang and lose their disks
//! - `kept`: state that the last release has written
//! - `life`: a company of all parts, and what happens to it in a hundred days
//! - `schemas`: registries that end, hang and lose their brokers
//! - `sql_queries`: results of generated and particular SQL queries, with several partitions
//! - `permissions`: ACLs
//! - `quotas`: rates of clients, partitions and connections; `credentials`: users and tokens of a cluster
//! - `background_jobs`: failures that only the node sees, in `ottla status`
//! - `client_metrics`: metrics of clients, on the page and at a collector
//! - `crash`: kill -9 under load; `shutdown`: SIGTERM under load; `signals`: other signals, and a log on a full disk
//! - `portable`: the implementations that macOS uses
//! - `commands`, `errors`, `completion`: the command line as people type it
//! - `windowed_keys`: counts of Kafka Streams on the console

// These tests need Linux: `/proc`, `ptrace`, namespaces and many loopback addresses.
#![cfg(target_os = "linux")]

mod background_jobs;
mod beside;
mod blocked_output;
#[path = "../../crates/cli/tests/clients/bucket.rs"]
mod bucket;
mod client_metrics;
mod cluster;
mod commands;
mod completion;
mod connections;
mod console;
mod crash;
mod credentials;
mod damage;
mod decoding;
mod deleted_records;
mod descriptors;
mod directories;
mod diskless;
mod elections;
mod errors;
mod faults;
mod full_disk;
mod harness;
mod hostile;
mod kept;
mod life;
mod logins;
mod manual;
mod moves;
mod mutations;
mod new_topics;
mod permissions;
mod portable;
mod queues;
mod quotas;
mod restore;
mod schemas;
mod secured;
mod security_page;
#[path = "../../crates/cli/tests/clients/server.rs"]
mod server;
mod shutdown;
mod signals;
mod slow;
mod sql_queries;
mod startup;
mod tiered;
mod transactions;
mod voters;
mod windowed_keys;
mod workers;
