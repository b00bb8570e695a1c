//! Tests that send requests to a broker with an authorizer.
mod cases;
mod groups;
mod visibility;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::{BufMut, BytesMut};
use ottla_metadata::{MetadataImage, directory};
use ottla_security::acl::{Acl, Operation, PatternType, Permission, ResourceType};
use ottla_security::{Groups, Principal};
use ottla_wire::codec::{Reader, Tree, Writer};
use ottla_wire::header::{decode_response_header, encode_request_header};
use ottla_wire::messages::{
    CreateDelegationTokenRequest, FeatureLevelRecord, MetadataRecord, PartitionRecord, RequestBody,
    ResponseBody, TopicRecord,
};
use ottla_wire::{ApiKey, ErrorCode, Uuid};
use ottla_world::memory::{ManualClock, MemoryDisk};

use self::cases::{Case, Requirement, UNRESTRICTED_APIS, cases};
use super::gate_operations::required_cluster_operation;
use crate::api::{BROKER_APIS, node_error};
use crate::fixture::{BROKER, Fixture, START_MS, context};
use crate::forward::Requester;
use crate::internal_topics::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use crate::request::{Completion, Connection, RequestOutcome, ResponseChunk};

/// The authorization error codes.
const AUTHORIZATION_ERRORS: [ErrorCode; 5] = [
    ErrorCode::TopicAuthorizationFailed,
    ErrorCode::GroupAuthorizationFailed,
    ErrorCode::ClusterAuthorizationFailed,
    ErrorCode::TransactionalIdAuthorizationFailed,
    ErrorCode::DelegationTokenAuthorizationFailed,
];

/// The ID of topic `t`.
const TOPIC_ID: Uuid = Uuid::from_halves(7, 7);

/// Returns an ACL record that allows `user` one operation.
fn allow(user: &str, operation: Operation, resource: ResourceType, name: &str) -> MetadataRecord {
    acl(Permission::Allow, &Principal::user(user), operation, resource, name)
}

fn acl(
    permission: Permission,
    principal: &Principal,
    operation: Operation,
    resource: ResourceType,
    name: &str,
) -> MetadataRecord {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    let acl = Acl {
        resource,
        name: name.into(),
        pattern: PatternType::Literal,
        principal: principal.as_str().into(),
        host: "127.0.0.1".into(),
        operation,
        permission,
    };
    let id = Uuid::from_halves(0xac, NEXT.fetch_add(1, Ordering::Relaxed));
    MetadataRecord::AccessControlEntry(acl.to_record(id))
}

/// Returns a broker with an authorizer, topic `t` and both coordinators.
fn fixture(acls: Vec<MetadataRecord>) -> Fixture {
    let topic = TopicRecord { name: "t".to_owned(), topic_id: TOPIC_ID, ..Default::default() };
    let partition = PartitionRecord {
        partition_id: 0,
        topic_id: TOPIC_ID,
        replicas: vec![BROKER],
        isr: vec![BROKER],
        directories: vec![directory::UNASSIGNED],
        leader: BROKER,
        leader_epoch: 0,
        partition_epoch: 0,
        ..PartitionRecord::default()
    };
    let level = |name: &str| {
        MetadataRecord::FeatureLevel(FeatureLevelRecord {
            name: name.to_owned(),
            feature_level: 1,
            ..FeatureLevelRecord::default()
        })
    };
    let mut image = MetadataImage::empty();
    let records = [
        MetadataRecord::Topic(topic),
        MetadataRecord::Partition(partition),
        level("group.version"),
        level("share.version"),
        level("streams.version"),
    ];
    for record in records.iter().chain(&acls) {
        image.apply(record).expect("the record applies");
    }
    let clock = Arc::new(ManualClock::new(START_MS));
    let mut fixture = Fixture::on(MemoryDisk::new(1), clock, &["/data"], image);
    fixture.create(OFFSETS_TOPIC, 1, &[]);
    fixture.create(TRANSACTIONS_TOPIC, 1, &[]);
    fixture
}

/// Sends a request as `user`, who belongs to no group.
async fn send(fixture: &Fixture, user: &str, request: &RequestBody, version: i16) -> ResponseBody {
    send_as_member(fixture, user, &[], request, version).await
}

/// Sends a request as `user`, retrying until the coordinators have loaded.
async fn send_as_member(
    fixture: &Fixture,
    user: &str,
    groups: &[&str],
    request: &RequestBody,
    version: i16,
) -> ResponseBody {
    let started_at = Instant::now();
    loop {
        let response = send_once(fixture, user, groups, request, version).await;
        if !codes(&response, version).contains(&ErrorCode::CoordinatorLoadInProgress.code()) {
            return response;
        }
        assert!(started_at.elapsed() < Duration::from_secs(20), "{response:?}");
        tokio::task::yield_now().await;
    }
}

async fn send_once(
    fixture: &Fixture,
    user: &str,
    groups: &[&str],
    request: &RequestBody,
    version: i16,
) -> ResponseBody {
    let api = request.api_key();
    let connection =
        Arc::into_inner(context(version).connection).expect("the connection has a single owner");
    let groups = Groups::new(groups.iter().copied(), true);
    let connection =
        Arc::new(Connection { principal: Principal::user(user), groups, ..connection });
    let mut writer = Writer::contiguous(256);
    encode_request_header(&mut writer, api, version, 0, None).expect("a small header");
    request.encode(&mut writer, version).expect("the fields are valid for this version");
    let outcome = match fixture.broker.handle(&connection, writer.into_bytes()).await {
        Completion::Ready(outcome) => outcome,
        Completion::Delayed(mut produced) => produced.complete(&fixture.broker).await,
    };
    let RequestOutcome::Reply { chunks: pieces, .. } = outcome else {
        panic!("{api}: {outcome:?}")
    };
    let mut response = BytesMut::new();
    for piece in pieces {
        match piece {
            ResponseChunk::Bytes(bytes) => response.put(bytes),
            // The tests do not inspect the records.
            ResponseChunk::File(slice) => response.put_bytes(0, slice.len()),
        }
    }
    let response = response.freeze();
    let mut reader = Reader::new(&response);
    decode_response_header(&mut reader, api, version).expect("a header");
    ResponseBody::decode(api, &mut reader, version).expect("a response")
}

/// Returns every error code in a response.
fn codes(response: &ResponseBody, version: i16) -> BTreeSet<i16> {
    let tree = response.tree(version);
    let leaves = tree.leaves().into_iter();
    let codes = leaves.filter_map(|(path, value)| match value {
        Tree::Integer(code) if path.to_ascii_lowercase().ends_with("errorcode") => Some(*code),
        _ => None,
    });
    codes.map(|code| i16::try_from(code).expect("a code")).collect()
}

/// Returns ACLs that grant `user` all of a case's required permissions except `missing`.
fn all_but(missing: Option<usize>, case: &Case, user: &str) -> Vec<MetadataRecord> {
    let granted =
        case.requirements.iter().enumerate().filter(|(index, _)| Some(*index) != missing).map(
            |(_, Requirement { operation, resource, name, .. })| {
                allow(user, *operation, *resource, name)
            },
        );
    granted.collect()
}

#[tokio::test]
async fn each_api_needs_each_of_its_permissions() {
    let cases = cases(TOPIC_ID);
    let user = |number: usize, missing: Option<usize>| format!("{number}-{missing:?}");
    let without =
        |case: &Case| (0..case.requirements.len()).map(Some).chain([None]).collect::<Vec<_>>();
    let mut acls = Vec::new();
    for (number, case) in cases.iter().enumerate() {
        for missing in without(case) {
            acls.extend(all_but(missing, case, &user(number, missing)));
        }
    }
    let fixture = fixture(acls);
    for (number, case) in cases.iter().enumerate() {
        for missing in without(case) {
            let user = user(number, missing);
            let response = send(&fixture, &user, &case.request, case.version).await;
            let found = codes(&response, case.version);
            let found: Vec<ErrorCode> = AUTHORIZATION_ERRORS
                .into_iter()
                .filter(|code| found.contains(&code.code()))
                .collect();
            let missing = missing.map(|index| case.requirements[index]);
            let expected: Vec<ErrorCode> =
                missing.iter().map(|requirement| requirement.error).collect();
            assert_eq!(found, expected, "{:?} without {missing:?}: {response:?}", case.request);
        }
    }
}

#[tokio::test]
async fn controllers_authorize_token_requesters() {
    let fixture =
        fixture(vec![allow("carol", Operation::CreateTokens, ResourceType::User, "User:bob")]);
    let for_bob = CreateDelegationTokenRequest {
        owner_principal_type: Some("User".to_owned()),
        owner_principal_name: Some("bob".to_owned()),
        ..CreateDelegationTokenRequest::default()
    };
    let denials = [
        ErrorCode::DelegationTokenAuthorizationFailed,
        ErrorCode::DelegationTokenRequestNotAllowed,
    ];
    for (principal, is_delegated, expected) in [
        ("User:alice", false, Some(denials[0])),
        ("User:bob", false, None),
        ("User:carol", false, None),
        ("User:bob", true, Some(denials[1])),
        ("User:ANONYMOUS", false, Some(denials[1])),
    ] {
        let requester = Requester { principal, is_delegated, is_node: false, ..Requester::BROKER };
        let response = fixture.broker.controller.send(for_bob.clone().into(), 3, requester).await;
        let found = response.map_or_else(|code| BTreeSet::from([code.code()]), |it| codes(&it, 3));
        let found = denials.into_iter().find(|code| found.contains(&code.code()));
        assert_eq!(found, expected, "{principal}, authenticated by token: {is_delegated}");
    }
}

#[test]
fn cases_cover_every_supported_api() {
    let tested: BTreeSet<ApiKey> =
        cases(TOPIC_ID).iter().map(|case| case.request.api_key()).collect();
    let missing =
        BROKER_APIS.iter().filter(|api| !tested.contains(api) && !UNRESTRICTED_APIS.contains(api));
    assert_eq!(missing.collect::<Vec<_>>(), Vec::<&ApiKey>::new());
    // APIs that only nodes and controller tools use.
    let others = ApiKey::ALL.iter().filter(|api| required_cluster_operation(**api).is_some());
    for api in others.filter(|api| !tested.contains(api) && **api != ApiKey::DescribeCluster) {
        assert!(node_error(*api, ErrorCode::ClusterAuthorizationFailed).is_some(), "{api}");
    }
}
