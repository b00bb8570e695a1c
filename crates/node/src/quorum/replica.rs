//! The thread that owns the metadata log, the quorum's core and the committed metadata.
//!
//! It takes messages and requests in, steps the core, and carries out the effects in their order, each complete before
//! the next. While this node is the active controller, its machine decides here as well: requests that come close
//! together share one sync, and the metadata is published before they are answered.
//!
//! Records are applied once they are committed. A log that can't be followed any further, for example because a newer
//! version has written it, ends the node: to guess would be worse.

use std::collections::{HashMap, VecDeque};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use bytes::Bytes;
use ottla_controller::Settings;
use ottla_metadata::config::ServerConfig;
use ottla_metadata::{MetadataImage, Provenance};
use ottla_raft::{
    Effect, Event, Inbound, Leadership, LogPosition, Piece, Quorum, QuorumConfig, SendFailure,
    Token, VoterSet,
};
use ottla_supervision::JobMonitor;
use ottla_wire::ErrorCode;
use ottla_wire::codec::Records;
use ottla_wire::messages::ResponseBody;
use ottla_world::{Clock, Disk, Random, SteadyClock};
use tokio::sync::{oneshot, watch};

use super::inbox::{ControllerRequest, Inbox, Message, QuorumRequest, Wakeup};
use super::requests::{Messenger, host_and_port};
use super::state::{ControllerAddress, QuorumState};
use crate::controller::active::{ActiveController, Caller, HICCUP_MS};
use crate::controller::kraft_version::{refused, take_upgrade};
use crate::error::{NODE_WITHOUT_PERMISSION, StartError};
use crate::metadata_log::feature_check::first_unsupported;
use crate::metadata_log::log::unsupported;
use crate::metadata_log::snapshot_file::SnapshotId;
use crate::metadata_log::{LogError, MetadataLog, Now, Publish, Publisher, StartingImage};

/// Longest sleep of the thread.
const SLEEP_MAX: Duration = Duration::from_secs(60);

/// Requests for the controller that may share one sync, and the time that deciding them may take: followers wait.
const ROUND_REQUESTS_MAX: usize = 256;
const ROUND_MS: i64 = 50;

/// Time for which a leader that stops waits until another one is elected.
const SUCCESSION_MS: i64 = 5_000;

/// Everything that a replica of the metadata log is opened from, at the start and after a failure.
pub struct ReplicaParts {
    pub disk: Arc<dyn Disk>,
    /// `metadata.log.dir`.
    pub directory: PathBuf,
    pub config: ServerConfig,
    pub quorum: QuorumConfig,
    /// Voters that count until the log names others.
    pub static_voters: VoterSet,
    /// True if the configuration names no other node.
    pub is_by_itself: bool,
    /// Settings of the controller; `None` on a node without that role.
    pub controller: Option<Settings>,
    /// For timestamps.
    pub clock: Arc<dyn Clock>,
    /// For sessions and other deadlines.
    pub steady: SteadyClock,
    pub random: Arc<dyn Random>,
    pub jobs: JobMonitor,
}

/// Connections of the thread with the rest of the process, which outlive a failure of the log.
#[derive(Clone)]
pub(super) struct Surroundings {
    pub inbox: Arc<Inbox>,
    pub state: Arc<watch::Sender<QuorumState>>,
    pub image: Arc<ArcSwap<MetadataImage>>,
    pub messenger: Arc<dyn Messenger>,
}

/// State that the next replica takes over from one whose log has failed.
pub(super) struct Handover {
    /// The image that was published last.
    pub image: MetadataImage,
    pub publish: Option<Publish>,
    /// The other controllers, one of which may be active.
    pub others: VecDeque<ControllerAddress>,
}

/// The thread's state.
pub(super) struct Replica {
    parts: Arc<ReplicaParts>,
    surroundings: Surroundings,
    quorum: Quorum,
    log: MetadataLog,
    publisher: Publisher,
    /// Offset before which all records are applied.
    applied: i64,
    /// The newest snapshot that the quorum knows of.
    known_snapshot: Option<SnapshotId>,
    active: Option<ActiveController>,
    /// Callers of requests that the quorum has not answered.
    callers: HashMap<Token, oneshot::Sender<ResponseBody>>,
    next_token: u64,
    has_stopped: bool,
    /// Latest end of a shutdown.
    stop_by: i64,
}

/// First effects of a loaded replica.
pub(super) struct FirstStep {
    effects: Vec<Effect>,
    /// Size of the records that were read from the log.
    replayed_bytes: u64,
}

impl ReplicaParts {
    fn now(&self) -> Now {
        Now { wall_ms: self.clock.now_ms(), steady_ms: self.steady.now_ms() }
    }

    /// Opens the log.
    ///
    /// # Errors
    /// The directory can't be used, the log is damaged, or a newer version of Kafka has written it.
    pub(super) fn open_log(&self) -> Result<(MetadataLog, StartingImage), StartError> {
        MetadataLog::open(&self.disk, &self.directory, &self.config, &self.jobs, self.now())
    }

    fn damaged(&self, error: &dyn std::error::Error) -> StartError {
        let failed = StartError::caused("cannot load the metadata log", error);
        match self.controller {
            Some(_) => {
                failed.hint("restore the log directory from a backup, or start with an empty one")
            }
            None => failed.hint(format!(
                "remove {}: it is copied again from the controllers",
                self.directory.join(crate::metadata_log::DIRECTORY).display()
            )),
        }
    }
}

impl Replica {
    /// Loads the committed metadata from a log, of which everything before `published` is known to be committed. Writes
    /// nothing: [`Replica::begin`] takes up the place in the quorum.
    ///
    /// # Errors
    /// The log is damaged, has lost records, or is from a newer version of Kafka.
    pub fn load(
        parts: &Arc<ReplicaParts>,
        surroundings: Surroundings,
        (log, StartingImage { image, next_offset }): (MetadataLog, StartingImage),
        published: i64,
    ) -> Result<(Self, FirstStep), StartError> {
        let damaged = |error: LogError| parts.damaged(&error);
        let index = log.index(parts.static_voters.clone()).map_err(damaged)?;
        let election = log.election().map_err(damaged)?;
        if log.end() < published {
            // For example another directory mounted in its place: missing topics must not count as deleted.
            let detail = format!("{} has lost committed records", parts.directory.display());
            return Err(damaged(LogError::Broken(detail)));
        }
        let mut config = parts.quorum.clone();
        let voters = index.voters();
        let only = voters.iter().next().filter(|_| voters.len() == 1).map(|voter| voter.key);
        let only = only.filter(|voter| voter.id == config.replica.id);
        if let Some(voter) =
            only.filter(|voter| parts.is_by_itself && !voter.matches(config.replica))
        {
            // The directory of a node by itself was copied, and has another id since.
            config.replica = voter;
        }
        let is_only_voter = only.is_some_and(|voter| voter.matches(config.replica));
        // All that the only voter has written counts.
        let committed = if is_only_voter { log.end() } else { published.max(next_offset) };
        let mut publisher = Publisher::new(image);
        let replayed = replay(&log, &mut publisher, next_offset, committed);
        // First, for a newer version may have written records that can't be read.
        require_supported(publisher.image(), parts.controller.as_ref())?;
        let replayed_bytes = replayed.map_err(damaged)?;
        let (seed, now_ms) = (parts.random.next_u64(), parts.steady.now_ms());
        let (quorum, effects) = Quorum::start(config, index, election, seed, now_ms);
        let replica = Self {
            parts: Arc::clone(parts),
            surroundings,
            quorum,
            known_snapshot: log.newest_snapshot().map(|(id, _)| id),
            log,
            publisher,
            applied: committed,
            active: None,
            callers: HashMap::new(),
            next_token: 0,
            has_stopped: false,
            stop_by: i64::MAX,
        };
        Ok((replica, FirstStep { effects, replayed_bytes }))
    }

    /// Goes on for the subscriber of a replica whose log has failed.
    pub fn take_over(&mut self, Handover { image, publish, .. }: Handover) {
        self.publisher.resume(image, publish);
    }

    /// Takes up the place in the quorum. A voter without others is the active controller when this returns.
    ///
    /// # Errors
    /// The log can't be written.
    pub fn begin(&mut self, first: FirstStep) -> Result<(), LogError> {
        self.log.commit_before(self.applied)?;
        let steady_ms = self.parts.steady.now_ms();
        let (image, index) = (self.publisher.image(), self.quorum.log());
        self.log.committed(first.replayed_bytes, image, index, steady_ms);
        self.surroundings.image.store(Arc::new(image.clone()));
        if self.quorum.log().kraft_version() > 0 {
            let voters = self.other_controllers().into();
            self.surroundings.state.send_modify(|state| state.recorded_voters = voters);
        }
        self.carry_out(first.effects)?;
        self.decide()
    }

    /// Takes part in the quorum until the process stops.
    ///
    /// # Errors
    /// The log failed.
    pub fn run(&mut self) -> Result<(), LogError> {
        let mut begun_ms = self.now().steady_ms;
        while !self.has_stopped() {
            let wait_max = self.sleep();
            let turn_ms = self.now().steady_ms - begun_ms;
            let woken = self.surroundings.inbox.wait(wait_max);
            let now = self.now();
            let slept_ms = now.steady_ms - begun_ms - turn_ms;
            let late_ms = slept_ms - i64::try_from(wait_max.as_millis()).unwrap_or(i64::MAX);
            if let Some(active) = self.active.as_mut().filter(|_| turn_ms.max(late_ms) > HICCUP_MS)
            {
                active.note_hiccup(now);
            }
            begun_ms = now.steady_ms;
            self.turn(woken)?;
        }
        Ok(())
    }

    /// Handles what has arrived and what is due.
    ///
    /// # Errors
    /// The log failed.
    pub fn turn(&mut self, woken: Wakeup) -> Result<(), LogError> {
        for message in woken.messages {
            self.receive(message)?;
        }
        if self.quorum.next_deadline() <= self.parts.steady.now_ms() {
            self.step(Event::Tick)?;
        }
        self.decide()?;
        self.clean()?;
        if woken.is_stop_requested {
            self.stop_by = self.parts.steady.now_ms() + SUCCESSION_MS;
            self.step(Event::Shutdown)?;
        }
        Ok(())
    }

    /// True once the process may end: another controller is active, or there can be none.
    pub fn has_stopped(&self) -> bool {
        self.has_stopped || self.stop_by <= self.parts.steady.now_ms()
    }

    /// Closes the log.
    ///
    /// # Errors
    /// The disk fails.
    pub fn close(mut self) -> Result<(), LogError> {
        self.resign(ErrorCode::NotController);
        self.log.close(self.parts.clock.now_ms())
    }

    /// Gives up after a failure of the log: what was not committed may or may not be on disk.
    pub fn hand_over(mut self) -> Handover {
        self.resign(ErrorCode::KafkaStorageError);
        self.surroundings.state.send_modify(|state| state.controller = None);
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

    /// Time until something is due.
    pub fn sleep(&self) -> Duration {
        if self.active.as_ref().is_some_and(|active| !active.has_begun()) {
            return Duration::ZERO;
        }
        let now_ms = self.parts.steady.now_ms();
        let controller = self.active.as_ref().and_then(ActiveController::next_deadline);
        let deadlines = [self.log.next_deadline(now_ms), controller];
        let next = deadlines.into_iter().flatten().fold(self.quorum.next_deadline(), i64::min);
        let left = next.min(self.stop_by).saturating_sub(now_ms);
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
                let leader_committed = self.look_at(&outcome);
                self.step(Event::Response { correlation, outcome })?;
                if leader_committed.is_some_and(|committed| committed <= self.applied) {
                    self.note_up_to_date();
                }
                Ok(())
            }
            Message::Request(QuorumRequest { body, version, listener, answer }) => {
                let token = Token(self.next_token);
                self.next_token += 1;
                self.callers.insert(token, answer);
                self.step(Event::Request(Inbound { token, version, listener, body }))
            }
        }
    }

    /// Has the active controller decide what waits and what is due, and appends the records together.
    fn decide(&mut self) -> Result<(), LogError> {
        self.append_decided()?;
        let begun = self.now();
        if let Some(active) = self.active.as_mut().filter(|active| !active.has_begun()) {
            let random = &self.parts.random;
            active.activate([random.next_u64(), random.next_u64()], begun)?;
        }
        for _ in 0..ROUND_REQUESTS_MAX {
            if self.parts.steady.now_ms() - begun.steady_ms > ROUND_MS {
                break;
            }
            let Some(next) = self.surroundings.inbox.next_request() else { break };
            self.decide_one(next)?;
        }
        let now = self.now();
        if let Some(active) = &mut self.active {
            active.expire(now)?;
        }
        self.append_decided()?;
        if self.active.as_ref().is_some_and(|active| active.is_active(self.applied)) {
            self.note_up_to_date();
        }
        Ok(())
    }

    fn decide_one(&mut self, next: ControllerRequest) -> Result<(), LogError> {
        let ControllerRequest { mut request, caller } = next;
        // A caller that has gone away needs no answer.
        let answer = |caller: Caller, answer| drop(caller.send(answer));
        if self.active.is_none() {
            answer(caller, Err(ErrorCode::NotController));
            return Ok(());
        }
        if let Some(upgrade) = take_upgrade(&mut request, self.quorum.log().kraft_version()) {
            if let Err(reason) = self.quorum.check_kraft_version(upgrade.level) {
                answer(caller, Ok(refused(&reason)));
                return Ok(());
            }
            if !upgrade.is_only_checked {
                self.append_decided()?;
                self.step(Event::UpgradeKRaftVersion(upgrade.level))?;
                self.append_decided()?;
            }
        }
        let now = self.now();
        match &mut self.active {
            Some(active) => active.decide(request, caller, now),
            None => {
                answer(caller, Err(ErrorCode::NotController));
                Ok(())
            }
        }
    }

    /// Appends what the controller has decided, and has it go on from the end of the log.
    fn append_decided(&mut self) -> Result<(), LogError> {
        if let Some(batches) = self.active.as_mut().and_then(ActiveController::take_batches) {
            self.step(Event::Append(batches))?;
        }
        if let (Some(active), Some(position)) = (&mut self.active, self.quorum.append_position()) {
            active.go_on_from(position, self.applied);
        }
        Ok(())
    }

    fn step(&mut self, event: Event) -> Result<(), LogError> {
        let effects = self.quorum.step(event, self.parts.steady.now_ms());
        let has_lost_majority = self.quorum.has_lost_majority();
        self.surroundings.state.send_if_modified(|state| {
            std::mem::replace(&mut state.has_lost_majority, has_lost_majority) != has_lost_majority
        });
        self.carry_out(effects)
    }

    fn carry_out(&mut self, effects: Vec<Effect>) -> Result<(), LogError> {
        for effect in effects {
            let now_ms = self.parts.clock.now_ms();
            match effect {
                Effect::WriteQuorumState(text) => self.log.write_quorum_state(&text)?,
                Effect::Append(batches) => drop(self.log.append(batches, now_ms)?),
                Effect::Truncate(offset) => self.log.truncate(offset, now_ms)?,
                Effect::Flush => self.log.flush(now_ms)?,
                Effect::Commit(end) => self.commit(end)?,
                Effect::LeaderChange(leadership) => self.leader_changed(leadership),
                Effect::Send { correlation, to, request } => {
                    let inbox = Arc::clone(&self.surroundings.inbox);
                    let answered = move |outcome| {
                        // A response that finds no room counts as lost.
                        let _ = inbox.send(Message::Response { correlation, outcome });
                    };
                    self.surroundings.messenger.send(&to.address, request, Box::new(answered));
                }
                Effect::Respond { token, response, piece } => self.respond(token, response, piece),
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

    /// Applies and publishes the records before `end`, and answers the requests that waited for them.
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
        self.log.committed(bytes, image, self.quorum.log(), self.parts.steady.now_ms());
        self.show_image();
        let Some(active) = &mut self.active else { return Ok(()) };
        active.answer_before(end);
        if active.is_active(end) {
            self.note_up_to_date();
        }
        Ok(())
    }

    /// Replaces everything by the leader's snapshot.
    fn install(&mut self, id: LogPosition) -> Result<(), LogError> {
        let snapshot = self.log.install_snapshot(id, self.now())?;
        let provenance = Provenance {
            offset: id.offset - 1,
            epoch: id.epoch,
            timestamp_ms: snapshot.timestamp_ms,
        };
        let (name, records) = (SnapshotId::from(id), snapshot.records.len());
        tracing::info!(snapshot = %name, records, "metadata snapshot copied from the controller");
        self.publisher.load(&snapshot.records, provenance).map_err(|error| LogError::Apply {
            offset: id.offset,
            detail: format!("snapshot {name}: {error}"),
        })?;
        self.publisher.set_kraft_version(snapshot.quorum.kraft_version());
        self.applied = id.offset;
        self.known_snapshot = Some(name);
        self.show_image();
        Ok(())
    }

    /// Makes the committed metadata known to the rest of the process.
    fn show_image(&self) {
        let image = self.publisher.image();
        let before = self.surroundings.image.swap(Arc::new(image.clone()));
        if before.controllers != image.controllers
            || before.metadata_version() != image.metadata_version()
        {
            let offset = image.provenance.offset;
            self.surroundings.state.send_modify(|state| state.controllers_changed_at = offset);
        }
    }

    fn respond(&mut self, token: Token, mut response: ResponseBody, piece: Option<Piece>) {
        let Some(answer) = self.callers.remove(&token) else { return };
        if let Some(piece) = piece {
            match self.read(piece) {
                Ok(bytes) => Piece::place(&mut response, Records::Bytes(bytes)),
                Err(error) => {
                    // Without an answer the other replica asks again.
                    tracing::warn!(%error, "cannot send metadata to another replica");
                    return;
                }
            }
        }
        let _ = answer.send(response);
    }

    fn read(&self, piece: Piece) -> Result<Bytes, LogError> {
        match piece {
            Piece::Log { offset, bytes_max } => {
                self.log.read(offset, usize::try_from(bytes_max).unwrap_or(0))
            }
            Piece::Snapshot { id, position, bytes } => self.log.read_snapshot(id, position, bytes),
        }
    }

    /// Deletes old snapshots, and reports new ones to the quorum.
    fn clean(&mut self) -> Result<(), LogError> {
        let start = self.log.start();
        self.log.clean(self.parts.clock.now_ms(), self.parts.steady.now_ms())?;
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
        if let (true, Some(settings)) = (is_own, &self.parts.controller)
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
            Some(_) if is_own => tracing::info!(epoch, "this node is the active controller"),
            Some(ControllerAddress { id, address, .. }) => {
                tracing::info!(controller = id, epoch, address, "following the active controller");
            }
            None => tracing::info!(epoch, "looking for the active controller"),
        }
        self.surroundings.state.send_modify(|state| state.controller = controller);
    }

    fn resign(&mut self, code: ErrorCode) {
        if let Some(active) = self.active.take() {
            active.end(code);
        }
    }

    /// The leader's high watermark in a fetch response. Notes why the controllers refuse this node, if they do.
    fn look_at(&self, outcome: &Result<ResponseBody, SendFailure>) -> Option<i64> {
        const UNAUTHORIZED: i16 = ErrorCode::ClusterAuthorizationFailed.code();
        let refusal = match outcome {
            Ok(ResponseBody::Fetch(response)) => response.error_code,
            // Then no controller is elected that could refuse to send metadata.
            Ok(ResponseBody::Vote(response)) if response.error_code == UNAUTHORIZED => UNAUTHORIZED,
            _ => return None,
        };
        let refusal = Some(ErrorCode::from_code(refusal)).filter(|code| *code != ErrorCode::None);
        let is_new = self
            .surroundings
            .state
            .send_if_modified(|state| std::mem::replace(&mut state.refusal, refusal) != refusal);
        if is_new && refusal == Some(ErrorCode::ClusterAuthorizationFailed) {
            tracing::warn!(hint = NODE_WITHOUT_PERMISSION, "the controllers refuse this node");
        }
        let Ok(ResponseBody::Fetch(response)) = outcome else { return None };
        let partition = response.responses.first()?.partitions.first()?;
        let is_success = partition.error_code == ErrorCode::None.code()
            && partition.diverging_epoch.epoch < 0
            && partition.snapshot_id.epoch < 0;
        (is_success && partition.high_watermark >= 0).then_some(partition.high_watermark)
    }

    /// Makes the image known once it has everything that was committed. A cluster begins with its feature levels.
    fn note_up_to_date(&self) {
        let image = self.publisher.image();
        let state = &self.surroundings.state;
        if state.borrow().first_image.is_none() && image.metadata_version().is_some() {
            let image = Arc::new(image.clone());
            state.send_modify(|state| state.first_image = Some(image));
        }
    }
}

/// Applies the committed records of the log between two offsets, and returns their size.
fn replay(
    log: &MetadataLog,
    publisher: &mut Publisher,
    start: i64,
    end: i64,
) -> Result<u64, LogError> {
    log.replay(start, end, |records, provenance| {
        let records = records.iter().map(|(_, record)| record);
        publisher.commit(records, provenance).map_err(|error| error.to_string())
    })
}

/// Refuses feature levels that this version does not support: those of the log, or those that an empty one is to
/// begin with.
fn require_supported(
    image: &MetadataImage,
    controller: Option<&Settings>,
) -> Result<(), StartError> {
    let levels = image.features.iter().map(|(name, level)| (name.as_str(), *level));
    if let Some(level) = first_unsupported(levels) {
        return Err(unsupported(&level));
    }
    let bootstrap = controller.into_iter().flat_map(|settings| &settings.bootstrap_features);
    let bootstrap = bootstrap.map(|(name, level)| (name.as_str(), *level));
    match first_unsupported(bootstrap).filter(|_| image.metadata_version().is_none()) {
        Some(level) => Err(StartError::new(
            "cannot begin a cluster with the formatted levels",
            level,
        )
        .hint(
            "empty the log directories and start again, or format them with `ottla storage format`",
        )),
        None => Ok(()),
    }
}
