//! A scripted processor, defined by lists of actions to run on init, on each record and on
//! punctuation.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use ottla_streams::record::{Headers, Record};
use ottla_streams::store::VersionedRecord;
use ottla_streams::task::{
    Cancellable, FixedKeyProcessor, FixedKeyRecord, Processor, ProcessorContext, PunctuationType,
};
use ottla_streams::value::{Row, Value};
use ottla_streams::windows::{Window, WindowedKey};
use ottla_streams::{Error, ErrorKind, Result};
use serde_json::Value as Json;

use crate::functions::{self, Scope, evaluate, scope, text};

type Schedules = Arc<Mutex<BTreeMap<String, Cancellable>>>;

/// The result of a store operation: a value and its timestamp.
type StoreResult = (Option<Value>, Option<i64>);

#[derive(Clone)]
pub struct Script {
    script: Arc<Json>,
    schedules: Schedules,
    /// The current record, in a fixed-key processor.
    fixed: Option<FixedKeyRecord>,
}

impl Script {
    pub fn new(script: &Json) -> Self {
        Self { script: Arc::new(script.clone()), schedules: Schedules::default(), fixed: None }
    }

    fn start(&self, context: &mut ProcessorContext<'_>, part: &str, record: &Record) -> Result<()> {
        let mut scope = scope(record.key.as_ref(), record.value.as_ref());
        scope.insert("timestamp".to_owned(), Some(Value::new(record.timestamp)));
        self.run(context, &self.script[part], &mut scope, &record.headers)
    }

    fn run(
        &self,
        context: &mut ProcessorContext<'_>,
        actions: &Json,
        scope: &mut Scope,
        headers: &Headers,
    ) -> Result<()> {
        for action in actions.as_array().into_iter().flatten() {
            let mut set = |name: &str, value: Option<Value>| scope.insert(name.to_owned(), value);
            if let Some(metadata) = context.record_metadata() {
                set("topic", metadata.topic.map(|topic| Value::new(topic.to_string())));
                set("partition", Some(Value::new(i64::from(metadata.partition))));
                set("offset", Some(Value::new(metadata.offset)));
            }
            set("stream_time", Some(Value::new(context.current_stream_time_ms())));
            set("wall_clock", Some(Value::new(context.current_system_time_ms())));
            let runs = action.get("if").map_or(Ok(true), |test| {
                functions::test(test.as_str().expect("a predicate"), scope)
            })?;
            if runs {
                self.act(context, action, scope, headers)?;
            }
        }
        Ok(())
    }

    fn act(
        &self,
        context: &mut ProcessorContext<'_>,
        action: &Json,
        scope: &mut Scope,
        headers: &Headers,
    ) -> Result<()> {
        let named = |field: &str| action[field].as_str().expect("a name").to_owned();
        match &named("do")[..] {
            "forward" => self.forward(context, action, scope, headers)?,
            "set" => {
                scope.insert(named("as"), value(action, "value", scope)?);
            }
            "add_header" => {
                let value = text(value(action, "value", scope)?.as_ref());
                headers.add(named("name"), Some(value.into()));
            }
            "remove_header" => headers.remove(&named("name")),
            "schedule" => self.schedule(context, action)?,
            "cancel" => self.schedules.lock().expect("lock not poisoned")[&named("name")].cancel(),
            "scan" => self.scan(context, action, scope, headers)?,
            operation => {
                let result = store(context, action, operation, scope)?;
                if action.get("as").is_some() {
                    bind(&named("as"), result, scope);
                }
            }
        }
        Ok(())
    }

    fn forward(
        &self,
        context: &mut ProcessorContext<'_>,
        action: &Json,
        scope: &Scope,
        headers: &Headers,
    ) -> Result<()> {
        let key = value(action, "key", scope)?;
        let content = value(action, "value", scope)?;
        let timestamp = time(value(action, "timestamp", scope)?)?;
        if let Some(record) = &self.fixed {
            let mut record = record.clone();
            record.value = content;
            record.timestamp = timestamp;
            record.headers = headers.clone();
            return record.forward(context);
        }
        let record = Record { key, value: content, timestamp, headers: headers.clone() };
        match action.get("to") {
            Some(child) => context.forward_to(record, child.as_str().expect("a name")),
            None => context.forward(record),
        }
    }

    fn schedule(&self, context: &mut ProcessorContext<'_>, action: &Json) -> Result<()> {
        let every = action["every"].as_i64().expect("an interval");
        let kind = match action["type"].as_str() {
            Some("STREAM_TIME") => PunctuationType::StreamTime,
            _ => PunctuationType::WallClockTime,
        };
        let script = self.clone();
        let actions = action["punctuate"].clone();
        let punctuator = Box::new(move |context: &mut ProcessorContext<'_>, timestamp: i64| {
            let mut scope = scope(None, None);
            scope.insert("timestamp".to_owned(), Some(Value::new(timestamp)));
            script.run(context, &actions, &mut scope, &Headers::default())
        });
        let handle = match action.get("start") {
            Some(start) => {
                context.schedule_from(start.as_i64().expect("a time"), every, kind, punctuator)?
            }
            None => context.schedule(every, kind, punctuator)?,
        };
        let name = action["name"].as_str().unwrap_or_default().to_owned();
        self.schedules.lock().expect("lock not poisoned").insert(name, handle);
        Ok(())
    }

    fn scan(
        &self,
        context: &mut ProcessorContext<'_>,
        action: &Json,
        scope: &Scope,
        headers: &Headers,
    ) -> Result<()> {
        for (key, result) in entries(context, action, scope)? {
            let mut inner = scope.clone();
            bind("entry_key", (Some(key), None), &mut inner);
            bind("entry", result, &mut inner);
            self.run(context, &action["each"], &mut inner, headers)?;
        }
        Ok(())
    }
}

impl Processor for Script {
    fn init(&mut self, context: &mut ProcessorContext<'_>) -> Result<()> {
        self.start(context, "init", &Record::new(None, None, 0))
    }

    fn process(&mut self, context: &mut ProcessorContext<'_>, record: Record) -> Result<()> {
        self.start(context, "process", &record)
    }
}

impl FixedKeyProcessor for Script {
    fn init(&mut self, context: &mut ProcessorContext<'_>) -> Result<()> {
        self.start(context, "init", &Record::new(None, None, 0))
    }

    fn process(
        &mut self,
        context: &mut ProcessorContext<'_>,
        record: FixedKeyRecord,
    ) -> Result<()> {
        self.fixed = Some(record.clone());
        let key = record.key().cloned();
        let headers = record.headers;
        let value = record.value;
        let timestamp = record.timestamp;
        self.start(context, "process", &Record { key, value, timestamp, headers })
    }
}

/// Evaluates the expression in `field`, defaulting to the variable of the same name.
fn value(action: &Json, field: &str, scope: &Scope) -> Result<Option<Value>> {
    match action.get(field) {
        Some(expression) => evaluate(expression.as_str().expect("an expression"), scope),
        None => Ok(scope.get(field).cloned().flatten()),
    }
}

fn null(what: &str) -> Error {
    Error::new(ErrorKind::NullPointer, format!("{what} cannot be null"))
}

fn time(value: Option<Value>) -> Result<i64> {
    Ok(*value.ok_or_else(|| null("a time"))?.cast::<i64>()?)
}

/// Binds a store result to `NAME` and its timestamp to `NAME_timestamp`.
fn bind(name: &str, (value, timestamp): StoreResult, scope: &mut Scope) {
    scope.insert(name.to_owned(), value);
    scope.insert(format!("{name}_timestamp"), timestamp.map(Value::new));
}

fn row_result(row: Option<Row>) -> StoreResult {
    row.map_or((None, None), |row| (Some(row.value), row.timestamp))
}

fn version_result(version: Option<VersionedRecord>) -> StoreResult {
    version.map_or((None, None), |version| (Some(version.value), Some(version.timestamp)))
}

/// The store type, which determines what an action means.
enum StoreKind {
    Rows,
    Versions,
    Windows,
    Sessions,
}

fn kind(context: &mut ProcessorContext<'_>, name: &str) -> Result<StoreKind> {
    Ok(match context.store_kind(name)? {
        "versioned" => StoreKind::Versions,
        "window" => StoreKind::Windows,
        "session" => StoreKind::Sessions,
        _ => StoreKind::Rows,
    })
}

fn store(
    context: &mut ProcessorContext<'_>,
    action: &Json,
    operation: &str,
    scope: &Scope,
) -> Result<StoreResult> {
    let name = action["store"].as_str().expect("a store");
    let kind = kind(context, name)?;
    let key = value(action, "key", scope)?;
    let content = value(action, "value", scope)?;
    let at = time(value(action, "timestamp", scope)?)?;
    if operation == "size" {
        let size = context.key_value_store(name)?.approximate_num_entries();
        return Ok((Some(Value::new(size as i64)), None));
    }
    let key = key.ok_or_else(|| null("key"))?;
    let content = content.as_ref();
    Ok(match (kind, operation) {
        (StoreKind::Rows, "get") => row_result(context.key_value_store(name)?.get(&key)?),
        (StoreKind::Rows, "delete") => row_result(context.key_value_store(name)?.delete(&key)?),
        (StoreKind::Rows, "putIfAbsent") => {
            row_result(context.key_value_store(name)?.put_if_absent(&key, content, at)?)
        }
        (StoreKind::Rows, _) => {
            context.key_value_store(name)?.put(&key, content, at)?;
            (None, None)
        }
        (StoreKind::Versions, "put") => {
            let valid_to = context.versioned_store(name)?.put(&key, content, at)?;
            (Some(Value::new(valid_to)), None)
        }
        (StoreKind::Versions, "delete") => {
            version_result(context.versioned_store(name)?.delete(&key, at)?)
        }
        (StoreKind::Versions, _) if action.get("timestamp").is_some() => {
            version_result(context.versioned_store(name)?.get_as_of(&key, at)?)
        }
        (StoreKind::Versions, _) => version_result(context.versioned_store(name)?.get(&key)?),
        (StoreKind::Windows, "put") => {
            context.window_store(name)?.put(&key, content, at, at)?;
            (None, None)
        }
        (StoreKind::Windows, _) => row_result(context.window_store(name)?.fetch(&key, at)?),
        (StoreKind::Sessions, operation) => {
            let start = time(value(action, "start", scope)?)?;
            let window = Window { start, end: time(value(action, "end", scope)?)? };
            let mut store = context.session_store(name)?;
            match operation {
                "put" => store.put(&key, window, content)?,
                "delete" => store.remove(&key, window)?,
                _ => return Ok((store.fetch_session(&key, window)?, None)),
            }
            (None, None)
        }
    })
}

fn entries(
    context: &mut ProcessorContext<'_>,
    action: &Json,
    scope: &Scope,
) -> Result<Vec<(Value, StoreResult)>> {
    let name = action["store"].as_str().expect("a store");
    let by = action["by"].as_str().expect("a method");
    let key = value(action, "key", scope)?;
    let bound = |field: &str| match action.get(field) {
        Some(expression) => evaluate(expression.as_str().expect("an expression"), scope),
        None => Ok(None),
    };
    let from = bound("from")?;
    let to = bound("to")?;
    let key_of = || key.clone().ok_or_else(|| null("key"));
    let row = |(key, row): (Value, Row)| (key, row_result(Some(row)));
    let windowed = |(key, row): (WindowedKey, Row)| (Value::new(key), row_result(Some(row)));
    let session = |(key, value): (WindowedKey, Value)| (Value::new(key), (Some(value), None));
    let timed = |(start, row): (i64, Row)| (Value::new(start), row_result(Some(row)));
    Ok(match kind(context, name)? {
        StoreKind::Windows => {
            let mut store = context.window_store(name)?;
            match by {
                "all" => store.all()?.into_iter().map(windowed).collect(),
                "backwardAll" => store.backward_all()?.into_iter().map(windowed).collect(),
                "fetchAll" => {
                    store.fetch_all(time(from)?, time(to)?)?.into_iter().map(windowed).collect()
                }
                _ => {
                    let key = key_of()?;
                    let from = time(from)?;
                    let to = time(to)?;
                    let found = match by {
                        "fetch" => store.fetch_range(&key, from, to)?,
                        _ => store.backward_fetch_range(&key, from, to)?,
                    };
                    found.into_iter().map(timed).collect()
                }
            }
        }
        StoreKind::Sessions => {
            let key = key_of()?;
            let mut store = context.session_store(name)?;
            let (from, to) = match by {
                "findSessions" | "backwardFindSessions" => (time(from)?, time(to)?),
                _ => (0, i64::MAX),
            };
            let found = match by {
                "fetch" | "findSessions" => store.find_sessions(&key, from, to)?,
                _ => store.backward_find_sessions(&key, from, to)?,
            };
            found.into_iter().map(session).collect()
        }
        StoreKind::Rows | StoreKind::Versions => {
            let mut store = context.key_value_store(name)?;
            let found = match by {
                "all" => store.all()?,
                "reverseAll" => store.reverse_all()?,
                "range" => store.range(from.as_ref(), to.as_ref())?,
                "reverseRange" => store.reverse_range(from.as_ref(), to.as_ref())?,
                _ => store.prefix_scan(&Bytes::from(text(Some(&key_of()?))))?,
            };
            found.into_iter().map(row).collect()
        }
    })
}
