//! Tests how the broker describes credentials, quotas and tokens, and which requests it rejects
//! without forwarding.

use std::sync::Arc;

use ottla_metadata::{MetadataImage, ResourceType as ConfigType};
use ottla_security::Principal;
use ottla_security::acl::{Acl, Operation, PatternType, Permission, ResourceType};
use ottla_security::delegation_token::DelegationTokens;
use ottla_security::scram::{ScramCredential, ScramMechanism};
use ottla_wire::Uuid;
use ottla_wire::messages::alter_client_quotas_request::{EntityData, EntryData};
use ottla_wire::messages::client_quota_record;
use ottla_wire::messages::create_delegation_token_request::CreatableRenewers;
use ottla_wire::messages::describe_client_quotas_request::ComponentData;
use ottla_wire::messages::describe_delegation_token_request::DescribeDelegationTokenOwner;
use ottla_wire::messages::describe_user_scram_credentials_request::UserName;
use ottla_wire::messages::{
    AlterClientQuotasRequest, AlterUserScramCredentialsRequest, ClientQuotaRecord, ConfigRecord,
    CreateDelegationTokenRequest, DelegationTokenRecord, DescribeClientQuotasRequest,
    DescribeDelegationTokenRequest, DescribeUserScramCredentialsRequest,
    ExpireDelegationTokenRequest, MetadataRecord, RenewDelegationTokenRequest, RequestBody,
    ResponseBody, alter_user_scram_credentials_request,
};
use ottla_world::memory::{ManualClock, MemoryDisk};

use super::{describe_client_quotas, describe_delegation_token, describe_user_scram_credentials};
use crate::api::forwarded::forward;
use crate::fixture::{Fixture, START_MS, context};
use crate::request::{Connection, Mute, RequestContext};

/// Returns the context of an authenticated client.
fn authenticated(user: &str, version: i16, is_delegated: bool) -> RequestContext {
    let connection = Connection {
        id: 2,
        peer: std::net::Ipv4Addr::LOCALHOST.into(),
        host: "/127.0.0.1".to_owned(),
        peer_port: 9,
        listener: "SASL".to_owned(),
        principal: Principal::user(user),
        groups: Default::default(),
        is_delegated,
        is_controller_listener: false,
        mute: Mute::default(),
        unacknowledged: Default::default(),
        software: Default::default(),
    };
    RequestContext { connection: Arc::new(connection), ..context(version) }
}

fn credential(user: &str, mechanism: ScramMechanism) -> MetadataRecord {
    let credential = ScramCredential::from_password(mechanism, "secret", b"salt", 4096);
    MetadataRecord::UserScramCredential(credential.to_record(mechanism, user))
}

#[tokio::test]
async fn users_are_described_without_their_keys() {
    let mut fixture = Fixture::new();
    let [sha_256, sha_512] = ScramMechanism::ALL;
    fixture.apply([credential("a", sha_256), credential("a", sha_512), credential("b", sha_512)]);
    let describe = |names: Option<&[&str]>| {
        let user = |name: &&str| UserName { name: (*name).to_owned(), ..UserName::default() };
        let users = names.map(|names| names.iter().map(user).collect());
        let request = DescribeUserScramCredentialsRequest { users, ..Default::default() };
        let results =
            describe_user_scram_credentials(&fixture.broker, &context(0), &request).results;
        let described = results.into_iter().map(|result| {
            let infos: Vec<_> = result
                .credential_infos
                .iter()
                .map(|info| (info.mechanism, info.iterations))
                .collect();
            (result.user, result.error_code, infos)
        });
        described.collect::<Vec<_>>()
    };
    let all =
        vec![("a".to_owned(), 0, vec![(1, 4096), (2, 4096)]), ("b".to_owned(), 0, vec![(2, 4096)])];
    assert_eq!(describe(None), all);
    assert_eq!(describe(Some(&[])), all);
    let some = vec![
        ("a".to_owned(), 92, vec![]),
        ("b".to_owned(), 0, vec![(2, 4096)]),
        ("c".to_owned(), 91, vec![]),
    ];
    assert_eq!(describe(Some(&["c", "a", "b", "a"])), some);
    assert_eq!(describe(Some(&["a", "p"]))[0].0, "p", "users are in the order of a Java HashMap");

    let accounts = fixture.broker.accounts();
    assert!(accounts.scram_credential(sha_256, "a").is_some());
    assert_eq!(accounts.scram_credential(sha_256, "b"), None);
}

fn quota(entity: &[(&str, Option<&str>)]) -> MetadataRecord {
    let part = |(kind, name): &(&str, Option<&str>)| client_quota_record::EntityData {
        entity_type: (*kind).to_owned(),
        entity_name: name.map(str::to_owned),
        ..client_quota_record::EntityData::default()
    };
    MetadataRecord::ClientQuota(ClientQuotaRecord {
        entity: entity.iter().map(part).collect(),
        key: "producer_byte_rate".to_owned(),
        value: 5.0,
        ..ClientQuotaRecord::default()
    })
}

#[tokio::test]
async fn quota_values_are_in_kafkas_order() {
    let mut fixture = Fixture::new();
    let bytes = quota(&[("user", Some("u"))]);
    let MetadataRecord::ClientQuota(mut time) = bytes.clone() else { unreachable!() };
    time.key = "request_percentage".to_owned();
    fixture.apply([bytes, MetadataRecord::ClientQuota(time)]);
    let request = DescribeClientQuotasRequest::default();
    let entries = describe_client_quotas(&fixture.broker, &context(0), &request).entries.unwrap();
    let keys: Vec<_> = entries[0].values.iter().map(|value| value.key.as_str()).collect();
    assert_eq!(keys, ["request_percentage", "producer_byte_rate"]);
}

#[tokio::test]
async fn quotas_are_found_by_their_entities() {
    let mut fixture = Fixture::new();
    fixture.apply([
        quota(&[("user", Some("u"))]),
        quota(&[("user", None)]),
        quota(&[("user", Some("u")), ("client-id", Some("c"))]),
        quota(&[("client-id", None)]),
        quota(&[("ip", Some("10.0.0.1"))]),
    ]);
    let count = |filter: &[(&str, i8, Option<&str>)], strict| {
        let component = |(kind, match_type, name): &(&str, i8, Option<&str>)| ComponentData {
            entity_type: (*kind).to_owned(),
            match_type: *match_type,
            r#match: name.map(str::to_owned),
            ..ComponentData::default()
        };
        let components = filter.iter().map(component).collect();
        let request = DescribeClientQuotasRequest { components, strict, ..Default::default() };
        let response = describe_client_quotas(&fixture.broker, &context(0), &request);
        response.entries.map(|entries| entries.len()).ok_or(response.error_code)
    };
    let user = ("user", 0, Some("u"));
    assert_eq!(count(&[], false), Ok(5));
    assert_eq!(count(&[], true), Ok(0));
    assert_eq!(count(&[user], false), Ok(2));
    assert_eq!(count(&[user], true), Ok(1));
    assert_eq!(count(&[("user", 1, None)], false), Ok(1));
    assert_eq!(count(&[("user", 2, None)], false), Ok(3));
    assert_eq!(count(&[("user", 2, None), ("client-id", 2, None)], true), Ok(1));
    assert_eq!(count(&[("ip", 0, Some("10.0.0.2"))], false), Ok(0));
    for (filter, code) in [
        (&[("", 2, None)][..], 42),
        (&[("group", 2, None)], 35),
        (&[user, user], 42),
        (&[("user", 0, None)], 42),
        (&[("user", 1, Some("u"))], 42),
        (&[("user", 2, Some("u"))], 42),
        (&[("user", 3, None)], 42),
        (&[("ip", 2, None), ("user", 2, None)], 42),
    ] {
        assert_eq!(count(filter, false), Err(code), "{filter:?}");
    }
}

fn token(id: &str, owner: &str, renewers: &[&str], expiration_timestamp: i64) -> MetadataRecord {
    MetadataRecord::DelegationToken(DelegationTokenRecord {
        owner: format!("User:{owner}"),
        requester: format!("User:{owner}"),
        renewers: renewers.iter().map(|renewer| format!("User:{renewer}")).collect(),
        issue_timestamp: START_MS,
        max_timestamp: START_MS + 10_000,
        expiration_timestamp,
        token_id: id.to_owned(),
        ..DelegationTokenRecord::default()
    })
}

fn with_secret_key() -> MetadataRecord {
    MetadataRecord::Config(ConfigRecord {
        resource_type: ConfigType::Broker.code(),
        resource_name: String::new(),
        name: "delegation.token.secret.key".to_owned(),
        value: Some("key".to_owned()),
        ..ConfigRecord::default()
    })
}

#[tokio::test]
async fn tokens_are_visible_only_to_related_principals() {
    let mut fixture = Fixture::new();
    let describe = |fixture: &Fixture, context: &RequestContext, owners: Option<&[&str]>| {
        let owner = |name: &&str| DescribeDelegationTokenOwner {
            principal_type: "User".to_owned(),
            principal_name: (*name).to_owned(),
            ..DescribeDelegationTokenOwner::default()
        };
        let owners = owners.map(|owners| owners.iter().map(owner).collect());
        let request = DescribeDelegationTokenRequest { owners, ..Default::default() };
        let response = describe_delegation_token(&fixture.broker, context, &request);
        let ids = response.tokens.into_iter().map(|token| token.token_id).collect::<String>();
        (response.error_code, ids)
    };
    let alice = authenticated("alice", 3, false);
    let bob = authenticated("bob", 3, false);
    assert_eq!(describe(&fixture, &alice, None), (61, String::new()), "there is no secret key");
    let tokens = || {
        let first = token("1", "alice", &["bob"], START_MS + 5000);
        [with_secret_key(), first, token("2", "bob", &[], START_MS - 1)]
    };
    fixture.apply(tokens());
    let carol = authenticated("carol", 3, false);
    assert_eq!(
        describe(&fixture, &carol, None),
        (0, "12".to_owned()),
        "no authorizer is configured"
    );
    assert_eq!(describe(&fixture, &bob, Some(&["alice"])), (0, "1".to_owned()));
    assert_eq!(describe(&fixture, &bob, Some(&[])), (0, String::new()));
    assert_eq!(describe(&fixture, &context(3), None), (64, String::new()));
    assert_eq!(describe(&fixture, &authenticated("alice", 3, true), None), (64, String::new()));

    let accounts = fixture.broker.accounts();
    let account = accounts.delegation_token(ScramMechanism::Sha256, "1").expect("an account");
    assert_eq!((account.principal, account.token.is_some()), (Principal::user("alice"), true));
    assert_eq!(account.expires_at_ms, Some(START_MS + 5000));
    assert!(
        accounts.delegation_token(ScramMechanism::Sha256, "2").is_none(),
        "the token has expired"
    );
    assert!(accounts.delegation_token(ScramMechanism::Sha256, "3").is_none());

    let mut fixture = with_authorizer(Operation::DescribeTokens, ResourceType::User, "User:alice");
    fixture.apply(tokens());
    assert_eq!(describe(&fixture, &alice, None), (0, "1".to_owned()));
    assert_eq!(describe(&fixture, &bob, None), (0, "12".to_owned()));
    assert_eq!(describe(&fixture, &carol, None), (0, "1".to_owned()), "carol's ACL grants access");
    assert_eq!(describe(&fixture, &authenticated("dan", 3, false), None), (0, String::new()));
}

/// Returns a broker whose only ACL allows `User:carol` one operation.
fn with_authorizer(operation: Operation, resource: ResourceType, name: &str) -> Fixture {
    let acl = Acl {
        resource,
        name: name.into(),
        pattern: PatternType::Literal,
        principal: "User:carol".into(),
        host: "*".into(),
        operation,
        permission: Permission::Allow,
    };
    let mut image = MetadataImage::empty();
    let record = MetadataRecord::AccessControlEntry(acl.to_record(Uuid::from_halves(1, 1)));
    image.apply(&record).expect("the record applies");
    Fixture::on(MemoryDisk::new(1), Arc::new(ManualClock::new(START_MS)), &["/data"], image)
}

#[tokio::test]
async fn hmacs_derive_from_the_secret_key() {
    let mut fixture = Fixture::new();
    fixture.apply([with_secret_key(), token("1", "alice", &[], START_MS + 5000)]);
    let request = DescribeDelegationTokenRequest { owners: None, ..Default::default() };
    for (version, requester) in [(2, ""), (3, "alice")] {
        let context = authenticated("alice", version, false);
        let tokens = describe_delegation_token(&fixture.broker, &context, &request).tokens;
        assert_eq!(tokens[0].hmac, DelegationTokens::new("key", 1, 1).hmac("1"));
        assert_eq!(tokens[0].token_requester_principal_name, requester);
    }
}

/// Returns the error code for a forwarded request. The controller in these tests handles no
/// requests.
async fn code(context: &RequestContext, request: impl Into<RequestBody>) -> i16 {
    let fixture = Fixture::new();
    let result = forward(&fixture.broker, context, request.into()).await;
    match result.expect("a response") {
        ResponseBody::CreateDelegationToken(response) => response.error_code,
        ResponseBody::RenewDelegationToken(response) => response.error_code,
        ResponseBody::ExpireDelegationToken(response) => response.error_code,
        ResponseBody::AlterUserScramCredentials(response) => response.results[0].error_code,
        ResponseBody::AlterClientQuotas(response) => response.entries[0].error_code,
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn token_requests_require_non_token_authentication() {
    let alice = authenticated("alice", 3, false);
    let delegated = authenticated("alice", 3, true);
    let forwarded = 41;
    for (context, expected) in [(&context(3), 64), (&delegated, 64), (&alice, forwarded)] {
        assert_eq!(code(context, CreateDelegationTokenRequest::default()).await, expected);
        assert_eq!(code(context, RenewDelegationTokenRequest::default()).await, expected);
        assert_eq!(code(context, ExpireDelegationTokenRequest::default()).await, expected);
    }
    let renewer =
        CreatableRenewers { principal_type: "Group".to_owned(), ..CreatableRenewers::default() };
    let for_group = CreateDelegationTokenRequest { renewers: vec![renewer], ..Default::default() };
    assert_eq!(code(&alice, for_group).await, 67);
}

#[tokio::test]
async fn ip_quotas_require_resolvable_addresses() {
    let request = |host: &str| {
        let part = EntityData {
            entity_type: "ip".to_owned(),
            entity_name: Some(host.to_owned()),
            ..EntityData::default()
        };
        let entry = EntryData { entity: vec![part], ..EntryData::default() };
        AlterClientQuotasRequest { entries: vec![entry], ..Default::default() }
    };
    // A DNS label has at most 63 characters.
    assert_eq!(code(&context(1), request(&"x".repeat(64))).await, 42);
    assert_eq!(code(&context(1), request("127.0.0.1")).await, 41);
    let deletion = alter_user_scram_credentials_request::ScramCredentialDeletion::default();
    let deletion =
        AlterUserScramCredentialsRequest { deletions: vec![deletion], ..Default::default() };
    assert_eq!(code(&context(0), deletion).await, 41);
}
