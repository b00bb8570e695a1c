//! Reads a view's rows from the tasks' stores, as a `SELECT` with a key does.

use ottla_sql::Engine;
use ottla_sql::datum::Datum;
use ottla_sql::engine::{Materialization, PullQuery};
use ottla_sql::engine::{SelectPlan, ViewStores};
use ottla_sql::row::RowValue;
use ottla_sql::rules::Language;
use ottla_sql_generator::{Row, compare_rows};
use ottla_streams_core::value::Value;

use crate::client::parse_select;
use crate::deployment::{Deployment, Outcome, to_row};
use crate::worker::{RunningTask, Worker};

/// The number of rows that are looked up by key.
const LOOKUPS: usize = 10;

/// Returns all rows. Fails if a lookup by key would search for a row in the wrong task.
pub fn all_rows(deployment: &Deployment<'_>, workers: &mut [Worker]) -> Outcome<Vec<Row>> {
    let running = &deployment.engine.running[&deployment.query.id];
    let table = running.materialization.as_ref().ok_or("the view has no store")?;
    let mut rows = Vec::new();
    for worker in workers
        .iter_mut()
        .flat_map(|worker| &mut worker.tasks)
        .filter(|worker| worker.task.has_store(&table.store))
    {
        for (key, row) in worker.task.context().key_value_store(&table.store)?.all()? {
            let key = columns(&key);
            // No query looks up an opaque key.
            if !deployment.has_opaque_key() && table.partition(&key) != Some(worker.id.partition) {
                return Err(format!("the key {key:?} does not belong in task {}", worker.id).into());
            }
            rows.push(to_row(&columns(&row.value)));
        }
    }
    Ok(rows)
}

/// Looks up some of the correct rows, if the view selects its key.
pub fn check_lookups(deployment: &Deployment<'_>, workers: &mut [Worker]) -> Outcome<()> {
    let Deployment { case, engine, .. } = deployment;
    let Some(key) = deployment.visible_key() else { return Ok(()) };
    for row in case.expected.continuous.iter().take(LOOKUPS) {
        let Some(text) = case.lookup_statement(&key, row) else { continue };
        let mut check = || -> Outcome<()> {
            let query = plan_lookup(engine, &text)?;
            let mut found = Vec::new();
            for key in query.keys.as_ref().ok_or("the query scans the view")? {
                let stored = get(&query.materialization, key, workers)?;
                found.extend(stored.and_then(|row| query.result_row(&row)).map(|row| to_row(&row)));
            }
            Ok(compare_rows(&found, std::slice::from_ref(row))?)
        };
        check().map_err(|error| format!("{text} {error}"))?;
    }
    Ok(())
}

fn plan_lookup(engine: &Engine, text: &str) -> Outcome<PullQuery> {
    match engine.plan_select(
        &parse_select(engine, text)?,
        Language::Postgresql,
        ViewStores::Complete,
    )? {
        SelectPlan::Store(pull) => Ok(pull),
        _ => Err(format!("{text} is not a lookup").into()),
    }
}

fn get(
    table: &Materialization,
    key: &[Datum],
    workers: &mut [Worker],
) -> Outcome<Option<Vec<Datum>>> {
    let key = key.to_vec();
    let partition = table.partition(&key);
    let has_key = |worker: &&mut RunningTask| {
        worker.task.has_store(&table.store) && Some(worker.id.partition) == partition
    };
    let worker = workers
        .iter_mut()
        .flat_map(|worker| &mut worker.tasks)
        .find(has_key)
        .ok_or("no task has the key")?;
    let mut context = worker.task.context();
    let stored =
        context.key_value_store(&table.store)?.get(&Value::new(RowValue::from(key.clone())))?;
    Ok(stored.and_then(|row| table.row(&key, None, &columns(&row.value), 0)))
}

fn columns(value: &Value) -> Vec<Datum> {
    RowValue::columns(Some(value)).unwrap_or_default().to_vec()
}
