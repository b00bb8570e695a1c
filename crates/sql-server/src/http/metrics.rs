//! `GET /metrics`, in the Prometheus text format. Each server reports only its own tasks.

use ottla_sql::executor::{HoldReason, Holder};

use crate::persistent::StatefulTask;
use crate::rights::{Rights, Scope};
use crate::server::Server;

pub(super) const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

struct Metric {
    name: &'static str,
    kind: &'static str,
    help: &'static str,
    /// Returns a task's additional labels and its value.
    sample: fn(&StatefulTask) -> Option<(String, i64)>,
}

const METRICS: [Metric; 4] = [
    Metric {
        name: "ottla_sql_watermark_ms",
        kind: "gauge",
        help: "The task's watermark, in milliseconds since the Unix epoch.",
        sample: |task| Some((String::new(), task.status.as_ref()?.watermark?)),
    },
    Metric {
        name: "ottla_sql_watermark_held_back",
        kind: "gauge",
        help: "The source partition that the task's watermark is waiting for.",
        sample: |task| Some((holder_labels(task.status.as_ref()?.holder.as_ref()?), 1)),
    },
    Metric {
        name: "ottla_sql_late_rows_total",
        kind: "counter",
        help: "Rows that arrived after their result was final.",
        sample: |task| Some((String::new(), task.status.as_ref()?.late_rows)),
    },
    Metric {
        name: "ottla_sql_state_bytes",
        kind: "gauge",
        help: "The approximate size of the task's stores.",
        sample: |task| Some((String::new(), task.state_bytes.cast_signed())),
    },
];

/// Renders the metrics of the queries whose topics the caller may describe.
pub(super) fn render(server: &Server, rights: Option<&Rights>) -> String {
    let metastore = server.metastore();
    let is_shown = |id: &str| {
        rights.is_none_or(|rights| Scope::new(rights, &metastore.engine).may_monitor(id))
    };
    let mut tasks = Vec::new();
    for running in server.queries().iter().filter(|running| is_shown(&running.query.id)) {
        let query = escape(&running.query.id);
        for task in running.stateful_tasks() {
            tasks.push((format!("query=\"{query}\",task=\"{}\"", task.partition), task));
        }
    }
    let mut lines = Vec::new();
    for Metric { name, kind, help, sample } in METRICS {
        lines.push(format!("# HELP {name} {help}\n# TYPE {name} {kind}\n"));
        for (labels, task) in &tasks {
            lines.extend(
                sample(task).map(|(more, value)| format!("{name}{{{labels}{more}}} {value}\n")),
            );
        }
    }
    lines.extend(dropped_rows(server, is_shown));
    lines.concat()
}

fn dropped_rows(server: &Server, is_shown: impl Fn(&str) -> bool) -> Vec<String> {
    let name = "ottla_sql_dropped_rows_total";
    let help = "Rows that the query has dropped since it started on this server.";
    let mut lines = vec![format!("# HELP {name} {help}\n# TYPE {name} counter\n")];
    for (query, drops) in
        server.drop_counters.all().into_iter().filter(|(query, _)| is_shown(query))
    {
        for (reason, counter) in drops {
            let labels = format!("query=\"{}\",reason=\"{}\"", escape(&query), reason.name());
            lines.push(format!("{name}{{{labels}}} {}\n", counter.rows));
        }
    }
    lines
}

fn escape(label: &str) -> String {
    label.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n")
}

fn holder_labels(holder: &Holder) -> String {
    let reason = match holder.reason {
        HoldReason::NotReported => "not_reported",
        HoldReason::NoRecords => "no_records",
        HoldReason::Lowest => "lowest",
        HoldReason::Unconfirmed => "unconfirmed",
        HoldReason::AllIdle => "all_idle",
    };
    format!(",topic=\"{}\",partition=\"{}\",reason=\"{reason}\"", holder.topic, holder.partition)
}
