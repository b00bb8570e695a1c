//! Tests that the source leaves its database healthy, and that it handles standbys, upgrades and the
//! features of PostgreSQL 18.

use std::process::Stdio;

use super::{Database, WAIT_TIMEOUT};
use crate::clients::connect::wait;
use crate::clients::stores::{Platform, until};
use crate::harness::child::Signal;

const TOPIC: &str = "srv.public.t";
const TABLE: &str = "CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)";

/// A source that captures the table `t`.
struct Pipeline {
    platform: Platform,
    database: Database,
}

impl Pipeline {
    fn start(database: Database, tables: &str, settings: &str) -> Pipeline {
        database.query("postgres", tables);
        let pipeline = Pipeline { platform: Platform::start(&[TOPIC]), database };
        pipeline.configure(settings);
        pipeline.event_with(r#""after":{"id":1"#);
        pipeline
    }

    fn configure(&self, settings: &str) {
        let settings = format!(
            "status.update.interval.ms=200\nvalue.converter=JsonConverter
            value.converter.schemas.enable=true\n{settings}"
        );
        self.platform.configure("source", &self.database.source("postgres", &settings));
    }

    fn sql(&self, statements: &str) -> String {
        self.database.query("postgres", statements)
    }

    fn request(&self, method: &str, action: &str) -> String {
        self.platform.worker().send(method, &format!("/connectors/source/{action}"), None).1
    }

    fn wait_for_status(&self, holds: impl Fn(&str) -> bool) -> String {
        until(|| self.request("GET", "status"), holds)
    }

    fn event_with(&self, part: &str) -> String {
        let is_match = |value: &&str| value.contains(part);
        let records = self.platform.read(TOPIC, |records| {
            records.iter().filter_map(|record| record.value_str()).any(|value| is_match(&value))
        });
        let mut values = records.iter().filter_map(|record| record.value_str());
        values.find(is_match).expect("it was found above").to_owned()
    }

    /// Stops the connector once it has an offset.
    fn stop(&self) {
        until(|| self.request("GET", "offsets"), |offsets| offsets.contains("lsn"));
        self.request("PUT", "stop");
        self.platform.worker().wait_for_states("source", "STOPPED");
        until(|| self.sql("SELECT active FROM pg_replication_slots"), |active| active == "f");
    }

    fn shut_down_database(&mut self) {
        let mut process = self.database.process.take().expect("the server runs");
        process.stop_with(Signal::INT, WAIT_TIMEOUT).expect("a fast shutdown ends");
    }
}

#[test]
fn only_streaming_publishes_and_unwritable_tables_are_named() {
    let Some(database) = Database::start() else { return };
    let tables = format!("{TABLE}; CREATE TABLE roles (n int); CREATE TABLE t_old () INHERITS (t)");
    let filter = "table.include.list=public.t";
    let pipeline =
        Pipeline::start(database, &tables, &format!("{filter}\nsnapshot.mode=initial_only"));
    assert_eq!(pipeline.sql("SELECT count(*) FROM pg_publication"), "0");
    pipeline.wait_for_status(|status| status.contains("inherit from it, such as public.t_old"));

    pipeline.configure(&format!("{filter}\nsnapshot.mode=always"));
    pipeline.wait_for_status(|status| status.contains("the tables public.roles, public.t_old,"));
    assert!(!pipeline.database.try_query("postgres", "DELETE FROM roles").status.success());
    pipeline.sql("ALTER TABLE roles REPLICA IDENTITY FULL; DROP TABLE t_old; DELETE FROM roles");
    pipeline.wait_for_status(|status| !status.contains("warnings"));
}

#[test]
fn a_paused_source_lets_the_server_shut_down() {
    let Some(database) = Database::start() else { return };
    let mut pipeline = Pipeline::start(database, TABLE, "max.batch.size=1");
    pipeline.request("PUT", "pause");
    pipeline.platform.worker().wait_for_states("source", "PAUSED,PAUSED");
    pipeline.sql("INSERT INTO t SELECT generate_series(2, 20)");
    let has_sent = "SELECT sent_lsn >= pg_current_wal_lsn() FROM pg_stat_replication";
    until(|| pipeline.sql(has_sent), |has_sent| has_sent == "t");
    pipeline.shut_down_database();

    pipeline.database.resume();
    pipeline.request("PUT", "resume");
    for id in 2..=20 {
        pipeline.event_with(&format!(r#""after":{{"id":{id}}}"#));
    }
}

#[test]
fn a_migration_is_described_once_its_commit_is_visible() {
    let Some(mut database) = Database::start() else { return };
    database.crash();
    let settings = ["synchronous_standby_names=absent", "synchronous_commit=local"];
    database.settings.extend(settings.map(str::to_owned));
    database.resume();
    let pipeline = Pipeline::start(database, TABLE, "");
    let migration = "SET synchronous_commit = on; \
        ALTER TABLE t ADD flag boolean NOT NULL DEFAULT true; INSERT INTO t VALUES (2)";
    let mut psql = pipeline.database.psql("postgres");
    let mut psql = psql.args(["-c", migration]).stderr(Stdio::null()).spawn().expect("psql starts");
    let release = "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep' \
        AND EXISTS (SELECT FROM pg_stat_activity WHERE query = 'SELECT txid_current_snapshot()')";
    until(|| pipeline.sql(release), |released| released == "t");
    assert!(psql.wait().expect("psql exits").success());
    let event = pipeline.event_with(r#""after":{"id":2"#);
    assert!(event.contains(r#""optional":false,"default":true,"field":"flag""#), "{event}");
}

#[test]
fn a_source_that_can_become_the_synchronous_standby_warns() {
    let Some(mut database) = Database::start() else { return };
    database.crash();
    let settings = ["synchronous_standby_names=*", "synchronous_commit=local"];
    database.settings.extend(settings.map(str::to_owned));
    database.resume();
    let pipeline = Pipeline::start(database, TABLE, "");
    pipeline.wait_for_status(|status| status.contains("list the standbys by name"));
}

fn changes_before_a_new_publication_are_a_gap(database: Database) {
    let pipeline = Pipeline::start(database, TABLE, "");
    pipeline.stop();
    pipeline.sql("INSERT INTO t VALUES (2)");
    pipeline.configure("publication.name=new");
    pipeline.request("PUT", "resume");
    let status = pipeline.wait_for_status(|status| status.contains("FAILED"));
    assert!(status.contains("publication new did not exist"), "{status}");

    pipeline.configure("publication.name=new\nsnapshot.mode=when_needed");
    pipeline.event_with(r#""after":{"id":2}"#);
    pipeline.sql("INSERT INTO t VALUES (3)");
    pipeline.event_with(r#""after":{"id":3}"#);
}

#[test]
fn a_gap_before_a_publication_is_detected_from_the_error() {
    let Some(database) = Database::start() else { return };
    changes_before_a_new_publication_are_a_gap(database);
}

#[test]
fn a_gap_before_a_publication_is_detected_from_the_warning_of_version_18() {
    let Some(database) = Database::start_version_18() else { return };
    changes_before_a_new_publication_are_a_gap(database);
}

#[test]
fn generated_columns_do_not_block_updates_and_unvalidated_constraints_keep_nulls() {
    let Some(database) = Database::start_version_18() else { return };
    let tables =
        "CREATE TABLE t (id int PRIMARY KEY, n int, twice int GENERATED ALWAYS AS (n * 2) STORED);
        INSERT INTO t VALUES (1); ALTER TABLE t ADD CONSTRAINT has_n NOT NULL n NOT VALID";
    let pipeline =
        Pipeline::start(database, tables, "replica.identity.autoset.values=public.t:FULL");
    pipeline.event_with(r#""after":{"id":1,"n":null,"twice":null}"#);
    pipeline.sql("UPDATE t SET n = 2");
    let event = pipeline.event_with(r#""after":{"id":1,"n":2,"twice":4}"#);
    assert!(event.contains(r#""optional":true,"field":"n""#), "{event}");
    pipeline.wait_for_status(|status| !status.contains("warnings"));

    pipeline.sql(
        "ALTER PUBLICATION dbz_publication SET (publish_generated_columns = none);
        CREATE TABLE v (n int, twice int GENERATED ALWAYS AS (n * 2)); ALTER TABLE v REPLICA IDENTITY FULL",
    );
    pipeline.wait_for_status(|status| {
        status.contains("the tables public.t,") && status.contains("the tables public.v,")
    });
}

#[test]
fn a_standby_is_captured() {
    let Some(mut database) = Database::start_version_18() else { return };
    database
        .query("postgres", &format!("{TABLE}; CREATE PUBLICATION dbz_publication FOR ALL TABLES"));
    let mut standby = Database::start_version_18().expect("it is installed");
    standby.crash();
    let data = standby.directory.path().join("data");
    std::fs::remove_dir_all(&data).expect("the removal succeeds");
    let mut copy = standby.program("pg_basebackup");
    copy.env("PGPASSWORD", super::PASSWORD).args(["-U", "admin", "-R", "-c", "fast", "--no-sync"]);
    let copied = copy.arg("-h").arg(database.directory.path()).arg("-D").arg(data).output();
    assert!(copied.expect("pg_basebackup runs").status.success());
    standby.resume();

    let pipeline = Pipeline { platform: Platform::start(&[TOPIC]), database: standby };
    pipeline.configure("");
    wait(|| {
        database.query("postgres", "SELECT pg_log_standby_snapshot()");
        pipeline.request("GET", "offsets").contains("lsn").then_some(())
    });
    database.query("postgres", "INSERT INTO t VALUES (2)");
    pipeline.event_with(r#""after":{"id":1}"#);
    pipeline.event_with(r#""after":{"id":2}"#);
    pipeline.wait_for_status(|status| status.contains("set hot_standby_feedback=on"));
    database.crash();
}

#[test]
fn a_slot_that_pg_upgrade_has_kept_can_be_trusted_after_a_failover() {
    let Some(mut database) = Database::start_version_18() else { return };
    database.crash();
    super::recovery::promote(&mut database);
    let mut pipeline = Pipeline::start(database, TABLE, "");
    let has_read_all =
        "SELECT confirmed_flush_lsn >= pg_current_wal_lsn() FROM pg_replication_slots";
    until(|| pipeline.sql(has_read_all), |has_read_all| has_read_all == "t");
    pipeline.stop();
    pipeline.shut_down_database();

    let mut upgraded = Database::start_version_18().expect("it is installed");
    let mut process = upgraded.process.take().expect("the server runs");
    process.stop_with(Signal::INT, WAIT_TIMEOUT).expect("a fast shutdown ends");
    let mut upgrade = upgraded.program("pg_upgrade");
    upgrade.env("PGPASSWORD", super::PASSWORD).args(["--no-sync", "-U", "admin", "-D", "data"]);
    upgrade.args(["-o", "-c wal_level=logical", "-O", "-c wal_level=logical"]);
    upgrade.arg("-b").arg(&upgraded.programs).arg("-d");
    let output = upgrade.arg(pipeline.database.directory.path().join("data")).output();
    assert!(output.as_ref().expect("pg_upgrade runs").status.success(), "{output:?}");
    upgraded.resume();
    pipeline.database = upgraded;

    pipeline.sql("INSERT INTO t VALUES (2)");
    pipeline.configure("");
    pipeline.request("PUT", "resume");
    let status = pipeline.wait_for_status(|status| status.contains("FAILED"));
    assert!(status.contains("pg_upgrade") && status.contains("trust_slot"), "{status}");
    pipeline.configure("offset.mismatch.strategy=trust_slot");
    pipeline.event_with(r#""after":{"id":2}"#);
    let slot_start = pipeline.sql("SELECT confirmed_flush_lsn - '0/0' FROM pg_replication_slots");
    pipeline.sql("DELETE FROM t");
    wait(|| {
        let response: serde_json::Value =
            serde_json::from_str(&pipeline.request("GET", "offsets")).ok()?;
        let commit = response["offsets"][0]["offset"]["lsn_commit"].as_u64()?;
        (commit >= slot_start.parse().expect("a number")).then_some(())
    });
    pipeline.configure("");
    pipeline.sql("INSERT INTO t VALUES (3)");
    pipeline.event_with(r#""after":{"id":3}"#);
}
