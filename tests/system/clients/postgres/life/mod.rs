//! Applies random changes to PostgreSQL while the worker, node and database are killed and the slot
//! is dropped.
//!
//! Run it with `cargo xtask clients postgres`. It runs for `OTTLA_TEST_MINUTES`, and is skipped if
//! that is not set.

mod kinds;

use std::path::Path;
use std::process::Child;

use ottla_sim_support::SimRng;

use super::{Database, PASSWORD, recovery};
use crate::clients::connect::{Worker, wait};
use crate::clients::life::{self, ColumnType, Side, Table, TestDatabase};
use crate::clients::node::Node;

/// Formats a value for display, abbreviating a long value to a prefix and a hash.
const SHOWN: &str = "CREATE FUNCTION shown(text) RETURNS text LANGUAGE sql IMMUTABLE AS $$ \
     SELECT coalesce(CASE WHEN length($1) > 40 THEN left($1, 9) || '...' || md5($1) ELSE replace($1, E'\\n', '\\n') END, '-') $$";

/// A server with the databases `postgres` and `copy`.
struct Pair(Database);

impl Pair {
    fn start() -> Option<Pair> {
        let database = Database::start()?;
        database.query("postgres", "CREATE DATABASE copy");
        database.query("copy", SHOWN);
        database
            .query("postgres", &format!("{SHOWN}; CREATE TYPE mood AS ENUM ('calm', 'it''s ok')"));
        Some(Pair(database))
    }
}

impl TestDatabase for Pair {
    const KINDS: &'static [ColumnType] = &kinds::KINDS;
    const TOPICS: &'static str = "srv.public.";
    const OBJECT: &'static str = "json_build_object";
    const AFTER_ALTER: &'static str = "";
    const MESSAGES: &'static [&'static str] = &[
        "DO $$ BEGIN PERFORM pg_logical_emit_message(true, 'outbox', 'x'); END $$",
        "DO $$ BEGIN PERFORM pg_logical_emit_message(false, 'heartbeat', 'x'); END $$",
    ];

    fn conflict(table: &Table) -> String {
        let set = table.columns.iter().map(|name| format!("{name} = EXCLUDED.{name}"));
        let set = match set.collect::<Vec<_>>().join(", ") {
            set if set.is_empty() => "NOTHING".to_owned(),
            set => format!("UPDATE SET {set}"),
        };
        format!("ON CONFLICT ({}) DO {set}", table.key.join(", "))
    }

    /// Stores large values out of line and uncompressed, so that updates to other columns do not
    /// include them.
    fn storage(table: &str, column: &str, kind: &ColumnType) -> Option<String> {
        let is_large = |value: &&str| ["repeat", "fill"].iter().any(|word| value.contains(word));
        let is_large = kind.values.iter().any(is_large);
        is_large.then(|| format!("ALTER TABLE {table} ALTER {column} SET STORAGE EXTERNAL"))
    }

    fn create(table: &Table) -> String {
        let is_parted = table.name == "parted";
        let partitions = if is_parted { " PARTITION BY LIST (region)" } else { "" };
        let mut statements = vec![table.create() + partitions];
        statements
            .extend(table.kinds().filter_map(|(name, kind)| Self::storage(table.name, name, kind)));
        for region in (0..3).filter(|_| is_parted) {
            statements.push(format!(
                "CREATE TABLE parted_{region} PARTITION OF parted FOR VALUES IN ({region})"
            ));
        }
        if table.name == "pairs" {
            statements.push("ALTER TABLE pairs REPLICA IDENTITY FULL".to_owned());
        }
        statements.join(";") + ";"
    }

    fn columns(table: &str) -> String {
        format!(
            "SELECT attname FROM pg_attribute WHERE attrelid = '{table}'::regclass AND attnum > 0 AND NOT attisdropped \
             AND attname NOT IN ('id', 'region') ORDER BY attnum"
        )
    }

    fn source(&self, _node: &Node) -> String {
        let extra = "publish.via.partition.root=true\ninterval.handling.mode=string\nstatus.update.interval.ms=500";
        self.0.source("postgres", extra)
    }

    fn connection(&self) -> String {
        let host = self.0.directory.path().display();
        format!(
            "connection.url=jdbc:postgresql:///copy?host={host}\nconnection.user=admin\nconnection.password={PASSWORD}"
        )
    }

    fn try_rows(&self, side: Side, sql: &str) -> Result<String, String> {
        let output = self.0.try_query(if side == Side::Copy { "copy" } else { "postgres" }, sql);
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim_matches('\n').to_owned();
        if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
    }

    fn script(&self, file: &Path) -> Child {
        self.0.psql("postgres").arg("-f").arg(file).spawn().expect("psql runs")
    }

    fn kill(&mut self) {
        self.0.crash();
    }

    fn restart(&mut self) {
        self.0.resume();
    }

    fn stop_before_commit(&self, worker: Worker, sql: &str) {
        recovery::stop_before_commit(&self.0, worker, sql);
    }

    fn lose_changes(&self, rng: &SimRng, change: impl FnOnce()) {
        wait(|| self.try_rows(Side::Original, "SELECT pg_drop_replication_slot('debezium')").ok());
        change();
        if rng.one_in(2) {
            self.rows("SELECT pg_create_logical_replication_slot('debezium', 'pgoutput')");
        }
    }
}

#[test]
fn values_of_every_kind_are_the_same_in_the_copy() {
    let Some(database) = Pair::start() else { return };
    life::every_kind_is_copied(&database);
}

#[test]
fn copies_are_equal_whatever_happens() {
    match life::duration() {
        Some(_) => life::copies_are_equal(|_| Pair::start()),
        None => println!("skipped: it takes minutes (cargo xtask clients postgres)"),
    }
}
