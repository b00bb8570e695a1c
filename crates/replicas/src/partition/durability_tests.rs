//! Tests for `ottla.durability=auto`.

use std::sync::Arc;

use ottla_log::Log;
use ottla_metadata::machine_feature;
use ottla_metadata::version::OTTLA_GROUP_CONFIGS_FEATURE;
use ottla_wire::Uuid;
use ottla_wire::messages::register_broker_record::BrokerFeature;
use ottla_wire::messages::{MetadataRecord, PartitionChangeRecord, RegisterBrokerRecord};

use super::wal_tests::{is_durable, restarted};
use super::{IsrDecision, Partition};
use crate::fixture::{BROKER, Fixture, append, batch, config};

const AUTO: [(&str, &str); 1] = [("ottla.durability", "auto")];
const NEIGHBOR: i32 = BROKER + 1;
const REMOTE: i32 = BROKER + 2;

/// A partition with replicas on this broker, on another one on the same machine, and on a third.
fn on_two_machines() -> (Fixture, Uuid, Arc<Partition>) {
    let mut fixture = Fixture::new();
    let register = |(broker_id, machine)| {
        let names = [OTTLA_GROUP_CONFIGS_FEATURE.0.to_owned(), machine_feature(machine).0];
        let features = names.map(|name| BrokerFeature { name, ..Default::default() }).into();
        let record = RegisterBrokerRecord { broker_id, features, ..Default::default() };
        MetadataRecord::RegisterBroker(record)
    };
    fixture.apply([(BROKER, "a"), (NEIGHBOR, "a"), (REMOTE, "b")].map(register));
    let replicas = [BROKER, NEIGHBOR, REMOTE];
    let topic_id = fixture.create_replicated("a", 1, &AUTO, &replicas, &replicas);
    let partition = fixture.partition("a", 0);
    (fixture, topic_id, partition)
}

fn set_isr(fixture: &mut Fixture, topic_id: Uuid, isr: &[i32]) {
    let isr = Some(isr.to_vec());
    let record = PartitionChangeRecord { topic_id, partition_id: 0, isr, ..Default::default() };
    fixture.apply([MetadataRecord::PartitionChange(record)]);
}

fn syncs(partition: &Partition) -> bool {
    partition.with_log(|log| Log::syncs(log)).expect("an open log")
}

#[test]
fn partition_syncs_unless_its_isr_spans_machines() {
    let (mut fixture, topic_id, partition) = on_two_machines();
    assert!(!syncs(&partition));
    for (isr, expected) in [
        (&[BROKER, NEIGHBOR][..], true),
        (&[BROKER, REMOTE], false),
        (&[BROKER], true),
        (&[BROKER, NEIGHBOR, REMOTE], false),
    ] {
        set_isr(&mut fixture, topic_id, isr);
        assert_eq!(syncs(&partition), expected, "{isr:?}");
    }
}

#[tokio::test]
async fn idle_partition_is_flushed_when_it_loses_its_other_machine() {
    let (mut fixture, topic_id, partition) = on_two_machines();
    partition.append(batch(&["x"]), append(-1)).expect("accepted");
    assert_eq!(partition.with_log(|log| log.recovery_point()), Some(0));
    set_isr(&mut fixture, topic_id, &[BROKER]);
    is_durable(&partition, 1, -1).await.expect("durable");
    drop(partition);
    fixture.disk.crash();
    let fixture = restarted(fixture);
    assert_eq!(fixture.partition("a", 0).log_offsets().expect("online").log_end, 1);
}

#[test]
fn every_replica_syncs_if_the_topic_flushes_each_record() {
    let (mut fixture, _, partition) = on_two_machines();
    fixture.apply([config("a", "flush.messages", Some("1"))]);
    assert!(syncs(&partition));
}

#[tokio::test]
async fn nothing_is_committed_until_the_controller_has_removed_the_eligible_replicas() {
    let (mut fixture, topic_id, partition) = on_two_machines();
    fixture.apply([MetadataRecord::PartitionChange(PartitionChangeRecord {
        topic_id,
        partition_id: 0,
        isr: Some(vec![BROKER]),
        eligible_leader_replicas: Some(vec![REMOTE]),
        ..Default::default()
    })]);
    partition.append(batch(&["x"]), append(-1)).expect("accepted");
    partition.earlier_appends_synced().await;
    assert_eq!(partition.is_durable(1, -1), Ok(false));
    let proposal = partition.isr_proposal().expect("the leader confirms the ISR");
    let decision = IsrDecision::Current {
        isr: partition.isr(),
        leader_epoch: proposal.leader_epoch,
        partition_epoch: proposal.partition_epoch.next(),
    };
    partition.on_isr_decision(&proposal, decision);
    is_durable(&partition, 1, -1).await.expect("durable");
}

#[tokio::test]
async fn only_acks_all_and_readers_wait_for_the_disk() {
    let mut fixture = Fixture::new();
    fixture.create("a", 1, &AUTO);
    let partition = fixture.partition("a", 0);
    let running = partition.queued_tasks.running.lock().await;
    partition.append(batch(&["x"]), append(1)).expect("accepted");
    assert_eq!(partition.is_durable(1, 1), Ok(true));
    assert_eq!(partition.is_durable(1, -1), Ok(false));
    assert_eq!(partition.log_offsets().expect("online").high_watermark, 0);
    drop(running);
    is_durable(&partition, 1, -1).await.expect("durable");
    assert_eq!(partition.log_offsets().expect("online").high_watermark, 1);
}
