//! Injects process, disk and network faults, and administrative changes.

use ottla_ids::{LeaderEpoch, NodeId};
use ottla_raft::{Event, Quorum, ReplicaKey, Role, Voter, VoterSet};
use ottla_wire::Uuid;
use ottla_wire::messages::add_raft_voter_request::Listener;
use ottla_wire::messages::{AddRaftVoterRequest, RemoveRaftVoterRequest};

use crate::cluster::Cluster;
use crate::disk::Disk;
use crate::node::{LISTENER, address_of};

/// Injects a random fault.
pub fn inject_fault(cluster: &mut Cluster) -> Result<(), String> {
    let ids: Vec<NodeId> = cluster.nodes.keys().copied().collect();
    let id = cluster.rng.pick(&ids);
    match cluster.rng.below(16) {
        0..=2 => {
            // The crash can also happen between two effects of one step.
            let effects = cluster.rng.below(20);
            cluster.nodes.get_mut(&id).expect("a known node").effects_left = Some(effects);
        }
        3 => {
            cluster.crash(id);
            let delay_ms = cluster.rng.between(0, 5000);
            cluster.start_later(id, delay_ms);
        }
        4 => {
            let until = cluster.now + cluster.rng.between(100, 5000);
            cluster.print(id, &format!("is paused until {until}"));
            cluster.nodes.get_mut(&id).expect("a known node").paused_until = until;
        }
        5..=7 => {
            let other = cluster.rng.pick(&ids);
            cluster.print(id, &format!("does not reach node {other}"));
            cluster.links.cut.insert((id, other));
        }
        8 => {
            cluster.print(id, "is isolated");
            cluster.links.cut.extend(ids.iter().flat_map(|other| [(id, *other), (*other, id)]));
        }
        9..=10 => cluster.links.cut.clear(),
        11 => {
            let links = &mut cluster.links;
            links.loss = cluster.rng.pick(&[0, 0, 3, 20]);
            links.duplication = cluster.rng.pick(&[0, 2, 10]);
            links.delay_max_ms = cluster.rng.pick(&[1, 10, 100, 700]);
        }
        12 => snapshot(cluster, id)?,
        13 => {
            let epoch = cluster.nodes[&id].quorum.as_ref().map_or(LeaderEpoch(0), Quorum::epoch);
            cluster.step(id, Event::Resign { epoch })?;
        }
        14 => cluster.shut_down(id)?,
        _ => replace_disk(cluster, id)?,
    }
    Ok(())
}

/// Heals all faults.
pub fn heal(cluster: &mut Cluster) -> Result<(), String> {
    cluster.links.cut.clear();
    cluster.links.loss = 0;
    cluster.links.duplication = 0;
    cluster.links.delay_max_ms = 2;
    let ids: Vec<NodeId> = cluster.nodes.keys().copied().collect();
    for id in ids {
        let node = cluster.nodes.get_mut(&id).expect("a known node");
        node.effects_left = None;
        node.paused_until = 0;
        let is_ending = node.quorum.is_some() && cluster.rng.one_in(10);
        if is_ending {
            cluster.crash(id);
        }
        cluster.start(id)?;
    }
    Ok(())
}

/// Writes a snapshot, and may delete the log before it.
fn snapshot(cluster: &mut Cluster, id: NodeId) -> Result<(), String> {
    let node = cluster.nodes.get_mut(&id).expect("a known node");
    let Some(event) = node.write_snapshot() else { return Ok(()) };
    cluster.print(id, "writes a snapshot");
    cluster.step(id, event)?;
    let node = cluster.nodes.get_mut(&id).expect("a known node");
    if node.quorum.is_some()
        && let Some(start) = node.disk.clean()
    {
        cluster.step(id, Event::LogStartMoved(start))?;
    }
    Ok(())
}

/// Restarts a node with an empty disk, as a new replica. The old replica remains a voter until it
/// is removed.
fn replace_disk(cluster: &mut Cluster, id: NodeId) -> Result<(), String> {
    let directory_id = Uuid::from_random([cluster.rng.below(256) as u8; 16]);
    let is_valid = |voters: &VoterSet| has_majority(cluster, voters, Some(id));
    let quorums = cluster.nodes.values().map(|node| node.quorum.as_ref());
    let is_dynamic = |quorum: &Quorum| quorum.log().kraft_version() > 0;
    let is_valid = quorums.into_iter().all(|quorum| {
        quorum.is_some_and(|quorum| is_dynamic(quorum) && is_valid(quorum.log().voters()))
    });
    if !is_valid || cluster.nodes[&id].key().directory_id == directory_id {
        return Ok(());
    }
    cluster.print(id, &format!("has a new disk, {directory_id}"));
    cluster.crash(id);
    let node = cluster.nodes.get_mut(&id).expect("a known node");
    node.disk = Disk::default();
    node.config.replica.directory_id = directory_id;
    cluster.start(id)
}

/// Returns true if a majority of voters would still exist without node `lost`.
fn has_majority(cluster: &Cluster, voters: &VoterSet, lost: Option<NodeId>) -> bool {
    let exists = |voter: &&Voter| {
        let node = cluster.nodes.get(&voter.key.id).filter(|node| lost != Some(node.key().id));
        node.is_some_and(|node| voter.key.matches(node.key()))
    };
    voters.iter().filter(exists).count() > voters.len() / 2
}

/// Changes the voter set, or performs the upgrade that allows it.
pub fn administer(cluster: &mut Cluster) -> Result<(), String> {
    let mut leaders = cluster.nodes.iter().filter(|(_, node)| {
        node.quorum.as_ref().is_some_and(|quorum| quorum.role() == Role::Leader)
    });
    let Some((leader, quorum)) =
        leaders.next_back().and_then(|(id, node)| Some((*id, node.quorum.as_ref()?)))
    else {
        return Ok(());
    };
    if quorum.log().kraft_version() == 0 {
        let is_valid = quorum.check_kraft_version(1).is_ok();
        return if is_valid && cluster.rng.one_in(3) {
            cluster.step(leader, Event::UpgradeKRaftVersion(1))
        } else {
            Ok(())
        };
    }
    let voters = quorum.log().voters().clone();
    let nodes = cluster.nodes.values().filter(|node| node.config.is_controller);
    let keys: Vec<ReplicaKey> = nodes.map(|node| node.key()).collect();
    let key = if cluster.rng.one_in(2) {
        cluster.rng.pick(&keys)
    } else {
        cluster.rng.pick(&voters.iter().map(|voter| voter.key).collect::<Vec<_>>())
    };
    if !voters.contains(key) {
        let address = address_of(key.id);
        let listener = Listener {
            name: LISTENER.to_owned(),
            host: address.host,
            port: address.port,
            ..Listener::default()
        };
        let request = AddRaftVoterRequest {
            cluster_id: None,
            voter_id: key.id.0,
            voter_directory_id: key.directory_id,
            listeners: vec![listener],
            ack_when_committed: cluster.rng.one_in(2),
            ..AddRaftVoterRequest::default()
        };
        return cluster.send_request(leader, request);
    }
    // Skip a removal that would leave the surviving replicas without a majority.
    let is_safe = voters.without(key).is_some_and(|voters| has_majority(cluster, &voters, None));
    if !is_safe {
        return Ok(());
    }
    let request = RemoveRaftVoterRequest {
        cluster_id: None,
        voter_id: key.id.0,
        voter_directory_id: key.directory_id,
        ..RemoveRaftVoterRequest::default()
    };
    cluster.send_request(leader, request)
}
