//! Tests the Rust client, the tools and the services against a real node. Tool output is compared
//! with that of the Apache tools.
//!
//! # Layout
//! - `node`: the node process
//! - `server`, `bucket`: databases, S3 and other servers that connectors use
//! - `consumer`, `group`, `consumer_protocol`: the consumer library
//! - `transactions`: producer transactions
//! - `secured`: TLS and authentication in the client library
//! - `streams`: Kafka Streams applications
//! - `group_diagnostics`: rebalance reasons and offset expiry in `consumer-groups`
//! - `console`: `ottla console-producer` and `ottla console-consumer`, checked against
//!   `tests/golden/cli/console`
//! - `connect`: Kafka Connect workers
//! - `http`: the HTTP sinks and the HTTP source
//! - `https`: HTTPS and authentication of all servers
//! - `life`: the crash test with randomly changing tables, shared by both databases
//! - `mirror`: MirrorMaker between two nodes
//! - `mysql`: MariaDB and MySQL sources and sinks, if the servers are installed
//! - `object_store`: requests to a bucket, if MinIO is installed
//! - `opensearch`: the OpenSearch sink, if OpenSearch is installed
//! - `postgres`: PostgreSQL sources and sinks, if PostgreSQL is installed
//! - `redis`, `mqtt`, `mongodb`, `clickhouse`: their connectors, if the servers are installed
//! - `stores`: the node and worker for those connector tests
//! - `registry`: the schema registry and serializers
//! - `schema_ids`: schema IDs in record headers
//! - `schema_rules`: encryption rules
//! - `s3`: the S3 sink, if MinIO is installed
//! - `saved_json`: request bodies in the encodings that editors produce
//! - `signals`: signals and incremental snapshots, shared by both databases
//! - `sql`: SQL streams and tables, and the SQL prompt
//! - `sql_servers`: tables spread over several servers, and streaming inserts
//! - `tables`: Iceberg tables and their catalog
//! - `tools`: the administration tools, checked against `tests/golden/cli/cluster`

// These tests need Linux: `/proc`, Debian's servers and many loopback addresses.
#![cfg(target_os = "linux")]

mod bucket;
mod clickhouse;
mod connect;
mod console;
mod consumer;
mod consumer_protocol;
mod dns;
mod group;
mod group_diagnostics;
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
