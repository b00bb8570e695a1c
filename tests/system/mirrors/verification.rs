//! ACLs, a source that needs an API key, and the comparison of records.

use std::fs;
use std::os::unix::fs::FileExt;

use bytes::Bytes;
use ottla_wire::records::{BatchBuilder, BatchOptions};
use rustix::process::Signal;

use super::fixture::{Pair, Run, start_cluster};
use crate::harness::client::{now_ms, produce_request};
use crate::harness::cluster::Cluster;
use crate::harness::node::Setup;
use crate::harness::wait::{WAIT_TIMEOUT, retry, until_true};
use crate::secured::CERTIFICATES;

const AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
const LOGIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";
const SECRET: &str = "api-secret-7c41";
const FENCE: &str = "--deny-principal User:* --operation Write --topic *";

fn tool(cluster: &Cluster, name: &str, arguments: &str) -> String {
    cluster.tool(name, &arguments.split(' ').collect::<Vec<_>>())
}

/// Waits until `--verify` exits with `code` and prints `text`.
#[track_caller]
fn verify(pair: &Pair, code: i32, text: &str) -> Run {
    retry(WAIT_TIMEOUT, || {
        let run = pair.run("--verify --mirror m");
        let output = format!("{}{}", run.stdout, run.stderr);
        assert!(!output.contains(SECRET), "{output}");
        if run.code == Some(code) && output.contains(text) { Ok(run) } else { Err(output) }
    })
}

/// Starts a node that also has a SASL_SSL listener, with one user.
fn start_secured(user: &str, password: &str) -> Cluster {
    let settings = format!(
        "authorizer.class.name={AUTHORIZER}\nsuper.users=User:ANONYMOUS\nssl.keystore.type=PEM\n\
         ssl.keystore.location={CERTIFICATES}/server.pem\nsasl.enabled.mechanisms=PLAIN\n\
         plain.sasl.jaas.config={LOGIN} user_{user}=\"{password}\";\nconfig.providers=file\n\
         config.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider\n\
         listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_SSL:SASL_SSL\n"
    );
    start_cluster(1, &settings, |setup| {
        let host = *setup.address().ip();
        let listeners =
            format!("PLAINTEXT://{host}:9092,CONTROLLER://{host}:9093,SASL_SSL://{host}:9094");
        setup.set("listeners", listeners).env("OTTLA_LOG", "debug")
    })
}

#[test]
fn source_with_an_api_key_is_migrated_with_least_privileges() {
    let mut pair =
        Pair { source: start_secured("key", SECRET), destination: start_secured("app", "other") };
    let allow = |rule: &str| tool(&pair.source, "acls", &format!("--add --allow-principal {rule}"));
    allow("User:key --operation Read --operation DescribeConfigs --topic *");
    allow("User:key --operation Describe --group *");
    allow("User:app --allow-principal User:retired --operation Write --topic t");
    pair.source.client(1).create_topic("t", 1, &[]);
    produce(&pair.source, "t", &batch("k", b"v"));

    let secrets = pair.destination.setup(1).directory().join("secrets");
    fs::write(&secrets, format!("secret={SECRET}-expired")).expect("the directory is writable");
    let created = pair.create(&format!(
        "bootstrap.servers={}:9094\nsecurity.protocol=SASL_SSL\nssl.truststore.type=PEM\n\
         ssl.truststore.location={CERTIFICATES}/root.pem\nssl.endpoint.identification.algorithm=\n\
         sasl.mechanism=PLAIN\n\
         sasl.jaas.config={LOGIN} username=\"key\" password=\"${{file:{}:secret}}\";\n",
        pair.source.setup(1).address().ip(),
        secrets.display()
    ));
    pair.destination.wait_for_output(1, "Invalid username or password");
    let mut outputs = vec![format!("{:?}", pair.destination.try_tool("status", &[]))];
    let listed = pair.run("--list");
    fs::write(&secrets, format!("secret={SECRET}")).expect("the directory is writable");
    pair.wait_until_copied("t");

    verify(&pair, 1, "Grant the mirror's user Describe on the cluster");
    allow("User:key --operation Describe --cluster");
    let acls = || tool(&pair.destination, "acls", "--list");
    until_true("the ACLs are copied", || acls().contains("User:retired"));
    verify(&pair, 1, "acls.exclude: User:retired.");
    let revoke = "--remove --force --allow-principal User:retired --operation Write --topic t";
    tool(&pair.source, "acls", revoke);
    tool(&pair.source, "acls", &format!("--add {FENCE}"));
    verify(&pair, 0, "fence all producers on the source are not copied");
    let promoted = pair.run("--promote --mirror m --topics t").success().prints("User:key");
    let copied = acls();
    assert!(copied.contains("User:app"), "{copied}");
    assert!(!copied.contains("DENY") && !copied.contains("User:retired"), "{copied}");

    // A new topic shows that rounds still run after the stop.
    tool(&pair.source, "acls", &revoke.replace("retired", "app"));
    pair.source.client(1).create_topic("later", 1, &[]);
    pair.wait_until_copied("later");
    verify(&pair, 1, "--start topic 'later'");
    pair.run("--stop --mirror m --topics later").success();
    produce(&pair.destination, "t", &batch("k", b"after the handover"));
    verify(&pair, 0, "the mirror is stopped");
    assert_eq!(acls(), copied);
    outputs.push(format!("{:?}", [created, listed, promoted, pair.run("--describe --json")]));
    let metadata = pair.destination.data(1).join("__cluster_metadata-0/00000000000000000000.log");
    outputs
        .push(String::from_utf8_lossy(&fs::read(metadata).expect("the log exists")).into_owned());

    // On the way back, the former source still has its own fence.
    pair = pair.reversed();
    pair.create("");
    verify(&pair, 1, "fences all producers of every topic");
    for cluster in [&mut pair.source, &mut pair.destination] {
        cluster.signal(1, Signal::TERM);
        outputs.push(cluster.wait_for_exit(1).output);
    }
    for output in outputs {
        assert!(!output.contains(SECRET), "{output}");
    }
}

#[test]
fn acls_wait_until_they_cannot_stop_or_lock_out_a_node() {
    let mut pair = Pair {
        source: start_secured("key", SECRET),
        destination: start_cluster(2, "allow.everyone.if.no.acl.found=true\n", |setup| setup),
    };
    pair.source.client(1).create_topic("t", 1, &[]);
    tool(
        &pair.source,
        "acls",
        "--add --allow-principal User:* --operation Describe --cluster --group g",
    );
    pair.create("");
    verify(&pair, 1, "not enforced, because the destination's brokers [1, 2]");
    pair.destination.restart_with(1, "authorizer.class.name", AUTHORIZER);
    verify(&pair, 1, "brokers [2] have no authorizer");
    pair.destination.restart_with(2, "authorizer.class.name", AUTHORIZER);

    let acls = || tool(&pair.destination, "acls", "--list");
    until_true("the group's ACL is copied", || acls().contains("GROUP"));
    verify(&pair, 1, "could lock out");
    assert!(!acls().contains("CLUSTER"));
    tool(
        &pair.destination,
        "acls",
        "--add --allow-principal User:ANONYMOUS --operation All --cluster",
    );
    verify(&pair, 1, "--accept listeners if")
        .prints("UNSAFE: The source's listener SASL_SSL uses SASL_SSL");
    retry(WAIT_TIMEOUT, || {
        let run = pair.run("--verify --mirror m --accept listeners");
        let is_safe = run.code == Some(0) && run.stdout.contains("additional ACLs");
        if is_safe { Ok(()) } else { Err(run.stdout) }
    });
}

#[test]
fn stricter_settings_fail_until_each_is_accepted() {
    let source = "transaction.max.timeout.ms=3600000\nlog.retention.hours=1000\n\
                  group.max.session.timeout.ms=60000\n\
                  group.share.max.record.lock.duration.ms=600000\n";
    let destination = "max.decompressed.message.bytes=100000\ngroup.consumer.assignors=range\n\
                       max.connections.per.ip.overrides=127.0.0.1:5000\n\
                       ottla.topic.partitions.max=100\n";
    let with_registry = |setup: Setup| {
        let address = format!("{}:8081", setup.address().ip());
        setup.set("ottla.registry.listener", address)
    };
    let [source, destination] =
        [source, destination].map(|lines| start_cluster(1, lines, with_registry));
    let pair = Pair { source, destination };
    let timestamps = [
        ("message.timestamp.type", "LogAppendTime"),
        ("message.timestamp.after.max.ms", "86400000"),
        ("message.timestamp.before.max.ms", "86400000"),
    ];
    pair.source.client(1).create_topic("t", 1, &timestamps);
    pair.create("");
    pair.wait_until_copied("t");
    let validate = "--alter --topic t --add-config confluent.value.schema.validation=true";
    tool(&pair.destination, "configs", validate);
    let stricter = [
        "confluent.value.schema.validation",
        "group.consumer.assignors",
        "group.share.max.record.lock.duration.ms",
        "max.connections.per.ip.overrides",
        "max.decompressed.message.bytes",
        "message.timestamp.after.max.ms",
        "message.timestamp.type",
        "ottla.topic.partitions.max",
        "retention.ms",
        "transaction.max.timeout.ms",
    ];
    verify(&pair, 1, &format!("--accept {} if", stricter.join(",")))
        .prints("NOTE: The brokers have group.max.session.timeout.ms=60000")
        .prints("NOTE: Topic 't' has message.timestamp.before.max.ms");

    let accept = |names: &str| pair.run(&format!("--verify --mirror m --accept {names}"));
    let of_topic = "message.timestamp.after.max.ms";
    let others = Vec::from_iter(stricter.into_iter().filter(|name| *name != of_topic)).join(",");
    accept(&format!("{others},other:{of_topic}"))
        .failure()
        .prints("UNSAFE: Topic 't' has message.timestamp.after.max.ms=86400000")
        .prints("matches no unsafe difference");
    accept(&format!("{others} --accept t:{of_topic}"))
        .success()
        .prints("ACCEPTED: The brokers have transaction.max.timeout.ms=3600000")
        .prints("UNCHECKED: Client quotas");
}

fn batch(key: &str, value: &[u8]) -> Bytes {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder.append(now_ms(), Some(key.as_bytes()), Some(value), &[]).expect("the record is valid");
    builder.build().expect("the batch is valid").freeze()
}

fn produce(cluster: &Cluster, topic: &str, batch: &Bytes) {
    let request = produce_request(topic, batch.clone());
    until_true("the batch is accepted", || {
        let response = cluster.client(1).call(&request, 9).expect("the leader responds");
        response.responses[0].partition_responses[0].error_code == 0
    });
}

/// Overwrites the start of a log on the destination's disk.
fn overwrite(pair: &Pair, topic: &str, bytes: &[u8]) {
    let path = pair.destination.data(1).join(format!("{topic}-0/00000000000000000000.log"));
    let file = fs::File::options().write(true).open(path).expect("the segment exists");
    file.write_all_at(bytes, 0).expect("the segment is writable");
}

#[test]
fn changed_and_deleted_records_are_found() {
    let pair = Pair::start("");
    let topics = [("changed", "delete"), ("trimmed", "delete"), ("table", "compact")];
    for (topic, policy) in topics {
        pair.source.client(1).create_topic(topic, 1, &[("cleanup.policy", policy)]);
        produce(&pair.source, topic, &batch("a", b"v"));
    }
    // The comparison of this topic takes more than one request.
    let filler = batch("filler", &vec![0; 1_000_000]);
    (0..36).for_each(|_| produce(&pair.source, "table", &filler));
    pair.create("");
    for (topic, _) in topics {
        pair.wait_until_copied(topic);
    }
    verify(&pair, 0, "");

    overwrite(&pair, "changed", &batch("b", b"v"));
    overwrite(&pair, "table", &batch("b", b"v"));
    pair.run("--stop --mirror m --topics trimmed").success();
    pair.destination.client(1).delete_records("trimmed", 1);
    verify(&pair, 1, "lacks the offsets 0 to 0 of trimmed-0")
        .prints("changed-0 has 1 batch(es) with different checksums")
        .prints("table-0 has 2 key(s) whose last value differs");
}
