//! The worker's metrics in the Prometheus text format. Kafka's worker has no such endpoint.

use std::sync::atomic::Ordering;

use ottla_connect_warnings::Kind;

use super::RestResponse;
use crate::runtime::Context;
use crate::store::RunState;

/// Builds the response to `GET /metrics`. Each worker of a group reports only its own tasks.
pub fn response(context: &Context) -> RestResponse {
    let mut panics = Family::new(
        "ottla_panics_total",
        "counter",
        "Panics that ended one task and not the worker.",
    );
    let mut failed =
        Family::new("ottla_connect_task_failed", "gauge", "Whether the task has failed.");
    let mut warnings =
        Family::new("ottla_connect_task_warnings", "gauge", "Warnings in the task's status.");
    let mut skipped = Family::new(
        "ottla_connect_task_skipped_total",
        "counter",
        "Times that the task has left out records or values.",
    );
    panics.add("scope=\"connector\"", context.task_panics.load(Ordering::Relaxed));
    for (id, status) in context.statuses.tasks_on(&context.worker_id) {
        let connector =
            id.connector.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n");
        let labels = format!("connector=\"{connector}\",task=\"{}\"", id.task);
        let of_kind =
            |kind: Kind| status.warnings.iter().filter(move |warning| warning.kind == kind);
        failed.add(&labels, u64::from(status.state == RunState::Failed));
        for kind in Kind::ALL {
            warnings
                .add(&format!("{labels},kind=\"{}\"", kind.name()), of_kind(kind).count() as u64);
        }
        skipped.add(&labels, of_kind(Kind::Skipped).map(|warning| warning.count).sum());
    }
    let text = [panics.text, failed.text, warnings.text, skipped.text].concat();
    RestResponse { status: 200, text: Some(text), ..RestResponse::default() }
}

/// The description and samples of one metric.
struct Family {
    name: &'static str,
    text: String,
}

impl Family {
    fn new(name: &'static str, kind: &str, help: &str) -> Self {
        Self { name, text: format!("# HELP {name} {help}\n# TYPE {name} {kind}\n") }
    }

    fn add(&mut self, labels: &str, value: u64) {
        self.text.push_str(&format!("{}{{{labels}}} {value}\n", self.name));
    }
}
