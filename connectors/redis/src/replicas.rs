//! Waits for replicas, so that a failover does not lose a batch whose offsets are committed.
//!
//! Unless the user sets their number, a batch needs the replicas that have been keeping up. They are
//! counted with `WAIT`, because the `@dangerous` category, which users often deny, contains `ROLE`
//! and `INFO`.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures_util::future::try_join_all;
use ottla_connect_api::ConnectError;
use ottla_connectors_common::outbound::Address;
use redis::{Value, cmd};

use crate::config::SinkConfig;
use crate::connection::Connection;

/// The interval at which the task looks for more replicas.
const COUNT_INTERVAL: Duration = Duration::from_secs(10);
/// The time within which a replica must acknowledge a batch in order to be counted.
const COUNT_TIMEOUT_MS: u64 = 100;
/// The time for which batches wait for a missing replica. A replica also disappears when it is
/// promoted, and by then the sentinels or the old primary know of the promotion.
const MISSING_TIMEOUT: Duration = Duration::from_secs(10);

/// The replicas of each primary that the task has written to.
#[derive(Default)]
pub struct Replicas(BTreeMap<Address, InSync>);

#[derive(Clone, Copy, Default)]
struct InSync {
    count: i64,
    counted_at: Option<Instant>,
    missing_since: Option<Instant>,
}

impl Replicas {
    /// Waits for the replicas of the primaries that the last batch was written to. If too few have
    /// acknowledged the batch, returns the error with which to wait again.
    ///
    /// # Errors
    /// Fails if a connection is lost or a server is no longer a primary.
    pub async fn confirm(
        &mut self,
        primaries: &[&Connection],
        config: &SinkConfig,
    ) -> Result<Option<ConnectError>, ConnectError> {
        let mut waits = Vec::new();
        for primary in primaries {
            let known = self.0.get(&primary.address).copied().unwrap_or_default();
            waits.push(wait(primary, known, config));
        }
        let mut shortfall = None;
        for (primary, (in_sync, acked)) in primaries.iter().zip(try_join_all(waits).await?) {
            let address = &primary.address;
            self.0.insert(address.clone(), in_sync);
            let required = config.replicas.unwrap_or(in_sync.count);
            if acked < required {
                shortfall = Some(ConnectError::retriable(format!(
                    "{acked} of {required} replicas of Redis at {address} have the records; see \
                     redis.wait.replicas"
                )));
            }
        }
        Ok(shortfall)
    }
}

/// Returns the replicas that are now in sync, and the number that have the last batch.
async fn wait(
    primary: &Connection,
    mut in_sync: InSync,
    config: &SinkConfig,
) -> Result<(InSync, i64), ConnectError> {
    let required = config.replicas.unwrap_or(in_sync.count);
    let mut acked = 0;
    if required > 0 {
        let timeout_ms = config.replicas_timeout.as_millis().to_string();
        let reply = primary.run(cmd("WAIT").arg(required).arg(timeout_ms)).await?;
        let Value::Int(count) = reply else { return Err(primary.malformed()) };
        acked = count;
    }
    if config.replicas.is_some() {
        return Ok((in_sync, acked));
    }
    if in_sync.counted_at.is_none_or(|at| at.elapsed() > COUNT_INTERVAL) {
        in_sync.counted_at = Some(Instant::now());
        // A proxy or an ACL can reject the command.
        let reply = primary.request(cmd("WAIT").arg(i32::MAX).arg(COUNT_TIMEOUT_MS)).await?;
        if let Value::Int(count) = reply {
            acked = acked.max(count);
        }
    }
    if acked >= required
        || in_sync.missing_since.get_or_insert_with(Instant::now).elapsed() > MISSING_TIMEOUT
    {
        in_sync.count = acked;
        in_sync.missing_since = None;
    }
    Ok((in_sync, acked))
}
