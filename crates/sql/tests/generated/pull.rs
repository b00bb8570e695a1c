//! Reads a result table from the tasks' stores, as a pull query does.

use std::sync::Arc;

use ottla_sql::catalog::KeyWindow;
use ottla_sql::engine::Materialization;
use ottla_sql::processing_errors::ErrorReporter;
use ottla_sql::row::RowValue;
use ottla_sql_generator::Row;
use ottla_streams_core::task::Task;
use ottla_streams_core::value::Value;
use ottla_streams_core::windows::Window;

use crate::client::parse_select;
use crate::deployment::{Deployment, Outcome, to_row};
use crate::worker::Worker;

/// Returns all rows. Fails if a lookup by key would search for a row in the wrong task.
pub fn stored_rows(deployment: &Deployment<'_>, workers: &mut [Worker]) -> Outcome<Vec<Row>> {
    let Deployment { case, engine, .. } = deployment;
    let reporter: ErrorReporter = Arc::new(drop);
    let select = parse_select(engine, &format!("{};", case.pull_query()))?;
    let query = engine.pull_query(&select, &reporter)?;
    let table = &query.materialization;
    let columns = |value: &Value| RowValue::columns(Some(value)).unwrap_or_default().to_vec();
    let mut rows = Vec::new();
    for worker in workers.iter_mut().filter(|worker| worker.task.has_store(&table.store)) {
        for (key, window, value) in entries(&mut worker.task, table)? {
            let key = columns(&key);
            if table.partition(&key) != Some(worker.id.partition) {
                return Err(format!("the key {key:?} does not belong in task {}", worker.id).into());
            }
            let row = table.row(&key, window, &columns(&value), 0);
            rows.extend(row.and_then(|row| query.result_row(&row)).map(|row| to_row(&row)));
        }
    }
    Ok(rows)
}

fn entries(
    task: &mut Task,
    table: &Materialization,
) -> Outcome<Vec<(Value, Option<Window>, Value)>> {
    let mut context = task.context();
    Ok(match table.window {
        None => {
            let rows = context.key_value_store(&table.store)?.all()?;
            rows.into_iter().map(|(key, row)| (key, None, row.value)).collect()
        }
        Some(KeyWindow::Session) => {
            let rows = context.session_store(&table.store)?.all()?;
            rows.into_iter().map(|(key, value)| (key.key, Some(key.window), value)).collect()
        }
        Some(_) => {
            let rows = context.window_store(&table.store)?.all()?;
            rows.into_iter().map(|(key, row)| (key.key, Some(key.window), row.value)).collect()
        }
    })
}
