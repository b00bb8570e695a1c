//! Zombie fencing for exactly-once sources (KIP-618).
//!
//! Each task has its own transactional ID, so a restarted task fences its predecessor. That is not
//! enough after a reconfiguration, which can remove tasks or move source partitions between them.
//! Before the new tasks write anything, the leader therefore fences the producers of all previous
//! tasks.
//!
//! The leader then writes a task count record to the config topic. The record shows that fencing is
//! complete for the current task configurations, and says how many producers to fence next time. If
//! the leader fails before writing it, the fencing is repeated.

use ottla_client::Admin;

use super::{Herder, RestError, RestResult};
use crate::plugins::ConnectorPlugin;
use crate::store::{TaskId, records};

impl Herder {
    /// Fences the producers of a source's previous tasks if necessary. The leader does this on
    /// behalf of all workers.
    ///
    /// # Errors
    /// Fails if the source does not exist or its producers cannot be fenced.
    pub async fn fence(&self, name: &str) -> RestResult<()> {
        let _guard = self.change_lock.lock().await;
        self.fence_locked(name).await
    }

    /// Like [`fence`](Self::fence), for a caller that already holds the `changing` lock.
    pub(super) async fn fence_locked(&self, name: &str) -> RestResult<()> {
        self.read_configs().await?;
        let configs = self.configs();
        let config = self.config_of(&configs, name)?;
        if !matches!(self.plugin_of(config)?, ConnectorPlugin::Source(_)) {
            let message = format!("Connector {name} is not a source connector");
            return Err(RestError::bad_request(message));
        }
        if !configs.is_fencing_due(name) {
            return Ok(());
        }
        let count = configs.tasks(name).len();
        match configs.tasks_to_fence(name) {
            // Either no transactional tasks ran before, or the single task fences its own
            // predecessor.
            None => {}
            Some(1) if count == 1 => {}
            Some(before) => self.fence_tasks(&self.admin_for(config)?, name, before).await?,
        }
        self.write(vec![records::task_count(name, count)]).await
    }

    async fn fence_tasks(&self, admin: &Admin, name: &str, count: usize) -> RestResult<()> {
        let Some(cluster) = &self.context.config.cluster else { return Ok(()) };
        for task in 0..count {
            let id = format!("{}-{}", cluster.group_id, TaskId::new(name, task));
            admin.force_terminate_transaction(&id).await.map_err(|error| {
                RestError::internal(format!("Failed to perform zombie fencing: {id}: {error}"))
            })?;
        }
        tracing::debug!(connector = name, count, "producers of earlier tasks fenced");
        Ok(())
    }
}
