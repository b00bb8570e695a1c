//! Simulates offset commits in a mixed-protocol group, including transactional and delayed commits.

use ottla_wire::ErrorCode;

use super::commits::{Commit, Ledger, Transaction, error_of, fetch, fetched};
use super::mixed_client::{Protocol, TOPIC};
use super::mixed_group::{MixedGroup, PARTITIONS_MAX};
use crate::group::Group;
use crate::harness::GROUP;
use crate::{Body, Response};

/// A delayed commit.
pub(super) struct DelayedCommit {
    /// The sender, and how many times it had lost its membership when it sent the commit.
    index: usize,
    memberships_lost: usize,
    commit: Commit,
    is_transactional: bool,
}

impl MixedGroup {
    /// Advances and commits the positions of the partitions that the member believes it owns.
    pub(super) fn commit(&mut self, index: usize, faults: bool) {
        let step = 1 + self.rng.below(3) as i64;
        let (version, body) = fetch(TOPIC, 0..PARTITIONS_MAX);
        let Some(response) = self.call(version, body) else { return };
        let committed = fetched(&response);
        self.acknowledged.read(&committed);
        let client = &mut self.clients[index];
        if client.owned.is_empty() {
            return;
        }
        for partition in client.owned.clone() {
            // A member does not consume a partition until it knows the stable offset (KIP-447).
            let current = client.positions.get(&partition).copied();
            let Some(before) = current.or(committed[&partition]) else { return };
            client.positions.insert(partition, before + step);
        }
        let commit = Commit {
            topic: TOPIC,
            member_id: client.id.clone(),
            instance_id: client.instance.clone(),
            generation: client.epoch,
            positions: client.positions.clone(),
        };
        let producer = client.producer;
        let memberships_lost = client.memberships_lost;
        let is_transactional = faults && client.transaction.is_none() && self.rng.one_in(3);
        if faults && self.rng.one_in(8) {
            return self.late.push(DelayedCommit {
                index,
                memberships_lost,
                commit,
                is_transactional,
            });
        }
        let (version, body) = commit.request(is_transactional.then_some(producer));
        let reply = self.call(version, body);
        let result = reply.map(|response| error_of(&response));
        if is_transactional {
            match result {
                None | Some(ErrorCode::None) => {
                    let positions = commit.positions;
                    let is_acknowledged = result.is_some();
                    self.clients[index].transaction =
                        Some(Transaction { positions, is_acknowledged });
                }
                // The member learns the reason from its next heartbeat.
                Some(
                    ErrorCode::IllegalGeneration
                    | ErrorCode::UnknownMemberId
                    | ErrorCode::FencedInstanceId
                    | ErrorCode::RebalanceInProgress,
                ) => {}
                Some(other) => panic!("unexpected error {other:?}"),
            }
            return;
        }
        match result {
            None => {}
            Some(ErrorCode::None) => {
                self.commits += 1;
                self.acknowledged.add(&commit.positions);
            }
            // The member learns the reason from its next heartbeat.
            Some(ErrorCode::StaleMemberEpoch | ErrorCode::RebalanceInProgress) => {}
            Some(
                ErrorCode::UnknownMemberId
                | ErrorCode::IllegalGeneration
                | ErrorCode::FencedInstanceId
                | ErrorCode::GroupIdNotFound,
            ) => {
                let client = &mut self.clients[index];
                client.abandon();
                if matches!(client.protocol, Protocol::Classic(_)) {
                    client.id.clear();
                }
            }
            Some(other) => panic!("unexpected error {other:?}"),
        }
    }

    /// Delivers the marker for a client's transaction, regardless of the client's current state.
    pub(super) fn end_transaction(&mut self, index: usize) {
        let client = &self.clients[index];
        let Some(transaction) = client.transaction.clone() else { return };
        let ended = transaction.ended(client.producer);
        // The marker writer retries until the marker is committed.
        let Some(Response::TransactionEnded) = self.call(0, Body::EndTransaction(ended)) else {
            return;
        };
        let client = &mut self.clients[index];
        client.transaction = None;
        client.producer.producer_epoch += 1;
        if transaction.is_commit() {
            self.transactions += 1;
            self.acknowledged.add(&transaction.positions);
        }
    }

    /// Delivers a commit whose sender has since left the group or lost a partition. It must be
    /// rejected, or it would overwrite the new owner's offsets.
    pub(super) fn deliver_delayed(&mut self) {
        let Some(Group::Consumer(group)) = self.harness.runner.machine().group(GROUP) else {
            return;
        };
        let owners = group.owners();
        let is_over = |late: &DelayedCommit| {
            let member_id = late.commit.member_id.as_str();
            let Some(owned) = owners.get(member_id) else { return true };
            // A member that is revoking partitions keeps its epoch and can still commit offsets for
            // them.
            let epoch = late.commit.generation;
            if group.member(member_id).is_some_and(|member| member.epoch.0 == epoch) {
                return false;
            }
            let client = &self.clients[late.index];
            let is_consumer = matches!(client.protocol, Protocol::Consumer { .. });
            let is_lost = |partition: &i32| {
                let since = client.since.get(partition).filter(|_| is_consumer);
                !owned.contains(partition) || since.is_some_and(|since| *since > epoch)
            };
            client.memberships_lost == late.memberships_lost
                && late.commit.positions.keys().any(is_lost)
        };
        let Some(at) = self.late.iter().position(is_over) else { return };
        let DelayedCommit { index, commit, is_transactional, .. } = self.late.swap_remove(at);
        let producer = self.clients[index].producer;
        let (version, body) = commit.request(is_transactional.then_some(producer));
        let Some(response) = self.call(version, body) else { return };
        assert_ne!(error_of(&response), ErrorCode::None, "a late commit was accepted");
        self.rejected += 1;
    }

    pub(super) fn check_offsets(&self) {
        let mut ledger = Ledger::default();
        ledger.read_new_records(&self.harness.log, 0);
        ledger.check(&self.acknowledged, self.harness.machine());
        let pending = self.harness.machine().offsets().pending().for_group(GROUP).next();
        assert_eq!(pending, None, "every transaction should have ended");
    }
}
