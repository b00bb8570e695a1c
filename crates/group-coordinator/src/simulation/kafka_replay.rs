//! Checks the conditions that Apache Kafka 4.4 enforces when it loads share group records.

use std::collections::{BTreeMap, BTreeSet};

use crate::record::{KeyedRecord, Record, ShareRecord};

/// The member epoch or assignment epoch after the corresponding assignment has been deleted.
const NONE: i32 = -1;

#[derive(Default)]
struct Group {
    /// Member epochs.
    members: BTreeMap<String, i32>,
    targets: BTreeSet<String>,
    target_epoch: i32,
}

/// Checks that Kafka would load the records.
pub(super) fn check_kafka_loads(log: &[Record]) {
    let mut groups: BTreeMap<String, Group> = BTreeMap::new();
    for (offset, record) in log.iter().enumerate() {
        let Record::Share(record) = record else { continue };
        if record.is_tombstone() && !groups.contains_key(record.group_id()) {
            continue;
        }
        let group = groups.entry(record.group_id().to_owned()).or_default();
        if !group.apply(record, offset) {
            groups.remove(record.group_id());
        }
    }
}

impl Group {
    /// Applies a record. Returns false if it removes the group.
    fn apply(&mut self, record: &ShareRecord, offset: usize) -> bool {
        match record {
            ShareRecord::Member(KeyedRecord { key, value: Some(_) }) => {
                self.members.entry(key.member_id.clone()).or_default();
            }
            ShareRecord::Member(KeyedRecord { key, value: None }) => {
                let epoch = self.members.remove(&key.member_id);
                assert!(
                    epoch.is_none_or(|epoch| epoch == NONE),
                    "{offset}: the member still has an assignment"
                );
                assert!(
                    !self.targets.contains(&key.member_id),
                    "{offset}: the member still has a target assignment"
                );
            }
            ShareRecord::CurrentMember(KeyedRecord { key, value: Some(value) }) => {
                self.members.insert(key.member_id.clone(), value.member_epoch);
            }
            ShareRecord::CurrentMember(KeyedRecord { key, value: None }) => {
                self.members.entry(key.member_id.clone()).and_modify(|epoch| *epoch = NONE);
            }
            ShareRecord::TargetMember(KeyedRecord { key, value: Some(_) }) => {
                self.targets.insert(key.member_id.clone());
            }
            ShareRecord::TargetMember(KeyedRecord { key, value: None }) => {
                self.targets.remove(&key.member_id);
            }
            ShareRecord::TargetMetadata(KeyedRecord { value: Some(value), .. }) => {
                self.target_epoch = value.assignment_epoch;
            }
            ShareRecord::TargetMetadata(KeyedRecord { value: None, .. }) => {
                assert!(self.targets.is_empty(), "{offset}: members still have target assignments");
                self.target_epoch = NONE;
            }
            ShareRecord::Group(KeyedRecord { value: None, .. }) => {
                assert!(
                    self.members.is_empty() && self.targets.is_empty(),
                    "{offset}: the group still has members"
                );
                assert_eq!(self.target_epoch, NONE, "{offset}: the group still has a target epoch");
                return false;
            }
            ShareRecord::Group(_) | ShareRecord::StatePartitions(_) => {}
        }
        true
    }
}
