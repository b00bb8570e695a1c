//! Finds out whether the cluster audits.
//!
//! Several brokers are asked, because one of them may lack the setting or be an Apache Kafka broker.
//! The search runs in its own task, so that it can outlast a change that does not wait for it.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use ottla_audit::protocol::AuditRequest;
use ottla_client::wire::additions::Addition as _;
use ottla_client::{Cluster, Error, ErrorCode, ErrorKind};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::brokers::{Brokers, RETRY_BACKOFF, Reply, TIMEOUT, call, refresh};

/// How long a change waits for the search if the cluster did not audit before. It is short, so that
/// an outage hardly delays the changes of such a cluster.
const DISABLED_WAIT: Duration = Duration::from_secs(1);

/// A search in progress, which publishes its result when it ends.
pub(crate) type Discovery = watch::Receiver<Option<Result<(), String>>>;

impl Brokers {
    /// Returns whether the cluster audits, and asks the brokers if necessary.
    pub(crate) async fn is_enabled(self: &Arc<Self>) -> Result<bool, String> {
        if let Some(is_enabled) = self.known_state() {
            return Ok(is_enabled);
        }
        let wait_max = if self.was_disabled() { DISABLED_WAIT } else { TIMEOUT };
        let mut discovery = self.start_discovery();
        if let Ok(Ok(result)) = timeout(wait_max, discovery.wait_for(Option::is_some)).await {
            result.clone().transpose()?;
        }
        self.known_state().ok_or_else(|| "no broker responded in time".to_owned())
    }

    fn known_state(&self) -> Option<bool> {
        if self.is_known_disabled() {
            return Some(false);
        }
        self.is_known_enabled().then_some(true)
    }

    /// Starts a search, unless one is in progress.
    pub(crate) fn start_discovery(self: &Arc<Self>) -> Discovery {
        let start = || {
            let (sender, receiver) = watch::channel(None);
            let brokers = Arc::clone(self);
            tokio::spawn(async move {
                let result = timeout(TIMEOUT, brokers.discover()).await;
                *brokers.discovery.lock() = None;
                let result = result.unwrap_or(Ok(())).map_err(|error| error.to_string());
                if let Err(error) = &result {
                    tracing::error!(error, "cannot log in to report audit events to the cluster");
                }
                sender.send_replace(Some(result));
            });
            receiver
        };
        self.discovery.lock().get_or_insert_with(start).clone()
    }

    /// Retries until a broker responds. Fails only if retrying is useless.
    async fn discover(&self) -> Result<(), Error> {
        let cluster = self.cluster()?;
        loop {
            match self.ask_brokers(cluster).await {
                Ok(()) => return Ok(()),
                Err(error) if error.kind() == ErrorKind::Authentication => return Err(error),
                Err(error) => {
                    tracing::debug!(%error, "cannot find out whether the cluster audits");
                    sleep(RETRY_BACKOFF).await;
                }
            }
        }
    }

    /// Updates the state from the responses of several brokers. Fails if none responds.
    async fn ask_brokers(&self, cluster: &Cluster) -> Result<(), Error> {
        refresh(cluster).await?;
        let node_ids: Vec<i32> = cluster.metadata().nodes.keys().copied().collect();
        let ask = async |node_id| (node_id, call(cluster, node_id, AuditRequest::question()).await);
        let mut replies: FuturesUnordered<_> = sample(&node_ids).into_iter().map(ask).collect();
        let mut not_auditing = Vec::new();
        let mut last_error = Error::from(ErrorCode::BrokerNotAvailable);
        while let Some((node_id, reply)) = replies.next().await {
            match reply {
                Ok(Reply::Audits(response)) => {
                    self.set_enabled(node_id, &response);
                    return Ok(());
                }
                Ok(Reply::DoesNotAudit(connection)) => not_auditing.push(connection),
                Err(error) => last_error = error,
            }
        }
        if not_auditing.is_empty() {
            return Err(last_error);
        }
        self.set_disabled(not_auditing);
        Ok(())
    }
}

/// Returns at most three of the sorted IDs, so that a large cluster does not cost many connections.
/// They include both ends, because the old and the new brokers of a migration have separate ranges.
fn sample(node_ids: &[i32]) -> Vec<i32> {
    match node_ids {
        [first, inner @ .., last] if inner.len() > 1 => vec![*first, inner[inner.len() / 2], *last],
        all => all.to_vec(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sample_has_all_brokers_of_a_small_cluster_and_both_ends_of_a_large_one() {
        assert_eq!(sample(&[1]), [1]);
        assert_eq!(sample(&[1, 2, 3]), [1, 2, 3]);
        assert_eq!(sample(&[1, 2, 3, 11, 12, 13]), [1, 11, 13]);
    }
}
