//! Runs the planner against a small model of the quorum and the metadata.

use ottla_metadata::config::broker::OTTLA_DECOMMISSION;
use ottla_metadata::version::METADATA_VERSION;
use ottla_metadata::{MetadataVersion, ResourceType};
use ottla_wire::messages::register_controller_record::ControllerEndpoint;
use ottla_wire::messages::{
    ConfigRecord, FeatureLevelRecord, MetadataRecord, RegisterBrokerRecord,
    RegisterControllerRecord, UnregisterControllerRecord,
};

use super::*;

const HEAL_AFTER_MS: i64 = 60_000;

/// Controller-only nodes. The first three are the seeds and the first voters.
struct Cluster {
    planner: Planner,
    image: MetadataImage,
    voters: BTreeSet<ReplicaKey>,
    running: BTreeSet<ReplicaKey>,
    fetched_ms: BTreeMap<ReplicaKey, i64>,
    now_ms: i64,
    obstacles: BTreeMap<NodeId, String>,
}

fn key(id: i32, disk: u64) -> ReplicaKey {
    ReplicaKey { id: NodeId(id), directory_id: Uuid::from_halves(disk, id as u64) }
}

impl Cluster {
    fn new(count: i32, keeps_voters: bool) -> Self {
        let mut image = MetadataImage { kraft_version: 1, ..MetadataImage::empty() };
        let level = FeatureLevelRecord {
            name: METADATA_VERSION.to_owned(),
            feature_level: MetadataVersion::LATEST.0,
            ..Default::default()
        };
        image.apply(&MetadataRecord::FeatureLevel(level)).expect("valid");
        for id in 1..=count {
            let host = format!("host-{id}");
            let endpoint =
                ControllerEndpoint { name: "C".to_owned(), host, port: 1, ..Default::default() };
            let record = RegisterControllerRecord {
                controller_id: id,
                end_points: vec![endpoint],
                ..Default::default()
            };
            image.apply(&MetadataRecord::RegisterController(record)).expect("valid");
        }
        let seeds = (1..=3).map(|id| Address { host: format!("host-{id}"), port: 1 }).collect();
        Self {
            planner: Planner::new(Policy { listener: "C".to_owned(), seeds, keeps_voters }),
            image,
            voters: (1..=3).map(|id| key(id, 1)).collect(),
            running: (1..=count).map(|id| key(id, 1)).collect(),
            fetched_ms: BTreeMap::new(),
            now_ms: 0,
            obstacles: BTreeMap::new(),
        }
    }

    fn set(&mut self, id: NodeId, name: &str, value: Option<&str>) {
        let record = ConfigRecord {
            resource_type: ResourceType::Broker.code(),
            resource_name: id.to_string(),
            name: name.to_owned(),
            value: value.map(str::to_owned),
            ..Default::default()
        };
        self.image.apply(&MetadataRecord::Config(record)).expect("valid");
    }

    fn describe(&self) -> PartitionData {
        let state = |key: &ReplicaKey| {
            let fetched_ms = self.fetched_ms.get(key).copied().unwrap_or(-1);
            ReplicaState {
                replica_id: key.id.0,
                replica_directory_id: key.directory_id,
                last_fetch_timestamp: fetched_ms,
                last_caught_up_timestamp: fetched_ms,
                ..Default::default()
            }
        };
        let observers = self.fetched_ms.keys().filter(|key| !self.voters.contains(key));
        PartitionData {
            current_voters: self.voters.iter().map(state).collect(),
            observers: observers.map(state).collect(),
            ..Default::default()
        }
    }

    /// Runs one round per second, and returns the steps.
    fn run(&mut self, seconds: i64) -> Vec<Step> {
        let mut steps = Vec::new();
        for _ in 0..seconds {
            self.now_ms += 1000;
            self.fetched_ms.extend(self.running.iter().map(|key| (*key, self.now_ms)));
            let description = self.describe();
            let plan = self.planner.plan(&self.image, &description, Some(HEAL_AFTER_MS));
            self.obstacles = plan.obstacles;
            for step in plan.steps {
                self.apply(&step);
                self.planner.record(&step, true);
                steps.push(step);
            }
            let running = self.voters.intersection(&self.running).count();
            assert!(running > self.voters.len() / 2, "no majority after {steps:?}");
        }
        steps
    }

    fn apply(&mut self, step: &Step) {
        match step {
            Step::AddVoter(key) => assert!(self.voters.insert(*key)),
            Step::RemoveVoter(key) => assert!(self.voters.remove(key)),
            Step::Retire(id, _) => self.set(*id, OTTLA_RETIRED_DIRECTORIES.name(), Some("")),
            Step::UnregisterBroker(_) => panic!("there are no brokers"),
            Step::UnregisterController(id) => {
                let record =
                    UnregisterControllerRecord { controller_id: id.0, ..Default::default() };
                self.image.apply(&MetadataRecord::UnregisterController(record)).expect("valid");
            }
            Step::DeleteSettings(id, names) => {
                for name in names {
                    self.set(*id, name, None);
                }
            }
        }
    }
}

#[test]
fn voter_with_a_new_disk_is_replaced_only_once_its_old_directory_is_silent() {
    let mut cluster = Cluster::new(4, true);
    cluster.running.insert(key(3, 2));
    assert_eq!(cluster.run(100), [], "two processes have the same ID");
    cluster.running.remove(&key(3, 1));
    assert_eq!(cluster.run(100), [Step::RemoveVoter(key(3, 1)), Step::AddVoter(key(3, 2))]);
}

#[test]
fn dead_voter_is_replaced_after_the_delay_if_there_is_a_spare_controller() {
    for (count, keeps_voters, is_replaced) in [(4, true, true), (3, true, false), (4, false, false)]
    {
        let mut cluster = Cluster::new(count, keeps_voters);
        cluster.running.remove(&key(2, 1));
        assert_eq!(cluster.run(HEAL_AFTER_MS / 1000), []);
        let replacement = [Step::RemoveVoter(key(2, 1)), Step::AddVoter(key(4, 1))];
        assert_eq!(cluster.run(100), if is_replaced { &replacement[..] } else { &[] });
    }
}

#[test]
fn added_voters_stay_and_a_removed_voter_is_replaced_by_another_controller() {
    let mut cluster = Cluster::new(5, true);
    cluster.voters.insert(key(4, 1));
    assert_eq!(cluster.run(10), []);
    cluster.voters.retain(|voter| voter.id.0 <= 2);
    assert_eq!(cluster.run(10), [Step::AddVoter(key(5, 1))]);
}

#[test]
fn decommissioned_voter_gets_a_successor_and_is_unregistered_after_it_exits() {
    for keeps_voters in [true, false] {
        let mut cluster = Cluster::new(5, keeps_voters);
        let id = NodeId(1);
        cluster.set(id, OTTLA_DECOMMISSION.name(), Some("true"));
        let retire = Step::Retire(id, [key(1, 1).directory_id].into());
        let handover = [retire, Step::AddVoter(key(4, 1)), Step::RemoveVoter(key(1, 1))];
        assert_eq!(cluster.run(10), handover);
        assert!(cluster.obstacles[&id].contains("still running"));
        // Another controller becomes active.
        cluster.planner = Planner::new(cluster.planner.policy.clone());
        cluster.fetched_ms.clear();
        cluster.running.remove(&key(1, 1));
        assert_eq!(cluster.run(3), []);
        let delete = Step::DeleteSettings(id, vec![OTTLA_DECOMMISSION.name().to_owned()]);
        assert_eq!(cluster.run(10), [Step::UnregisterController(id), delete]);
    }
}

#[test]
fn decommission_stays_cancelable_while_the_quorum_needs_the_voter() {
    let mut cluster = Cluster::new(3, true);
    cluster.running.remove(&key(2, 1));
    cluster.set(NodeId(1), OTTLA_DECOMMISSION.name(), Some("true"));
    assert_eq!(cluster.run(100), []);
    assert!(cluster.obstacles[&NodeId(1)].contains("not be a majority"));
    cluster.running.insert(key(2, 1));
    cluster.image.kraft_version = 0;
    assert_eq!(cluster.run(10), []);
    assert!(cluster.obstacles[&NodeId(1)].contains("static quorum"));
}

#[test]
fn controller_that_cannot_be_added_is_skipped() {
    let mut cluster = Cluster::new(5, true);
    cluster.voters.remove(&key(3, 1));
    cluster.running.remove(&key(3, 1));
    for _ in 0..FAILURES_MAX {
        cluster.planner.record(&Step::AddVoter(key(4, 1)), false);
    }
    assert_eq!(cluster.run(10), [Step::AddVoter(key(5, 1))]);
}

#[test]
fn quorum_keeps_its_size_whatever_the_number_of_bootstrap_addresses() {
    for (addresses, keeps_voters) in [(1, true), (1, false), (5, false)] {
        let mut cluster = Cluster::new(7, keeps_voters);
        let seeds = (1..=addresses).map(|id| Address { host: format!("host-{id}"), port: 1 });
        cluster.planner.policy.seeds = seeds.collect();
        cluster.set(NodeId(3), OTTLA_DECOMMISSION.name(), Some("true"));
        cluster.run(10);
        assert_eq!(cluster.voters, [key(1, 1), key(2, 1), key(4, 1)].into());
    }
}

#[test]
fn controller_that_died_before_the_last_election_is_retired_with_any_directory() {
    let mut cluster = Cluster::new(4, true);
    cluster.running.remove(&key(4, 1));
    cluster.set(NodeId(4), OTTLA_DECOMMISSION.name(), Some("true"));
    let retire = Step::Retire(NodeId(4), [decommission::UNKNOWN_DIRECTORY].into());
    assert_eq!(cluster.run(1), [retire]);
}

#[test]
fn rack_that_returns_gets_its_voter_back() {
    let mut cluster = Cluster::new(5, true);
    for (broker_id, rack) in (1..).zip(["a", "b", "c", "a", "b"]) {
        let rack = Some(rack.to_owned());
        let record = RegisterBrokerRecord { broker_id, rack, fenced: false, ..Default::default() };
        cluster.image.apply(&MetadataRecord::RegisterBroker(record)).expect("valid");
    }
    cluster.running.remove(&key(3, 1));
    assert_eq!(cluster.run(100), [Step::RemoveVoter(key(3, 1)), Step::AddVoter(key(4, 1))]);
    cluster.running.insert(key(3, 1));
    assert_eq!(cluster.run(100), [Step::RemoveVoter(key(4, 1)), Step::AddVoter(key(3, 1))]);
}
