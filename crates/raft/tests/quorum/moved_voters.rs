//! Elections after voters have moved to the addresses of the bootstrap servers.

use std::collections::{BTreeMap, VecDeque};

use ottla_ids::NodeId;
use ottla_raft::{Address, Effect, Endpoints, Event, LogIndex, Role, SendError};
use ottla_wire::messages::RequestBody;

use crate::node::{LISTENER, address_of, config};
use crate::replica::{Replica, dynamic_log, key, response, static_log};

/// Starts each `(node id, host)`, lets replica 1 stand for election for a minute, and returns true if it wins.
fn is_elected(
    log: fn(&[i32]) -> LogIndex,
    voters: &[i32],
    running: &[(i32, i32)],
    servers: &[i32],
) -> bool {
    let mut replicas: BTreeMap<Address, Replica> = BTreeMap::new();
    for (id, host) in running {
        let mut config = config(key(*id), true);
        config.endpoints = Endpoints::one(LISTENER, address_of(NodeId(*host)));
        config.bootstrap_servers = servers.iter().copied().map(NodeId).map(address_of).collect();
        replicas
            .insert(address_of(NodeId(*host)), Replica::start_with(config, log(voters), None).0);
    }
    let mut candidate =
        replicas.remove(&address_of(NodeId(running[0].1))).expect("replica 1 is running");
    let mut effects = VecDeque::new();
    let end = candidate.now + 60_000;
    while candidate.now < end && candidate.quorum.role() != Role::Leader {
        match effects.pop_front() {
            Some(Effect::Send { correlation_id, to, request }) => {
                let receiver = replicas
                    .get_mut(&to.address)
                    .filter(|_| matches!(request, RequestBody::Vote(_)));
                let outcome = receiver
                    .map(|receiver| response(&receiver.send_request(request)).clone())
                    .ok_or(SendError::ConnectionRefused);
                effects.extend(candidate.step(Event::Response { correlation_id, outcome }));
            }
            Some(_) => {}
            None => effects.extend(candidate.advance(10)),
        }
    }
    candidate.quorum.role() == Role::Leader
}

#[test]
fn voters_are_found_at_the_bootstrap_servers() {
    assert!(is_elected(dynamic_log, &[1, 2, 3], &[(1, 11), (3, 13)], &[11, 12, 13]));
}

#[test]
fn voters_that_have_swapped_addresses_are_found() {
    assert!(is_elected(dynamic_log, &[1, 2, 3], &[(1, 2), (2, 3), (3, 1)], &[1, 2, 3]));
}

#[test]
fn one_server_never_votes_for_several_voters() {
    let running = [(1, 11), (2, 12), (9, 13)];
    assert!(!is_elected(dynamic_log, &[1, 2, 3, 4, 5], &running, &[11, 12, 13]));
}

#[test]
fn voters_without_a_directory_id_are_not_searched_for() {
    assert!(!is_elected(static_log, &[1, 2, 3], &[(1, 11), (2, 12), (3, 13)], &[11, 12, 13]));
}
