//! Seeded mutations of valid inputs. No parser may panic, overflow its stack, or size an allocation
//! from an untrusted length.
//!
//! Set `OTTLA_TEST_ROUNDS` to run more seeds. Set `OTTLA_TEST_CORPUS` to the absolute path of
//! `fuzz/corpus` to write the samples for libFuzzer.

mod memory;
mod mutator;
mod samples;

use std::io::Write as _;
use std::path::Path;

use ottla_sim_support::{SeedGuard, SimRng, seeds};

/// Number of inputs per seed.
const INPUTS: usize = 50;

/// A parser's memory budget: a fixed amount, plus an amount per input byte.
const FIXED_BYTES_MAX: usize = 16 << 20;
const BYTES_PER_INPUT_BYTE_MAX: usize = 500;

/// The fixed budget for Avro data, which may contain a million zero-length values, such as nulls in
/// an array.
const AVRO_FIXED_BYTES_MAX: usize = 160 << 20;

/// Runs a target on one input within the memory limit, and returns whether it accepted the input.
fn bounded(target: fn(&[u8]) -> bool, input: &[u8]) -> bool {
    bounded_by(FIXED_BYTES_MAX, target, input)
}

fn bounded_by(fixed_bytes: usize, target: fn(&[u8]) -> bool, input: &[u8]) -> bool {
    let (is_accepted, peak) = memory::peak(|| target(input));
    let limit = fixed_bytes + input.len() * BYTES_PER_INPUT_BYTE_MAX;
    let start = input[..input.len().min(1000)].escape_ascii();
    assert!(peak <= limit, "used {peak} bytes for a {}-byte input: {start}", input.len());
    is_accepted
}

fn run(name: &str, target: fn(&[u8]) -> bool, samples: &[Vec<u8>], usual_seeds: u64) {
    let has_avro_data = matches!(name, "avro_datum" | "iceberg_manifest");
    let fixed_bytes = if has_avro_data { AVRO_FIXED_BYTES_MAX } else { FIXED_BYTES_MAX };
    for (index, sample) in samples.iter().enumerate() {
        assert!(bounded(target, sample), "sample {index} was rejected: {}", sample.escape_ascii());
        if let Some(corpus) = std::env::var_os("OTTLA_TEST_CORPUS") {
            let directory = Path::new(&corpus).join(name);
            std::fs::create_dir_all(&directory).expect("a directory");
            std::fs::write(directory.join(format!("sample-{index}")), sample).expect("written");
        }
    }
    let seeds = seeds(usual_seeds);
    // A stack overflow or a failed allocation aborts the process, which loses any captured output.
    writeln!(std::io::stderr(), "{name}: seeds {seeds:?}").expect("written");
    let mut accepted = 0;
    for seed in seeds.clone() {
        let _seed = SeedGuard(seed);
        let rng = SimRng::new(seed);
        accepted += (0..INPUTS)
            .filter(|_| bounded_by(fixed_bytes, target, &mutator::mutated(samples, &rng)))
            .count();
    }
    assert!(accepted > 0 || seeds != (0..usual_seeds), "no mutation got past the first checks");
}

macro_rules! targets {
    ($($name:ident: $seeds:expr,)*) => {$(
        #[test]
        fn $name() {
            run(stringify!($name), fuzzing::$name, &samples::$name(), $seeds);
        }
    )*};
}

// Each target with its default number of seeds.
targets! {
    avro_datum: 40,
    avro_file: 40,
    bson: 100,
    bson_json: 60,
    iceberg_manifest: 20,
    journal_index: 60,
    kerberos_ap_request: 60,
    kerberos_config: 60,
    kerberos_keytab: 60,
    kerberos_ticket_cache: 60,
    key_store: 6,
    mqtt: 40,
    mysql_binlog: 100,
    mysql_ddl: 20,
    pgoutput: 100,
    segment_manifest: 40,
    snapshot_manifest: 60,
    sql: 40,
}

#[test]
fn deep_nesting_does_not_overflow_the_stack() {
    let nested = |start: &str, open: &str, middle: &str, close: &str| {
        format!("{start}{}{middle}{};", open.repeat(20_000), close.repeat(20_000))
    };
    for statement in [
        nested("SELECT ", "(", "1", ")"),
        nested("SELECT ", "f(", "1", ")"),
        nested("SELECT ", "NOT ", "a", ""),
        nested("SELECT ", "CASE WHEN ", "a", " THEN 1 END"),
        nested("SELECT ", "", "a", "[1]"),
        nested("SELECT ", "", "a", "->b"),
        nested("SELECT ", "", "a", " AT TIME ZONE 'UTC'"),
        nested("", "EXPLAIN ", "SELECT 1 FROM s", ""),
        nested("CREATE TYPE t AS ", "ARRAY<", "INT", ">"),
        nested("CREATE TYPE t AS ", "", "INT", " ARRAY"),
    ] {
        assert!(!bounded(fuzzing::sql, statement.as_bytes()));
    }
    bounded(fuzzing::mysql_ddl, nested("CREATE TABLE t (a INT DEFAULT ", "(", "1", ")").as_bytes());
    assert!(!bounded(fuzzing::bson_json, nested("", "{a:[", "1", "]}").as_bytes()));
    let arrays = nested("", r#"{"type":"array","items":"#, r#""int""#, "}");
    assert!(!bounded(fuzzing::avro_datum, arrays.as_bytes()));
    let list = br#"{"type":"record","name":"l","fields":[{"name":"n","type":["null","l"]}]}"#;
    assert!(!bounded(fuzzing::avro_datum, &[&list[..], b"\n", &[2; 100_000]].concat()));
    let groups = nested("[realms]\n", "a = {\nb = c\n", "", "}\n");
    assert!(!bounded(fuzzing::kerberos_config, groups.as_bytes()));
    assert!(!bounded(fuzzing::segment_manifest, nested("", "[", "1", "]").as_bytes()));
}

#[test]
fn avro_array_that_claims_billions_of_nulls_is_rejected() {
    let input = b"{\"type\":\"array\",\"items\":\"null\"}\n\xfe\xff\xff\xff\x7f\0";
    assert!(!bounded_by(AVRO_FIXED_BYTES_MAX, fuzzing::avro_datum, input));
}

#[test]
fn journal_entry_at_a_position_that_would_overflow_is_rejected() {
    let mut index = samples::journal_index().remove(0);
    index[60..68].fill(0xff);
    assert!(!bounded(fuzzing::journal_index, &index));
}

#[test]
fn sql_types_that_double_with_each_statement_are_rejected() {
    let mut text = "CREATE TYPE t0 AS INT;".to_owned();
    for level in 0..20 {
        text.push_str(&format!("CREATE TYPE t{} AS STRUCT<a t{level}, b t{level}>;", level + 1));
    }
    assert!(!bounded(fuzzing::sql, text.as_bytes()));
}

#[test]
fn sql_types_that_grow_deeper_with_each_statement_are_rejected() {
    let mut text = "CREATE TYPE t0 AS INT;".to_owned();
    for level in 0..10 {
        text.push_str(&format!(
            "CREATE TYPE t{} AS {}t{level}{};",
            level + 1,
            "ARRAY<".repeat(150),
            " >".repeat(150)
        ));
    }
    assert!(!bounded(fuzzing::sql, text.as_bytes()));
}
