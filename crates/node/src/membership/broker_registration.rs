//! Broker registration, heartbeats and controlled shutdown.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::Duration;

use ottla_broker::{ControllerChannel, Requester};
use ottla_controller::{LEADERSHIP_OFFSET_TAG, STALL_TAG, VOLUME_FULL_TAG};
use ottla_ids::{BrokerEpoch, NodeId};
use ottla_metadata::config::preconditions::IneffectiveSettings;
use ottla_replicas::{ReplicaManager, assignment_request};
use ottla_time::ExponentialBackoff;
use ottla_wire::ErrorCode;
use ottla_wire::additions::{Addition as _, JobFailure, JobFailures};
use ottla_wire::codec::RawTaggedField;
use ottla_wire::messages::alter_partition_request::TopicData;
use ottla_wire::messages::assign_replicas_to_dirs_request::DirectoryData;
use ottla_wire::messages::{
    AlterPartitionRequest, AlterPartitionResponse, BrokerHeartbeatRequest, BrokerHeartbeatResponse,
    BrokerRegistrationRequest, RequestBody, ResponseBody,
};
use ottla_world::{Worker, worker};
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::error::{NODE_WITHOUT_PERMISSION, StartError};
use crate::reserve::Reserve;

/// Request versions used with the controller.
const REGISTRATION_VERSION: i16 = 4;
const HEARTBEAT_VERSION: i16 = 2;
const ASSIGNMENT_VERSION: i16 = 0;
const ALTER_PARTITION_VERSION: i16 = 3;

/// Heartbeat interval during startup and shutdown.
const FAST_HEARTBEAT_INTERVAL: Duration = Duration::from_millis(10);

/// Maximum heartbeat interval during shutdown.
const SHUTDOWN_INTERVAL_MAX: Duration = Duration::from_millis(50);

/// How long a broker waits for an active controller during shutdown.
const CONTROLLER_TIMEOUT: Duration = Duration::from_secs(10);

/// Initial backoff between registration attempts. It doubles after each attempt, up to the maximum.
const REGISTRATION_BACKOFF: Duration = Duration::from_millis(50);
const REGISTRATION_BACKOFF_MAX: Duration = Duration::from_secs(2);

/// Retry timeouts for a starting broker.
#[derive(Clone, Copy, Debug)]
pub struct RetryTimeouts {
    /// Applies while no controller is active.
    pub for_controller: Duration,
    /// Applies while the broker ID is still considered in use: a process that was just killed still
    /// has a session, or the controller is removing that process from its partitions in batches.
    /// The latter also happens on a standalone node. Also applies while requests time out.
    pub for_id: Duration,
}

impl RetryTimeouts {
    /// Returns how long a starting broker retries a request that fails with `code`.
    fn for_error(self, code: ErrorCode) -> Duration {
        match code {
            // Even the in-process controller can time out if the metadata log's disk is slow.
            ErrorCode::DuplicateBrokerRegistration | ErrorCode::RequestTimedOut => self.for_id,
            // A controller that cannot write its log resigns, and another controller takes over.
            ErrorCode::NotController | ErrorCode::KafkaStorageError => self.for_controller,
            _ => Duration::ZERO,
        }
    }
}

/// A registered broker.
pub struct BrokerRegistration {
    controller: Arc<dyn ControllerChannel>,
    node_id: NodeId,
    epoch: BrokerEpoch,
    /// Offset up to which the broker has read the metadata log; part of each heartbeat.
    metadata_offset: Mutex<i64>,
    /// The offset of the latest change to this broker's leaderships that a controller has reported.
    leadership_offset: AtomicI64,
    partitions: Arc<ReplicaManager>,
    /// The reserve of the metadata directory.
    reserve: Arc<Reserve>,
    retry_timeouts: RetryTimeouts,
    /// True once the broker may be elected: its logs are open, and lost replicas are reported.
    is_ready: AtomicBool,
    is_fenced: AtomicBool,
    /// Describes the stall for which this broker gives up its partitions.
    stall: Mutex<Option<String>>,
    /// The failing background jobs in the controller's last heartbeat response.
    controller_jobs: Mutex<Vec<JobFailure>>,
    /// The ineffective settings in the same response.
    controller_settings: Mutex<IneffectiveSettings>,
}

impl std::fmt::Debug for BrokerRegistration {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let node_id = self.node_id;
        let epoch = self.epoch;
        write!(formatter, "BrokerRegistration({node_id}, epoch {epoch})")
    }
}

impl BrokerRegistration {
    /// Registers the broker.
    ///
    /// # Errors
    /// The controller rejects the registration, for example because the broker ID is in use or the
    /// cluster ID does not match.
    pub async fn register(
        controller: Arc<dyn ControllerChannel>,
        partitions: Arc<ReplicaManager>,
        reserve: Arc<Reserve>,
        request: BrokerRegistrationRequest,
        retry_timeouts: RetryTimeouts,
    ) -> Result<Self, StartError> {
        let started_at = Instant::now();
        let node_id = NodeId(request.broker_id);
        let request = RequestBody::from(request);
        let start_error = |code: ErrorCode| {
            let primary = format!("cannot register broker {node_id}");
            let failed = StartError::new(primary, format!("{}: {}", code.name(), code.message()));
            match code {
                ErrorCode::DuplicateBrokerRegistration => {
                    failed.hint("another broker has this id: set node.id to an unused id")
                }
                ErrorCode::ClusterAuthorizationFailed => failed.hint(NODE_WITHOUT_PERMISSION),
                ErrorCode::UnsupportedVersion => failed.hint(
                    "the cluster has finalized a feature level that this version does not support",
                ),
                _ => failed,
            }
        };
        let mut backoff = ExponentialBackoff::new(REGISTRATION_BACKOFF, REGISTRATION_BACKOFF_MAX);
        let epoch = loop {
            let request = request.clone();
            let result = controller.send(request, REGISTRATION_VERSION, Requester::BROKER).await;
            let code = match result {
                Ok(ResponseBody::BrokerRegistration(response)) if response.error_code == 0 => {
                    break BrokerEpoch(response.broker_epoch);
                }
                Ok(ResponseBody::BrokerRegistration(response)) => {
                    ErrorCode::from_code(response.error_code)
                }
                Ok(_) => ErrorCode::UnknownServerError,
                Err(code) => code,
            };
            let delay = backoff.next_delay();
            if started_at.elapsed() + delay > retry_timeouts.for_error(code) {
                return Err(start_error(code));
            }
            if code == ErrorCode::DuplicateBrokerRegistration && delay >= REGISTRATION_BACKOFF_MAX {
                tracing::warn!(
                    "node.id {node_id} is still in use, and this node takes its place as soon as \
                     it is free; hint: if another node has this ID, stop this node and change its \
                     node.id"
                );
            } else {
                tracing::info!(code = code.name(), "not registered yet, will retry");
            }
            tokio::time::sleep(delay).await;
        };
        Ok(Self {
            controller,
            node_id,
            epoch,
            metadata_offset: Mutex::new(epoch.0),
            leadership_offset: AtomicI64::new(-1),
            partitions,
            reserve,
            retry_timeouts,
            is_ready: AtomicBool::new(false),
            is_fenced: AtomicBool::new(true),
            stall: Mutex::default(),
            controller_jobs: Mutex::default(),
            controller_settings: Mutex::default(),
        })
    }

    /// Returns the broker epoch.
    #[must_use]
    pub fn epoch(&self) -> BrokerEpoch {
        self.epoch
    }

    /// Records that the broker has read the metadata log up to `offset`.
    pub fn advance_metadata_offset(&self, offset: i64) {
        let mut known = self.metadata_offset.lock();
        *known = offset.max(*known);
    }

    /// Returns true if the broker has yet to apply a change to a partition that it leads or has led.
    pub(super) fn has_outdated_leadership(&self) -> bool {
        *self.metadata_offset.lock() < self.leadership_offset.load(Ordering::Relaxed)
    }

    /// Makes heartbeats report `stall` and ask for fencing if that is safe, or ends that.
    pub(super) fn report_stall(&self, stall: Option<String>) {
        *self.stall.lock() = stall;
    }

    /// Returns true if the last heartbeat response said that this broker is fenced.
    pub(super) fn is_fenced(&self) -> bool {
        self.is_fenced.load(Ordering::Relaxed)
    }

    /// Reports replica-to-directory assignments to the controller.
    ///
    /// # Errors
    /// The controller is unreachable, or it rejects the request or a replica that still exists.
    pub async fn assign_replicas(&self, directories: Vec<DirectoryData>) -> Result<(), ErrorCode> {
        let request = assignment_request(self.node_id, self.epoch, directories);
        let request = RequestBody::from(request);
        match self.controller.send(request, ASSIGNMENT_VERSION, Requester::BROKER).await? {
            ResponseBody::AssignReplicasToDirs(response) if response.error_code == 0 => {
                let topics = response.directories.iter().flat_map(|directory| &directory.topics);
                let partitions = topics.flat_map(|topic| &topic.partitions);
                let mut codes =
                    partitions.map(|partition| ErrorCode::from_code(partition.error_code));
                codes
                    .find(|code| *code != ErrorCode::None && !is_replica_gone(*code))
                    .map_or(Ok(()), Err)
            }
            ResponseBody::AssignReplicasToDirs(response) => {
                Err(ErrorCode::from_code(response.error_code))
            }
            _ => Err(ErrorCode::UnknownServerError),
        }
    }

    /// Proposes ISR changes for partitions that this broker leads.
    ///
    /// # Errors
    /// The controller is unreachable or rejects the entire request.
    pub async fn alter_partitions(
        &self,
        topics: Vec<TopicData>,
    ) -> Result<AlterPartitionResponse, ErrorCode> {
        let request = AlterPartitionRequest {
            broker_id: self.node_id.0,
            broker_epoch: self.epoch.0,
            topics,
            ..AlterPartitionRequest::default()
        };
        let request = RequestBody::from(request);
        match self.controller.send(request, ALTER_PARTITION_VERSION, Requester::BROKER).await? {
            ResponseBody::AlterPartition(response) if response.error_code == 0 => Ok(*response),
            ResponseBody::AlterPartition(response) => {
                Err(ErrorCode::from_code(response.error_code))
            }
            _ => Err(ErrorCode::UnknownServerError),
        }
    }

    /// Sends heartbeats until the controller unfences the broker.
    ///
    /// # Errors
    /// The controller rejects the broker epoch.
    pub async fn wait_until_unfenced(&self) -> Result<(), StartError> {
        self.is_ready.store(true, Ordering::Release);
        let started_at = Instant::now();
        loop {
            match self.heartbeat(false).await {
                Ok(response) if !response.is_fenced => return Ok(()),
                Ok(_) => tokio::time::sleep(FAST_HEARTBEAT_INTERVAL).await,
                Err(code) if started_at.elapsed() < self.retry_timeouts.for_error(code) => {
                    tokio::time::sleep(FAST_HEARTBEAT_INTERVAL).await;
                }
                Err(code) => {
                    return Err(StartError::new(
                        format!("the controller rejected the heartbeat of broker {}", self.node_id),
                        format!("{}: {}", code.name(), code.message()),
                    ));
                }
            }
        }
    }

    /// Requests a controlled shutdown. Returns when the controller has moved partition leadership
    /// to other brokers, or after `wait_max`.
    pub async fn shut_down(&self, wait_max: Duration) {
        let shutting_down = async {
            let mut backoff =
                ExponentialBackoff::new(FAST_HEARTBEAT_INTERVAL, SHUTDOWN_INTERVAL_MAX);
            let mut last_response_at = Instant::now();
            loop {
                // A hung controller never responds.
                let left = CONTROLLER_TIMEOUT.saturating_sub(last_response_at.elapsed());
                let result = tokio::time::timeout(left, self.heartbeat(true)).await;
                match result.unwrap_or(Err(ErrorCode::RequestTimedOut)) {
                    Ok(response) if response.should_shut_down => return,
                    // In a cluster, other brokers must take over leadership first.
                    Ok(_) => last_response_at = Instant::now(),
                    // The controller may be busy or about to be replaced after a disk failure, or
                    // the whole cluster may be shutting down with no controller left.
                    Err(ErrorCode::RequestTimedOut | ErrorCode::KafkaStorageError)
                        if last_response_at.elapsed() < CONTROLLER_TIMEOUT => {}
                    Err(code) => {
                        tracing::warn!(
                            code = code.name(),
                            "controlled shutdown failed: the request was rejected, or there is \
                             no active controller"
                        );
                        return;
                    }
                }
                tokio::time::sleep(backoff.next_delay()).await;
            }
        };
        if tokio::time::timeout(wait_max, shutting_down).await.is_err() {
            tracing::warn!(
                "controlled shutdown failed: timed out waiting for the controller's approval"
            );
        }
    }

    /// Returns the background jobs that keep failing on the active controller.
    pub fn controller_jobs(&self) -> Vec<JobFailure> {
        self.controller_jobs.lock().clone()
    }

    /// Adds the active controller's ineffective settings to those of this node.
    pub fn with_controller_settings(&self, mut own: IneffectiveSettings) -> IneffectiveSettings {
        own.0.extend(self.controller_settings.lock().0.iter().cloned());
        own
    }

    /// Sends one heartbeat.
    ///
    /// # Errors
    /// The controller is unreachable or rejects the heartbeat.
    pub async fn heartbeat(
        &self,
        want_shut_down: bool,
    ) -> Result<BrokerHeartbeatResponse, ErrorCode> {
        // The controller unfences a broker that has caught up. A heartbeat that only reports
        // directory state during startup must not have that effect.
        let is_ready = self.is_ready.load(Ordering::Acquire);
        let current_metadata_offset = if is_ready { *self.metadata_offset.lock() } else { -1 };
        let stall = self.stall.lock().clone();
        let mut request = BrokerHeartbeatRequest {
            broker_id: self.node_id.0,
            broker_epoch: self.epoch.0,
            current_metadata_offset,
            want_shut_down,
            // Both flags together would report this broker as dead.
            want_fence: !want_shut_down && stall.is_some() && self.partitions.is_replaceable(),
            offline_log_dirs: self.partitions.offline_directory_ids(),
            cordoned_log_dirs: Some(self.partitions.cordoned_directory_ids()),
            unknown_tagged_fields: vec![JobFailures::question()],
        };
        if self.reserve.is_in_use() {
            let field = RawTaggedField { tag: VOLUME_FULL_TAG, data: bytes::Bytes::new() };
            request.unknown_tagged_fields.push(field);
        }
        request.unknown_tagged_fields.push(IneffectiveSettings::question());
        if let Some(stall) = stall {
            request
                .unknown_tagged_fields
                .push(RawTaggedField { tag: STALL_TAG, data: stall.into() });
        }
        let question = RawTaggedField { tag: LEADERSHIP_OFFSET_TAG, data: bytes::Bytes::new() };
        request.unknown_tagged_fields.push(question);
        let request = RequestBody::from(request);
        let sent_at = Instant::now();
        match self.controller.send(request, HEARTBEAT_VERSION, Requester::BROKER).await? {
            ResponseBody::BrokerHeartbeat(response) if response.error_code == 0 => {
                self.is_fenced.store(response.is_fenced, Ordering::Relaxed);
                if !response.is_fenced {
                    self.partitions.renew_lease(sent_at.elapsed());
                }
                if let Some(offset) = leadership_offset(&response) {
                    self.leadership_offset.fetch_max(offset, Ordering::Relaxed);
                }
                // The report is informational, so a malformed one must not fail the heartbeat.
                let failures = JobFailures::find(&response.unknown_tagged_fields).ok().flatten();
                *self.controller_jobs.lock() = failures.unwrap_or_default().jobs;
                let settings = IneffectiveSettings::find(&response.unknown_tagged_fields);
                *self.controller_settings.lock() = settings.ok().flatten().unwrap_or_default();
                Ok(*response)
            }
            ResponseBody::BrokerHeartbeat(response) => {
                Err(ErrorCode::from_code(response.error_code))
            }
            _ => Err(ErrorCode::UnknownServerError),
        }
    }
}

fn leadership_offset(response: &BrokerHeartbeatResponse) -> Option<i64> {
    let fields = &response.unknown_tagged_fields;
    let field = fields.iter().find(|field| field.tag == LEADERSHIP_OFFSET_TAG)?;
    Some(i64::from_be_bytes(*field.data.first_chunk()?))
}

/// Sends heartbeats until stopped. It uses a dedicated thread so that a runtime busy with requests
/// cannot get the broker fenced.
pub struct Heartbeats {
    stop: oneshot::Sender<()>,
    worker: Worker,
}

impl Heartbeats {
    /// Starts the thread.
    ///
    /// # Errors
    /// The thread cannot be spawned.
    pub fn start(
        registration: Arc<BrokerRegistration>,
        interval: Duration,
    ) -> Result<Self, StartError> {
        let (stop, mut stopped) = oneshot::channel();
        let body = async move {
            let mut is_failing = false;
            while worker::timeout(interval, &mut stopped).await.is_none() {
                let outcome = registration.heartbeat(false).await.map(drop);
                let was_failing = std::mem::replace(&mut is_failing, outcome.is_err());
                match outcome {
                    Err(ErrorCode::StaleBrokerEpoch) if !was_failing => tracing::error!(
                        "this broker was unregistered, or another process has its id; hint: \
                         restart the node to register it again"
                    ),
                    Err(code) if !was_failing => tracing::warn!(
                        code = code.name(),
                        "heartbeat of this broker failed, will retry"
                    ),
                    Ok(()) if was_failing => {
                        tracing::info!("heartbeats of this broker succeed again");
                    }
                    _ => {}
                }
            }
        };
        let worker = Worker::spawn("heartbeats", body)
            .map_err(|error| StartError::new("cannot start the heartbeat thread", error))?;
        Ok(Self { stop, worker })
    }

    /// Stops the thread after its last heartbeat completes.
    pub async fn stop(self) {
        drop(self.stop);
        self.worker.finished().await;
    }
}

/// Returns true if the replica was deleted or reassigned. This broker's metadata will soon reflect
/// that.
fn is_replica_gone(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::UnknownTopicId
            | ErrorCode::UnknownTopicOrPartition
            | ErrorCode::NotLeaderOrFollower
    )
}

/// Returns true if the error means that no controller is active or reachable.
pub(super) fn is_transient(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::NotController | ErrorCode::RequestTimedOut | ErrorCode::KafkaStorageError
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn broker_with_its_own_controller_retries_timeouts_but_not_rejections() {
        let timeout = Duration::from_secs(60);
        let retry_timeouts = RetryTimeouts { for_controller: Duration::ZERO, for_id: timeout };
        assert_eq!(retry_timeouts.for_error(ErrorCode::RequestTimedOut), timeout);
        assert_eq!(retry_timeouts.for_error(ErrorCode::NotController), Duration::ZERO);
        assert_eq!(retry_timeouts.for_error(ErrorCode::StaleBrokerEpoch), Duration::ZERO);
    }

    #[test]
    fn starting_broker_waits_for_the_successor_of_a_controller_whose_disk_failed() {
        let timeout = Duration::from_secs(60);
        let retry_timeouts = RetryTimeouts { for_controller: timeout, for_id: Duration::ZERO };
        assert_eq!(retry_timeouts.for_error(ErrorCode::KafkaStorageError), timeout);
        assert!(is_transient(ErrorCode::KafkaStorageError));
    }
}
