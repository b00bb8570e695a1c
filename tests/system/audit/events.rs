//! The events of a single node.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use ottla_audit::TOPIC;
use ottla_wire::ErrorCode;
use ottla_wire::messages::write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic};
use ottla_wire::messages::{MetadataRequest, WriteTxnMarkersRequest};

use super::{
    ENABLE, FAILURE, SUCCESS, assert_absent, await_event, await_request, is_request, occurrences,
    read, secured,
};
use crate::console::browser::tools_for;
use crate::harness::client::Client;
use crate::harness::node::Setup;
use crate::harness::tools::Tools;
use crate::harness::wait::until_true;

fn topic_names(client: &mut Client) -> Vec<String> {
    let request = MetadataRequest { topics: None, ..MetadataRequest::default() };
    let response = client.call(&request, 9).expect("the node responds");
    response.topics.into_iter().filter_map(|topic| topic.name).collect()
}

#[test]
fn logins_changes_and_denials_are_recorded_with_their_outcomes_and_without_secrets() {
    let (setup, open) = secured();
    let node = setup.start();
    let brokers = [open];
    let admin = tools_for(&setup, "admin");
    let run =
        |tool: &str, arguments: &str| admin.run(tool, &arguments.split(' ').collect::<Vec<_>>());
    admin.create_topic("orders").expect("creation succeeds");
    run("topics", "--create --topic brief --config retention.ms=1234567")
        .expect("creation succeeds");
    let removal = ["--remove", "--force", "--allow-principal", "User:bob", "--topic", "orders"];
    let _ = tools_for(&setup, "alice").run("acls", &removal);
    run("topics", "--create --topic wide --replication-factor 5").expect_err("too few brokers");
    run("acls", "--add --allow-principal User:bob --operation Read --topic orders").expect("added");
    let password = "SCRAM-SHA-512=[password=opensesame]";
    run("configs", &format!("--alter --user carol --add-config {password}")).expect("changed");
    let secret = "listener.name.other.ssl.key.password=opensesame";
    let _ = run("configs", &format!("--alter --broker 1 --add-config {secret}"));
    run("topics", "--delete --topic orders").expect("deletion succeeds");
    tools_for(&setup, "alice").create_topic("forbidden").expect_err("alice has no ACL");
    let wrong = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512\nsasl.jaas.config=\
                 org.apache.kafka.common.security.scram.ScramLoginModule required \
                 username=\"carol\" password=\"opensesame2\";\n";
    Tools::at(&setup, 9092, wrong).run("topics", &["--list"]).expect_err("a wrong password");

    let created = await_request(&brokers, "create_topics", "orders", SUCCESS);
    assert_eq!(created["actor"]["user"]["name"], "admin");
    assert_eq!(created["class_uid"], 6003);
    assert!(created["src_endpoint"]["ip"].is_string() && created["src_endpoint"]["port"].is_u64());
    let configured = await_request(&brokers, "create_topics", "brief", SUCCESS).to_string();
    assert!(configured.contains("settings: retention.ms"), "{configured}");
    let filter = "ALLOW User:bob ALL on Topic:LITERAL:orders from *";
    await_request(&brokers, "delete_acls", filter, FAILURE);
    let failed = await_request(&brokers, "create_topics", "wide", FAILURE);
    assert_eq!(failed["status_code"], "INVALID_REPLICATION_FACTOR");
    assert_eq!(failed["actor"]["authorizations"][0]["decision"], "authorized");
    let acl = "ALLOW User:bob READ on Topic:LITERAL:orders from *";
    await_request(&brokers, "create_acls", acl, SUCCESS);
    await_request(&brokers, "alter_user_scram_credentials", "carol", SUCCESS);
    await_request(&brokers, "delete_topics", "orders", SUCCESS);
    await_event(&brokers, "the secret's name", |event| event.to_string().contains("key.password"));
    let denied = await_request(&brokers, "create_topics", "forbidden", FAILURE);
    assert_eq!(denied["actor"]["user"]["name"], "alice");
    assert_eq!(denied["actor"]["authorizations"][0]["decision"], "denied");
    for (user, protocol, status) in
        [("admin", "SASL-PLAIN", SUCCESS), ("carol", "SASL-SCRAM", FAILURE)]
    {
        let login = await_event(&brokers, user, |event| event["user"]["name"] == user);
        assert_eq!(login["auth_protocol"], protocol);
        assert_eq!(login["status_id"], status);
        assert_eq!(login["dst_endpoint"]["port"], 9092);
    }
    assert_absent(&brokers, "opensesame");

    node.stop();
    let _node = setup.start();
    until_true("two starts and one stop of the node and of auditing", || {
        let events = read(&brokers);
        let lifecycle = events.iter().filter(|event| event["class_uid"] == 6002);
        lifecycle.map(|event| event["activity_id"].as_i64()).eq([3, 3, 4, 4, 3, 3].map(Some))
    });
    assert_eq!(occurrences(&read(&brokers), "create_topics", "orders"), 1);
}

#[test]
fn delegation_token_is_named_from_its_creation_until_a_super_user_expires_it() {
    let (setup, open) = secured();
    let setup = setup.set("delegation.token.secret.key", "key");
    let _node = setup.start();
    let brokers = [open];
    let as_user = |user: &str, arguments: &str| {
        tools_for(&setup, user).run("delegation-tokens", &arguments.split(' ').collect::<Vec<_>>())
    };
    let created = as_user("admin", "--create --max-life-time-period -1 --owner-principal User:bob");
    let created = created.expect("a super user can create a token for bob");
    let row = created.lines().rfind(|line| line.contains("User:bob")).expect("a row");
    let [id, hmac, ..] = row.split_whitespace().collect::<Vec<_>>()[..] else { panic!("{row}") };
    let properties = format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512\nsasl.jaas.config=\
         org.apache.kafka.common.security.scram.ScramLoginModule required \
         username=\"{id}\" password=\"{hmac}\" tokenauth=\"true\";\n"
    );
    let can_log_in = || Tools::at(&setup, 9092, &*properties).run("topics", &["--list"]).is_ok();
    until_true("the token works", can_log_in);
    let expire = format!("--expire --expiry-time-period -1 --hmac {hmac}");
    as_user("alice", &expire).expect_err("alice is neither the owner nor a super user");
    as_user("admin", &expire).expect("a super user can expire any token");
    until_true("the token no longer works", || !can_log_in());

    await_request(&brokers, "create_delegation_token", id, SUCCESS);
    let login = await_event(&brokers, "the login", |event| event["user"]["credential_uid"] == id);
    assert_eq!(login["user"]["name"], "bob");
    assert_eq!(login["unmapped"]["token_requester"], "User:admin");
    for (user, status) in [("alice", FAILURE), ("admin", SUCCESS)] {
        let event = await_request(&brokers, "expire_delegation_token", id, status);
        assert_eq!(event["actor"]["user"]["name"], user);
    }
    assert_absent(&brokers, hmac);
}

#[test]
fn repeated_requests_are_folded_and_excluded_topics_are_skipped() {
    const REPEATS: i64 = 200;
    let (setup, open) = secured();
    let setup = setup
        .set("ottla.audit.events", "produce,consume,describe")
        .set("ottla.audit.exclude.topics", "scratch")
        .set("ottla.audit.exclude.principals", "User:admin");
    let _node = setup.start();
    let brokers = [open];
    let mut client = Client::connect(open);
    for topic in ["scratch", "orders"] {
        client.create_topic(topic, 1, &[]);
        for _ in 0..REPEATS {
            client.produce(topic, &[b"payload"]).expect("a response").expect("the write succeeds");
            client.fetch(topic, 0).expect("a response").expect("the read succeeds");
        }
    }
    tools_for(&setup, "admin").run("topics", &["--list"]).expect("the listing succeeds");
    let unknown = client.produce("missing", &[b"payload"]).expect("a response");
    assert_eq!(unknown, Err(ErrorCode::UnknownTopicOrPartition.code()));
    client.end_offset("orders");

    await_request(&brokers, "produce", "missing", FAILURE);
    await_request(&brokers, "list_offsets", "orders", SUCCESS);
    for operation in ["produce", "fetch"] {
        until_true(operation, || occurrences(&read(&brokers), operation, "orders") == REPEATS);
        let events = read(&brokers);
        let count = events.iter().filter(|event| is_request(event, operation, "orders")).count();
        assert!((count as i64) < REPEATS, "{count} events for {operation}");
    }
    for text in ["scratch", "create_topics", "payload", "User:admin", TOPIC] {
        assert_absent(&brokers, text);
    }
}

#[test]
fn no_change_is_missing_after_kills() {
    let setup = Setup::new().set(ENABLE, true);
    let brokers = [setup.address().into()];
    let mut answered = Vec::new();
    for round in 0..4 {
        let node = setup.start();
        let created = AtomicUsize::new(0);
        let create_until_killed = |writer: usize| {
            let mut client = Client::connect(brokers[0]);
            let names = (0..).map(|number| format!("topic-{round}-{writer}-{number}"));
            let names = names.take_while(|name| client.try_create_topic(name).unwrap_or(false));
            names.inspect(|_| _ = created.fetch_add(1, Ordering::Relaxed)).collect::<Vec<_>>()
        };
        thread::scope(|scope| {
            let writers = [0, 1, 2].map(|writer| scope.spawn(move || create_until_killed(writer)));
            until_true("some topics exist", || created.load(Ordering::Relaxed) > 10);
            node.kill();
            answered
                .extend(writers.into_iter().flat_map(|writer| writer.join().expect("no panic")));
        });
    }
    let _node = setup.start();
    let mut client = Client::connect(brokers[0]);
    client.create_topic("last", 1, &[]);
    await_request(&brokers, "create_topics", "last", SUCCESS);
    let events = read(&brokers);
    for name in answered {
        let mut matching = events.iter().filter(|event| is_request(event, "create_topics", &name));
        assert!(matching.any(|event| event["status_id"] == SUCCESS), "no success for {name}");
    }
    // This includes the topics that were created just before a kill, without a response.
    for name in topic_names(&mut client).iter().filter(|name| *name != TOPIC) {
        assert!(occurrences(&events, "create_topics", name) > 0, "no event for {name}");
    }
}

#[test]
fn automatically_created_topics_are_recorded() {
    let setup = Setup::new()
        .set(ENABLE, true)
        .set("errors.deadletterqueue.auto.create.topics.enable", true);
    let node = setup.start();
    let brokers = [node.address];
    let tools = Tools::at(&setup, setup.address().port(), "");
    let run = |subcommand, arguments: &str| {
        let arguments: Vec<&str> = arguments.split(' ').collect();
        tools.run(subcommand, &arguments).expect("the tool succeeds");
    };
    run("producer-perf-test", "--topic jobs --num-records 1 --record-size 1 --throughput -1");
    let created = await_request(&brokers, "create_topics", "jobs", SUCCESS);
    assert!(created["src_endpoint"]["port"].is_u64(), "{created}");

    let configs = "share.auto.offset.reset=earliest,errors.deadletterqueue.topic.name=dlq.jobs";
    run("configs", &format!("--alter --group workers --add-config {configs}"));
    run("console-share-consumer", "--topic jobs --group workers --reject --max-messages 1");
    let created = await_request(&brokers, "create_topics", "dlq.jobs", SUCCESS);
    assert!(created["actor"]["user"]["uid"].as_str().is_none_or(str::is_empty), "{created}");
}

#[test]
fn node_without_auditing_has_no_topic_and_no_spool() {
    let setup = Setup::new();
    let node = setup.start();
    let mut client = Client::connect(node.address);
    client.create_topic("orders", 1, &[]);
    assert_eq!(topic_names(&mut client), ["orders"]);
    node.stop();
    assert!(!setup.data.join("ottla-audit-spool").exists());
}

#[test]
fn denied_idempotent_producer_and_an_operators_abort_are_recorded() {
    let (setup, open) = secured();
    let _node = setup.start();
    let brokers = [open];
    let mut client = Client::connect(open);
    client.create_topic("orders", 1, &[]);
    let acl =
        ["--add", "--allow-principal", "User:alice", "--operation", "Read", "--topic", "orders"];
    tools_for(&setup, "admin").run("acls", &acl).expect("the ACL is added");
    let run =
        ["--topic", "orders", "--num-records", "1", "--record-size", "1", "--throughput", "-1"];
    let _ = tools_for(&setup, "alice").run("producer-perf-test", &run);
    let denied = await_request(&brokers, "init_producer_id", "kafka-cluster", FAILURE);
    assert_eq!(denied["actor"]["user"]["name"], "alice");

    let topic = WritableTxnMarkerTopic {
        name: "orders".to_owned(),
        partition_indexes: vec![0],
        ..Default::default()
    };
    let marker = WritableTxnMarker { producer_id: 7, topics: vec![topic], ..Default::default() };
    let abort = WriteTxnMarkersRequest { markers: vec![marker], ..Default::default() };
    client.call(&abort, 1).expect("the node responds");
    await_request(&brokers, "write_txn_markers", "orders", SUCCESS);
}
