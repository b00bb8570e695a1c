//! Detects loss of contact with the group coordinator. A worker that is out of contact for a full
//! session timeout is no longer a member, and its work is reassigned.

use std::time::Duration;

use ottla_client::{Admin, ClientConfig, Cluster, Error, ErrorCode};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout_at};

/// Errors that any broker returns to a user who may not describe the group. They still count as
/// contact.
const AUTHORIZATION_ERRORS: [ErrorCode; 2] =
    [ErrorCode::GroupAuthorizationFailed, ErrorCode::ClusterAuthorizationFailed];

/// Probes the coordinator over a separate connection, because a response on the group's connection
/// may be blocked waiting for other members.
pub struct CoordinatorProbe {
    admin: Admin,
    group: String,
    session: Duration,
    interval: Duration,
}

impl CoordinatorProbe {
    /// Creates a probe that uses the given client settings.
    ///
    /// # Errors
    /// Fails if the settings contain no bootstrap address.
    pub fn new(
        client: ClientConfig,
        group: &str,
        session: Duration,
        interval: Duration,
    ) -> Result<CoordinatorProbe, Error> {
        let admin = Admin::new(Cluster::new(client)?);
        Ok(CoordinatorProbe { admin, group: group.to_owned(), session, interval })
    }

    /// Signals `lost` whenever a session timeout passes without a response.
    pub async fn watch(self, lost: watch::Sender<()>) {
        let mut last_response_at = Instant::now();
        loop {
            let request = self.admin.list_group_offsets(&self.group, Some(&[]));
            let has_responded = match timeout_at(last_response_at + self.session, request).await {
                Ok(Ok(_)) => true,
                Ok(Err(error)) => {
                    error.code().is_some_and(|code| AUTHORIZATION_ERRORS.contains(&code))
                }
                Err(_) => false,
            };
            if has_responded {
                last_response_at = Instant::now();
            } else if last_response_at.elapsed() >= self.session {
                lost.send_replace(());
                last_response_at = Instant::now();
            }
            sleep(self.interval).await;
        }
    }
}
