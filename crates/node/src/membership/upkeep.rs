//! The active controller's task that maintains the voter set and completes decommissions.
//!
//! Each round derives its steps from the metadata and the quorum, so a new active controller simply
//! continues. The steps are the same requests that an operator would send. The task sleeps unless
//! `ottla.auto.format` is enabled or a node has been decommissioned.

mod plan;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_broker::{ControllerChannel as _, Requester};
use ottla_ids::{LeaderEpoch, NodeId};
use ottla_metadata::config::broker::balancer::BalancerValues;
use ottla_metadata::config::broker::{
    OTTLA_AUTO_FORMAT, OTTLA_BALANCER_HEAL_AFTER_MS, OTTLA_RETIRED_DIRECTORIES,
};
use ottla_metadata::config::{ServerConfig, Values};
use ottla_metadata::decommission::{self, Decommission, DecommissionReport, Progress, Stage};
use ottla_metadata::{ConfigResource, MetadataImage};
use ottla_node_network::config::bootstrap_servers;
use ottla_raft::ReplicaKey;
use ottla_supervision::{Job, JobKind};
use ottla_wire::ErrorCode;
use ottla_wire::messages::add_raft_voter_request::Listener;
use ottla_wire::messages::describe_quorum_response::PartitionData as QuorumDescription;
use ottla_wire::messages::{
    AddRaftVoterRequest, RemoveRaftVoterRequest, RequestBody, ResponseBody,
    UnregisterBrokerRequest, UnregisterControllerRequest,
};
use tokio::task::JoinHandle;
use tokio::time::Instant;

use self::plan::{Planner, Policy, Step};
use crate::controller::bootstrap::listener_name;
use crate::node::NodeContext;
use crate::quorum::{QuorumHandle, QuorumState};

const ROUND_INTERVAL: Duration = Duration::from_millis(500);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// How long an obstacle must last before the decommission command shows it.
const OBSTACLE_DELAY: Duration = Duration::from_secs(10);

const JOB: JobKind = JobKind {
    name: "membership",
    summary: "A decommission or a change of voters cannot proceed",
    hint: "The active controller keeps trying. Resolve the cause in the last error.",
    grace: Duration::from_secs(30),
};

const SEEDS_JOB: JobKind = JobKind {
    name: "seeds",
    summary: "The only seed would form a second cluster if it lost its disk",
    hint: "List three controllers, or every voter, in controller.quorum.bootstrap.servers on all \
           nodes, and restart them.",
    grace: Duration::from_secs(60),
};

/// The error that the controller returned for a step.
#[derive(Debug, thiserror::Error)]
#[error("{}", .message.as_deref().unwrap_or(.code.message()))]
struct StepError {
    code: ErrorCode,
    message: Option<String>,
}

/// The obstacle to each node's next step, and when it appeared.
pub(crate) type Obstacles = BTreeMap<NodeId, (String, Instant)>;

/// Describes the decommissions for `ottla cluster decommission`.
pub(crate) fn report(image: &MetadataImage, obstacles: &Obstacles) -> DecommissionReport {
    let nodes = Decommission::all(image).into_iter().map(|(id, Decommission { stage, .. })| {
        let replicas =
            if stage == Stage::Done { 0 } else { decommission::replica_count(image, id) };
        let obstacle = obstacles.get(&id).filter(|(_, since)| since.elapsed() >= OBSTACLE_DELAY);
        Progress {
            node_id: id.0,
            stage,
            replicas: u32::try_from(replicas).unwrap_or(u32::MAX),
            obstacle: obstacle.map(|(reason, _)| reason.clone()),
        }
    });
    DecommissionReport { nodes: nodes.collect() }
}

/// Starts the task.
pub(crate) fn start(node: NodeContext<'_>, quorum: Arc<QuorumHandle>) -> JoinHandle<()> {
    let upkeep = Upkeep {
        node_id: node.node_id,
        quorum,
        policy: policy(node.config),
        file: node.config.values().clone(),
        job: node.environment.jobs.job(&JOB),
        seeds_job: node.environment.jobs.job(&SEEDS_JOB),
    };
    tokio::spawn(upkeep.run())
}

fn policy(config: &ServerConfig) -> Policy {
    Policy {
        listener: listener_name(config),
        seeds: bootstrap_servers(config).expect("the quorum has started with these addresses"),
        keeps_voters: config.flag(OTTLA_AUTO_FORMAT),
    }
}

struct Upkeep {
    node_id: NodeId,
    quorum: Arc<QuorumHandle>,
    policy: Policy,
    file: Values,
    job: Job,
    seeds_job: Job,
}

impl Upkeep {
    async fn run(self) {
        let mut state = self.quorum.state();
        while state.wait_for(|state| self.working_epoch(state).is_some()).await.is_ok() {
            let epoch = self.working_epoch(&state.borrow());
            let mut planner = Planner::new(self.policy.clone());
            while epoch.is_some() && self.working_epoch(&state.borrow()) == epoch {
                self.run_round(&mut planner).await;
                tokio::time::sleep(ROUND_INTERVAL).await;
            }
            self.publish(BTreeMap::new());
            self.seeds_job.succeeded("");
        }
    }

    /// Returns the epoch if this node is the active controller and may have work to do.
    fn working_epoch(&self, state: &QuorumState) -> Option<LeaderEpoch> {
        let active = state.controller.as_ref().filter(|active| active.id == self.node_id)?;
        (self.policy.keeps_voters || !state.decommissions.is_empty()).then_some(active.epoch)
    }

    async fn run_round(&self, planner: &mut Planner) {
        let description = match self.describe_quorum().await {
            Ok(description) => description,
            Err(reason) => {
                self.job.failed("the quorum", format_args!("cannot describe it: {reason}"));
                return;
            }
        };
        let voters = description.current_voters.len();
        let image = self.quorum.image();
        let controllers = image.controllers.len();
        let has_one_seed = self.policy.keeps_voters && self.policy.seeds.len() <= 1;
        if has_one_seed && voters > 1 {
            self.seeds_job.failed("", format_args!("the quorum has {voters} voters"));
        } else if has_one_seed && controllers >= 3 {
            self.seeds_job.failed("", format_args!("only 1 of {controllers} controllers votes"));
        } else {
            self.seeds_job.succeeded("");
        }
        let cluster = image.configs.get(&ConfigResource::all_brokers()).map(Arc::as_ref);
        let heal_after =
            BalancerValues { cluster, file: &self.file }.text(OTTLA_BALANCER_HEAL_AFTER_MS);
        let heal_after_ms = heal_after.trim().parse().ok().filter(|millis: &i64| *millis >= 0);
        let mut plan = planner.plan(&image, &description, heal_after_ms);
        for step in plan.steps {
            let outcome = self.execute(&image, &step).await;
            planner.record(&step, outcome.is_ok());
            match outcome {
                Ok(()) => tracing::info!("membership change completed: {step}"),
                Err(reason) => {
                    tracing::debug!(reason = reason.to_string(), "cannot {step}, will retry");
                    plan.obstacles.insert(step.node_id(), format!("cannot {step}: {reason}"));
                }
            }
        }
        self.publish(plan.obstacles);
    }

    fn publish(&self, obstacles: BTreeMap<NodeId, String>) {
        self.job.finish_round(obstacles.iter().map(|(id, reason)| (format!("node {id}"), reason)));
        let mut known = self.quorum.obstacles.lock();
        let dated = obstacles.into_iter().map(|(id, reason)| {
            let same = known.get(&id).filter(|(before, _)| *before == reason);
            let since = same.map_or_else(Instant::now, |(_, since)| *since);
            (id, (reason, since))
        });
        *known = dated.collect();
    }

    async fn describe_quorum(&self) -> Result<QuorumDescription, &'static str> {
        let mut request = decommission::report_request();
        // The report would count every replica, and is not needed here.
        request.unknown_tagged_fields.clear();
        let response = self.send(request.into(), 2).await.map_err(ErrorCode::message)?;
        let ResponseBody::DescribeQuorum(response) = response else {
            unreachable!("DescribeQuorum is answered with {response:?}");
        };
        let mut partitions = response.topics.into_iter().flat_map(|topic| topic.partitions);
        let partition =
            partitions.next().ok_or_else(|| ErrorCode::from_code(response.error_code).message())?;
        match ErrorCode::from_code(partition.error_code) {
            ErrorCode::None if partition.high_watermark >= 0 => Ok(partition),
            ErrorCode::None => Err("the leader has not committed a record yet"),
            code => Err(code.message()),
        }
    }

    async fn execute(&self, image: &MetadataImage, step: &Step) -> Result<(), StepError> {
        let (request, version) = request(image, step);
        let response =
            self.send(request, version).await.map_err(|code| StepError { code, message: None })?;
        let (code, message) = match response {
            ResponseBody::AddRaftVoter(body) => (body.error_code, body.error_message),
            ResponseBody::RemoveRaftVoter(body) => (body.error_code, body.error_message),
            ResponseBody::UnregisterBroker(body) => (body.error_code, body.error_message),
            ResponseBody::UnregisterController(body) => (body.error_code, body.error_message),
            ResponseBody::IncrementalAlterConfigs(mut body) => {
                let result = body.responses.pop().expect("each resource has a result");
                (result.error_code, result.error_message)
            }
            other => unreachable!("no step is answered with {other:?}"),
        };
        match ErrorCode::from_code(code) {
            ErrorCode::None => Ok(()),
            code => Err(StepError { code, message }),
        }
    }

    async fn send(&self, request: RequestBody, version: i16) -> Result<ResponseBody, ErrorCode> {
        let pending = self.quorum.send(request, version, Requester::BROKER);
        let outcome = tokio::time::timeout(REQUEST_TIMEOUT, pending).await;
        outcome.unwrap_or(Err(ErrorCode::RequestTimedOut))
    }
}

/// Returns the request that performs a step, and its version.
fn request(image: &MetadataImage, step: &Step) -> (RequestBody, i16) {
    match step {
        Step::AddVoter(ReplicaKey { id, directory_id }) => {
            let registration = image.controllers.get(id).into_iter();
            let endpoints = registration.flat_map(|controller| &controller.end_points);
            let listeners = endpoints.map(|endpoint| Listener {
                name: endpoint.name.clone(),
                host: endpoint.host.clone(),
                port: endpoint.port,
                ..Listener::default()
            });
            let request = AddRaftVoterRequest {
                cluster_id: None,
                voter_id: id.0,
                voter_directory_id: *directory_id,
                listeners: listeners.collect(),
                ..AddRaftVoterRequest::default()
            };
            (request.into(), 1)
        }
        Step::RemoveVoter(ReplicaKey { id, directory_id }) => {
            let request = RemoveRaftVoterRequest {
                cluster_id: None,
                voter_id: id.0,
                voter_directory_id: *directory_id,
                ..RemoveRaftVoterRequest::default()
            };
            (request.into(), 0)
        }
        Step::UnregisterBroker(id) => {
            (UnregisterBrokerRequest { broker_id: id.0, ..Default::default() }.into(), 0)
        }
        Step::UnregisterController(id) => {
            (UnregisterControllerRequest { controller_id: id.0, ..Default::default() }.into(), 0)
        }
        Step::Retire(id, directories) => {
            let list: Vec<String> = directories.iter().map(ToString::to_string).collect();
            let change = (OTTLA_RETIRED_DIRECTORIES.name().to_owned(), Some(list.join(",")));
            (decommission::settings_request(*id, [change]).into(), 1)
        }
        Step::DeleteSettings(id, names) => {
            let changes = names.iter().map(|name| (name.clone(), None));
            (decommission::settings_request(*id, changes).into(), 1)
        }
    }
}
