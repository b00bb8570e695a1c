//! Runs files in sqllogictest's format as one-time queries, without a broker.
//!
//! The project's own files are in `queries`, and `postgres.py record` writes their expected results.
//! `SQL_LOGIC_CASES` names SQLite's suite after `postgres.py filter`, or one of its files, relative to
//! the project root. `docs/test-methods.md` has the commands.

mod database;
mod result;
mod run;
mod script;

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::{env, fs, io, thread};

use result::Fractions;
use run::{Counts, run_script};

const PACKAGE: &str = env!("CARGO_MANIFEST_DIR");
const SUITE_VARIABLE: &str = "SQL_LOGIC_CASES";
const ANSWERED_PERCENT_MIN: usize = 95;
/// Expressions may be nested deeply.
const STACK_BYTES: usize = 16 << 20;

#[test]
fn queries_give_postgresqls_answers() {
    let counts = run_files(&Path::new(PACKAGE).join("tests/logic/queries"), Fractions::Keep);
    assert_eq!(counts.refused + counts.different, 0, "{counts}");
}

#[test]
fn sqlites_suite_is_answered_without_differences() {
    let Some(suite) = env::var_os(SUITE_VARIABLE) else {
        // Unlike `eprintln!`, this is not captured, so `cargo test` shows it too.
        writeln!(io::stderr(), "skipped: {SUITE_VARIABLE} does not name SQLite's suite").unwrap();
        return;
    };
    let counts = run_files(&Path::new(PACKAGE).join("../..").join(suite), Fractions::Truncate);
    assert_eq!(counts.different, 0, "{counts}");
    let total = counts.equal + counts.refused;
    assert!(counts.equal * 100 >= total * ANSWERED_PERCENT_MIN, "{counts}");
}

#[test]
fn runner_detects_refusals_and_differences() {
    let equal = Counts { equal: 1, ..Counts::default() };
    let refused = Counts { refused: 1, ..Counts::default() };
    let different = Counts { different: 1, ..Counts::default() };
    for (script, expected) in [
        ("query II\nSELECT 2, 1\n----\n2\n1", equal),
        ("query II\nSELECT 2, 1\n----\n1 2", different),
        ("query II valuesort\nSELECT 2, 1\n----\n1\n2", equal),
        ("query I\nSELECT 2, 1\n----\n2", different),
        ("query I\nSELECT 1.5\n----\n1", different),
        ("query I\nSELECT 1\n----", different),
        ("query I\nSELECT 1\n----\n1 values hashing to b026324c6904b2a9cb4b88d6d61c81d1", equal),
        (
            "query I\nSELECT 2\n----\n1 values hashing to b026324c6904b2a9cb4b88d6d61c81d1",
            different,
        ),
        (
            "query I nosort a\nSELECT 1\n\nquery I nosort a\nSELECT 2",
            Counts { equal: 1, ..different },
        ),
        ("query I\nSELECT 1 / 0\n----\nNULL", refused),
        ("statement ok\nSET ottla.on_error = 'skip'\n\nquery I\nSELECT 1 / 0\n----", different),
        ("statement error 22012\nSELECT 1 / 0", equal),
        ("statement error 22003\nSELECT 1 / 0", different),
        ("reported zero\nquery I\nSELECT 1\n----\n1", different),
        ("query I\nSELECT absent\n----\n1", refused),
        ("statement ok\nSELECT absent", refused),
        ("statement error absent\nSELECT absent", equal),
        ("statement error OTHER\nSELECT absent", different),
        ("statement error\nSELECT 1", different),
        ("skipif postgresql\nstatement error\nSELECT 1", Counts::default()),
        ("onlyif mysql\nstatement error\nSELECT 1", Counts::default()),
        ("hash-threshold 8\n\nonlyif mysql\nhalt\n\nstatement error\nSELECT 1", different),
        ("halt\n\nstatement error\nSELECT 1", Counts::default()),
    ] {
        assert_eq!(run_script("example", script, Fractions::Keep), expected, "{script}");
    }
}

/// Runs a file, or all files below a directory. Prints the counts of each, and returns their sum.
fn run_files(root: &Path, fractions: Fractions) -> Counts {
    let files = list_files(root);
    assert!(!files.is_empty(), "there are no files in {}", root.display());
    let run_all = move || {
        let mut total = Counts::default();
        for file in files {
            let name = file.display().to_string();
            let counts = run_script(&name, &fs::read_to_string(&file).expect(&name), fractions);
            println!("{name}: {counts}");
            total += counts;
        }
        total
    };
    let runner = thread::Builder::new().stack_size(STACK_BYTES).spawn(run_all);
    let total = runner.expect("a thread starts").join().expect("the files are valid");
    println!("total: {total}");
    total
}

fn list_files(path: &Path) -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir(path) else { return vec![path.to_owned()] };
    let paths = entries.map(|entry| entry.expect("the directory is readable").path());
    let mut files: Vec<_> = paths.flat_map(|path| list_files(&path)).collect();
    files.sort();
    files
}
