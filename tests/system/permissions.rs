//! Authorization of clients with ACLs.

use std::net::Ipv4Addr;

use ottla_wire::ErrorCode;
use ottla_wire::messages::create_acls_request::AclCreation;
use ottla_wire::messages::create_partitions_request::CreatePartitionsTopic;
use ottla_wire::messages::delete_acls_request::DeleteAclsFilter;
use ottla_wire::messages::{
    CreateAclsRequest, CreatePartitionsRequest, DeleteAclsRequest, DescribeAclsRequest,
    MetadataRequest,
};

use crate::connections::connect_from;
use crate::harness::client::Client;
use crate::harness::cluster::{Cluster, Voters};
use crate::harness::node::Setup;
use crate::harness::wait::until_true;

const AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";

const ANYTHING: i8 = 1;
const TOPIC: i8 = 2;
const LITERAL: i8 = 3;
const EVERYTHING: i8 = 2;
const READ: i8 = 3;
const ALTER: i8 = 7;
const DENY: i8 = 2;
const ALLOW: i8 = 3;

/// Returns a topic ACL for all users on a host.
fn entry(topic: &str, host: &str, operation: i8, permission_type: i8) -> AclCreation {
    AclCreation {
        resource_type: TOPIC,
        resource_name: topic.to_owned(),
        resource_pattern_type: LITERAL,
        principal: "User:ANONYMOUS".to_owned(),
        host: host.to_owned(),
        operation,
        permission_type,
        ..AclCreation::default()
    }
}

#[track_caller]
fn create_acls(client: &mut Client, creations: Vec<AclCreation>) {
    let request = CreateAclsRequest { creations, ..CreateAclsRequest::default() };
    for result in client.call(&request, 3).expect("the server responds").results {
        assert_eq!(result.error_code, 0, "{:?}", result.error_message);
    }
}

/// Adds a second partition to a topic, and returns the error code.
#[track_caller]
fn add_partition(client: &mut Client, topic: &str) -> i16 {
    let topic = CreatePartitionsTopic {
        name: topic.to_owned(),
        count: 2,
        assignments: None,
        ..CreatePartitionsTopic::default()
    };
    let request = CreatePartitionsRequest {
        topics: vec![topic],
        timeout_ms: 30_000,
        ..CreatePartitionsRequest::default()
    };
    client.call(&request, 3).expect("the server responds").results[0].error_code
}

fn every_acl() -> DescribeAclsRequest {
    DescribeAclsRequest {
        resource_type_filter: ANYTHING,
        resource_name_filter: None,
        pattern_type_filter: ANYTHING,
        principal_filter: None,
        host_filter: None,
        operation: ANYTHING,
        permission_type: ANYTHING,
        ..DescribeAclsRequest::default()
    }
}

fn topics_seen_by(client: &mut Client) -> Vec<String> {
    let every_topic = MetadataRequest { topics: None, ..MetadataRequest::default() };
    let seen = client.call(&every_topic, 9).expect("the server responds");
    let mut names: Vec<String> = seen.topics.into_iter().filter_map(|topic| topic.name).collect();
    names.sort();
    names
}

#[test]
fn acls_hold_for_hosts_and_survive_a_restart() {
    const DENIED: i16 = ErrorCode::TopicAuthorizationFailed.code();
    let favoured = Ipv4Addr::new(127, 9, 9, 7);
    let setup = Setup::new()
        .set("authorizer.class.name", AUTHORIZER)
        .set("allow.everyone.if.no.acl.found", true);
    let node = setup.start();
    let mut other = Client::connect(node.address);
    other.create_topic("orders", 1, &[]);
    other.create_topic("notes", 1, &[]);
    assert_eq!(other.produce("orders", &[b"first"]).expect("the server responds"), Ok(0));

    // `READ` includes `DESCRIBE`.
    create_acls(&mut other, vec![entry("orders", &favoured.to_string(), READ, ALLOW)]);
    assert_eq!(other.produce("orders", &[b"second"]).expect("the server responds"), Err(DENIED));
    assert_eq!(other.fetch("orders", 0).expect("the server responds"), Err(DENIED));
    assert_eq!(topics_seen_by(&mut other), ["notes"]);
    assert_eq!(other.produce("notes", &[b"first"]).expect("the server responds"), Ok(0));
    node.wait_for_output(
        "Principal = User:ANONYMOUS is Denied operation = WRITE from host = 127.0.0.1 on resource = \
         Topic:LITERAL:orders for request = Produce with resourceRefCount = 1 based on rule DefaultDeny",
    );
    node.stop();

    let node = setup.start();
    let mut reader = connect_from(favoured, node.address);
    until_true("the log is open", || {
        reader.fetch("orders", 0).expect("the server responds").is_ok()
    });
    let values = reader.fetch("orders", 0).expect("the server responds").expect("allowed");
    assert_eq!(values, [&b"first"[..]]);
    assert_eq!(reader.produce("orders", &[b"second"]).expect("the server responds"), Err(DENIED));
    assert_eq!(topics_seen_by(&mut reader), ["notes", "orders"]);

    let mut other = Client::connect(node.address);
    let described = other.call(&every_acl(), 3).expect("the server responds");
    let acls = described.resources.iter().flat_map(|resource| &resource.acls);
    let hosts: Vec<&str> = acls.map(|acl| acl.host.as_str()).collect();
    assert_eq!((described.error_code, hosts), (0, vec!["127.9.9.7"]));
    let filter = DeleteAclsFilter {
        resource_type_filter: TOPIC,
        resource_name_filter: Some("orders".to_owned()),
        pattern_type_filter: LITERAL,
        principal_filter: None,
        host_filter: None,
        operation: ANYTHING,
        permission_type: ANYTHING,
        ..DeleteAclsFilter::default()
    };
    let request = DeleteAclsRequest { filters: vec![filter], ..DeleteAclsRequest::default() };
    let deleted = other.call(&request, 3).expect("the server responds");
    assert_eq!(deleted.filter_results[0].matching_acls.len(), 1);
    assert_eq!(other.produce("orders", &[b"second"]).expect("the server responds"), Ok(1));
    node.stop();
}

#[test]
fn without_acls_super_users_alone_may_do_anything() {
    let setup = Setup::new().set("authorizer.class.name", AUTHORIZER);
    let node = setup.start();
    let mut client = Client::connect(node.address);
    assert!(client.is_responsive());
    assert_eq!(client.try_create_topic("orders").ok(), Some(false));
    node.stop();

    let setup = setup.set("super.users", "User:admin;User:ANONYMOUS");
    let node = setup.start();
    let mut client = Client::connect(node.address);
    client.create_topic("orders", 1, &[]);
    assert_eq!(client.produce("orders", &[b"first"]).expect("the server responds"), Ok(0));
    node.stop();
}

/// Starts three nodes that authenticate to each other as a super user. All other clients are
/// `User:ANONYMOUS`.
fn cluster_with_super_nodes() -> Cluster {
    let setups = (0..3).map(|_| {
        let setup = Setup::new();
        let host = *setup.address().ip();
        let listeners =
            format!("PLAINTEXT://{host}:9092,CONTROLLER://{host}:9093,INTERNAL://{host}:9094");
        setup.set("listeners", listeners).set("inter.broker.listener.name", "INTERNAL")
    });
    let settings = format!(
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,INTERNAL:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT\n\
         sasl.enabled.mechanisms=PLAIN\nsasl.mechanism.inter.broker.protocol=PLAIN\n\
         sasl.mechanism.controller.protocol=PLAIN\n\
         plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
         username=\"node\" password=\"secret\" user_node=\"secret\";\n\
         authorizer.class.name={AUTHORIZER}\nsuper.users=User:node\n\
         allow.everyone.if.no.acl.found=true\n"
    );
    Cluster::start_on(setups.collect(), Voters::Configured, &settings)
}

#[test]
fn controllers_authorize_forwarded_requests() {
    const DENIED: i16 = ErrorCode::TopicAuthorizationFailed.code();
    let suspect = Ipv4Addr::new(127, 9, 9, 7);
    let mut cluster = cluster_with_super_nodes();
    let mut client = cluster.client(1);
    let topics = ["first", "second", "third"];
    for topic in topics {
        client.create_replicated(topic, 1, 3, &[]);
        let all = entry(topic, "*", EVERYTHING, ALLOW);
        create_acls(&mut client, vec![all, entry(topic, &suspect.to_string(), ALTER, DENY)]);
    }
    // At most one of the brokers is on the same node as the active controller.
    for (topic, (id, address)) in topics.iter().zip((1..).zip(cluster.addresses())) {
        assert_eq!(
            add_partition(&mut connect_from(suspect, address), topic),
            DENIED,
            "via broker {id}"
        );
    }
    // A restarted node loads the ACLs.
    let address = cluster.addresses()[2];
    cluster.stop(3);
    cluster.restart(3);
    assert_eq!(add_partition(&mut connect_from(suspect, address), "third"), DENIED);
    for (topic, id) in topics.iter().zip(1..) {
        assert_eq!(add_partition(&mut cluster.client(id), topic), 0, "via broker {id}");
    }
}
