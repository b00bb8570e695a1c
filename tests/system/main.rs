//! System tests with real processes: hostile clients, disk faults and crashes.
//!
//! Each test starts its own node on a dedicated loopback address or port, with its data in a
//! temporary directory, and stops it by process ID. Tests wait for conditions instead of sleeping:
//! see [`harness::wait`].
//!
//! # Layout
//! - `harness`: node processes, clients, load generators and wait helpers
//! - `clients`: the Rust client, Streams, the tools, the services and the connectors
//! - `hostile`: malformed requests; `mutations`: randomly corrupted requests; `slow`: stalled
//!   clients
//! - `decoding`: small input that expands when it is decompressed or parsed
//! - `logins`: successful and failed SASL authentication; `secured`: TLS and SASL listeners,
//!   including between nodes
//! - `kerberos`: GSSAPI on listeners, between nodes and in the tools, against MIT's KDC
//! - `embedded_services`: the embedded SQL server and schema registry; `workers`: Kafka Connect
//! - `sql_rights`: the ACLs of SQL's callers
//! - `safe_defaults`: file modes, default addresses and services, and revoked credentials
//! - `console`: the web console over HTTP, `ottla status` and `ottla tail`
//! - `everyday`: `ottla load`, the last records of `ottla tail`, profiles, and what `topics` and `stop` select
//! - `access_growth`: the cost of changing one ACL or quota among many
//! - `security_page`: the commands in `docs/security.md`; `manual`: the other pages, and the files
//!   in `packaging/`
//! - `cluster`: three nodes, one of which goes down; `faults`: other node faults under load
//! - `voters`: controllers that join and leave; `elections`: partition leader elections, including
//!   unclean elections
//! - `controller_only`: the tools against a node without a broker
//! - `balancing`: the balancer, and `ottla cluster balance`
//! - `membership`: nodes that form, join and leave a cluster by themselves
//! - `cut_off`: leaders that lose contact with the cluster
//! - `transactions`: several producers while a node hangs
//! - `queues`: share groups with per-key ordering and a dead-letter queue, while the leader is
//!   killed
//! - `connections`: many connections and their limits; `descriptors`: file descriptor exhaustion
//! - `startup`: startup errors, and legacy configurations
//! - `damage`: files corrupted by a crash or a disk; `full_disk`: no free space
//! - `directories`: several log directories, one of which fails
//! - `deleted_records`: DeleteRecords in a cluster that loses nodes
//! - `joining`: the Rust consumer's first join of a classic group
//! - `new_topics`: programs that read a topic immediately after creating it
//! - `moves`: logs that move to another directory
//! - `tiered`: old segments in object storage
//! - `restore`: restoring a lost cluster from its bucket
//! - `diskless`: diskless topics while brokers crash, hang and lose their disks
//! - `mirrors`: cluster mirrors between two clusters
//! - `kept`: state written by the last release
//! - `life`: all components together, through a long series of failures and changes
//! - `schemas`: registries that crash, hang and lose their brokers
//! - `hung_broker`: changes in a registry and a SQL server while a broker hangs
//! - `schema_validation`: brokers that validate produced records against a registry
//! - `avro_bytes`: the encoding of the Avro schema `"bytes"`
//! - `sql_queries`: results of generated and handwritten SQL queries, with several partitions
//! - `permissions`: ACLs; `group_acls`: ACLs for the groups in OAuth tokens
//! - `topic_rules`: rules for creating, changing and deleting topics
//! - `audit`: the audit log
//! - `quotas`: client, partition and connection rate limits; `credentials`: users and tokens across
//!   a cluster
//! - `background_jobs`: internal failures, as reported by `ottla status`
//! - `should_run`: missing workers, servers and coordinators in `ottla status`, and lag without a commit
//! - `client_metrics`: client metrics on the metrics page and at a collector
//! - `crash`: kill -9 under load; `shutdown`: SIGTERM under load; `signals`: other signals, and
//!   logging to a full disk
//! - `rolling_restart`: `ottla cluster safe-to-stop`, and the health checks
//! - `test_cluster`: `ottla test-cluster` and its control interface
//! - `portable`: the implementations that macOS uses
//! - `commands`, `errors`, `completion`: the command line
//! - `windowed_keys`: windowed Streams counts in the console consumer

// These tests need Linux: `/proc`, `ptrace`, namespaces and many loopback addresses.
#![cfg(target_os = "linux")]

mod access_growth;
mod audit;
mod avro_bytes;
mod background_jobs;
mod balancing;
mod blocked_output;
mod client_metrics;
mod clients;
mod cluster;
mod commands;
mod completion;
mod connections;
mod console;
mod controller_only;
mod crash;
mod credentials;
mod cut_off;
mod damage;
mod decoding;
mod deleted_records;
mod descriptors;
mod directories;
mod diskless;
mod elections;
mod embedded_services;
mod errors;
mod everyday;
mod faults;
mod full_disk;
mod group_acls;
mod harness;
mod hostile;
mod http_services;
mod hung_broker;
mod ineffective_settings;
mod joining;
mod kept;
mod kerberos;
mod life;
mod logins;
mod manual;
mod membership;
mod mirrors;
mod moves;
mod mutations;
mod new_topics;
mod permissions;
mod portable;
mod queues;
mod quotas;
mod restore;
mod rolling_restart;
mod safe_defaults;
mod schema_validation;
mod schemas;
mod secured;
mod security_page;
mod should_run;
mod shutdown;
mod signals;
mod slow;
mod sql_queries;
mod sql_rights;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod stalls;
mod startup;
mod synced_state;
mod test_cluster;
mod tiered;
mod tool_progress;
mod topic_rules;
mod transactions;
mod voters;
mod windowed_keys;
mod workers;
