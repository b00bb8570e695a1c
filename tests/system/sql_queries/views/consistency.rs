//! Reads and committed records of a diamond of views, under a steady load of transfers.
//!
//! `OTTLA_TEST_ROUNDS=1000` makes 1,000 reads after an `INSERT`, and ten times as many reads of the total.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use ottla_client::ProducerRecord;
use ottla_sim_support::{SimRng, seeds};

use super::platform::{Platform, now_ms};
use crate::harness::wait::until_true;
use crate::sql_queries::postgres::Session;

const DEFINITIONS: &str = "
    CREATE STREAM transfers (payer INT, payee INT, amount INT)
      WITH (KAFKA_TOPIC='transfers', VALUE_FORMAT='DELIMITED', PARTITIONS=3);
    CREATE MATERIALIZED VIEW credits AS
      SELECT payee AS account, SUM(amount) AS amount FROM transfers GROUP BY payee;
    CREATE MATERIALIZED VIEW debits AS
      SELECT payer AS account, SUM(amount) AS amount FROM transfers GROUP BY payer;
    CREATE MATERIALIZED VIEW total AS
      SELECT COALESCE(SUM(COALESCE(c.amount, 0) - COALESCE(d.amount, 0)), 0) AS total,
             COALESCE(SUM(c.amount), 0) AS moved
      FROM credits c FULL JOIN debits d ON c.account = d.account;";
/// Each returns 0 and the amount that has been moved.
const TOTALS: [&str; 4] = [
    "SELECT total, moved FROM total;",
    "SELECT c - d, c FROM (SELECT SUM(amount) c FROM credits) x, (SELECT SUM(amount) d FROM debits) y;",
    "SELECT moved - (SELECT SUM(amount) FROM debits), moved FROM total;",
    "SELECT (SELECT SUM(amount) FROM transfers) - moved, moved FROM total;",
];
const SUBSCRIPTION: &str = "SUBSCRIBE (SELECT c - d AS total, c \
    FROM (SELECT SUM(amount) c FROM credits) x, (SELECT SUM(amount) d FROM debits) y)";
/// The account that only the test's session pays to.
const OWN_ACCOUNT: u64 = 100;
/// Bounds the load.
const TRANSFER_INTERVAL: Duration = Duration::from_millis(10);

/// Stops the load, also if the test fails.
struct Load<'a>(&'a AtomicBool);

impl Drop for Load<'_> {
    fn drop(&mut self) {
        self.0.store(false, Ordering::Relaxed);
    }
}

/// Calls `check` while transfers are produced.
fn under_load(platform: &Platform, check: impl FnOnce()) {
    let is_running = AtomicBool::new(true);
    let producer = platform.producer();
    thread::scope(|scope| {
        let _load = Load(&is_running);
        scope.spawn(|| {
            let rng = SimRng::new(1);
            while is_running.load(Ordering::Relaxed) {
                let line = format!("{},{},{}", rng.below(20), rng.below(20), rng.between(1, 99));
                let record = ProducerRecord::new("transfers", line);
                producer(record.with_partition(rng.below(3) as i32));
                thread::sleep(TRANSFER_INTERVAL);
            }
        });
        check();
    });
}

/// Reads the total in each way. The amount must never decrease.
fn check_totals(session: &mut Session, reads: usize, moved: &mut u64) {
    // The last query reads all transfers, so it runs only once.
    let queries = TOTALS[..3].iter().cycle().take(reads - 1).chain(&TOTALS[3..]);
    for query in queries {
        let rows = session.rows(query);
        let amount = rows[0].strip_prefix("0|").and_then(|amount| amount.parse().ok());
        let amount = amount.unwrap_or_else(|| panic!("{query} returns {rows:?}"));
        assert!(amount >= *moved, "{query} returns {amount} after {moved}");
        *moved = amount;
    }
}

/// Checks the first column of a subscription's output.
fn assert_zeros(changes: &str) {
    assert!(changes.lines().skip(1).all(|line| line.starts_with("0,")), "{changes}");
}

fn check_committed_totals(platform: &Platform) {
    platform.run(
        "CREATE STREAM versions (total BIGINT) WITH (KAFKA_TOPIC='total', VALUE_FORMAT='JSON');",
    );
    assert_eq!(
        platform.rows("SELECT COUNT(*) > 3, MIN(total), MAX(total) FROM versions;"),
        ["true,0,0"]
    );
}

#[test]
fn every_total_is_zero_and_every_insert_is_seen() {
    let platform = Platform::start(1, 2);
    platform.run(DEFINITIONS);
    let rounds = seeds(10).count();
    under_load(&platform, || {
        let mut sessions = [0, 1].map(|index| Session::connect(&platform.servers[index]));
        let mut moved = [0; 2];
        for round in 1..=rounds {
            let session = &mut sessions[round % 2];
            session.rows(&format!("INSERT INTO transfers VALUES (0, {OWN_ACCOUNT}, 1);"));
            let lookup = format!("SELECT amount FROM credits WHERE account = {OWN_ACCOUNT};");
            assert_eq!(session.rows(&lookup), [round.to_string()]);
            check_totals(session, 10, &mut moved[round % 2]);
        }
        assert_zeros(&platform.run(&format!("{SUBSCRIPTION} LIMIT 20;")));
    });
    check_committed_totals(&platform);
}

#[test]
fn totals_stay_zero_across_kills_and_pauses() {
    let mut platform = Platform::start(3, 2);
    platform.run(DEFINITIONS);
    for index in 0..2 {
        under_load(&platform, || {
            let mut session = Session::connect(&platform.servers[1 - index]);
            session.rows("INSERT INTO transfers VALUES (0, 1, 1);");
            let mut moved = 0;
            check_totals(&mut session, 10, &mut moved);
            // A paused view delays only the views that read it.
            session.rows("PAUSE debits;");
            let credited = "SELECT SUM(amount) FROM credits;";
            let before = session.rows(credited);
            until_true("the other view advances", || session.rows(credited) != before);
            assert_eq!(session.rows("SELECT total FROM total;"), ["0"]);
            session.rows("RESUME debits; FLUSH;");
            check_totals(&mut session, 10, &mut moved);
            platform.produce_lines("transfers", 0, (0..2000).map(|n| format!("{},1,3", n % 20)));
        });
        platform.kill_and_restart(index);
    }
    assert_eq!(platform.rows(&format!("FLUSH; {}", TOTALS[3]))[0].split(',').next(), Some("0"));
    check_committed_totals(&platform);
}

#[test]
fn rows_leave_a_view_and_its_reader_together_as_time_passes() {
    let platform = Platform::start(1, 1);
    platform.run(
        "CREATE TABLE visits (id int PRIMARY KEY, t timestamptz);
         CREATE MATERIALIZED VIEW recent AS SELECT id FROM visits WHERE t > NOW() - INTERVAL '1 hour';
         CREATE MATERIALIZED VIEW counted AS SELECT COUNT(*) AS n FROM recent;",
    );
    let mut session = Session::connect(&platform.servers[0]);
    let due_ms = now_ms() + 8000;
    let time = format!("TO_TIMESTAMP({due_ms} / 1000.0) - INTERVAL '1 hour'");
    session.rows(&format!("INSERT INTO visits VALUES (1, {time}), (2, NOW()), (3, '2020-01-01');"));
    until_true("the first visit has left", || {
        let rows = session.rows("SELECT n, (SELECT COUNT(*) FROM recent) FROM counted;");
        assert!(rows == ["2|2"] || rows == ["1|1"] && now_ms() >= due_ms - 20, "{rows:?}");
        rows == ["1|1"]
    });
}

#[test]
fn totals_stay_zero_while_an_input_is_replaced() {
    let platform = Platform::start(1, 1);
    platform.run(DEFINITIONS);
    let replace = |factor: u32| {
        platform.run(&format!(
            "CREATE OR REPLACE MATERIALIZED VIEW credits AS SELECT payee AS account, \
             SUM(amount) AS amount FROM transfers WHERE amount > -{factor} GROUP BY payee;"
        ))
    };
    under_load(&platform, || {
        let mut session = Session::connect(&platform.servers[0]);
        session.rows("INSERT INTO transfers VALUES (0, 1, 1);");
        let mut moved = 0;
        check_totals(&mut session, 4, &mut moved);
        thread::scope(|scope| {
            let subscription = scope.spawn(|| platform.run(&format!("{SUBSCRIPTION} LIMIT 80;")));
            let replacing = scope.spawn(|| (1..=2).for_each(|factor| drop(replace(factor))));
            while !replacing.is_finished() {
                check_totals(&mut session, 4, &mut moved);
            }
            assert_zeros(&subscription.join().expect("no panic"));
        });
    });
    check_committed_totals(&platform);
}

#[test]
fn a_reader_of_a_replaced_view_has_its_new_rows() {
    let platform = Platform::start(1, 1);
    platform.run(
        "CREATE TABLE t (id int PRIMARY KEY, v int);
         INSERT INTO t VALUES (1, 1), (2, 1);
         CREATE MATERIALIZED VIEW scaled AS SELECT id, v FROM t;
         CREATE MATERIALIZED VIEW summed AS SELECT SUM(v) AS s FROM scaled; FLUSH;",
    );
    let mut session = Session::connect(&platform.servers[0]);
    for factor in 2..5 {
        let query = format!("SELECT id, v * {factor} AS v FROM t");
        session.rows(&format!("CREATE OR REPLACE MATERIALIZED VIEW scaled AS {query};"));
        assert_eq!(session.rows("SELECT * FROM summed;"), [(2 * factor).to_string()]);
    }
}

#[test]
fn no_read_precedes_an_earlier_lookup() {
    let platform = Platform::start(1, 2);
    platform.run(DEFINITIONS);
    platform.run(
        "CREATE MATERIALIZED VIEW copied AS SELECT account, amount FROM credits;
         INSERT INTO transfers VALUES (0, 1, 1); FLUSH;",
    );
    under_load(&platform, || {
        for server in &platform.servers {
            let mut session = Session::connect(server);
            let mut last = 0;
            for view in ["credits", "copied"].iter().cycle().take(30) {
                let rows = session.rows(&format!("SELECT amount FROM {view} WHERE account = 1;"));
                let amount: u64 = rows[0].parse().expect("a number");
                assert!(amount >= last, "{view} has {amount} after {last}");
                last = amount;
            }
        }
    });
}

#[test]
fn a_subscription_waits_for_a_paused_view() {
    let platform = Platform::start(1, 1);
    platform.run(&format!("{DEFINITIONS} INSERT INTO transfers VALUES (0, 1, 1); FLUSH;"));
    platform.run("PAUSE debits;");
    under_load(&platform, || {
        thread::scope(|scope| {
            let subscription = scope.spawn(|| platform.run(&format!("{SUBSCRIPTION} LIMIT 5;")));
            until_true("the subscription runs", || {
                platform.run("SHOW QUERIES;").contains("SUBSCRIBE")
            });
            let credited = "SELECT SUM(amount) FROM credits;";
            let before = platform.rows(credited);
            until_true("the other view advances", || platform.rows(credited) != before);
            platform.run("RESUME debits;");
            assert_zeros(&subscription.join().expect("no panic"));
        });
    });
}

#[test]
fn a_subscription_and_its_view_agree_on_the_time() {
    let platform = Platform::start(1, 1);
    platform.run(
        "CREATE TABLE tasks (id int PRIMARY KEY, t timestamptz);
         CREATE MATERIALIZED VIEW future AS SELECT id FROM tasks WHERE t > NOW(); FLUSH;",
    );
    let statement =
        "SUBSCRIBE (SELECT a - b AS difference, a FROM (SELECT COUNT(*) b FROM future) x,
        (SELECT COUNT(*) a FROM tasks WHERE t > NOW()) y) LIMIT 6;";
    thread::scope(|scope| {
        let subscription = scope.spawn(|| platform.run(statement));
        while !subscription.is_finished() {
            platform.run("INSERT INTO tasks VALUES (1, NOW() + INTERVAL '1 second'); FLUSH;");
            platform.wait_for_rows("SELECT * FROM future;", &[]);
        }
        assert_zeros(&subscription.join().expect("no panic"));
    });
}
