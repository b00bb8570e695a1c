//! The Rust consumer and the tools against a real node. Output of tools is compared with that of Apache's.
//!
//! # Layout
//! - `node`: the process; `server`: a database or another server that a connector talks to; `bucket`: one for S3
//! - `consumer`, `group`, `consumer_protocol`: the library
//! - `transactions`: the producer's transactions
//! - `secured`: TLS and logins of the library
//! - `streams`: applications of Kafka Streams
//! - `explained`: rebalances and expiry that `consumer-groups` shows beyond Kafka's protocol
//! - `console`: `ottla console-producer` and `ottla console-consumer`, by the cases in `tests/golden/cli/console`
//! - `connect`: a worker of Kafka Connect
//! - `http`: the HTTP sinks and the HTTP source
//! - `https`: HTTPS and logins of all servers
//! - `life`: tables that change at random while all is killed, for the tests of both databases
//! - `mirror`: MirrorMaker between two nodes
//! - `mysql`: tables of MariaDB and MySQL as events and back, where they are installed
//! - `object_store`: requests to a bucket, where MinIO is installed
//! - `opensearch`: records as documents, where OpenSearch is installed
//! - `postgres`: tables of PostgreSQL as events and back, where PostgreSQL is installed
//! - `redis`, `mqtt`, `mongodb`, `clickhouse`: their connectors, where the servers are installed; `stores`: node and worker for them
//! - `registry`: the schema registry, and serializers; `schema_ids`: records whose headers name their schemas;
//!   `schema_rules`: rules that encrypt
//! - `s3`: records as objects, where MinIO is installed
//! - `saved_json`: requests in the encodings of editors
//! - `signals`: signals and incremental snapshots, for the tests of both databases
//! - `sql`: streams and tables in SQL, and their prompt
//! - `sql_servers`: tables that several servers hold, and rows that are inserted in a stream
//! - `tables`: topics as Iceberg tables, and their catalog
//! - `tools`: tools that manage a cluster, by the cases in `tests/golden/cli/cluster`

// These tests need Linux: `/proc`, Debian's servers and many loopback addresses.
#![cfg(target_os = "linux")]

mod bucket;
mod clickhouse;
mod connect;
mod console;
mod consumer;
mod consumer_protocol;
mod dns;
mod explained;
mod group;
mod http;
mod https;
mod jdbc;
mod life;
mod mirror;
mod mongodb;
mod mqtt;
mod mysql;
mod node;
mod object_store;
mod opensearch;
mod postgres;
mod redis;
mod registry;
mod s3;
mod saved_json;
mod schema_ids;
mod schema_rules;
mod secured;
mod server;
mod signals;
mod sql;
mod sql_servers;
mod stores;
mod streams;
mod tables;
mod tools;
mod transactions;
