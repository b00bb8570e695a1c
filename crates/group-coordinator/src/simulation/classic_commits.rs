//! Simulates offset commits by classic members, including transactional and delayed commits.

use std::collections::{BTreeMap, BTreeSet};

use ottla_wire::ErrorCode;

use super::classic_client::Phase;
use super::classic_group::ClassicGroupRun;
use super::commits::{Commit, Transaction, error_of, fetch, fetched};
use crate::{Body, Response};

const TOPIC: &str = "topic";

/// A delayed commit.
pub(super) struct DelayedCommit {
    /// The group's incarnation and generation when the commit was sent.
    since: (usize, i32),
    version: i16,
    body: Body,
}

/// Committed offsets for a set of partitions.
pub(super) enum Fetched {
    Offsets(BTreeMap<i32, i64>),
    /// An open transaction may change them.
    Unstable,
    /// The coordinator has crashed.
    Nothing,
}

impl ClassicGroupRun {
    /// Fetches committed offsets.
    pub(super) fn committed(&mut self, partitions: &BTreeSet<i32>) -> Fetched {
        let (version, body) = fetch(TOPIC, partitions.iter().copied());
        let Some(response) = self.call(version, body) else { return Fetched::Nothing };
        let committed = fetched(&response);
        self.acknowledged.read(&committed);
        let stable = committed.into_iter().map(|(partition, offset)| Some((partition, offset?)));
        stable.collect::<Option<_>>().map_or(Fetched::Unstable, Fetched::Offsets)
    }

    /// Advances all positions and commits them. Returns true if the commit was acknowledged.
    pub(super) fn commit(&mut self, index: usize, faults: bool) -> bool {
        let step = 1 + self.rng.below(3) as i64;
        let client = &mut self.clients[index];
        let Phase::Working { generation, positions } = &mut client.phase else { return false };
        // Consumed records stay consumed, whatever the result of the commit.
        positions.values_mut().for_each(|position| *position += step);
        if positions.is_empty() {
            return false;
        }
        let commit = Commit {
            topic: TOPIC,
            member_id: client.member_id.clone(),
            instance_id: client.instance.clone(),
            generation: *generation,
            positions: positions.clone(),
        };
        let in_transaction = faults && client.transaction.is_none() && self.rng.one_in(3);
        let (version, body) = commit.request(in_transaction.then_some(client.producer));
        if faults && self.rng.one_in(10) {
            let since = (self.incarnation(), commit.generation);
            self.late.push(DelayedCommit { since, version, body });
            return false;
        }
        let reply = self.call(version, body);
        let result = reply.map(|response| error_of(&response));
        let is_acknowledged = result == Some(ErrorCode::None);
        if in_transaction {
            if is_acknowledged || result.is_none() {
                let positions = commit.positions;
                self.clients[index].transaction = Some(Transaction { positions, is_acknowledged });
            }
        } else if is_acknowledged {
            self.commits += usize::from(faults);
            self.acknowledged.add(&commit.positions);
        }
        match result {
            None | Some(ErrorCode::None) => {}
            Some(error) => self.failed(index, error),
        }
        is_acknowledged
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

    /// Delivers a commit from an old generation. It must be rejected, or it would overwrite newer
    /// offsets.
    pub(super) fn deliver_delayed(&mut self) {
        let newest = self
            .owners
            .keys()
            .next_back()
            .map(|(incarnation, generation, _)| (*incarnation, *generation));
        let Some(at) = self.late.iter().position(|late| Some(late.since) < newest) else { return };
        let late = self.late.swap_remove(at);
        let Some(response) = self.call(late.version, late.body) else { return };
        assert_ne!(
            error_of(&response),
            ErrorCode::None,
            "a commit from an old generation was accepted"
        );
    }

    /// Returns the group's incarnation number. An empty group with no offsets is deleted and can
    /// then be recreated.
    pub(super) fn incarnation(&mut self) -> usize {
        self.ledger.read_new_records(&self.harness.log, self.harness.crashes);
        self.ledger.incarnations
    }

    pub(super) fn check_offsets(&mut self) {
        self.ledger.read_new_records(&self.harness.log, self.harness.crashes);
        self.ledger.check(&self.acknowledged, self.harness.machine());
    }
}
