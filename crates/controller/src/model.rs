//! Runs seeded random requests, both valid and invalid. After every step, the fixture asserts that
//! all records apply and that the index matches the image.

use ottla_state_machine::Machine;
use ottla_wire::messages::create_partitions_request::CreatePartitionsTopic;
use ottla_wire::messages::create_topics_request::CreatableTopic;
use ottla_wire::messages::delete_topics_request::DeleteTopicState;
use ottla_wire::messages::{CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest};

use crate::fixture::TestController;
use crate::rng::SeededRng;

fn step(fixture: &mut TestController, rng: &mut SeededRng) {
    let broker = rng.below(4) as i32;
    let name = ["a", "b", "c.d", "c_d", "!"][rng.below(5)].to_owned();
    match rng.below(9) {
        0 => {
            let incarnation = rng.below(1_000) as u64;
            let previous = if rng.below(2) == 0 { fixture.epoch(broker) } else { -1 };
            fixture.register(broker, incarnation, previous);
        }
        1 | 2 => {
            fixture.heartbeat(broker, false);
        }
        3 => {
            fixture.heartbeat(broker, true);
        }
        4 => {
            let topic = CreatableTopic {
                name,
                num_partitions: rng.below(5) as i32 - 1,
                replication_factor: rng.below(5) as i16 - 1,
                ..Default::default()
            };
            fixture.call(CreateTopicsRequest { topics: vec![topic], ..Default::default() }, 7);
        }
        5 if rng.below(4) == 0 => {
            let state = DeleteTopicState { name: Some(name), ..Default::default() };
            fixture.call(DeleteTopicsRequest { topics: vec![state], ..Default::default() }, 6);
        }
        6 => {
            let topic =
                CreatePartitionsTopic { name, count: rng.below(9) as i32, ..Default::default() };
            fixture.call(CreatePartitionsRequest { topics: vec![topic], ..Default::default() }, 3);
        }
        7 => {
            let value = ["1", "2", "true", "x"][rng.below(4)];
            let key = ["min.insync.replicas", "unclean.leader.election.enable"][rng.below(2)];
            fixture.set_topic_config(&name, key, value);
        }
        _ => {
            fixture.now += rng.below(5_000) as i64;
            fixture.expire();
        }
    }
}

#[test]
fn random_requests_keep_partitions_consistent() {
    for seed in 0..60 {
        let mut rng = SeededRng::new([seed, !seed]);
        let mut fixture = TestController::with_brokers(&[0, 1, 2]);
        for _ in 0..150 {
            step(&mut fixture, &mut rng);
            assert_eq!(fixture.controller.check_consistency(), Ok(()), "seed {seed}");
        }
    }
}
