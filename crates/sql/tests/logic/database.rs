//! Runs statements and one-time queries on an engine whose topics are in memory.

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use ottla_sql::budget::MemoryBudget;
use ottla_sql::datum::Row;
use ottla_sql::engine::{InsertedRecord, ResultRow, SelectPlan, ViewStores};
use ottla_sql::expression::Supervisor;
use ottla_sql::functions::FunctionContext;
use ottla_sql::parser::syntax::{Query, Statement};
use ottla_sql::rules::{LANGUAGE_PROPERTY, Language};
use ottla_sql::schemas::MemorySchemas;
use ottla_sql::{Engine, StatementOutcome};
use ottla_streams_core::task::InputRecord;

/// The time of the engine's clock: 2024-03-15 12:34:56.789 UTC.
const NOW_MS: i64 = 1_710_506_096_789;
const QUERY_TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Default)]
pub struct Answer {
    pub column_count: usize,
    pub rows: Vec<Row>,
    /// The messages of the processing errors.
    pub reported: Vec<String>,
}

pub struct Database {
    engine: Engine,
    /// The records of each topic's only partition.
    topics: BTreeMap<String, Vec<InputRecord>>,
    processing_log: mpsc::Receiver<String>,
}

impl Database {
    pub fn new() -> Self {
        // The rows of a table without a primary key need distinct keys.
        let count = AtomicU64::new(0);
        let random = Arc::new(move || count.fetch_add(1, Ordering::Relaxed));
        let context = FunctionContext { now: Arc::new(|| NOW_MS), random };
        let mut engine = Engine::new(Arc::new(MemorySchemas::default()), context);
        engine.set_zone("UTC").expect("UTC is a time zone");
        engine
            .settings
            .insert(LANGUAGE_PROPERTY.to_owned(), Language::Postgresql.name().to_owned());
        let (sender, processing_log) = mpsc::channel();
        engine.reporter = Some(Arc::new(move |error| drop(sender.send(error.message))));
        Self { engine, topics: BTreeMap::new(), processing_log }
    }

    /// Runs one statement, which has no semicolon. `CREATE INDEX` is ignored.
    pub fn run(&mut self, sql: &str) -> Result<Answer, Box<dyn Error>> {
        if sql.starts_with("CREATE INDEX ") || sql.starts_with("CREATE UNIQUE INDEX ") {
            return Ok(Answer::default());
        }
        let text = format!("{sql};");
        let statements = self.engine.parse(&text)?;
        let [parsed] = &statements[..] else { return Err("expected one statement".into()) };
        if let Statement::Select(query) = &parsed.statement {
            return self.select(query);
        }
        match self.engine.execute(parsed)? {
            StatementOutcome::Done => {}
            StatementOutcome::Insert(records) => {
                for record in records {
                    self.append(record);
                }
            }
            _ => return Err("only declarations, INSERT … VALUES and SELECT can run here".into()),
        }
        Ok(Answer::default())
    }

    fn append(&mut self, record: InsertedRecord) {
        let log = self.topics.entry(record.topic.clone()).or_default();
        log.push(InputRecord {
            topic: record.topic.into(),
            partition: 0,
            offset: log.len() as i64,
            timestamp: record.timestamp,
            key: record.key,
            value: record.value,
            headers: Vec::new(),
        });
    }

    fn select(&self, select: &Query) -> Result<Answer, Box<dyn Error>> {
        // Discard the processing errors of a query that failed.
        self.processing_log.try_iter().for_each(drop);
        let plan = self.engine.plan_select(select, Language::Postgresql, ViewStores::Complete)?;
        let SelectPlan::Batch(plan) = plan else { return Err("not a one-time query".into()) };
        let mut query = self.engine.batch_query(&plan)?;
        let deadline = Instant::now() + QUERY_TIMEOUT;
        let is_overdue = move || Instant::now() > deadline;
        query.set_supervisor(Supervisor::new(&MemoryBudget::unlimited(), is_overdue));
        let column_count = query.columns.len();
        let topics: Vec<_> = query.topics.iter().map(|topic| topic.name.clone()).collect();
        for topic in &topics {
            query.set_partitions(topic, 1);
        }
        let mut rows = Vec::new();
        let mut output = |results: Vec<ResultRow>| {
            rows.extend(results.into_iter().map(|result| result.columns));
            Ok(())
        };
        for topic in &topics {
            if let Some(records) = self.topics.get(topic) {
                query.process(records, Some(0), NOW_MS, &mut output)?;
            }
            query.end_topic(topic, &mut output)?;
        }
        query.finish(&mut output)?;
        Ok(Answer { column_count, rows, reported: self.processing_log.try_iter().collect() })
    }
}
