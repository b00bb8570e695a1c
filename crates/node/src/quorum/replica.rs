//! The thread that owns the metadata log, the Raft core and the committed metadata.
//!
//! It receives messages and requests, steps the core, and executes the effects in order, completing
//! each effect before the next. While this node is the active controller, the controller state
//! machine also runs here. Requests that arrive close together share one sync, and the metadata is
//! published before their responses are sent.
//!
//! Records are applied to the image once they are committed. If the log cannot be replayed any
//! further, for example because a newer version wrote it, the node shuts down rather than guess.

use std::collections::{HashMap, VecDeque};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use bytes::Bytes;
use ottla_controller::Settings;
use ottla_metadata::config::ServerConfig;
use ottla_metadata::decommission::{Decommission, Stage};
use ottla_metadata::{MetadataImage, Provenance};
use ottla_raft::{
    Effect, Event, InboundRequest, Leadership, LogPosition, Payload, Quorum, QuorumConfig,
    SendError, Token, VoterSet,
};
use ottla_supervision::JobMonitor;
use ottla_time::MonotonicMillis;
use ottla_wire::ErrorCode;
use ottla_wire::codec::Records;
use ottla_wire::messages::ResponseBody;
use ottla_world::{Clock, Disk, Random, SteadyClock, worker};
use tokio::sync::{oneshot, watch};

use super::inbox::{ControllerRequest, Inbox, Message, QuorumRequest, Wakeup};
use super::requests::{QuorumRequests, host_and_port};
use super::state::{ControllerAddress, QuorumState};
use crate::controller::active::{ActiveController, Responder, STALL_MS};
use crate::controller::bootstrap::Voter;
use crate::controller::kraft_version::{error_response, take_upgrade};
use crate::error::{NODE_WITHOUT_PERMISSION, StartError};
use crate::metadata_log::feature_check::first_unsupported;
use crate::metadata_log::log::unsupported;
use crate::metadata_log::snapshot_file::SnapshotId;
use crate::metadata_log::{LogError, MetadataLog, Now, Publish, Publisher, StartingImage};
use crate::reserve::Reserve;

/// Maximum time the thread sleeps.
const SLEEP_MAX: Duration = Duration::from_secs(60);

/// Limits on the number of controller requests that share one sync and on the time spent processing
/// them, because followers wait in the meantime.
const ROUND_REQUESTS_MAX: usize = 256;
const ROUND_MS: i64 = 50;

/// How long a leader that is shutting down waits for a successor to be elected.
const SUCCESSION_MS: i64 = 5_000;

/// Inputs for opening a replica of the metadata log, at startup and after a failure.
pub struct ReplicaParts {
    pub disk: Arc<dyn Disk>,
    /// `metadata.log.dir`.
    pub directory: PathBuf,
    /// The space set aside in that directory.
    pub reserve: Arc<Reserve>,
    pub config: ServerConfig,
    pub quorum: QuorumConfig,
    /// The voter set that applies until the log defines one.
    pub static_voters: VoterSet,
    /// True for a standalone node, whose configuration lists no other node.
    pub is_standalone: bool,
    /// Controller settings; `None` on a node without that role.
    pub controller: Option<Settings>,
    /// For timestamps.
    pub clock: Arc<dyn Clock>,
    /// For sessions and other deadlines.
    pub monotonic: SteadyClock,
    pub random: Arc<dyn Random>,
    pub jobs: JobMonitor,
}

/// The channels between the thread and the rest of the process. They survive a log failure.
#[derive(Clone)]
pub(super) struct QuorumChannels {
    pub inbox: Arc<Inbox>,
    pub state: Arc<watch::Sender<QuorumState>>,
    pub image: Arc<ArcSwap<MetadataImage>>,
    pub transport: QuorumRequests,
}

/// State carried over to the reopened replica after a log failure.
pub(super) struct Handover {
    /// The most recently published image.
    pub image: MetadataImage,
    pub publish: Option<Publish>,
    /// The other controllers, one of which may be active.
    pub others: VecDeque<ControllerAddress>,
}

/// The thread's state.
pub(super) struct Replica {
    parts: Arc<ReplicaParts>,
    channels: QuorumChannels,
    quorum: Quorum,
    log: MetadataLog,
    publisher: Publisher,
    /// All records below this offset have been applied.
    applied: i64,
    /// The newest snapshot that the quorum knows of.
    known_snapshot: Option<SnapshotId>,
    active: Option<ActiveController>,
    /// Response channels for pending Raft requests.
    responders: HashMap<Token, oneshot::Sender<ResponseBody>>,
    next_token: u64,
    /// True if this node has resigned since its reserve ran low.
    has_resigned_for_space: bool,
    has_stopped: bool,
    /// The shutdown deadline.
    stop_by: MonotonicMillis,
}

/// The initial effects of a newly loaded replica.
pub(super) struct FirstStep {
    effects: Vec<Effect>,
    /// Size of the records read from the log.
    replayed_bytes: u64,
}

impl ReplicaParts {
    fn now(&self) -> Now {
        Now { wall_ms: self.clock.now_ms(), monotonic_ms: self.monotonic.now() }
    }

    /// Opens the log.
    ///
    /// # Errors
    /// The directory is unusable, the log is corrupt, or a newer version of Kafka wrote it.
    pub(super) fn open_log(&self) -> Result<(MetadataLog, StartingImage), StartError> {
        MetadataLog::open(&self.disk, &self.directory, &self.config, &self.jobs, self.now())
    }

    fn load_error(&self, error: &dyn std::error::Error) -> StartError {
        let failed = StartError::caused_by("cannot load the metadata log", error);
        match self.controller {
            Some(_) => {
                failed.hint("restore the log directory from a backup, or start with an empty one")
            }
            None => failed.hint(format!(
                "remove {}: it will be replicated from the controllers again",
                self.directory.join(crate::metadata_log::DIRECTORY).display()
            )),
        }
    }
}

impl Replica {
    /// Loads the committed metadata from a log in which all offsets before `published` are known to
    /// be committed. Writes nothing; [`Replica::join`] joins the quorum.
    ///
    /// # Errors
    /// The log is corrupt, has lost records, or is from a newer version of Kafka.
    pub fn load(
        parts: &Arc<ReplicaParts>,
        channels: QuorumChannels,
        (log, StartingImage { image, next_offset }): (MetadataLog, StartingImage),
        published: i64,
    ) -> Result<(Self, FirstStep), StartError> {
        let load_error = |error: LogError| parts.load_error(&error);
        let index = log.index(parts.static_voters.clone()).map_err(load_error)?;
        let election = log.election().map_err(load_error)?;
        if log.end() < published {
            // For example, a different directory was mounted here. Missing topics must not be
            // treated as deleted.
            let detail = format!("{} has lost committed records", parts.directory.display());
            return Err(load_error(LogError::Broken(detail)));
        }
        let mut config = parts.quorum.clone();
        let voters = index.voters();
        let only = voters
            .iter()
            .next()
            .filter(|_| voters.len() == 1)
            .map(|voter| voter.key)
            .filter(|voter| voter.id == config.replica.id);
        if let Some(voter) =
            only.filter(|voter| parts.is_standalone && !voter.matches(config.replica))
        {
            // A standalone node's directory was copied and now has a different ID.
            config.replica = voter;
        }
        let is_only_voter = only.is_some_and(|voter| voter.matches(config.replica));
        // Everything that a sole voter has written is committed.
        let committed = if is_only_voter { log.end() } else { published.max(next_offset) };
        let mut publisher = Publisher::new(image);
        let replayed = replay(&log, &mut publisher, next_offset, committed);
        // Check this first, because unreadable records may come from a newer version.
        require_supported(publisher.image(), parts.controller.as_ref())?;
        let replayed_bytes = replayed.map_err(load_error)?;
        let seed = parts.random.next_u64();
        let now_ms = parts.monotonic.now();
        let (quorum, effects) = Quorum::start(config, index, election, seed, now_ms);
        let replica = Self {
            parts: Arc::clone(parts),
            channels,
            quorum,
            known_snapshot: log.newest_snapshot().map(|(id, _)| id),
            log,
            publisher,
            applied: committed,
            active: None,
            responders: HashMap::new(),
            next_token: 0,
            has_resigned_for_space: false,
            has_stopped: false,
            stop_by: MonotonicMillis::MAX,
        };
        Ok((replica, FirstStep { effects, replayed_bytes }))
    }

    /// Resumes publishing to the subscriber of a replica whose log failed.
    pub fn resume(&mut self, Handover { image, publish, .. }: Handover) {
        self.publisher.resume(image, publish);
    }

    /// Joins the quorum. A sole voter is the active controller by the time this returns.
    ///
    /// # Errors
    /// The log cannot be written.
    pub fn join(&mut self, first: FirstStep) -> Result<(), LogError> {
        self.log.commit_before(self.applied)?;
        let monotonic_ms = self.parts.monotonic.now();
        let image = self.publisher.image();
        let index = self.quorum.log();
        self.log.committed(first.replayed_bytes, image, index, monotonic_ms);
        self.channels.image.store(Arc::new(image.clone()));
        self.share_decommissions();
        if self.quorum.log().kraft_version() > 0 {
            let voters = self.other_controllers().into();
            let first_voters = self.first_voters();
            self.channels.state.send_modify(|state| {
                state.recorded_voters = voters;
                state.first_voters = first_voters;
            });
        }
        self.share_quorum_state();
        self.execute_effects(first.effects)?;
        self.process_requests()
    }

    /// Takes part in the quorum until the process stops.
    ///
    /// # Errors
    /// The log failed.
    pub async fn run(&mut self) -> Result<(), LogError> {
        let mut started_ms = self.now().monotonic_ms;
        while !self.has_stopped() {
            let wait_max = self.sleep_duration();
            let iteration_ms = self.now().monotonic_ms.millis_since(started_ms);
            let wakeup = self.channels.inbox.wait(wait_max).await;
            let now = self.now();
            let slept_ms = now.monotonic_ms.millis_since(started_ms) - iteration_ms;
            let late_ms = slept_ms - i64::try_from(wait_max.as_millis()).unwrap_or(i64::MAX);
            if let Some(active) =
                self.active.as_mut().filter(|_| iteration_ms.max(late_ms) > STALL_MS)
            {
                active.record_stall(now);
            }
            started_ms = now.monotonic_ms;
            self.run_once(wakeup)?;
            worker::yield_point().await;
        }
        Ok(())
    }

    /// Handles received messages and expired deadlines.
    ///
    /// # Errors
    /// The log failed.
    fn run_once(&mut self, wakeup: Wakeup) -> Result<(), LogError> {
        for message in wakeup.messages {
            self.receive(message)?;
        }
        if self.quorum.next_deadline() <= self.parts.monotonic.now() {
            self.step(Event::Tick)?;
        }
        self.resign_if_short_of_space()?;
        self.process_requests()?;
        self.clean()?;
        if wakeup.is_stop_requested {
            self.stop_by = self.parts.monotonic.now() + SUCCESSION_MS;
            self.step(Event::Shutdown)?;
        }
        Ok(())
    }

    /// Lets another controller take over, which may have space for the changes that this one has to
    /// reject. Resigns only once, because all volumes may be full.
    fn resign_if_short_of_space(&mut self) -> Result<(), LogError> {
        if !self.parts.reserve.is_low() {
            self.has_resigned_for_space = false;
            return Ok(());
        }
        let has_successor = self.quorum.log().voters().len() > 1;
        if self.has_resigned_for_space || self.active.is_none() || !has_successor {
            return Ok(());
        }
        tracing::warn!(
            "resigning as the active controller: the volume of the metadata log is full"
        );
        self.has_resigned_for_space = true;
        self.step(Event::Resign { epoch: self.quorum.epoch() })
    }

    /// Returns true once the process may exit, because another controller is active or none can be
    /// elected.
    fn has_stopped(&self) -> bool {
        self.has_stopped || self.stop_by <= self.parts.monotonic.now()
    }

    /// Closes the log.
    ///
    /// # Errors
    /// The disk fails.
    pub fn close(mut self) -> Result<(), LogError> {
        self.resign(ErrorCode::NotController);
        self.log.close(self.parts.clock.now_ms())
    }

    /// Abandons the replica after a log failure. Uncommitted records may or may not be on disk.
    pub fn hand_over(mut self) -> Handover {
        self.resign(ErrorCode::KafkaStorageError);
        self.channels.state.send_modify(|state| state.controller = None);
        let others = self.other_controllers();
        let (image, publish) = self.publisher.into_parts();
        Handover { image, publish, others }
    }

    fn other_controllers(&self) -> VecDeque<ControllerAddress> {
        let QuorumConfig { replica, listener, .. } = &self.parts.quorum;
        let epoch = self.quorum.epoch();
        let others = self.quorum.log().voters().iter().filter(|voter| voter.key.id != replica.id);
        let known = others.filter_map(|voter| {
            let address = host_and_port(voter.endpoints.get(listener)?);
            Some(ControllerAddress { id: voter.key.id, epoch, address })
        });
        known.collect()
    }

    /// Returns the voters in the initial snapshot, unless the log has superseded them.
    fn first_voters(&self) -> Vec<Voter> {
        let log = self.quorum.log();
        let voters = log.voters().iter().filter(|_| log.end() == 0).filter_map(|voter| {
            let address = voter.endpoints.get(&self.parts.quorum.listener)?;
            Some(Voter {
                id: voter.key.id,
                directory: voter.key.directory_id,
                host: address.host.clone(),
                port: address.port,
            })
        });
        voters.collect()
    }

    /// Returns the time until the next deadline.
    fn sleep_duration(&self) -> Duration {
        if self.active.as_ref().is_some_and(|active| !active.is_activation_started()) {
            return Duration::ZERO;
        }
        let now_ms = self.parts.monotonic.now();
        let controller = self.active.as_ref().and_then(ActiveController::next_deadline);
        let deadlines = [self.log.next_deadline(now_ms), controller];
        let next =
            deadlines.into_iter().flatten().fold(self.quorum.next_deadline(), MonotonicMillis::min);
        let left = next.min(self.stop_by).millis_since(now_ms);
        Duration::from_millis(u64::try_from(left).unwrap_or(0)).min(SLEEP_MAX)
    }

    fn now(&self) -> Now {
        self.parts.now()
    }

    fn receive(&mut self, message: Message) -> Result<(), LogError> {
        match message {
            Message::Subscribe { publish, done } => {
                self.publisher.subscribe(publish);
                let _ = done.send(());
                Ok(())
            }
            Message::Response { correlation, outcome } => {
                let leader_committed = self.inspect_response(&outcome);
                self.step(Event::Response { correlation_id: correlation, outcome })?;
                if leader_committed.is_some_and(|committed| committed <= self.applied) {
                    self.mark_caught_up();
                }
                Ok(())
            }
            Message::Request(QuorumRequest { body, version, listener, responder }) => {
                let token = Token(self.next_token);
                self.next_token += 1;
                self.responders.insert(token, responder);
                self.step(Event::Request(InboundRequest { token, version, listener, body }))
            }
        }
    }

    /// Runs queued requests and expired deadlines through the active controller, and appends the
    /// resulting records together.
    fn process_requests(&mut self) -> Result<(), LogError> {
        self.append_pending()?;
        let started_at = self.now();
        if let Some(active) = self.active.as_mut().filter(|active| !active.is_activation_started())
        {
            let random = &self.parts.random;
            active.activate([random.next_u64(), random.next_u64()], started_at)?;
        }
        for _ in 0..ROUND_REQUESTS_MAX {
            if self.parts.monotonic.now().millis_since(started_at.monotonic_ms) > ROUND_MS {
                break;
            }
            let Some(next) = self.channels.inbox.next_request() else { break };
            self.process_request(next)?;
        }
        let now = self.now();
        if let Some(active) = &mut self.active {
            active.expire(now)?;
        }
        self.append_pending()?;
        if self.active.as_ref().is_some_and(|active| active.is_active(self.applied)) {
            self.mark_caught_up();
        }
        Ok(())
    }

    fn process_request(&mut self, next: ControllerRequest) -> Result<(), LogError> {
        let ControllerRequest { mut request, responder: reply_to } = next;
        // The caller may no longer be waiting.
        let responder = |reply_to: Responder, responder| drop(reply_to.send(responder));
        if self.active.is_none() {
            responder(reply_to, Err(ErrorCode::NotController));
            return Ok(());
        }
        if let Some(upgrade) = take_upgrade(&mut request, self.quorum.log().kraft_version()) {
            if let Err(reason) = self.quorum.check_kraft_version(upgrade.level) {
                responder(reply_to, Ok(error_response(&reason)));
                return Ok(());
            }
            if !upgrade.is_validate_only {
                self.append_pending()?;
                self.step(Event::UpgradeKRaftVersion(upgrade.level))?;
                self.append_pending()?;
            }
        }
        let now = self.now();
        match &mut self.active {
            Some(active) => {
                active.is_short_of_space = self.parts.reserve.is_low();
                active.decide(request, reply_to, now)
            }
            None => {
                responder(reply_to, Err(ErrorCode::NotController));
                Ok(())
            }
        }
    }

    /// Appends the controller's pending batches and advances the controller to the log end offset.
    fn append_pending(&mut self) -> Result<(), LogError> {
        if let Some(batches) = self.active.as_mut().and_then(ActiveController::take_batches) {
            self.step(Event::Append(batches))?;
        }
        if let (Some(active), Some(position)) = (&mut self.active, self.quorum.append_position()) {
            active.advance_offsets(position, self.applied);
        }
        Ok(())
    }

    fn step(&mut self, event: Event) -> Result<(), LogError> {
        let effects = self.quorum.step(event, self.parts.monotonic.now());
        self.share_quorum_state();
        self.execute_effects(effects)
    }

    fn share_quorum_state(&self) {
        let has_lost_majority = self.quorum.has_lost_majority();
        self.channels.state.send_if_modified(|state| {
            state.has_records |= self.quorum.log().end() > 0;
            state.is_needed_to_vote = self.quorum.can_be_candidate();
            state.voters.clear();
            state.voters.extend(self.quorum.log().voters().iter().map(|voter| voter.key.id));
            std::mem::replace(&mut state.has_lost_majority, has_lost_majority) != has_lost_majority
        });
    }

    fn execute_effects(&mut self, effects: Vec<Effect>) -> Result<(), LogError> {
        for effect in effects {
            let now_ms = self.parts.clock.now_ms();
            match effect {
                Effect::WriteQuorumState(text) => self.log.write_quorum_state(&text)?,
                Effect::Append(batches) => drop(self.log.append(batches, now_ms)?),
                Effect::Truncate(offset) => self.log.truncate(offset, now_ms)?,
                Effect::Flush => self.log.flush(now_ms)?,
                Effect::Commit(end) => self.commit(end)?,
                Effect::LeaderChange(leadership) => self.leader_changed(leadership),
                Effect::Send { correlation_id: correlation, to, request } => {
                    let inbox = Arc::clone(&self.channels.inbox);
                    let on_response = move |outcome| {
                        // If the queue is full, the response is treated as lost.
                        let _ = inbox.send(Message::Response { correlation, outcome });
                    };
                    self.channels.transport.send(&to, request, on_response);
                }
                Effect::Respond { token, response, payload: chunk } => {
                    self.respond(token, response, chunk)
                }
                Effect::WriteSnapshot { id, position, bytes } => {
                    self.log.write_snapshot(id, position, &bytes)?;
                }
                Effect::InstallSnapshot(id) => self.install(id)?,
                Effect::Stopped => self.has_stopped = true,
                Effect::Fail(fault) => return Err(LogError::Broken(fault.to_string())),
            }
        }
        Ok(())
    }

    /// Applies and publishes the records before `end`, and responds to the requests that were
    /// waiting for them.
    fn commit(&mut self, end: i64) -> Result<(), LogError> {
        self.log.commit_before(end)?;
        let level = self.quorum.log().kraft_version_before(end);
        self.publisher.set_kraft_version(level);
        let bytes = match &mut self.active {
            Some(active) => active.publish_before(end, &mut self.publisher)?,
            None => replay(&self.log, &mut self.publisher, self.applied, end)?,
        };
        self.applied = self.applied.max(end);
        let image = self.publisher.image();
        let levels = image.features.iter().map(|(name, level)| (name.as_str(), *level));
        if let Some(level) = first_unsupported(levels) {
            return Err(level.into());
        }
        self.log.committed(bytes, image, self.quorum.log(), self.parts.monotonic.now());
        self.share_image();
        let Some(active) = &mut self.active else { return Ok(()) };
        active.respond_before(end);
        if active.is_active(end) {
            self.mark_caught_up();
        }
        Ok(())
    }

    /// Replaces the log and the image with the leader's snapshot.
    fn install(&mut self, id: LogPosition) -> Result<(), LogError> {
        let snapshot = self.log.install_snapshot(id, self.now())?;
        let provenance = Provenance {
            offset: id.offset - 1,
            epoch: id.epoch,
            timestamp_ms: snapshot.timestamp_ms,
        };
        let name = SnapshotId::from(id);
        let records = snapshot.records.len();
        tracing::info!(snapshot = %name, records, "metadata snapshot copied from the controller");
        self.publisher.load(&snapshot.records, provenance).map_err(|error| LogError::Apply {
            offset: id.offset,
            detail: format!("snapshot {name}: {error}"),
        })?;
        self.publisher.set_kraft_version(snapshot.quorum.kraft_version());
        self.applied = id.offset;
        self.known_snapshot = Some(name);
        self.share_image();
        Ok(())
    }

    /// Shares the committed image with the rest of the process.
    fn share_image(&mut self) {
        let image = self.publisher.image();
        let before = self.channels.image.swap(Arc::new(image.clone()));
        if before.controllers != image.controllers
            || before.metadata_version() != image.metadata_version()
        {
            let offset = image.provenance.offset;
            self.channels.state.send_modify(|state| state.controllers_changed_at = offset);
        }
        self.share_decommissions();
    }

    fn share_decommissions(&mut self) {
        let decommissions = Decommission::all(self.publisher.image());
        let QuorumConfig { replica, auto_join, .. } = &self.parts.quorum;
        let is_departing = decommissions.get(&replica.id).is_some_and(|own| {
            own.stage == Stage::Draining || own.retires(&[replica.directory_id])
        });
        self.quorum.set_auto_join(*auto_join && !is_departing);
        self.channels.state.send_if_modified(|state| {
            let has_changed = state.decommissions != decommissions;
            state.decommissions = decommissions;
            has_changed
        });
    }

    fn respond(&mut self, token: Token, mut response: ResponseBody, chunk: Option<Payload>) {
        let Some(responder) = self.responders.remove(&token) else { return };
        if let Some(chunk) = chunk {
            match self.read(chunk) {
                Ok(bytes) => Payload::attach(&mut response, Records::Bytes(bytes)),
                Err(error) => {
                    // The other replica retries when it gets no response.
                    tracing::warn!(%error, "cannot send metadata to another replica");
                    return;
                }
            }
        }
        let _ = responder.send(response);
    }

    fn read(&self, chunk: Payload) -> Result<Bytes, LogError> {
        match chunk {
            Payload::Log { offset, bytes_max } => {
                self.log.read(offset, usize::try_from(bytes_max).unwrap_or(0))
            }
            Payload::Snapshot { id, position, bytes } => {
                self.log.read_snapshot(id, position, bytes)
            }
        }
    }

    /// Deletes old snapshots, and reports new ones to the quorum.
    fn clean(&mut self) -> Result<(), LogError> {
        let start = self.log.start();
        self.log.clean(self.parts.clock.now_ms(), self.parts.monotonic.now())?;
        if let Some((id, bytes)) = self.log.newest_snapshot()
            && self.known_snapshot != Some(id)
        {
            self.known_snapshot = Some(id);
            self.step(Event::SnapshotWritten { id: id.into(), bytes })?;
        }
        if self.log.start() != start {
            self.step(Event::LogStartMoved(self.log.start()))?;
        }
        Ok(())
    }

    fn leader_changed(&mut self, leadership: Leadership) {
        self.resign(ErrorCode::NotController);
        let is_own = leadership.leader == Some(self.parts.quorum.replica.id);
        if is_own
            && let Some(settings) = &self.parts.controller
            && let Some(position) = self.quorum.append_position()
        {
            let (image, is_open) =
                (self.publisher.image().clone(), self.publisher.is_in_transaction());
            let active = ActiveController::new(settings.clone(), image, is_open, position);
            self.active = Some(active);
        }
        let endpoints = self.quorum.leader_endpoints();
        let controller = leadership.leader.map(|id| {
            let address = endpoints.get(&self.parts.quorum.listener).map(host_and_port);
            ControllerAddress { id, epoch: leadership.epoch, address: address.unwrap_or_default() }
        });
        let epoch = leadership.epoch;
        match &controller {
            _ if self.quorum.log().voters().len() == 1 && is_own => {}
            Some(_) if is_own => {
                tracing::info!(epoch = epoch.0, "this node is the active controller")
            }
            Some(ControllerAddress { id, address, .. }) => {
                tracing::info!(
                    controller = id.0,
                    epoch = epoch.0,
                    address,
                    "following the active controller"
                );
            }
            None => tracing::info!(epoch = epoch.0, "looking for the active controller"),
        }
        self.channels.state.send_modify(|state| state.controller = controller);
    }

    fn resign(&mut self, code: ErrorCode) {
        if let Some(active) = self.active.take() {
            active.resign(code);
        }
    }

    /// Returns the leader's high watermark from a fetch response. Also records the error if the
    /// controllers reject this node.
    fn inspect_response(&self, outcome: &Result<ResponseBody, SendError>) -> Option<i64> {
        const UNAUTHORIZED: i16 = ErrorCode::ClusterAuthorizationFailed.code();
        let error = match outcome {
            Ok(ResponseBody::Fetch(response)) => response.error_code,
            // If votes are denied, no leader is elected, so no fetch response would report the
            // error.
            Ok(ResponseBody::Vote(response)) if response.error_code == UNAUTHORIZED => UNAUTHORIZED,
            _ => return None,
        };
        let error = Some(ErrorCode::from_code(error)).filter(|code| *code != ErrorCode::None);
        let is_new = self
            .channels
            .state
            .send_if_modified(|state| std::mem::replace(&mut state.rejection, error) != error);
        if is_new && error == Some(ErrorCode::ClusterAuthorizationFailed) {
            tracing::warn!(hint = NODE_WITHOUT_PERMISSION, "the controllers reject this node");
        }
        let Ok(ResponseBody::Fetch(response)) = outcome else { return None };
        let partition = response.responses.first()?.partitions.first()?;
        let is_success = partition.error_code == ErrorCode::None.code()
            && partition.diverging_epoch.epoch < 0
            && partition.snapshot_id.epoch < 0;
        (is_success && partition.high_watermark >= 0).then_some(partition.high_watermark)
    }

    /// Sets the first image once this replica has caught up. A new cluster must have its feature
    /// levels first.
    fn mark_caught_up(&self) {
        let image = self.publisher.image();
        let state = &self.channels.state;
        if state.borrow().first_image.is_none() && image.metadata_version().is_some() {
            let image = Arc::new(image.clone());
            state.send_modify(|state| state.first_image = Some(image));
        }
    }
}

/// Applies the log's committed records between two offsets, and returns their size.
fn replay(
    log: &MetadataLog,
    publisher: &mut Publisher,
    start: i64,
    end: i64,
) -> Result<u64, LogError> {
    log.replay(start, end, |records, provenance| {
        let records = records.iter().map(|(_, record)| record);
        publisher.commit(records, provenance)
    })
}

/// Rejects unsupported feature levels in the log or, if the log is empty, in the bootstrap records.
fn require_supported(
    image: &MetadataImage,
    controller: Option<&Settings>,
) -> Result<(), StartError> {
    let levels = image.features.iter().map(|(name, level)| (name.as_str(), *level));
    if let Some(level) = first_unsupported(levels) {
        return Err(unsupported(&level));
    }
    let bootstrap = controller
        .into_iter()
        .flat_map(|settings| &settings.bootstrap_features)
        .map(|(name, level)| (name.as_str(), *level));
    match first_unsupported(bootstrap).filter(|_| image.metadata_version().is_none()) {
        Some(level) => Err(StartError::new(
            "cannot bootstrap a cluster with the formatted feature levels",
            level,
        )
        .hint(
            "empty the log directories and start again, or format them with `ottla storage format`",
        )),
        None => Ok(()),
    }
}
