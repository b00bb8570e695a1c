//! Compares the authorizer with a naive linear scan, and tests each of Kafka's rules.

use core::net::IpAddr;
use std::collections::BTreeSet;

use ottla_sim_support::{SeedGuard, SimRng, seeds};
use ottla_wire::Uuid;

use super::filter::FilterCodes;
use super::*;
use crate::groups::Groups;

const NAMES: [&str; 8] = ["a", "ab", "abc", "abd", "b", "è", "é", "éa"];
const PRINCIPALS: [&str; 6] = ["User:*", "User:a", "User:b", "Group:a", "Group:b", "Group:*"];
const HOSTS: [&str; 4] = ["*", "10.0.0.1", "10.0.0.0/24", "elsewhere"];

fn acl(text: &str) -> Acl {
    let mut words = text.split(' ');
    let mut next = || words.next().expect("seven words");
    let permission = next();
    let principal = next();
    let host = next();
    let operation = next();
    let resource = next();
    let pattern = next();
    let name = next();
    fn named<T: Copy + ToString>(all: &[T], name: &str) -> T {
        *all.iter().find(|value| value.to_string() == name).expect(name)
    }
    Acl {
        resource: named(ResourceType::ALL, resource),
        name: name.into(),
        pattern: named(PatternType::ALL, pattern),
        principal: principal.into(),
        host: host.into(),
        operation: named(Operation::ALL, operation),
        permission: named(Permission::ALL, permission),
    }
}

fn authorizer(acls: &[&str]) -> Authorizer {
    let mut authorizer = Authorizer::new("User:root; User:CN=a,O=b", false).expect("principals");
    acls.iter().for_each(|text| authorizer.insert(acl(text)));
    authorizer
}

fn caller(principal: &str) -> Caller<'_> {
    Caller { principal, address: IpAddr::from([10, 0, 0, 1]) }
}

fn member(groups: &Groups) -> Identity<'_> {
    Identity { groups, ..caller("User:a").into() }
}

/// Implements Kafka's rules directly from its documentation, and adds groups.
fn naive(
    acls: &[Acl],
    caller: Identity<'_>,
    operation: Operation,
    name: &str,
    allows_without_acl: bool,
) -> bool {
    let covers = |acl: &&Acl| match acl.pattern {
        PatternType::Literal => &*acl.name == name || &*acl.name == "*",
        PatternType::Prefixed => name.starts_with(&*acl.name),
    };
    let covering: Vec<&Acl> =
        acls.iter().filter(|acl| acl.resource == ResourceType::Topic).filter(covers).collect();
    if covering.is_empty() {
        return allows_without_acl;
    }
    let address = caller.address.to_string();
    let mut principals = vec![caller.principal.to_owned(), "User:*".to_owned()];
    for group in caller.groups.names() {
        principals.extend([format!("Group:{group}"), "Group:*".to_owned()]);
    }
    let applies = |acl: &&&Acl| {
        let is_host = match &*acl.host {
            "*" => true,
            "10.0.0.0/24" => address.starts_with("10.0.0."),
            host => host == address,
        };
        is_host && principals.iter().any(|principal| **principal == *acl.principal)
    };
    let operations = |permission| -> BTreeSet<Operation> {
        let matching = covering.iter().filter(applies);
        matching.filter(|acl| acl.permission == permission).map(|acl| acl.operation).collect()
    };
    let denied = operations(Permission::Deny);
    if denied.contains(&Operation::All) || denied.contains(&operation) {
        return false;
    }
    let allowing: &[Operation] = match operation {
        Operation::Describe => {
            &[Operation::Read, Operation::Write, Operation::Delete, Operation::Alter]
        }
        Operation::DescribeConfigs => &[Operation::AlterConfigs],
        _ => &[],
    };
    let allowed = operations(Permission::Allow);
    let requested = [&[Operation::All, operation], allowing].concat();
    requested.iter().any(|operation| allowed.contains(operation))
}

#[test]
fn decisions_match_a_naive_implementation() {
    for number in seeds(200) {
        let seed = SeedGuard(number);
        let rng = SimRng::new(seed.0);
        let allows_without_acl = rng.one_in(2);
        let mut authorizer = Authorizer::new("", allows_without_acl).expect("no super users");
        let mut acls: Vec<Acl> = Vec::new();
        for _ in 0..60 {
            if rng.one_in(4) && !acls.is_empty() {
                let removed = acls.swap_remove(rng.below(acls.len() as u64) as usize);
                authorizer.remove(&removed);
            } else {
                let pattern = rng.pick(PatternType::ALL);
                let is_wildcard = rng.one_in(8);
                let added = Acl {
                    resource: rng.pick(&[
                        ResourceType::Topic,
                        ResourceType::Topic,
                        ResourceType::Group,
                    ]),
                    name: if is_wildcard { "*" } else { rng.pick(&NAMES) }.into(),
                    pattern,
                    principal: rng.pick(&PRINCIPALS).into(),
                    host: rng.pick(&HOSTS).into(),
                    operation: rng.pick(&Operation::ALL[..10]),
                    permission: rng.pick(Permission::ALL),
                };
                authorizer.insert(added.clone());
                acls.push(added);
            }
            let principal = rng.pick(&PRINCIPALS[1..]);
            let address = IpAddr::from([10, 0, 0, rng.below(3) as u8]);
            let groups = Groups::new(["a", "b", "c"].into_iter().filter(|_| rng.one_in(3)), true);
            let caller = Identity { principal, groups: &groups, address };
            let operation = rng.pick(&Operation::ALL[1..10]);
            let name = [rng.pick(&NAMES), rng.pick(&["", "b", "*"])].concat();
            let verdict = authorizer.authorize(caller, operation, ResourceType::Topic, &name);
            let expected = naive(&acls, caller, operation, &name, allows_without_acl);
            assert_eq!(verdict.is_allowed, expected, "{caller:?} {operation} {name}: {acls:#?}");
        }
        let left = authorizer.acls(&AclFilter::ANY).count();
        assert_eq!(left, acls.len());
    }
}

#[test]
fn denial_for_any_group_wins_in_every_kind_of_check() {
    let authorizer = authorizer(&[
        "ALLOW Group:staff * WRITE TOPIC PREFIXED t",
        "DENY Group:guests * ALL TOPIC LITERAL *",
    ]);
    for (groups, is_allowed, has_denial) in [
        (Groups::new(["staff"], true), true, false),
        (Groups::new(["staff", "guests"], true), false, true),
        (Groups::new(["staff"], false), false, true),
        (Groups::new(["Staff", "*"], true), false, false),
        (Groups::default(), false, false),
    ] {
        let caller = member(&groups);
        let topic = ResourceType::Topic;
        let found = [
            authorizer.authorize(caller, Operation::Write, topic, "t").is_allowed,
            authorizer.authorize_by_resource_type(caller, Operation::Write, topic),
            authorizer.authorized_operations(caller, topic, "t") != 0,
        ];
        assert_eq!(found, [is_allowed; 3], "{groups:?}");
        assert_eq!(authorizer.group_denial(caller).is_some(), has_denial, "{groups:?}");
    }
}

#[test]
fn unknown_groups_get_no_grants_of_groups_and_keep_the_grants_of_the_user() {
    let authorizer = authorizer(&[
        "ALLOW Group:* * READ TOPIC LITERAL shared",
        "ALLOW User:a * READ TOPIC LITERAL own",
    ]);
    let groups = Groups::unknown();
    let may_read = |name| {
        authorizer.authorize(member(&groups), Operation::Read, ResourceType::Topic, name).is_allowed
    };
    assert_eq!(["shared", "own"].map(may_read), [false, true]);
}

#[test]
fn members_of_a_group_in_super_users_are_super_users() {
    let authorizer = Authorizer::new("User:root;Group:admins", false).expect("principals");
    for (groups, is_allowed) in [
        (Groups::new(["admins"], true), true),
        (Groups::new(["root", "User:root"], true), false),
        (Groups::unknown(), false),
    ] {
        let verdict =
            authorizer.authorize(member(&groups), Operation::Read, ResourceType::Topic, "t");
        assert_eq!(verdict.is_allowed, is_allowed, "{groups:?}");
    }
}

#[test]
fn super_users_pass_every_check() {
    let authorizer = authorizer(&["DENY User:* * ALL TOPIC LITERAL *"]);
    for (principal, allowed) in [("User:root", true), ("User:CN=a,O=b", true), ("User:a", false)] {
        let verdict =
            authorizer.authorize(caller(principal), Operation::Read, ResourceType::Topic, "t");
        assert_eq!(verdict.is_allowed, allowed, "{principal}");
        let any = authorizer.authorize_by_resource_type(
            caller(principal),
            Operation::Write,
            ResourceType::Topic,
        );
        assert_eq!(any, allowed, "{principal}");
    }
    assert!(Authorizer::new("root", false).is_err());
}

#[test]
fn reasons_read_as_in_kafkas_log() {
    let authorizer = authorizer(&["ALLOW User:a * READ TOPIC PREFIXED t"]);
    let reason = |principal, operation| {
        let resource = ResourceType::Topic;
        authorizer.authorize(caller(principal), operation, resource, "topic").rule.to_string()
    };
    assert_eq!(reason("User:root", Operation::Read), "SuperUser");
    assert_eq!(reason("User:a", Operation::Write), "DefaultDeny");
    assert_eq!(
        reason("User:a", Operation::Describe),
        "MatchingAcl(acl=StandardAcl(resourceType=TOPIC, resourceName=t, patternType=PREFIXED, principal=User:a, \
         host=*, operation=READ, permissionType=ALLOW))"
    );
}

#[test]
fn any_topic_that_may_be_written_gives_a_producer_id() {
    let cases: [(&[&str], bool); 9] = [
        (&[], false),
        (&["ALLOW User:a * WRITE TOPIC LITERAL t"], true),
        (&["ALLOW User:a * READ TOPIC LITERAL t"], false),
        (&["ALLOW User:b * WRITE TOPIC LITERAL t"], false),
        (&["ALLOW User:a 10.0.0.2 WRITE TOPIC LITERAL t"], false),
        (&["ALLOW User:a * WRITE TOPIC LITERAL t", "DENY User:* * ALL TOPIC LITERAL t"], false),
        (&["ALLOW User:a * ALL TOPIC PREFIXED tt", "DENY User:a * WRITE TOPIC PREFIXED t"], false),
        (&["ALLOW User:a * ALL TOPIC PREFIXED t", "DENY User:a * WRITE TOPIC PREFIXED tt"], true),
        (
            &["ALLOW User:a * ALL TOPIC LITERAL *", "DENY User:a * WRITE TOPIC LITERAL hardcode"],
            true,
        ),
    ];
    for (acls, allowed) in cases {
        let found = authorizer(acls).authorize_by_resource_type(
            caller("User:a"),
            Operation::Write,
            ResourceType::Topic,
        );
        assert_eq!(found, allowed, "{acls:?}");
    }
}

#[test]
fn authorized_operations_are_the_bits_of_apache_kafka() {
    let bits = |codes: &[u8]| codes.iter().fold(0, |bits, code| bits | 1 << code);
    let authorizer = authorizer(&["ALLOW User:a * READ TOPIC LITERAL t"]);
    for (principal, resource, codes) in [
        ("User:root", ResourceType::Topic, &[3, 4, 5, 6, 7, 8, 10, 11][..]),
        ("User:root", ResourceType::Cluster, &[5, 7, 8, 9, 10, 11, 12]),
        ("User:a", ResourceType::Topic, &[3, 8]),
        ("User:a", ResourceType::Cluster, &[]),
    ] {
        let found = authorizer.authorized_operations(caller(principal), resource, "t");
        assert_eq!(found, bits(codes), "{principal} {resource}");
    }
}

#[test]
fn filters_match_patterns_or_what_applies_to_a_resource() {
    let authorizer = authorizer(&[
        "ALLOW User:a * READ TOPIC LITERAL abc",
        "ALLOW User:a * READ TOPIC LITERAL *",
        "ALLOW User:a * READ TOPIC PREFIXED ab",
        "ALLOW User:a * READ TOPIC PREFIXED abc",
        "DENY User:b h WRITE GROUP LITERAL abc",
    ]);
    let count = |codes: [i8; 4], name: Option<&str>| {
        let [resource, pattern, operation, permission] = codes;
        let codes = FilterCodes { resource, pattern, operation, permission };
        let mut filter = AclFilter::from_codes(codes)?;
        filter.name = name.map(str::to_owned);
        Some(authorizer.acls(&filter).count())
    };
    assert_eq!(count([1, 1, 1, 1], None), Some(5));
    assert_eq!(
        count([2, 1, 1, 1], Some("abc")),
        Some(2),
        "should match any pattern type with that name"
    );
    assert_eq!(
        count([2, 2, 1, 1], Some("abc")),
        Some(4),
        "should match all ACLs that apply to that topic"
    );
    assert_eq!(count([2, 2, 1, 1], Some("x")), Some(1));
    assert_eq!(count([1, 3, 1, 1], Some("abc")), Some(2));
    assert_eq!(count([1, 4, 1, 1], Some("abc")), Some(1));
    assert_eq!(count([1, 1, 4, 1], None), Some(1));
    assert_eq!(count([1, 1, 1, 3], None), Some(4));
    assert_eq!(count([0, 1, 1, 1], None), None, "an unknown resource type");
}

#[test]
fn acls_round_trip_through_records() {
    let entry = acl("DENY User:b 10.0.0.1 TWO_PHASE_COMMIT TRANSACTIONAL_ID PREFIXED t");
    let mut record = entry.to_record(Uuid::ONE);
    assert_eq!((record.resource_type, record.pattern_type, record.operation), (5, 4, 15));
    assert_eq!(Acl::from_record(&record), Some(entry));
    record.operation = 99;
    assert_eq!(Acl::from_record(&record), None);
}
