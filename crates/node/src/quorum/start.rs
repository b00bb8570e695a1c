//! Starts the quorum thread, and restarts its replica after a log failure such as a full disk.
//!
//! Nothing is rolled back after a failure. Requests are rejected, and the log is reopened
//! periodically until it is writable. In the meantime this node cannot learn which controller is
//! active, so it tries the other controllers in turn to let its broker report its full replicas.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use ottla_connection::{Network, Security};
use ottla_metadata::{MetadataDelta, MetadataImage};
use ottla_time::MonotonicTime;
use ottla_wire::ErrorCode;
use ottla_world::Worker;
use tokio::runtime::Handle;
use tokio::sync::watch;

use super::handle::QuorumHandle;
use super::inbox::{Inbox, Message};
use super::replica::{Handover, QuorumChannels, Replica, ReplicaParts};
use super::requests::QuorumRequests;
use super::state::QuorumState;
use crate::controller::mutation_quotas::ControllerMutationQuotas;
use crate::error::StartError;
use crate::metadata_log::LogError;

/// Delay before reopening a failed log.
const REOPEN_BACKOFF: Duration = Duration::from_secs(2);

/// How long each of the other controllers is assumed to be active before the next is tried.
const CONTROLLER_GUESS_TIME: Duration = Duration::from_millis(100);

/// Opens the metadata log and starts the thread that owns it. Connections to other controllers use
/// `network` and `security`. `failed` is called if the log later becomes unusable.
///
/// # Errors
/// The log cannot be opened or is corrupt, or the thread cannot be spawned.
pub fn start(
    parts: ReplicaParts,
    network: Arc<dyn Network>,
    security: Security,
    failed: impl FnOnce(LogError) + Send + 'static,
) -> Result<QuorumHandle, StartError> {
    let (state_sender, state) = watch::channel(QuorumState::default());
    let requests = QuorumRequests {
        runtime: Handle::current(),
        network,
        security,
        client_id: format!("raft-client-{}", parts.quorum.replica.id),
        cluster_id: parts.quorum.cluster_id.clone(),
        timeout: Duration::from_millis(parts.quorum.timeouts.request_ms.unsigned_abs()),
        open: Arc::default(),
        failures: Arc::default(),
    };
    let channels = QuorumChannels {
        inbox: Arc::default(),
        state: Arc::new(state_sender),
        image: Arc::new(ArcSwap::from_pointee(MetadataImage::empty())),
        transport: requests,
    };
    let parts = Arc::new(parts);
    let (mut replica, first) = Replica::load(&parts, channels.clone(), parts.open_log()?, 0)?;
    replica.join(first).map_err(|error| {
        StartError::caused_by("cannot write the metadata log", &error)
            .hint(format!("check the free space and the disk of {}", parts.directory.display()))
    })?;
    let handle = QuorumHandle {
        inbox: Arc::clone(&channels.inbox),
        state,
        image: Arc::clone(&channels.image),
        listener: parts.quorum.listener.clone(),
        random: Arc::clone(&parts.random),
        mutation_quotas: ControllerMutationQuotas::new(&parts.config, parts.monotonic.clone()),
        obstacles: parking_lot::Mutex::default(),
        worker: parking_lot::Mutex::default(),
    };
    let body = async move {
        let inbox = Arc::clone(&channels.inbox);
        let _closing = CloseOnDrop(&inbox);
        if let Err(error) = run(replica, &parts, &channels).await {
            failed(error);
        }
    };
    let worker = Worker::spawn("metadata", body)
        .map_err(|error| StartError::new("cannot start the metadata thread", error))?;
    *handle.worker.lock() = Some(worker);
    Ok(handle)
}

/// Closes the queue when the thread ends, so that no request waits for it.
struct CloseOnDrop<'a>(&'a Inbox);

impl Drop for CloseOnDrop<'_> {
    fn drop(&mut self) {
        self.0.close();
    }
}

/// Runs a replica until the process stops, reopening it whenever its log cannot be written.
async fn run(
    mut replica: Replica,
    parts: &Arc<ReplicaParts>,
    channels: &QuorumChannels,
) -> Result<(), LogError> {
    loop {
        match replica.run().await {
            Ok(()) => return replica.close(),
            Err(error @ LogError::Write(_)) => {
                tracing::error!(
                    %error,
                    "metadata log failed: requests that change metadata are rejected until it \
                     can be written again; hint: check the disk under metadata.log.dir"
                );
            }
            Err(error) => {
                replica.hand_over();
                return Err(error);
            }
        }
        match reopen(replica.hand_over(), parts, channels).await? {
            Some(opened) => replica = opened,
            None => return Ok(()),
        }
        tracing::info!("metadata log can be written again");
    }
}

/// Rejects requests until the log is writable again. Returns `None` if the process shuts down
/// first.
///
/// # Errors
/// The log can be opened but is corrupt.
async fn reopen(
    mut handover: Handover,
    parts: &Arc<ReplicaParts>,
    channels: &QuorumChannels,
) -> Result<Option<Replica>, LogError> {
    loop {
        if !reject_requests(&mut handover, parts, channels).await {
            return Ok(None);
        }
        let opened = match parts.open_log() {
            Ok(opened) => opened,
            Err(error) => {
                tracing::debug!(%error, "metadata log still cannot be opened");
                continue;
            }
        };
        let published = handover.image.provenance.offset + 1;
        let (mut replica, first) = Replica::load(parts, channels.clone(), opened, published)
            .map_err(|error| LogError::Broken(error.to_string()))?;
        replica.resume(handover);
        match replica.join(first) {
            Ok(()) => return Ok(Some(replica)),
            Err(error) => {
                tracing::debug!(%error, "metadata log still cannot be written");
                handover = replica.hand_over();
            }
        }
    }
}

/// Rejects requests for `REOPEN_BACKOFF`. Returns false if the process shuts down first.
async fn reject_requests(
    handover: &mut Handover,
    parts: &ReplicaParts,
    channels: &QuorumChannels,
) -> bool {
    let QuorumChannels { inbox, state, .. } = channels;
    let assume_active = |controller| state.send_modify(|state| state.controller = controller);
    let due = parts.clock.monotonic_time() + REOPEN_BACKOFF;
    let mut guess_due = MonotonicTime::ZERO;
    // The log may have failed while the replica was already shutting down.
    while !inbox.is_stopping() {
        let now = parts.clock.monotonic_time();
        if due <= now {
            assume_active(None);
            return true;
        }
        if guess_due <= now {
            handover.others.rotate_left(handover.others.len().min(1));
            assume_active(handover.others.front().cloned());
            guess_due = now + CONTROLLER_GUESS_TIME;
        }
        let wakeup = inbox.wait(due.min(guess_due).duration_since(now)).await;
        for message in wakeup.messages {
            // Drop requests from other replicas, which will retry.
            let Message::Subscribe { mut publish, done } = message else { continue };
            let image = Arc::new(handover.image.clone());
            publish(&image, &MetadataDelta::between(MetadataImage::empty(), (*image).clone()));
            handover.publish = Some(publish);
            let _ = done.send(());
        }
        while let Some(request) = inbox.next_request() {
            let _ = request.responder.send(Err(ErrorCode::KafkaStorageError));
        }
    }
    false
}
