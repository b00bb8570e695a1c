//! Tests the decisions that keep a mirror from overwriting or mixing records.

use std::collections::BTreeSet;

use ottla_metadata::config::Values;
use ottla_metadata::version::MIRRORS_FEATURE;
use ottla_mirror::Tagged;
use ottla_mirror::command::{
    Action, Change, Command, CommandResult, Event, Lineage, Outcome, Report, SourceTopic,
};
use ottla_mirror::config::Properties;
use ottla_mirror::state::{
    Handover, Mirror, MirrorPartition, MirrorTopic, Notice, Origin, Phase, Stored, Truncation,
    resource,
};
use ottla_wire::messages::{AlterPartitionRequest, DeleteTopicsRequest, ResponseBody};
use ottla_wire::{ErrorCode, TopicIdPartition, Uuid};

use crate::fixture::TestController;

const SOURCE_ID: Uuid = Uuid::from_halves(7, 7);

/// A controller with the mirror `m`, whose source has at most the topic `t`.
struct Destination(TestController);

impl Destination {
    fn new() -> Self {
        let mut fixture = TestController::new();
        fixture.extra_features.push(MIRRORS_FEATURE);
        fixture.add_brokers(&[1]);
        let mut destination = Self(fixture);
        destination.change(Change::Create(Properties::default())).unwrap();
        destination
    }

    fn change(&mut self, change: Change) -> Result<Outcome, String> {
        let unknown_tagged_fields = vec![Command { mirror: "m".to_owned(), id: 1, change }.field()];
        let request = AlterPartitionRequest { unknown_tagged_fields, ..Default::default() };
        let ResponseBody::AlterPartition(response) = self.0.call(request, 3).1 else { panic!() };
        CommandResult::find(&response.unknown_tagged_fields).unwrap().unwrap().0
    }

    fn sync(&mut self, topic: SourceTopic) {
        let source_cluster_id = "source".to_owned();
        let change =
            Change::SyncTopics { source_cluster_id, topics: vec![topic], vanished: vec![] };
        assert_eq!(self.change(change).unwrap().errors, [""; 0]);
    }

    fn apply(&mut self, action: Action) {
        self.change(Change::Apply { action, patterns: vec!["t".to_owned()] }).unwrap();
    }

    fn report(&mut self, leader_epoch: i32, event: Event) {
        let topic_id = self.topic_id().unwrap();
        let report =
            Report { topic_id, partition: 0, leader_epoch, event, notice: None, stop: None };
        self.change(Change::Report(vec![report])).unwrap();
    }

    fn stop(&mut self) {
        self.apply(Action::Stop);
        self.report(self.epoch(), Event::Stopped(100));
    }

    fn delete_topic(&mut self) {
        self.0.call(DeleteTopicsRequest { topic_names: vec!["t".into()], ..Default::default() }, 5);
    }

    fn topic_id(&self) -> Option<Uuid> {
        self.0.controller.image.topics.id_of("t")
    }

    fn epoch(&self) -> i32 {
        self.0.partition("t", 0).leader_epoch.0
    }

    fn phase(&self) -> Option<Phase> {
        let id = TopicIdPartition::new(self.topic_id()?, 0);
        Some(MirrorPartition::find(&self.0.controller.image, id)?.phase)
    }
}

fn values(pairs: &[(&str, &str)]) -> Values {
    pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

fn source(configs: &[(&str, &str)]) -> SourceTopic {
    SourceTopic {
        name: "t".to_owned(),
        topic_id: SOURCE_ID,
        leader_epochs: vec![30],
        configs: Ok(values(configs)),
        inherited: BTreeSet::new(),
        lineage: None,
    }
}

/// Returns a source topic that was mirrored from this cluster, and stopped in `stop_epoch`.
fn taken_over(topic_id: Uuid, stop_epoch: Option<i32>) -> SourceTopic {
    let origin = Origin { cluster_id: "cluster".to_owned(), topic_id };
    let handovers = stop_epoch.map(|epoch| vec![Handover { epoch, offset: 5 }]);
    SourceTopic {
        topic_id,
        lineage: Some(Lineage {
            origin,
            handovers,
            writer: None,
            cutoffs: Vec::new(),
            earlier_failover: None,
        }),
        ..source(&[])
    }
}

#[test]
fn only_the_current_leader_completes_a_stop() {
    let mut destination = Destination::new();
    destination.sync(source(&[]));
    destination.apply(Action::Stop);
    destination.report(40, Event::Stopped(90));
    assert_eq!(destination.phase(), Some(Phase::Stopping { epoch: 41, is_aligned: true }));
    assert!(destination.change(Change::Delete).unwrap_err().contains("not stopped"));
    destination.stop();
    assert_eq!(destination.phase(), Some(Phase::Stopped(Handover { epoch: 41, offset: 100 })));
}

#[test]
fn deleted_topic_stays_stopped_and_never_gets_its_id_again() {
    let mut destination = Destination::new();
    destination.sync(source(&[]));
    destination.delete_topic();
    assert_eq!(destination.topic_id(), Some(SOURCE_ID));
    for _ in 0..2 {
        destination.stop();
        destination.delete_topic();
        destination.sync(source(&[]));
        assert_eq!(destination.topic_id(), None);
        destination.apply(Action::Start);
        destination.sync(source(&[]));
        assert_ne!(destination.topic_id().unwrap(), SOURCE_ID);
    }
}

#[test]
fn topic_is_mirrored_back_only_on_request_and_from_the_latest_writer() {
    let mut destination = Destination::new();
    let id = destination.0.topic("t", &[&[1]]);
    destination.sync(taken_over(id, None));
    destination.sync(taken_over(id, Some(20)));
    assert_eq!(destination.phase(), None);

    destination.apply(Action::Start);
    destination.sync(taken_over(id, Some(20)));
    assert_eq!(destination.phase(), Some(Phase::Aligning(Handover { epoch: 20, offset: 5 })));

    destination.stop();
    for (stop_epoch, is_mirrored) in [(20, false), (60, true)] {
        destination.apply(Action::Start);
        destination.sync(taken_over(id, Some(stop_epoch)));
        assert_eq!(destination.phase().unwrap().follows_source(), is_mirrored);
        let image = &destination.0.controller.image;
        assert_eq!(Mirror::is_stopped(image, "m"), !is_mirrored);
        assert!(MirrorTopic::get(image, "t").unwrap().belongs_to("m"));
    }
}

#[test]
fn only_valid_changes_to_the_sources_settings_are_copied() {
    let mut destination = Destination::new();
    destination.sync(source(&[("retention.ms", "1"), ("segment.ms", "2")]));
    destination.0.set_topic_config("t", "retention.ms", "9");
    let skipped = [("confluent.tier.enable", "true"), ("ottla.diskless.enable", "true")];
    destination.sync(source(&[("retention.ms", "1"), ("flush.ms", "3"), skipped[0], skipped[1]]));

    let image = &destination.0.controller.image;
    assert_eq!(
        **image.configs.topic("t").unwrap(),
        values(&[("retention.ms", "9"), ("flush.ms", "3")])
    );
    assert!(MirrorTopic::get(image, "t").unwrap().skipped.keys().eq(skipped.map(|(name, _)| name)));
}

#[test]
fn ineffective_settings_of_the_source_are_copied() {
    let mut destination = Destination::new();
    for mode in ["content", "value-content"] {
        let settings = [("ottla.schema.validation.mode", mode)];
        destination.sync(source(&settings));
        assert_eq!(**destination.0.controller.image.configs.topic("t").unwrap(), values(&settings));
    }
}

#[test]
fn broker_without_mirror_support_joins_only_after_the_stop() {
    let mut destination = Destination::new();
    destination.sync(source(&[]));
    destination.0.extra_features.clear();
    assert_eq!(destination.0.register(2, 1, -1), ErrorCode::UnsupportedVersion.code());
    destination.stop();
    assert_eq!(destination.0.register(2, 1, -1), 0);
    destination.change(Change::Delete).unwrap();
    let error = destination.change(Change::Create(Properties::default())).unwrap_err();
    assert!(error.starts_with("Node 2 does not support mirrors."), "{error}");
}

/// Later releases must read these values.
#[test]
fn stored_format_is_version_1() {
    let mut destination = Destination::new();
    destination.sync(source(&[]));
    destination.stop();
    let expected = values(&[
        (
            "ottla.mirror.m",
            r#"{"id":1,"properties":{},"started":[],"source_cluster_id":"source","is_stopped":true,"restarted":[]}"#,
        ),
        (
            "ottla.partition.AAAAAAAAAAcAAAAAAAAABw/0",
            concat!(
                r#"{"phase":{"Stopped":{"epoch":41,"offset":100}},"start_offset":null,"#,
                r#""reversed_start":null,"failure":null,"notices":[],"cutoff":{"is_failover":true,"#,
                r#""source_end":null,"failure":null,"changed_ms":null,"complete_ms":null}}"#,
            ),
        ),
        (
            "ottla.topic.t",
            concat!(
                r#"{"mirror":"m","status":"Stopped","topic_id":"AAAAAAAAAAcAAAAAAAAABw","#,
                r#""source":{"cluster_id":"source","topic_id":"AAAAAAAAAAcAAAAAAAAABw"},"#,
                r#""started_ms":1000,"copied":{},"skipped":{}}"#,
            ),
        ),
    ]);
    assert_eq!(**destination.0.controller.image.configs.get(&resource()).unwrap(), expected);
}

#[test]
fn truncations_are_bounded_and_keep_the_lowest_offset_after_each_epoch() {
    let mut state = MirrorPartition::default();
    for (offset, epoch) in [(10, 100), (30, 200), (20, 201)] {
        state.add_truncation(offset, epoch);
    }
    let expected = [Truncation { offset: 10, epoch: 100 }, Truncation { offset: 20, epoch: 201 }];
    assert_eq!(state.truncations, expected);
    for step in 300..315 {
        state.add_truncation(step.into(), step);
    }
    assert_eq!(state.truncations.len(), 16);
    assert_eq!(state.truncations[0], Truncation { offset: 10, epoch: 201 });
}

#[test]
fn stop_during_a_full_copy_lowers_the_truncation() {
    let mut destination = Destination::new();
    destination.sync(source(&[]));
    let report = Report {
        topic_id: SOURCE_ID,
        partition: 0,
        leader_epoch: destination.epoch(),
        event: Event::Diverged { offset: 0, source_start: None },
        notice: Some(Notice::SetAside { from: 150, to: 160, broker: 1, path: String::new() }),
        stop: None,
    };
    destination.change(Change::Report(vec![report])).unwrap();
    destination.report(destination.epoch(), Event::Truncated);
    destination.stop();
    let id = TopicIdPartition::new(SOURCE_ID, 0);
    let state = MirrorPartition::find(&destination.0.controller.image, id).unwrap();
    assert_eq!(state.truncations, [Truncation { offset: 100, epoch: destination.epoch() - 1 }]);
}
