//! Reads that use an index or a view's key, compared with reads of the view's topic.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use ottla_sim_support::{SeedGuard, SimRng, seeds};
use ottla_sql::Engine;
use ottla_sql::cuts::Cuts;
use ottla_sql::engine::{ResultRow, SelectPlan, ViewStores};
use ottla_sql::executor::{Steps, ViewRows};
use ottla_sql::rules::Language;
use ottla_sql_generator::Row;

use crate::client::{one_time_rows, parse_select, plan};
use crate::deployment::{Message, Outcome, create_view, new_engine, to_row};
use crate::simulation::{START_MS, Simulation};
use crate::worker::Crashes;

const ITEMS: &str = "CREATE TABLE items (id INT PRIMARY KEY, n INT, s STRING, x DOUBLE)
    WITH (KAFKA_TOPIC='items', PARTITIONS=3, FORMAT='JSON');";
/// Long strings differ only after the part that an index has.
const LONG_STRING: &str = "CASE WHEN s LIKE 'z%' THEN REPEAT('z', 1100) || s ELSE s END";
const COLUMNS: &str = "id, n, x,
    CAST(n AS NUMERIC) / 4 AS d, n > 0 AS b, CAST(x AS REAL) AS r, CAST(s AS CHAR(3)) AS c,
    TIMESTAMPTZ '2026-03-01 00:00+00' + n * INTERVAL '1 hour' AS t, DATE '2026-03-01' + n AS day";
const GROUPS: &str = "(SELECT s, n, MIN(id) AS id, MAX(x) AS x FROM items GROUP BY s, n) AS g";
const STRINGS: [&str; 10] = ["", "a", "a ", "ab", "B", "é", "\u{ffff}", "😀", "z1", "z2"];
const NAMES: [&str; 10] = ["id", "n", "x", "s", "d", "b", "r", "c", "t", "day"];

struct View {
    engine: Engine,
    simulation: Simulation,
    steps: Steps,
    reads: Arc<AtomicUsize>,
}

impl View {
    fn start(seed: u64, query: &str, is_stored: bool, crashes: Crashes) -> Outcome<Self> {
        let mut engine = new_engine(&[])?;
        engine.cuts = Some(Cuts::new(|| {}));
        engine.execute(&engine.parse(ITEMS)?[0])?;
        let text = format!("CREATE MATERIALIZED VIEW v AS {query};");
        let query = create_view(&mut engine, &text, is_stored)?.ok_or("no query started")?;
        let reads = Arc::default();
        let mut simulation = Simulation::new(seed, crashes);
        simulation.cluster.disk_reads = Some(Arc::clone(&reads));
        simulation.start(&engine, &query)?;
        Ok(Self { engine, simulation, steps: query.monitor.steps.ok_or("no steps")?, reads })
    }

    fn execute(&mut self, statement: &str) -> Outcome<()> {
        self.engine.execute(&self.engine.parse(statement)?[0])?;
        let catalog = &self.engine.catalog;
        self.steps.set_indexes(catalog.indexed_columns(&catalog.sources["V"]));
        Ok(())
    }

    fn rows(&self) -> ViewRows {
        self.steps.last_rows().expect("the view has a mark")
    }

    /// Runs a query on the view's state. Returns its rows, and the number of entries that it has read.
    fn read(&self, text: &str, rows: &ViewRows) -> Outcome<(Vec<Row>, usize)> {
        self.reads.store(0, Ordering::Relaxed);
        let (mut query, _) = plan(&self.engine, text)?;
        let mut found = Vec::new();
        let mut output = |results: Vec<ResultRow>| {
            found.extend(results.iter().map(|result| to_row(&result.columns)));
            Ok(())
        };
        let mut cursor = rows.read(&query.stored_views()["v"].selection)?;
        while let Some(chunk) = cursor.next_chunk(query.matches())? {
            query.load("v", &chunk, &mut output)?;
        }
        query.end_topic("v", &mut output)?;
        query.finish(&mut output)?;
        Ok((found, self.reads.load(Ordering::Relaxed)))
    }

    /// Compares the result from the state with that from the topic, also as another server gets it.
    fn check(&self, text: &str) -> Outcome<()> {
        let cluster = &self.simulation.cluster;
        let mut expected = one_time_rows(&self.engine, text, &cluster.topics, &cluster.rng)?;
        let (mut found, _) = self.read(text, &self.rows())?;
        if !text.contains("ORDER BY") {
            expected.sort();
            found.sort();
        }
        assert_eq!(found, expected, "{text}");
        let select = parse_select(&self.engine, text)?;
        let remote = self.engine.plan_select(&select, Language::Postgresql, ViewStores::Remote)?;
        if let SelectPlan::Store(pull) = remote
            && pull.is_sorted()
        {
            let found =
                Vec::from_iter(pull.sorted_rows(&self.rows())?.iter().map(|row| to_row(row)));
            assert_eq!(found, expected, "on another server: {text}");
        }
        Ok(())
    }

    fn index_entries(&self) -> usize {
        let tasks = self.simulation.workers.iter().flat_map(|worker| &worker.tasks);
        let state = tasks.flat_map(|task| task.state(&self.simulation.cluster.topics));
        state.filter(|(key, _)| key.starts_with(&[0, 0, 9]) || key.starts_with(&[0, 0, 10])).count()
    }
}

fn item(id: i64, value: Option<String>) -> Message {
    Message {
        topic: "items".into(),
        partition: id.rem_euclid(3) as i32,
        timestamp: START_MS,
        key: Some(id.to_string().into()),
        value: value.map(Into::into),
    }
}

fn random_item(rng: &SimRng) -> Message {
    let or_null = |value: String| if rng.one_in(6) { "null".to_owned() } else { value };
    let n = or_null(rng.between(-6, 6).to_string());
    let s = or_null(format!("\"{}\"", rng.pick(&STRINGS)));
    let x = or_null(rng.pick(&["-1.5", "-0.0", "0.0", "0.1", "2", "255"]).to_owned());
    let value = (!rng.one_in(5)).then(|| format!(r#"{{"n":{n},"s":{s},"x":{x}}}"#));
    item(rng.between(-20, 280), value)
}

fn constant(rng: &SimRng, column: &str) -> String {
    let number = rng.between(-7, 7);
    let choices = match column {
        _ if rng.one_in(30) => vec!["NULL".to_owned()],
        "id" => vec![rng.between(-25, 285).to_string()],
        "n" | "d" => vec![
            number.to_string(),
            format!("{number}.50"),
            format!("{number}.0"),
            format!("CAST({number} AS BIGINT)"),
            format!("CAST({number}.25 AS DOUBLE PRECISION)"),
            format!("'{number}'"),
            "99999999999999999999".to_owned(),
        ],
        "x" | "r" => {
            ["-1.5", "0", "0.1", "2", "CAST(0.1 AS REAL)", "CAST('NaN' AS DOUBLE PRECISION)"]
                .map(str::to_owned)
                .into()
        }
        "s" | "c" if rng.one_in(8) => vec!["REPEAT('z', 1100) || 'z1'".to_owned()],
        "s" | "c" => vec![format!("'{}'", rng.pick(&STRINGS))],
        "b" => vec![rng.one_in(2).to_string()],
        _ => vec![
            format!("DATE '2026-03-01' + {number}"),
            format!("TIMESTAMP '2026-03-01 0{}:00'", number.abs()),
            format!("TIMESTAMPTZ '2026-03-01 0{}:00+02'", number.abs()),
            "'2026-03-01'".to_owned(),
        ],
    };
    choices[rng.below(choices.len() as u64) as usize].clone()
}

fn condition(rng: &SimRng, column: &str) -> String {
    let value = || constant(rng, column);
    let operator = rng.pick(&["=", "=", "<", "<=", ">", ">=", "<>"]);
    match rng.below(10) {
        0 => format!("{column} IS NULL"),
        1 => format!("{column} BETWEEN {} AND {}", value(), value()),
        2 => {
            let items = Vec::from_iter((0..rng.pick(&[1, 3, 12])).map(|_| value()));
            format!("{column} IN ({})", items.join(", "))
        }
        3 => format!("({} OR {})", condition(rng, column), condition(rng, column)),
        4 => format!("({} AND {})", condition(rng, column), condition(rng, column)),
        5 => format!("{} {operator} {column}", value()),
        _ => format!("{column} {operator} {}", value()),
    }
}

/// Returns a query that tends to filter the first of these columns, and to sort by the following ones.
fn random_query(rng: &SimRng, columns: &[&str]) -> String {
    let filtered = rng.below(columns.len() as u64 + 1) as usize;
    let mut conditions =
        Vec::from_iter(columns[..filtered].iter().map(|name| condition(rng, name)));
    let other = rng.pick(&NAMES);
    conditions.push(if rng.one_in(3) { condition(rng, other) } else { "id <> 7".to_owned() });
    let text = format!("SELECT id, n FROM v WHERE {}", conditions.join(" AND "));
    let sorted = &columns[filtered.saturating_sub(rng.below(2) as usize)..];
    if sorted.is_empty() || rng.one_in(4) {
        return format!("{text};");
    }
    let directions = ["", "", "DESC", "DESC", "NULLS FIRST", "DESC NULLS LAST"];
    let usual = rng.pick(&directions);
    let direction = || if rng.one_in(4) { rng.pick(&directions) } else { usual };
    let keys = sorted.iter().chain([&other]).take(rng.pick(&[1, 2, 4]));
    let keys = Vec::from_iter(keys.map(|name| format!("{name} {}", direction())));
    let limit = rng.pick(&[1, 3, 20]);
    format!("{text} ORDER BY {} LIMIT {limit} OFFSET {};", keys.join(", "), rng.pick(&[0, 0, 5]))
}

fn check_seed(seed: u64) -> Outcome<()> {
    let rng = SimRng::new(seed);
    let (query, key) = if rng.one_in(2) {
        (format!("SELECT {LONG_STRING} AS s, {COLUMNS} FROM items"), vec!["id"])
    } else {
        (format!("SELECT s, {COLUMNS} FROM {GROUPS}"), vec!["s", "n"])
    };
    let mut view = View::start(seed, &query, rng.one_in(3), Crashes::OneIn(30))?;
    let changes = || Vec::from_iter((0..150).map(|_| random_item(&rng)));
    let mut indexes = [Vec::new(), Vec::new()];
    for _ in 0..4 {
        for (number, columns) in indexes.iter_mut().enumerate().filter(|_| !rng.one_in(3)) {
            *columns = Vec::from_iter((0..rng.between(1, 3)).map(|_| rng.pick(&NAMES)));
            view.execute(&format!("DROP INDEX IF EXISTS i{number};"))?;
            view.simulation.feed(&changes())?;
            view.execute(&format!("CREATE INDEX i{number} ON v ({});", columns.join(", ")))?;
        }
        view.simulation.run(&changes())?;
        for columns in indexes.iter().chain([&key]) {
            for _ in 0..20 {
                let text = random_query(&rng, columns);
                view.check(&text).map_err(|error| format!("{text} {error}"))?;
            }
        }
    }
    view.execute("DROP INDEX IF EXISTS i0;")?;
    view.execute("DROP INDEX IF EXISTS i1;")?;
    view.simulation.run(&[])?;
    assert_eq!(view.index_entries(), 0);
    Ok(())
}

#[test]
fn indexed_reads_equal_reads_of_the_topic() {
    for seed in seeds(4) {
        let _guard = SeedGuard(seed);
        check_seed(seed).expect("the view and the queries run");
    }
}

#[test]
fn a_read_costs_what_it_returns() -> Outcome<()> {
    const ROWS: usize = 6000;
    let query = format!("SELECT s, {COLUMNS} FROM items");
    let mut view = View::start(1, &query, false, Crashes::At(u64::MAX))?;
    let value = |id: i64| format!(r#"{{"n":{},"s":"s{}","x":{id}}}"#, id / 2, id % 10);
    view.simulation.run(&Vec::from_iter((0..ROWS as i64).map(|id| item(id, Some(value(id))))))?;
    let unindexed = view.rows();
    for columns in ["n", "s, x DESC", "d", "t", "day"] {
        view.execute(&format!("CREATE INDEX ON v ({columns});"))?;
    }
    assert_eq!(view.read("SELECT id FROM v WHERE n = 5;", &unindexed)?.1, ROWS);
    view.simulation.run(&[])?;
    for (clauses, count) in [
        ("WHERE n = 5", 2),
        ("WHERE n IN (1, 2, 5000000000)", 4),
        ("WHERE n IN (1, 2, 3, 4, 5, 6, 7, 8, 9, 10)", 20),
        ("WHERE n BETWEEN 7 AND 9.5", 6),
        ("WHERE n IS NULL", 0),
        ("WHERE s = 's3' AND x < 30", 3),
        ("WHERE s IN ('s3', 's4') ORDER BY x DESC LIMIT 3", 3),
        ("WHERE d = 2.50", 2),
        ("WHERE t < '2026-03-01 04:00+02'", 4),
        ("WHERE day = '2026-03-02'", 2),
        ("ORDER BY n DESC NULLS LAST LIMIT 5", 5),
        ("WHERE id > 5990", 9),
        ("WHERE id < 3000 ORDER BY id DESC LIMIT 4 OFFSET 2", 4),
        ("JOIN (SELECT 1 AS one) AS other ON n > one WHERE n < 4", 4),
    ] {
        let text = format!("SELECT id FROM v {clauses};");
        let (rows, reads) = view.read(&text, &view.rows())?;
        assert!(
            rows.len() == count && reads < ROWS / 20,
            "{text} has {rows:?} after {reads} reads"
        );
        view.check(&text)?;
    }
    Ok(())
}
