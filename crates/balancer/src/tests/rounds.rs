//! Tests of the rounds, against a model of the controller.

use std::time::Duration;

use ottla_time::MonotonicTime;
use ottla_wire::Uuid;

use super::fixture::{add_directory, broker, cluster, counts, fence, key, partition, targets};
use crate::status::{Mode, State};
use crate::{
    Broker, BrokerState, Cluster, Departure, Exclusions, Ledger, NodeId, Outcome, OwnMove,
    Partition, Round, Rounds, Settings,
};

const HEAL_AFTER: Duration = Duration::from_mins(15);

/// Three partitions that are evenly spread over brokers 1 to 3.
const EVEN: &[&[i32]] = &[&[1, 2], &[2, 3], &[3, 1]];

struct Model {
    cluster: Cluster,
    settings: Settings,
    ledger: Ledger,
    rounds: Rounds,
    is_requested: bool,
    now: MonotonicTime,
}

impl Model {
    fn new(mode: Mode, broker_count: usize, assignment: &[&[i32]]) -> Self {
        Self {
            cluster: cluster(&vec![""; broker_count], &[("t", assignment)]),
            settings: Settings { mode, heal_after: Some(HEAL_AFTER), ..Settings::default() },
            ledger: Ledger::default(),
            rounds: Rounds::default(),
            is_requested: false,
            now: MonotonicTime::ZERO,
        }
    }

    /// Runs a round and applies its actions.
    fn round(&mut self) -> Outcome {
        let round = Round {
            settings: &self.settings,
            ledger: &self.ledger,
            is_requested: self.is_requested,
            has_traffic: true,
            now: self.now,
        };
        let outcome = self.rounds.run(self.cluster.clone(), round);
        for key in &outcome.actions.cancels {
            let partition = partition(&mut self.cluster, key);
            partition.replicas =
                self.ledger.moves[key].replicas_after_cancel(&partition.in_sync, &[]);
            partition.adding.clear();
            partition.removing.clear();
        }
        self.ledger.moves.retain(|key, _| self.cluster.partition(key).is_moving());
        for (item, reason) in &outcome.actions.starts {
            let partition = partition(&mut self.cluster, &item.partition);
            partition.adding = item.added().collect();
            partition.removing = item.removed().collect();
            partition.replicas = [&item.to[..], &partition.removing].concat();
            if item.copies_data() {
                let own = OwnMove {
                    topic_id: Uuid::ONE,
                    reason: *reason,
                    from: item.from.clone(),
                    to: item.to.clone(),
                    throttled: Default::default(),
                };
                self.ledger.moves.insert(item.partition.clone(), own);
            } else {
                partition.leader = Some(item.to[0]);
            }
        }
        self.ledger.filled_brokers.clone_from(&outcome.actions.filled_brokers);
        outcome
    }

    fn finish_moves(&mut self) {
        for partition in self.cluster.partitions_mut().filter(|item| item.is_moving()) {
            *partition =
                Partition::new(partition.key.clone(), partition.target_replicas().collect());
        }
    }

    /// Runs rounds until nothing moves, and returns the state.
    fn settle(&mut self) -> State {
        for _ in 0..100 {
            let state = self.round().status.state;
            if state != State::Moving {
                return state;
            }
            self.finish_moves();
        }
        panic!("the cluster is still moving");
    }

    fn wait(&mut self, duration: Duration) {
        self.now = self.now.saturating_add(duration);
    }

    fn replicas(&self) -> Vec<usize> {
        counts(&self.cluster, self.cluster.partitions(), usize::MAX)
    }

    fn add_broker(&mut self) {
        let id = NodeId(self.cluster.brokers.len() as i32 + 1);
        self.cluster.brokers.push(Broker::new(id, BrokerState::Live));
    }
}

#[test]
fn healing_waits_for_its_timer_which_a_new_controller_restarts() {
    let mut model = Model::new(Mode::Membership, 3, EVEN);
    fence(&mut model.cluster, 3);
    let outcome = model.round();
    assert_eq!(outcome.status.state, State::Balanced);
    assert_eq!(outcome.deadline, Some(MonotonicTime(HEAL_AFTER)));
    model.wait(HEAL_AFTER);
    model.rounds = Rounds::default();
    assert!(model.round().plan.is_empty());
    model.wait(HEAL_AFTER);
    assert_eq!((model.settle(), model.replicas()), (State::Balanced, vec![3, 3, 0]));

    broker(&mut model.cluster, 3).state = BrokerState::Live;
    assert_eq!((model.settle(), model.replicas()), (State::Balanced, vec![2, 2, 2]));
}

#[test]
fn replicas_in_an_offline_directory_are_healed() {
    let mut model = Model::new(Mode::Membership, 3, EVEN);
    partition(&mut model.cluster, &key(0)).offline = vec![NodeId(2)];
    assert!(model.round().plan.is_empty());
    model.wait(HEAL_AFTER);
    assert_eq!(targets(&model.round().plan), [(0, vec![1, 3])]);
}

#[test]
fn healing_is_canceled_if_the_broker_returns_but_not_by_a_failover() {
    let mut model = Model::new(Mode::Membership, 3, EVEN);
    fence(&mut model.cluster, 3);
    model.round();
    model.wait(HEAL_AFTER);
    assert_eq!(model.round().actions.starts.len(), 2);
    model.rounds = Rounds::default();
    let outcome = model.round();
    assert_eq!((outcome.actions.cancels.len(), outcome.status.running_moves), (0, 2));
    broker(&mut model.cluster, 3).state = BrokerState::Live;
    assert_eq!(model.round().actions.cancels, [key(1), key(2)]);
}

#[test]
fn decommission_runs_in_mode_off_and_replans_when_its_destination_dies() {
    let mut model = Model::new(Mode::Off, 4, &[&[1, 2]]);
    assert_eq!(model.round().status.state, State::Off);
    broker(&mut model.cluster, 2).departure = Some(Departure::Decommissioned);
    assert_eq!(targets(&model.round().plan), [(0, vec![1, 3])]);
    fence(&mut model.cluster, 3);
    assert_eq!(model.round().actions.cancels, [key(0)]);
    assert_eq!(targets(&model.round().plan), [(0, vec![1, 4])]);
    broker(&mut model.cluster, 2).departure = None;
    assert_eq!(model.round().actions.cancels, [key(0)]);
    assert_eq!(model.round().status.state, State::Off);
}

#[test]
fn canceled_move_keeps_its_in_sync_copy_and_is_planned_again() {
    for fenced in [&[4][..], &[1, 2, 4]] {
        let mut model = Model::new(Mode::Off, 5, &[&[1, 2]]);
        for id in [1, 2] {
            broker(&mut model.cluster, id).departure = Some(Departure::Decommissioned);
        }
        partition(&mut model.cluster, &key(0)).in_sync = vec![NodeId(1)];
        model.round();
        partition(&mut model.cluster, &key(0)).in_sync.push(NodeId(3));
        fenced.iter().for_each(|id| fence(&mut model.cluster, *id));
        assert_eq!(model.round().actions.cancels, [key(0)]);
        assert!(model.cluster.partition(&key(0)).replicas.contains(&NodeId(3)));
        assert_eq!((model.settle(), model.replicas()), (State::Off, vec![0, 0, 1, 0, 1]));
    }
}

#[test]
fn broker_that_joins_during_an_operators_reassignment_is_filled_afterward() {
    let mut model = Model::new(Mode::Membership, 2, &[&[1], &[1], &[1]]);
    model.ledger.filled_brokers = Some([NodeId(1), NodeId(2)].into());
    for partition in model.cluster.partitions_mut() {
        partition.replicas.push(NodeId(2));
        partition.adding.push(NodeId(2));
    }
    model.add_broker();
    assert_eq!(model.round().status.state, State::Moving);
    model.is_requested = true;
    assert_eq!(model.round().status.state, State::Stalled);
    model.is_requested = false;
    model.finish_moves();
    assert_eq!((model.settle(), model.replicas()), (State::Balanced, vec![2, 2, 2]));
}

#[test]
fn destination_that_copies_nothing_is_replaced_or_reported() {
    let mut model = Model::new(Mode::Off, 3, &[&[1]]);
    add_directory(&mut model.cluster, 1, 100, &[(0, 100)]);
    add_directory(&mut model.cluster, 2, 0, &[]);
    add_directory(&mut model.cluster, 3, 0, &[]);
    broker(&mut model.cluster, 1).departure = Some(Departure::Decommissioned);
    for destination in [2, 3] {
        assert_eq!(targets(&model.round().plan), [(0, vec![destination])]);
        model.round();
        model.wait(Duration::from_mins(3));
        if destination == 2 {
            broker(&mut model.cluster, 2).directories[0].logs.insert(key(0), 10);
            assert!(model.round().actions.cancels.is_empty(), "the copy has grown");
            model.wait(Duration::from_mins(3));
        }
        assert_eq!(model.round().actions.cancels, [key(0)]);
    }
    let status = model.round().status;
    assert!(status.state == State::Stalled && status.obstacles[0].cause.contains("copies nothing"));
    model.wait(Duration::from_mins(2));
    assert_eq!(targets(&model.round().plan), [(0, vec![2])]);
}

#[test]
fn unreachable_broker_is_not_filled_and_is_an_obstacle() {
    let mut model = Model::new(Mode::Membership, 2, &[&[1], &[1]]);
    broker(&mut model.cluster, 2).is_faulty = true;
    assert!(model.round().plan.is_empty());
    model.wait(Duration::from_secs(15));
    assert_eq!(model.round().status.obstacles[0].broker, Some(2));
    broker(&mut model.cluster, 2).is_faulty = false;
    assert_eq!((model.settle(), model.replicas()), (State::Balanced, vec![1, 1]));
}

#[test]
fn excluding_the_topic_or_cordoning_the_destination_cancels_a_move() {
    let changes: [fn(&mut Model); 2] = [
        |model| model.settings.exclusions = Exclusions::new(vec!["t".to_owned()]),
        |model| broker(&mut model.cluster, 2).is_cordoned = true,
    ];
    for change in changes {
        let mut model = Model::new(Mode::Continuous, 2, &[&[1], &[1]]);
        model.round();
        change(&mut model);
        assert_eq!((model.round().actions.cancels.len(), model.settle()), (1, State::Balanced));
    }
}

#[test]
fn dead_brokers_are_listed_in_mode_off() {
    let settings = Settings::default();
    let mut rounds = Rounds::default();
    let mut leaving = |now| rounds.skip([NodeId(3)].into_iter(), &settings, now).leaving_brokers;
    assert!(leaving(MonotonicTime::ZERO).is_empty());
    assert_eq!(leaving(MonotonicTime(HEAL_AFTER)), [3]);
}

#[test]
fn new_replica_must_fit_in_one_directory_and_avoids_a_full_one() {
    let mut model = Model::new(Mode::Off, 2, &[&[1]]);
    broker(&mut model.cluster, 1).departure = Some(Departure::Decommissioned);
    add_directory(&mut model.cluster, 1, 300, &[(0, 300)]);
    add_directory(&mut model.cluster, 2, 790, &[]);
    add_directory(&mut model.cluster, 2, 780, &[]);
    assert_eq!(model.round().status.state, State::Stalled);
    add_directory(&mut model.cluster, 2, 100, &[]);
    assert_eq!(model.round().actions.new_logs[0].directory, "/2");
}

/// Decommissions broker 1, which has logs of `sizes`, onto a broker with directories of `used` bytes.
fn decommission_onto(sizes: &[i64], used: &[i64]) -> Model {
    let mut model = Model::new(Mode::Off, 2, &vec![&[1][..]; sizes.len()]);
    broker(&mut model.cluster, 1).departure = Some(Departure::Decommissioned);
    let logs: Vec<(i32, i64)> = (0..).zip(sizes.iter().copied()).collect();
    add_directory(&mut model.cluster, 1, 0, &logs);
    for used in used {
        add_directory(&mut model.cluster, 2, *used, &[]);
    }
    model
}

fn requested_directories(outcome: &Outcome) -> Vec<&str> {
    outcome.actions.new_logs.iter().map(|item| &*item.directory).collect()
}

#[test]
fn new_replica_avoids_the_volume_that_a_running_move_will_fill() {
    let mut model = decommission_onto(&[600, 600], &[0, 20]);
    model.settings.moves_per_broker = 1;
    model.round();
    model.settings.moves_per_broker = 2;
    assert!(model.round().actions.starts.is_empty(), "the first log's directory is unknown");
    broker(&mut model.cluster, 2).directories[0].logs.insert(key(0), 0);
    assert_eq!(requested_directories(&model.round()), ["/1"]);
}

#[test]
fn each_new_replica_needs_space_on_one_volume() {
    let outcome = decommission_onto(&[600, 600, 600], &[0, 20]).round();
    assert_eq!(requested_directories(&outcome), ["/0", "/1"]);
    assert_eq!((outcome.actions.starts.len(), outcome.status.obstacle_count), (2, 1));
}

#[test]
fn running_moves_to_directories_on_one_volume_add_up() {
    let mut model = decommission_onto(&[400, 400, 400], &[0, 0]);
    assert_eq!(model.round().actions.starts.len(), 2);
    for (index, directory) in (0..).zip(&mut broker(&mut model.cluster, 2).directories) {
        directory.logs.insert(key(index), 0);
    }
    let outcome = model.round();
    assert_eq!((outcome.actions.starts.len(), outcome.status.obstacle_count), (0, 1));
}

#[test]
fn move_leaves_a_margin_but_may_exceed_the_limit() {
    assert_eq!(decommission_onto(&[100], &[900]).round().status.state, State::Stalled);
    assert_eq!(decommission_onto(&[90], &[900]).round().actions.starts.len(), 1);
}

#[test]
fn destination_that_is_fenced_for_its_disk_lacks_space() {
    let mut model = decommission_onto(&[100], &[1000]);
    fence(&mut model.cluster, 2);
    assert!(model.round().status.obstacles[0].cause.contains("enough disk space"));
}

#[test]
fn broker_that_is_fenced_for_its_disk_is_relieved_or_reported() {
    let mut model = Model::new(Mode::Membership, 2, &[&[1, 2], &[2, 1]]);
    add_directory(&mut model.cluster, 2, 1000, &[(0, 500), (1, 400)]);
    add_directory(&mut model.cluster, 2, 0, &[]);
    fence(&mut model.cluster, 2);
    let status = model.round().status;
    assert_eq!(status.state, State::Stalled);
    assert!(status.obstacles[0].cause.contains("directory /0"));
    model.settings.mode = Mode::Continuous;
    assert_eq!(model.round().actions.directory_moves[0].directory, "/1");
}

#[test]
fn destination_is_not_blamed_while_in_sync_followers_use_up_the_throttle() {
    let mut model = Model::new(Mode::Off, 3, &[&[1, 2]]);
    model.settings.throttle = 1;
    add_directory(&mut model.cluster, 1, 100, &[(0, 100)]);
    add_directory(&mut model.cluster, 3, 0, &[]);
    broker(&mut model.cluster, 2).departure = Some(Departure::Decommissioned);
    model.round();
    model.round();
    model.wait(Duration::from_mins(3));
    broker(&mut model.cluster, 1).directories[0].logs.insert(key(0), 400);
    let outcome = model.round();
    assert!(outcome.actions.cancels.is_empty());
    assert!(outcome.status.notices[0].contains("raise ottla.balancer.throttle"));
    model.wait(Duration::from_mins(3));
    assert_eq!(model.round().actions.cancels, [key(0)], "the producers have stopped");
}

#[test]
fn membership_fills_new_brokers_across_a_failover_and_leaves_other_skew_alone() {
    let mut model = Model::new(Mode::Membership, 2, &[&[1], &[1], &[1], &[1], &[1], &[2]]);
    model.settings.moves_per_broker = 1;
    assert_eq!((model.settle(), model.replicas()), (State::Balanced, vec![5, 1]));
    model.add_broker();
    let status = model.round().status;
    assert_eq!((status.running_moves, status.remaining_moves), (1, 2));
    assert!(model.round().actions.starts.is_empty(), "broker 1 is at its limit");
    model.finish_moves();
    model.rounds = Rounds::default();
    assert_eq!((model.settle(), model.replicas()), (State::Balanced, vec![2, 2, 2]));
}

#[test]
fn evening_out_pauses_while_a_broker_is_fenced_or_catching_up() {
    let mut model = Model::new(Mode::Continuous, 3, &[&[1, 2], &[1, 2], &[1, 2]]);
    fence(&mut model.cluster, 2);
    let outcome = model.round();
    assert!(outcome.plan.is_empty() && outcome.status.state == State::Moving);
    broker(&mut model.cluster, 2).state = BrokerState::Live;
    model.wait(Duration::from_mins(5));
    let outcome = model.round();
    assert!(outcome.plan.is_empty() && outcome.status.state == State::Stalled);
    assert_eq!(outcome.status.obstacles[0].partition, Some(key(0)));
    model.cluster.partitions_mut().for_each(|item| item.in_sync.push(NodeId(2)));
    assert_eq!((model.settle(), model.replicas()), (State::Balanced, vec![2, 2, 2]));
}

#[test]
fn switching_off_cancels_only_the_balancers_automatic_moves() {
    let mut model = Model::new(Mode::Continuous, 3, &[&[1], &[1], &[1], &[1]]);
    let moved: Vec<_> = model.round().plan.moves.into_iter().map(|item| item.partition).collect();
    assert_eq!(moved.len(), 2);
    // An operator redirects one of the moves.
    let redirected = partition(&mut model.cluster, &moved[0]);
    redirected.adding = vec![NodeId(2), NodeId(3)];
    redirected.replicas = NodeId::from_wire(&[2, 3, 1]);
    model.settings.mode = Mode::Off;
    assert_eq!(model.round().actions.cancels, moved[1..]);
    assert_eq!(model.round().status.state, State::Off);

    model.finish_moves();
    model.is_requested = true;
    assert!(!model.round().actions.starts.is_empty());
    model.is_requested = false;
    assert!(model.round().actions.cancels.is_empty(), "requested moves outlive the command");
}

#[test]
fn replacement_preempts_an_optional_move() {
    let mut model = Model::new(Mode::Continuous, 3, &[&[1], &[1], &[1], &[3]]);
    model.settings.moves_per_broker = 1;
    let optional = model.round().actions.starts.remove(0).0.partition;
    broker(&mut model.cluster, 3).departure = Some(Departure::Decommissioned);
    assert_eq!(model.round().actions.cancels, [optional]);
    assert_eq!(targets(&model.round().plan), [(3, vec![2])]);
}

#[test]
fn excluded_topics_match_whole_names() {
    let mut model = Model::new(Mode::Continuous, 2, &[&[1], &[1]]);
    model.settings.exclusions = Exclusions::new(vec!["[s-u]".to_owned()]);
    assert_eq!((model.settle(), model.replicas()), (State::Balanced, vec![2, 0]));
    assert!(!model.settings.exclusions.contains("tt"));
}

#[test]
fn busy_leaders_are_swapped_after_ten_measurements_and_then_rest() {
    let mut model = Model::new(Mode::Continuous, 2, &[&[1, 2], &[1, 2], &[2, 1], &[2, 1]]);
    let set_traffic = |model: &mut Model| {
        for partition in model.cluster.partitions_mut() {
            partition.bytes_in = if partition.leader == Some(NodeId(1)) { 1e6 } else { 1e3 };
        }
    };
    set_traffic(&mut model);
    assert!((0..9).all(|_| model.round().plan.is_empty()));
    assert_eq!(targets(&model.round().plan), [(0, vec![2, 1]), (2, vec![1, 2])]);

    set_traffic(&mut model);
    assert!((0..20).all(|_| model.round().plan.is_empty()), "new leaders report too little");
    model.wait(Duration::from_mins(1));
    assert!((0..9).all(|_| model.round().plan.is_empty()));
    assert_eq!(targets(&model.round().plan), [(1, vec![2, 1]), (3, vec![1, 2])]);
}

#[test]
fn directory_is_not_relieved_twice_while_its_files_await_deletion() {
    let mut model = Model::new(Mode::Continuous, 2, &[&[1], &[1], &[2], &[2]]);
    add_directory(&mut model.cluster, 1, 850, &[(0, 100), (1, 90)]);
    add_directory(&mut model.cluster, 2, 0, &[(2, 0), (3, 0)]);
    let relieves =
        |outcome: Outcome| outcome.plan.moves.iter().any(|item| item.from == [NodeId(1)]);
    assert!(relieves(model.round()));
    assert!(!relieves(model.round()));
    model.finish_moves();
    broker(&mut model.cluster, 1).directories[0].logs.remove(&key(0));
    assert!(!relieves(model.round()));
    model.wait(Duration::from_mins(2));
    assert!(relieves(model.round()));
}
