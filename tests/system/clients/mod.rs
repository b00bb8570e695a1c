//! Tests the Rust client, the tools and the services against a real node. Tool output is compared
//! with that of the Apache tools.

mod clickhouse;
mod connect;
mod console;
mod consumer;
mod consumer_protocol;
mod dns;
mod group;
mod group_diagnostics;
pub mod http;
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
mod share_consumer;
mod signals;
mod sql;
mod sql_servers;
mod stores;
mod streams;
mod tables;
mod tools;
mod transactions;
