//! Tests that the responses match Apache Kafka's, and checks the records that are written.

use ottla_security::Principal;
use ottla_wire::Writer;
use ottla_wire::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use ottla_wire::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use ottla_wire::messages::create_acls_request::AclCreation;
use ottla_wire::messages::create_delegation_token_request::CreatableRenewers;
use ottla_wire::messages::delete_acls_request::DeleteAclsFilter;
use ottla_wire::messages::{
    AlterClientQuotasRequest, AlterUserScramCredentialsRequest, CreateAclsRequest,
    CreateDelegationTokenRequest, DeleteAclsRequest, ExpireDelegationTokenRequest, MetadataRecord,
    RenewDelegationTokenRequest, RequestBody, ResponseBody,
};

use crate::fixture::TestController;
use crate::request::Request;

fn creation(name: &str) -> AclCreation {
    AclCreation {
        resource_type: 2,
        resource_name: name.to_owned(),
        resource_pattern_type: 3,
        principal: "User:a".to_owned(),
        host: "*".to_owned(),
        operation: 3,
        permission_type: 3,
        ..AclCreation::default()
    }
}

/// Creates ACLs and returns the error codes and messages, along with the number of records.
fn create(
    fixture: &mut TestController,
    creations: &[AclCreation],
) -> (Vec<(i16, Option<String>)>, usize) {
    let request = CreateAclsRequest { creations: creations.to_vec(), ..Default::default() };
    let (records, response) = fixture.call(request, 3);
    let ResponseBody::CreateAcls(response) = response else { panic!("{response:?}") };
    let results = response.results.into_iter();
    (results.map(|result| (result.error_code, result.error_message)).collect(), records.len())
}

#[test]
fn entries_are_created_once() {
    let mut fixture = TestController::new();
    let a = creation("a");
    let b = creation("b");
    let fine = || (0, Some(String::new()));
    assert_eq!(create(&mut fixture, &[a.clone(), a.clone(), b]), (vec![fine(), fine(), fine()], 2));
    assert_eq!(create(&mut fixture, &[a]), (vec![fine()], 0));
    assert_eq!(fixture.controller.image().security.acls.len(), 2);
}

#[test]
fn invalid_acls_return_kafkas_error_messages() {
    let mut fixture = TestController::new();
    let cluster_wide = AclCreation { resource_type: 4, ..creation("x") };
    let cases = [
        (cluster_wide, "The only valid name for the CLUSTER resource is kafka-cluster"),
        (creation(""), "Invalid empty resource name"),
        (AclCreation { resource_type: 99, ..creation("a") }, "Invalid resourceType UNKNOWN"),
        (AclCreation { resource_pattern_type: 9, ..creation("a") }, "Invalid patternType UNKNOWN"),
        (AclCreation { operation: 99, ..creation("a") }, "Invalid operation UNKNOWN"),
        (AclCreation { permission_type: 9, ..creation("a") }, "Invalid permissionType UNKNOWN"),
        (
            AclCreation { principal: "a".to_owned(), ..creation("a") },
            "Could not parse principal from `a` (no colon is present separating the principal type from the principal \
             name)",
        ),
        (
            AclCreation { host: String::new(), ..creation("a") },
            "Host pattern cannot be null or empty",
        ),
        (
            AclCreation { host: "10.0.0.0/99".to_owned(), ..creation("a") },
            "Invalid CIDR notation '10.0.0.0/99': Could not parse [10.0.0.0/99]",
        ),
    ];
    for (entry, message) in cases {
        let responses = create(&mut fixture, &[entry, creation("a")]).0;
        assert_eq!(responses, [(42, Some(message.to_owned())), (0, Some(String::new()))]);
    }
    let network = AclCreation { host: "10.0.0.0/8".to_owned(), ..creation("n") };
    assert_eq!(create(&mut fixture, &[network]).1, 1);
    for filter_only in [
        AclCreation { resource_type: 1, ..creation("a") },
        AclCreation { resource_pattern_type: 2, ..creation("a") },
        AclCreation { operation: 1, ..creation("a") },
    ] {
        let responses = create(&mut fixture, &[creation("new"), filter_only]);
        assert_eq!(responses, (vec![(-1, None), (-1, None)], 0));
    }
}

#[test]
fn filters_delete_what_they_match() {
    let mut fixture = TestController::new();
    create(&mut fixture, &[creation("a"), creation("b"), creation("*")]);
    let filter = |name: Option<&str>, pattern_type_filter| DeleteAclsFilter {
        resource_type_filter: 2,
        resource_name_filter: name.map(str::to_owned),
        pattern_type_filter,
        principal_filter: None,
        host_filter: None,
        operation: 1,
        permission_type: 1,
        ..DeleteAclsFilter::default()
    };
    let unknown = DeleteAclsFilter { operation: 99, ..filter(None, 1) };
    let filters = vec![filter(Some("a"), 2), filter(Some("a"), 1), unknown, filter(None, 9)];
    let (records, response) = fixture.call(DeleteAclsRequest { filters, ..Default::default() }, 3);
    let ResponseBody::DeleteAcls(response) = response else { panic!("{response:?}") };
    let results = response.filter_results.iter();
    let found: Vec<_> = results
        .map(|result| (result.matching_acls.len(), result.error_message.as_deref()))
        .collect();
    let rejected = |message| (0, Some(message));
    assert_eq!(
        found,
        [
            (2, None),
            (1, None),
            rejected("Unknown entryFilter."),
            rejected("Unknown patternFilter.")
        ]
    );
    assert_eq!(records.len(), 2, "an entry matched by two filters should be removed only once");
    assert_eq!(fixture.controller.image().security.acls.len(), 1);
}

fn upsertion(name: &str, mechanism: i8, iterations: i32) -> ScramCredentialUpsertion {
    ScramCredentialUpsertion {
        name: name.to_owned(),
        mechanism,
        iterations,
        salt: "salt".into(),
        salted_password: "salted".into(),
        ..ScramCredentialUpsertion::default()
    }
}

fn deletion(name: &str, mechanism: i8) -> ScramCredentialDeletion {
    ScramCredentialDeletion { name: name.to_owned(), mechanism, ..Default::default() }
}

#[test]
fn credential_results_are_per_user() {
    let mut fixture = TestController::new();
    let mut alter = |deletions, upsertions| {
        let request =
            AlterUserScramCredentialsRequest { deletions, upsertions, ..Default::default() };
        let (records, response) = fixture.call(request, 0);
        let ResponseBody::AlterUserScramCredentials(response) = response else {
            panic!("{response:?}")
        };
        let results = response.results.into_iter();
        let codes: Vec<_> = results.map(|result| (result.user, result.error_code)).collect();
        (codes, records.len())
    };
    let found = |codes: &[(&str, i16)], records: usize| {
        let codes: Vec<_> = codes.iter().map(|(user, code)| ((*user).to_owned(), *code)).collect();
        (codes, records)
    };
    let upsertions = vec![
        upsertion("few", 1, 4095),
        upsertion("many", 1, 16_385),
        upsertion("a", 1, 4096),
        upsertion("unknown", 3, 4096),
        upsertion("twice", 1, 4096),
        upsertion("twice", 2, 4096),
        upsertion("", 1, 4096),
        upsertion("refused-first", 1, 1),
        upsertion("refused-first", 1, 4096),
    ];
    let expected = [
        ("a", 0),
        ("", 93),
        ("twice", 92),
        ("refused-first", 93),
        ("few", 93),
        ("many", 93),
        ("gone", 91),
        ("unknown", 33),
    ];
    assert_eq!(alter(vec![deletion("gone", 1)], upsertions), found(&expected, 1));
    assert_eq!(alter(vec![deletion("a", 2)], Vec::new()), found(&[("a", 91)], 0));
    assert_eq!(alter(vec![deletion("a", 1)], Vec::new()), found(&[("a", 0)], 1));
}

type Change<'a> = (&'a str, f64, bool);

fn alter_quota(
    fixture: &mut TestController,
    entity: &[(&str, Option<&str>)],
    changes: &[Change<'_>],
) -> (i16, Option<String>, usize) {
    let entity = entity.iter().map(|(kind, name)| EntityData {
        entity_type: (*kind).to_owned(),
        entity_name: name.map(str::to_owned),
        ..EntityData::default()
    });
    let ops = changes.iter().map(|(key, value, remove)| OpData {
        key: (*key).to_owned(),
        value: *value,
        remove: *remove,
        ..OpData::default()
    });
    let entry = EntryData { entity: entity.collect(), ops: ops.collect(), ..EntryData::default() };
    let (records, response) =
        fixture.call(AlterClientQuotasRequest { entries: vec![entry], ..Default::default() }, 1);
    let ResponseBody::AlterClientQuotas(mut response) = response else { panic!("{response:?}") };
    let reply = response.entries.pop().expect("a response");
    (reply.error_code, reply.error_message, records.len())
}

#[test]
fn quotas_are_set_changed_and_removed() {
    let mut fixture = TestController::new();
    let user = [("user", Some("u"))];
    let rate = "producer_byte_rate";
    assert_eq!(alter_quota(&mut fixture, &user, &[(rate, 5.0, false)]), (0, None, 1));
    assert_eq!(alter_quota(&mut fixture, &user, &[(rate, 5.0, false)]), (0, None, 0), "as it is");
    assert_eq!(alter_quota(&mut fixture, &user, &[(rate, 0.0, true)]), (0, None, 1));
    assert_eq!(
        alter_quota(&mut fixture, &user, &[(rate, 0.0, true)]),
        (0, None, 0),
        "already removed"
    );
    assert!(fixture.controller.image().security.client_quotas.is_empty());
}

#[test]
fn invalid_quotas_return_kafkas_error_messages() {
    let mut fixture = TestController::new();
    let user = [("user", None)];
    let ip = [("ip", Some("127.0.0.1"))];
    let rate = "consumer_byte_rate";
    let cases: [(&[(&str, Option<&str>)], Change<'_>, &str); 10] = [
        (&[], (rate, 1.0, false), "Invalid empty client quota entity"),
        (&[("group", None)], (rate, 1.0, false), "Unhandled client quota entity type: group"),
        (&[("user", Some(""))], (rate, 1.0, false), "Empty user not supported"),
        (
            &[("user", None), ("ip", None)],
            (rate, 1.0, false),
            "Invalid quota entity combination, IP entity shouldnot be combined with User or ClientId",
        ),
        (&ip, (rate, 1.0, false), "Invalid configuration key consumer_byte_rate"),
        (&user, ("x", 1.0, false), "Invalid configuration key x"),
        (&user, (rate, 0.0, false), "Quota consumer_byte_rate must be greater than 0"),
        (&user, (rate, f64::NAN, false), "Quota consumer_byte_rate must be a finite number"),
        (&user, (rate, 1.5, false), "consumer_byte_rate cannot be a fractional value."),
        (
            &ip,
            ("connection_creation_rate", 3e9, false),
            "Proposed value for connection_creation_rate is too large for an INT.",
        ),
    ];
    for (entity, change, message) in cases {
        let response = alter_quota(&mut fixture, entity, &[change]);
        assert_eq!(response, (42, Some(message.to_owned()), 0));
    }
    assert_eq!(
        alter_quota(&mut fixture, &user, &[("request_percentage", 1.5, false)]),
        (0, None, 1)
    );
    let twice = [(rate, 1.0, false), (rate, 2.0, false)];
    let (code, message, records) = alter_quota(&mut fixture, &user, &twice);
    assert_eq!((code, records), (42, 0));
    let expected_message = "Ignoring duplicate entity ClientQuotaEntity(entries={user=null})";
    assert_eq!(message.as_deref(), Some(expected_message));
}

#[test]
fn duplicate_entities_are_applied_and_reported_once() {
    let mut fixture = TestController::new();
    let entry = |value| EntryData {
        entity: vec![EntityData {
            entity_type: "user".to_owned(),
            entity_name: Some("u".to_owned()),
            ..EntityData::default()
        }],
        ops: vec![OpData {
            key: "producer_byte_rate".to_owned(),
            value,
            remove: false,
            ..OpData::default()
        }],
        ..EntryData::default()
    };
    let request =
        AlterClientQuotasRequest { entries: vec![entry(1.0), entry(2.0)], ..Default::default() };
    let (records, response) = fixture.call(request, 1);
    let ResponseBody::AlterClientQuotas(response) = response else { panic!("{response:?}") };
    let responses: Vec<_> = response
        .entries
        .iter()
        .map(|entry| (entry.error_code, entry.error_message.as_deref()))
        .collect();
    let message = "Ignoring duplicate entity ClientQuotaEntity(entries={user=u})";
    assert_eq!((responses, records.len()), (vec![(42, Some(message))], 1));
}

fn send(
    fixture: &mut TestController,
    user: &str,
    body: impl Into<RequestBody>,
) -> (Vec<MetadataRecord>, ResponseBody) {
    let request = Request::call(body, 3, [3, 4]).requested_by(Principal::user(user));
    let (records, response) = fixture.run(request);
    (records, response.into_body().expect("the controller should handle the request itself"))
}

#[test]
fn delegation_tokens_live_until_they_expire() {
    let mut fixture = TestController::new();
    let disabled = send(&mut fixture, "a", CreateDelegationTokenRequest::default()).1;
    let ResponseBody::CreateDelegationToken(disabled) = disabled else { panic!("{disabled:?}") };
    assert_eq!(disabled.error_code, 61);

    fixture.controller.settings.server.set_default("delegation.token.secret.key", "secret");
    let renewer = CreatableRenewers {
        principal_type: "User".to_owned(),
        principal_name: "b".to_owned(),
        ..CreatableRenewers::default()
    };
    let create_request = CreateDelegationTokenRequest {
        renewers: vec![renewer],
        max_lifetime_ms: 10_000,
        ..CreateDelegationTokenRequest::default()
    };
    let (records, created) = send(&mut fixture, "a", create_request);
    let ResponseBody::CreateDelegationToken(created) = created else { panic!("{created:?}") };
    assert_eq!((created.error_code, created.principal_name.as_str(), records.len()), (0, "a", 1));
    assert_eq!(created.expiry_timestamp_ms, fixture.now.0 + 10_000);
    assert_eq!(created.token_id.len(), 22);
    assert_eq!(created.token_requester_principal_name, "a");
    let old = Request::call(CreateDelegationTokenRequest::default(), 2, [5, 6]);
    let old =
        fixture.run(old).1.into_body().expect("the controller should handle the request itself");
    assert!(
        old.encode(&mut Writer::contiguous(256), 2).is_ok(),
        "the response should encode without a requester"
    );

    let expire = |fixture: &mut TestController, user: &str, expiry_time_period_ms| {
        let hmac = created.hmac.clone();
        let request =
            ExpireDelegationTokenRequest { hmac, expiry_time_period_ms, ..Default::default() };
        let ResponseBody::ExpireDelegationToken(response) = send(fixture, user, request).1 else {
            panic!("unexpected response")
        };
        response.error_code
    };
    assert_eq!(expire(&mut fixture, "c", 5000), 63);
    assert_eq!(expire(&mut fixture, "b", 5000), 0);
    let unknown = RenewDelegationTokenRequest { hmac: "x".into(), ..Default::default() };
    let ResponseBody::RenewDelegationToken(unknown) = send(&mut fixture, "a", unknown).1 else {
        panic!()
    };
    assert_eq!(unknown.error_code, 62);

    fixture.now += 5001;
    assert_eq!(expire(&mut fixture, "b", 5000), 66);
    fixture.now += 3_600_000;
    while !fixture.expire().is_empty() {}
    let left = &fixture.controller.image().security.delegation_tokens;
    assert!(
        left.len() == 1 && !left.contains_key(&created.token_id),
        "only the long-lived token should remain"
    );
}
