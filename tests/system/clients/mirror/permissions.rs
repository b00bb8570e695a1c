//! MirrorMaker between clusters that have authorizers.

use std::collections::BTreeSet;

use ottla_client::TopicPartition;
use ottla_client::admin::AclOperation::{All, Describe, Read, Write};
use ottla_client::admin::AclPermission::{Allow, Deny};
use ottla_client::admin::{Acl, AclFilter, AclOperation, ResourceType};

use super::process::{
    AUTHORIZER, MirrorMaker, SUPER_USER, commit, committed_offset, create_acls, topic_acl, until,
};
use super::read_until;
use crate::clients::node::Node;

const OPEN: [&str; 2] = [AUTHORIZER, "allow.everyone.if.no.acl.found=true"];
const SETTINGS: &str = "emit.heartbeats.enabled=false\noffset.lag.max=0";

/// Denies the tests and MirrorMaker one operation on a resource, and allows all other operations.
async fn deny(node: &Node, resource: ResourceType, name: &str, operation: AclOperation) {
    let acl = |permission, operation| Acl {
        resource,
        ..topic_acl(name, "ANONYMOUS", permission, operation)
    };
    create_acls(node, &[acl(Allow, All), acl(Deny, operation)]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn acls_are_replicated_without_permission_to_write() {
    let a = Node::start_with(&[AUTHORIZER, SUPER_USER]);
    let b = Node::start_with(&[AUTHORIZER, SUPER_USER]);
    a.create("orders", 1).await;
    let acls = [
        topic_acl("orders", "reader", Allow, Read),
        topic_acl("orders", "writer", Allow, Write),
        topic_acl("orders", "owner", Allow, All),
        topic_acl("orders", "guest", Deny, Read),
        topic_acl("orders.replica", "reader", Allow, Read),
    ];
    create_acls(&a, &acls).await;
    let _maker = MirrorMaker::start(&a, &b, SETTINGS);
    let expected = BTreeSet::from([
        topic_acl("a.orders", "reader", Allow, Read),
        topic_acl("a.orders", "owner", Allow, Read),
        topic_acl("a.orders", "guest", Deny, Read),
    ]);
    until("the ACLs on the target", async || {
        let copied = b.admin().describe_acls(&AclFilter::ANY).await.expect("the server responds");
        BTreeSet::from_iter(copied) == expected
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_denied_group_or_topic_does_not_stop_the_others() {
    let a = Node::start_with(&OPEN);
    let b = Node::start_with(&OPEN);
    let source = TopicPartition::new("orders", 0);
    let target = TopicPartition::new("a.orders", 0);
    for topic in ["hidden", "orders"] {
        a.create(topic, 1).await;
        a.write(topic, 0, 0..1).await;
    }
    deny(&a, ResourceType::Topic, "hidden", Read).await;
    let groups = ["1-first", "2-denied-on-source", "3-denied-on-target", "4-last"];
    for group in groups {
        commit(&a, group, &source, 1).await;
    }
    // Without a refresh, the denied group stays in MirrorMaker's list of groups.
    let maker = MirrorMaker::start(&a, &b, &format!("{SETTINGS}\nrefresh.groups.enabled=false"));
    for group in groups {
        until(group, async || committed_offset(&b, group, &target).await == Some(1)).await;
    }

    deny(&a, ResourceType::Group, groups[1], Describe).await;
    deny(&b, ResourceType::Group, groups[2], Read).await;
    a.write("orders", 0, 1..10).await;
    for group in [groups[0], groups[2], groups[3]] {
        commit(&a, group, &source, 10).await;
    }
    for group in [groups[0], groups[3]] {
        until(group, async || committed_offset(&b, group, &target).await == Some(10)).await;
        read_until(&b, "a.checkpoints.internal", 0, |records| {
            let group_records = records.iter().filter(|record| {
                String::from_utf8_lossy(record.key.as_deref().unwrap_or_default()).contains(group)
            });
            group_records.count() >= 2
        })
        .await;
    }
    maker.wait_for_log("not all topics are replicated").await;
    maker.wait_for_log(groups[1]).await;
    maker.wait_for_log(groups[2]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_is_not_rewound_when_its_offset_on_the_target_cannot_be_read() {
    let a = Node::start();
    let b = Node::start_with(&OPEN);
    let source = TopicPartition::new("orders", 0);
    let target = TopicPartition::new("a.orders", 0);
    a.create("orders", 1).await;
    a.write("orders", 0, 0..10).await;
    commit(&a, "moved", &source, 10).await;
    let maker = MirrorMaker::start(&a, &b, SETTINGS);
    until("the translated offset", async || {
        committed_offset(&b, "moved", &target).await == Some(10)
    })
    .await;

    // The group has moved to the target and continued there.
    commit(&b, "moved", &target, 25).await;
    deny(&b, ResourceType::Topic, "a.orders", Describe).await;
    maker.wait_for_log("cannot read an offset on the target cluster").await;
    drop(maker);
    b.admin().delete_acls(&[AclFilter::ANY]).await.expect("the server responds");
    until("the group's own offset", async || {
        committed_offset(&b, "moved", &target).await == Some(25)
    })
    .await;
}
