//! A query's statistics, combined from all servers: its dropped rows, and a standard query's
//! watermark, late rows and state size.

use std::collections::BTreeMap;

use ottla_sql::datum::Datum;
use ottla_sql::executor::{HoldReason, Holder};
use ottla_sql::json::Json;

use super::dropped_rows::DropTotals;
use super::queries::ListedQuery;
use crate::json::{number, object, text};
use crate::persistent::{QueryHandle, StatefulTask};
use crate::server::Server;

/// The field of a query's description in which servers also exchange their tasks.
const TASKS: &str = "statefulTasks";
/// The age from which a partition's last report is mentioned.
const REPORT_AGE_THRESHOLD_MS: i64 = 10_000;

/// The statistics in a query's description. They are empty if there is nothing to show.
pub(super) struct Statistics {
    /// Lines of the form `Name: value`.
    pub lines: Vec<String>,
    fields: Vec<(String, Json)>,
}

impl Statistics {
    /// Combines this server's figures with those in the other servers' descriptions. `remote` is
    /// `None` if another server is asking.
    pub fn new(server: &Server, running: &QueryHandle, remote: Option<&[ListedQuery]>) -> Self {
        let mut statistics =
            Self::for_dropped_rows(server, &running.query.id, remote.unwrap_or_default());
        if let Some(tasks) = TaskFigures::new(server, running, remote) {
            statistics.lines.extend(tasks.lines());
            statistics.fields.push((TASKS.to_owned(), Json::Array(tasks.tasks)));
        }
        statistics
    }

    /// Returns only the dropped rows, which are all that a client's query shows.
    pub fn for_dropped_rows(server: &Server, id: &str, remote: &[ListedQuery]) -> Self {
        let totals = DropTotals::new(server, id, remote);
        Self { lines: totals.lines(), fields: Vec::from_iter(totals.field()) }
    }

    /// Adds the statistics to a query's description.
    pub fn add_to(self, description: &mut Json) {
        if let Json::Object(members) = description
            && !self.lines.is_empty()
        {
            members.push(("statistics".to_owned(), text(self.lines.join("\n"))));
            members.extend(self.fields);
        }
    }
}

/// The figures of a query's stateful tasks.
pub(super) struct TaskFigures<'a> {
    running: &'a QueryHandle,
    tasks: Vec<Json>,
    watermark: Option<i64>,
}

impl<'a> TaskFigures<'a> {
    /// Returns `None` unless it is a standard query with state.
    pub fn new(
        server: &Server,
        running: &'a QueryHandle,
        remote: Option<&[ListedQuery]>,
    ) -> Option<Self> {
        if !running.has_statistics() {
            return None;
        }
        let others = remote
            .unwrap_or_default()
            .iter()
            .filter(|query| query.has_id(&running.query.id))
            .filter_map(|query| query.json.get(TASKS))
            .flat_map(|tasks| tasks.elements().iter().cloned());
        let local = running.stateful_tasks().into_iter().map(|task| task_json(server, &task));
        // Two servers may report a task that is moving.
        let tasks: BTreeMap<_, _> =
            others.chain(local).map(|task| (integer(&task, "task"), task)).collect();
        let lowest = tasks.values().map(|task| integer(task, "watermark")).min().flatten();
        let watermark = if remote.is_some() { running.raise_watermark(lowest) } else { lowest };
        Some(Self { running, tasks: tasks.into_values().collect(), watermark })
    }

    fn lines(&self) -> Vec<String> {
        let monitor = &self.running.query.monitor;
        let mut lines = Vec::new();
        if monitor.uses_watermark {
            lines.push(match self.watermark {
                Some(time) => format!("Watermark: {} UTC ({time})", Datum::Timestamp(time)),
                None if self.tasks.is_empty() => "Watermark: unknown".to_owned(),
                None => "Watermark: none yet".to_owned(),
            });
            lines.extend(self.holder().map(|holder| format!("Held back by: {holder}")));
            lines.push(format!("Late rows: {}", self.sum("lateRows")));
        }
        lines.push(format!(
            "State size: about {} KiB",
            self.sum("stateBytes").unsigned_abs().div_ceil(1024)
        ));
        let note = if self.tasks.len() < monitor.task_count as usize {
            " (the others are starting, have failed, or are on a server that cannot be reached)"
        } else {
            ""
        };
        lines.push(format!("Tasks included: {} of {}{note}", self.tasks.len(), monitor.task_count));
        lines
    }

    /// Describes the source partition that holds the watermark back.
    pub fn holder(&self) -> Option<&str> {
        let slowest = self.tasks.iter().min_by_key(|task| integer(task, "watermark"));
        slowest?.get("heldBackBy")?.as_str()
    }

    pub fn sum(&self, name: &str) -> i64 {
        self.tasks.iter().filter_map(|task| integer(task, name)).fold(0, i64::saturating_add)
    }
}

fn integer(task: &Json, name: &str) -> Option<i64> {
    task.get(name)?.as_i64()
}

fn task_json(server: &Server, task: &StatefulTask) -> Json {
    let now = server.admin.cluster().now_ms();
    let status = task.status.as_deref();
    let holder = status.and_then(|status| status.holder.as_ref());
    object([
        ("task", number(task.partition)),
        ("host", text(server.config.setting("application.server"))),
        ("watermark", status.and_then(|status| status.watermark).map_or(Json::Null, number)),
        ("heldBackBy", Json::text_or_null(holder.map(|holder| describe_holder(holder, now)))),
        ("lateRows", status.map_or(Json::Null, |status| number(status.late_rows))),
        ("stateBytes", number(task.state_bytes)),
    ])
}

fn describe_holder(holder: &Holder, now: i64) -> String {
    let reason = match holder.reason {
        HoldReason::NotReported => "has not reported its progress yet",
        HoldReason::NoRecords => "has had no record yet",
        HoldReason::Lowest => "is furthest behind in event time",
        HoldReason::Unconfirmed => "was idle, but is unavailable or has an open transaction",
        HoldReason::AllIdle => {
            "is furthest ahead; all partitions are idle until a new record arrives"
        }
    };
    let text = format!("topic {}, partition {}, which {reason}", holder.topic, holder.partition);
    match holder.reported_at.map(|time| now.saturating_sub(time)) {
        Some(age_ms) if age_ms >= REPORT_AGE_THRESHOLD_MS => format!(
            "{text} (as of {} s ago; its server may be down, or the query is paused or has a backlog)",
            age_ms / 1000
        ),
        _ => text,
    }
}
