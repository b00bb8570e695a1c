//! The stateful tasks of a standard query on this server.

use std::sync::Arc;

use ottla_sql::executor::TaskStatus;

use super::QueryHandle;

/// A running task of a standard query's main stage.
pub(crate) struct StatefulTask {
    pub partition: i32,
    pub state_bytes: u64,
    /// `None` if the query has no watermark.
    pub status: Option<Arc<TaskStatus>>,
}

impl QueryHandle {
    /// Returns true if the query is a standard query with state.
    pub fn has_statistics(&self) -> bool {
        self.query.monitor.task_count > 0
    }

    pub fn stateful_tasks(&self) -> Vec<StatefulTask> {
        let Some(streams) = self.streams().filter(|_| self.has_statistics()) else {
            return Vec::new();
        };
        let monitor = &self.query.monitor;
        let tasks = streams.state_sizes().into_iter().map(|(id, state_bytes)| StatefulTask {
            partition: id.partition,
            state_bytes,
            status: monitor.task(id.partition),
        });
        // A task may have closed in the meantime.
        tasks.filter(|task| task.status.is_some() || !monitor.uses_watermark).collect()
    }

    /// Returns the highest watermark that this server has shown, including this one. The lowest
    /// watermark of the reachable tasks can fall when another task becomes reachable.
    pub fn raise_watermark(&self, watermark: Option<i64>) -> Option<i64> {
        let mut shown = self.shown_watermark.lock();
        *shown = watermark.max(*shown);
        *shown
    }
}
