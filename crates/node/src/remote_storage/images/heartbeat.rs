//! The `heartbeat.json` object, which the active controller rewrites periodically while snapshots
//! are enabled.
//!
//! A restore detects a running cluster by waiting for the object to change, rather than by relying
//! on its age. This works right after a crash, on a copy of the bucket, and on a machine whose
//! clock is off by minutes.

use std::time::Duration;

use ottla_ids::NodeId;
use ottla_object_store::{ObjectStore, StoreError};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::remote_storage::requests::with_request_timeout;

const HEARTBEAT: &str = "heartbeat.json";

/// The heartbeat interval is the snapshot interval, clamped to these bounds.
const INTERVAL_MIN: Duration = Duration::from_secs(1);
const INTERVAL_MAX: Duration = Duration::from_secs(10);

/// Time that a restore allows beyond the interval, for a slow write or an election.
const SLACK: Duration = Duration::from_secs(5);

/// How often a restore polls the heartbeat.
const READ_INTERVAL: Duration = Duration::from_millis(500);

/// If the heartbeat is older than this, a restore does not wait for another.
const STALE_MS: i64 = 15 * 60 * 1000;

/// Writes a heartbeat, and returns the time until the next is due.
pub(super) async fn write(
    store: &dyn ObjectStore,
    node_id: NodeId,
    now_ms: i64,
    snapshot_interval: Duration,
) -> Result<Duration, StoreError> {
    let interval = snapshot_interval.clamp(INTERVAL_MIN, INTERVAL_MAX);
    let object =
        json!({ "node_id": node_id.0, "time_ms": now_ms, "interval_s": interval.as_secs_f64() });
    with_request_timeout(store, HEARTBEAT, store.put(HEARTBEAT, format!("{object}\n").into()))
        .await?;
    Ok(interval)
}

pub(super) async fn delete(store: &dyn ObjectStore) -> Result<(), StoreError> {
    with_request_timeout(store, HEARTBEAT, store.delete(HEARTBEAT)).await
}

/// Waits for the next heartbeat and returns its writer's node ID, or `None` if no heartbeat
/// arrives.
pub(crate) async fn running_controller(
    store: &dyn ObjectStore,
    now_ms: i64,
) -> Result<Option<i64>, StoreError> {
    let Some(first) = read(store).await? else { return Ok(None) };
    if first["time_ms"].as_i64().is_some_and(|time_ms| now_ms.saturating_sub(time_ms) > STALE_MS) {
        return Ok(None);
    }
    let interval = first["interval_s"].as_f64().and_then(|s| Duration::try_from_secs_f64(s).ok());
    let wait = interval.unwrap_or(INTERVAL_MAX).min(INTERVAL_MAX) + SLACK;
    let deadline = Instant::now() + wait;
    while Instant::now() < deadline {
        sleep(READ_INTERVAL).await;
        if let Some(next) = read(store).await?.filter(|next| *next != first) {
            return Ok(Some(next["node_id"].as_i64().unwrap_or(-1)));
        }
    }
    Ok(None)
}

/// Reads the heartbeat. A corrupt object is returned as `null`.
async fn read(store: &dyn ObjectStore) -> Result<Option<Value>, StoreError> {
    match with_request_timeout(store, HEARTBEAT, store.get(HEARTBEAT)).await {
        Err(StoreError::NotFound { .. }) => Ok(None),
        read => Ok(Some(serde_json::from_slice(&read?).unwrap_or_default())),
    }
}
