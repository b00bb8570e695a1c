use ottla_ids::NodeId;
use ottla_state_machine::Machine;
use ottla_time::MonotonicMillis;
use ottla_wire::ErrorCode;
use ottla_wire::messages::update_features_request::FeatureUpdateKey;
use ottla_wire::messages::*;

use crate::controller::Controller;
use crate::fixture::TestController;
use crate::request::{Request, Settings};

fn feature(name: &str, feature_level: i16) -> MetadataRecord {
    FeatureLevelRecord { name: name.to_owned(), feature_level, ..Default::default() }.into()
}

/// The first records that Kafka 4.4.0 writes as leader of a newly formatted log.
#[test]
fn empty_logs_begin_with_kafkas_records() {
    let settings = Settings::new("cluster", NodeId(1), Default::default());
    let fresh = Controller::new(settings);
    let decision = fresh.decide(
        ottla_state_machine::Token(1),
        Request::activate([1, 2]),
        MonotonicMillis::ZERO,
    );
    let name = Some("Bootstrap records".to_owned());
    let expected: Vec<MetadataRecord> = vec![
        BeginTransactionRecord { name, ..Default::default() }.into(),
        feature("metadata.version", 33),
        feature("eligible.leader.replicas.version", 1),
        feature("group.version", 1),
        feature("share.version", 2),
        feature("streams.version", 1),
        feature("transaction.version", 2),
        ConfigRecord {
            resource_type: 4,
            resource_name: String::new(),
            name: "min.insync.replicas".to_owned(),
            value: Some("1".to_owned()),
            ..Default::default()
        }
        .into(),
        EndTransactionRecord::default().into(),
    ];
    assert_eq!(decision.records, expected);
}

#[test]
fn logs_with_a_metadata_version_get_no_first_records() {
    let mut fixture = TestController::new();
    assert_eq!(fixture.run(Request::activate([0, 0])).0, []);
}

#[test]
fn interrupted_first_transactions_are_aborted_and_repeated() {
    let mut controller = Controller::new(Settings::new("cluster", NodeId(1), Default::default()));
    let decision = controller.decide(
        ottla_state_machine::Token(1),
        Request::activate([1, 2]),
        MonotonicMillis::ZERO,
    );
    for (offset, record) in (0..).zip(&decision.records[..3]) {
        controller.apply(offset, record);
    }
    let again = controller.decide(
        ottla_state_machine::Token(1),
        Request::activate([1, 2]),
        MonotonicMillis::ZERO,
    );
    assert!(matches!(again.records[0], MetadataRecord::AbortTransaction(_)));
    assert_eq!(again.records[1..], decision.records);
    for (offset, record) in (3..).zip(&again.records) {
        controller.apply(offset, record);
    }
    assert_eq!(controller.image().features.len(), 6);
    assert_eq!(controller.apply_error(), None);
}

#[test]
fn producer_id_blocks_never_overlap() {
    let mut fixture = TestController::with_brokers(&[1]);
    let send = |fixture: &mut TestController, broker_epoch: i64| {
        let request =
            AllocateProducerIdsRequest { broker_id: 1, broker_epoch, ..Default::default() };
        match fixture.call(request, 0).1 {
            ResponseBody::AllocateProducerIds(response) => {
                (response.error_code, response.producer_id_start, response.producer_id_len)
            }
            other => panic!("{other:?}"),
        }
    };
    let epoch = fixture.epoch(1);
    assert_eq!(send(&mut fixture, epoch), (0, 0, 1000));
    assert_eq!(send(&mut fixture, epoch), (0, 1000, 1000));
    assert_eq!(send(&mut fixture, epoch + 1).0, ErrorCode::StaleBrokerEpoch.code());
    assert_eq!(send(&mut fixture, epoch), (0, 2000, 1000));
}

#[test]
fn feature_updates_are_checked_against_every_node() {
    const ALL: &str =
        "The update failed for all features since the following feature had an error: ";
    let cases = [
        ("group.version", 1, 1, ""),
        (
            "group.version",
            0,
            1,
            "Invalid update version 0 for feature group.version. Can't downgrade the version of this feature without setting the upgrade type to either safe or unsafe downgrade.",
        ),
        ("group.version", 0, 2, ""),
        (
            "group.version",
            2,
            1,
            "Invalid update version 2 for feature group.version. Local controller 1 only supports versions 0-1",
        ),
        (
            "nope",
            1,
            1,
            "Invalid update version 1 for feature nope. Local controller 1 does not support this feature.",
        ),
        ("nope", 0, 1, "Invalid update version 0 for feature nope. Feature nope not found."),
        ("nope", 0, 2, "Invalid update version 0 for feature nope. Feature nope not found."),
        (
            "metadata.version",
            0,
            1,
            "Invalid update version 0 for feature metadata.version. Local controller 1 only supports versions 7-33",
        ),
        (
            "metadata.version",
            32,
            1,
            "Invalid update version 32 for feature metadata.version. Can't downgrade the version of this feature without setting the upgrade type to either safe or unsafe downgrade.",
        ),
        (
            "metadata.version",
            32,
            2,
            "Unsupported metadata.version downgrade from 33 to 32. Refusing to perform the requested downgrade because it might delete metadata information.",
        ),
        (
            "group.version",
            -1,
            2,
            "Invalid update version -1 for feature group.version. A feature version cannot be less than 0.",
        ),
        (
            "group.version",
            1,
            9,
            "Invalid update version 1 for feature group.version. The controller does not support the given upgrade type.",
        ),
    ];
    for (feature, max_version_level, upgrade_type, reason) in cases {
        let mut fixture = TestController::with_brokers(&[1]);
        let update = FeatureUpdateKey {
            feature: feature.to_owned(),
            max_version_level,
            upgrade_type,
            ..Default::default()
        };
        let request = UpdateFeaturesRequest { feature_updates: vec![update], ..Default::default() };
        let (records, response) = fixture.call(request, 2);
        let ResponseBody::UpdateFeatures(response) = response else { panic!("{response:?}") };
        let expected = (!reason.is_empty()).then(|| format!("{ALL}{reason}"));
        assert_eq!(response.error_message, expected);
        assert_eq!(records.is_empty(), !reason.is_empty(), "{feature} {max_version_level}");
    }
}

#[test]
fn replaying_an_image_yields_the_same_controller() {
    let mut fixture = TestController::with_brokers(&[1, 2]);
    fixture.topic("a", &[&[1, 2], &[2, 1]]);
    let mut replayed = Controller::new(Settings::new("cluster", NodeId(1), Default::default()));
    for (offset, record) in (0..).zip(&fixture.controller.image().to_records()) {
        replayed.apply(offset, record);
    }
    assert_eq!(replayed.image(), fixture.controller.image());
    assert_eq!(replayed.index, fixture.controller.index);
}

#[test]
fn registered_controllers_can_be_unregistered_from_level_33_on() {
    let unregister = |fixture: &mut TestController, controller_id: i32| {
        let request = UnregisterControllerRequest { controller_id, ..Default::default() };
        match fixture.call(request, 0) {
            (records, ResponseBody::UnregisterController(response)) => {
                (records.len(), response.error_code, response.error_message)
            }
            (_, other) => panic!("{other:?}"),
        }
    };
    let mut fixture = TestController::new();
    let register = ControllerRegistrationRequest { controller_id: 7, ..Default::default() };
    fixture.call(register, 0);
    assert!(fixture.controller.image().controllers.contains_key(&NodeId(7)));
    let unknown = "Controller ID 8 is not currently registered.".to_owned();
    assert_eq!(unregister(&mut fixture, 8), (0, 136, Some(unknown)));
    // Kafka leaves the message at its default, which is empty.
    assert_eq!(unregister(&mut fixture, 7), (1, 0, Some(String::new())));
    assert!(fixture.controller.image().controllers.is_empty());

    fixture
        .controller
        .image
        .apply(&feature("metadata.version", 32))
        .expect("the feature level should apply");
    let (records, code, _) = unregister(&mut fixture, 7);
    assert_eq!((records, code), (0, ErrorCode::UnsupportedVersion.code()));
}
