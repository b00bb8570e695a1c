//! Disks whose calls hang, or only take long.

mod writers;

use std::fs;
use std::process::Command;

use ottla_wire::ErrorCode;
use ottla_wire::messages::MetadataRequest;
use ottla_wire::messages::metadata_request::MetadataRequestTopic;
use ottla_wire::records::{BatchBuilder, BatchOptions};

use crate::harness::client::{Client, batch, now_ms, produce_request};
use crate::harness::cluster::{Cluster, Voters};
use crate::harness::node::{Setup, program};
use crate::harness::wait::until_true;
use crate::moves::move_to;

const METADATA_LOG: &str = "__cluster_metadata";

/// Makes every append open a new segment.
const ROLLING: &str = "segment.ms=1";

/// Starts three nodes with `hang.c` preloaded.
fn start(threads: usize) -> Cluster {
    start_with(threads, "")
}

/// Like [`start`], with additional configuration lines.
fn start_with(threads: usize, additional: &str) -> Cluster {
    let setups = (0..3).map(|_| {
        let setup = Setup::new().set("ottla.durability", "os");
        let directory = setup.directory().display().to_string();
        fs::write(setup.directory().join("hang.c"), include_str!("hang.c")).expect("writable");
        let mut compiler = Command::new("cc");
        compiler.args(["-shared", "-fPIC", "-o", "hang.so", "hang.c"]).current_dir(&directory);
        compiler.args(["-std=gnu23", "-Wall", "-Werror"]);
        assert!(compiler.status().expect("a C compiler").success());
        setup
            .env("LD_PRELOAD", &format!("{directory}/hang.so"))
            .env("HANG", &directory)
            .env("TOKIO_WORKER_THREADS", &threads.to_string())
    });
    let settings = "auto.leader.rebalance.enable=false\nlog.initial.task.delay.ms=0\n\
                    log.flush.scheduler.interval.ms=100\nreplica.lag.time.max.ms=600000\n\
                    log.cleaner.backoff.ms=100\n";
    Cluster::start_on(setups.collect(), Voters::Configured, &format!("{settings}{additional}"))
}

/// Makes `kind` calls hang in a node's log directory, except on paths that contain `excluded`.
fn hang(cluster: &Cluster, id: i32, kind: &str, excluded: &str) {
    let rule = format!("{kind} {} {excluded}", cluster.data(id).display());
    fs::write(cluster.setup(id).directory().join("rule"), rule).expect("writable");
}

fn resume(cluster: &Cluster, id: i32) {
    fs::remove_file(cluster.setup(id).directory().join("rule")).expect("the disk hangs");
}

fn next(id: i32) -> i32 {
    id % 3 + 1
}

/// Creates a topic on all nodes, and writes one record to it.
fn create(cluster: &Cluster, topic: &str, leader: i32, config: &str) {
    let replicas = format!("{leader}:{}:{}", next(leader), next(next(leader)));
    let arguments =
        ["--create", "--topic", topic, "--replica-assignment", &replicas, "--config", config];
    cluster.retry_tool(leader, "topics", &arguments);
    until_true("the leader accepts a record", || produce(cluster, leader, topic).is_ok());
}

fn produce(cluster: &Cluster, id: i32, topic: &str) -> Result<i64, i16> {
    cluster.client(id).produce(topic, &[b"acknowledged"]).expect("a response")
}

/// Sends a write without waiting for its response.
fn begin_write(cluster: &Cluster, id: i32, topic: &str) -> Client {
    let mut client = cluster.client(id);
    client.send(&produce_request(topic, batch(&[b"pending"])), 9).expect("connected");
    client
}

/// Checks that `t` moves away from a node whose disk hangs, and that the replica returns with the disk.
fn assert_failover_and_return(cluster: &Cluster, stalled: i32) {
    let successor = next(stalled);
    for id in [successor, stalled] {
        until_true("clients are sent to the new leader", || {
            cluster.partition_known_to(id, "t", 0).is_some_and(|known| known.leader_id == successor)
        });
    }
    assert_eq!(produce(cluster, stalled, "t"), Err(ErrorCode::NotLeaderOrFollower.code()));
    until_true("the new leader accepts a record", || produce(cluster, successor, "t").is_ok());
    let mut status = Command::new(program());
    status.args(["status", "--bootstrap-server", &cluster.setup(successor).address().to_string()]);
    until_true("the status names the stall", || {
        let output = status.output().expect("the tool starts").stdout;
        String::from_utf8_lossy(&output).contains("log directory does not respond")
    });

    resume(cluster, stalled);
    until_true("the replica is in sync again", || {
        cluster
            .partition_known_to(successor, "t", 0)
            .is_some_and(|known| known.isr_nodes.len() == 3)
    });
    let records = cluster.client(successor).read_all("t");
    assert!(records.iter().filter(|value| **value == "acknowledged").count() >= 2);
    cluster.move_leadership("t", stalled);
    until_true("the replica leads again", || produce(cluster, stalled, "t").is_ok());
    assert!(cluster.client(stalled).read_all("t").starts_with(&records));
}

#[test]
fn more_hung_writes_than_threads_fail_over_without_fencing_the_broker() {
    for threads in [2, 16] {
        let cluster = start(threads);
        let stalled = next(cluster.active_controller());
        let mut topics: Vec<String> = (0..=threads).map(|number| format!("t{number}")).collect();
        topics.push("t".to_owned());
        for topic in &topics {
            create(&cluster, topic, stalled, ROLLING);
        }
        let replica = stalled.to_string();
        cluster.tool("topics", &["--create", "--topic", "last", "--replica-assignment", &replica]);
        until_true("the log exists", || produce(&cluster, stalled, "last").is_ok());

        hang(&cluster, stalled, "all", METADATA_LOG);
        let writes = topics.iter().cycle().take(3 * topics.len());
        let _clients: Vec<_> = writes.map(|topic| begin_write(&cluster, stalled, topic)).collect();
        assert_failover_and_return(&cluster, stalled);
        assert_eq!(cluster.partition("last", 0).expect("the topic exists").leader_epoch, 0);
    }
}

#[test]
fn hung_sync_that_a_write_waits_for_fails_over() {
    for config in ["ottla.durability=fsync", "flush.messages=1"] {
        let cluster = start(2);
        create(&cluster, "t", 1, config);
        hang(&cluster, 1, "syncs", METADATA_LOG);
        let _client = begin_write(&cluster, 1, "t");
        assert_failover_and_return(&cluster, 1);
    }
}

#[test]
fn broker_whose_metadata_log_hangs_too_is_fenced_and_sends_its_clients_away() {
    let cluster = start(2);
    let active = cluster.active_controller();
    let stalled = next(active);
    create(&cluster, "t", stalled, ROLLING);
    create(&cluster, "quiet", stalled, ROLLING);
    hang(&cluster, stalled, "all", "nothing");
    let _client = begin_write(&cluster, stalled, "t");
    until_true("the broker is fenced", || {
        let request = MetadataRequest::default();
        cluster.client(active).call(&request, 12).expect("a response").brokers.len() == 2
    });
    assert_failover_and_return(&cluster, stalled);
}

#[test]
fn broker_that_misses_its_election_because_only_its_metadata_hangs_is_replaced() {
    let cluster = start(2);
    let active = cluster.active_controller();
    let stalled = next(active);
    let rule = format!("syncs {METADATA_LOG} nothing");
    fs::write(cluster.setup(stalled).directory().join("rule"), rule).expect("writable");
    let replicas = format!("{stalled}:{active}:{}", next(stalled));
    // This change may still reach the broker, whose sync of it then hangs.
    cluster.retry_tool(active, "topics", &["--create", "--topic", "first"]);
    let creation = ["--create", "--topic", "new", "--replica-assignment", &replicas];
    cluster.retry_tool(active, "topics", &creation);

    until_true("another broker accepts a record", || produce(&cluster, active, "new").is_ok());
    let topics = vec![MetadataRequestTopic { name: Some("new".to_owned()), ..Default::default() }];
    let request = MetadataRequest {
        topics: Some(topics),
        allow_auto_topic_creation: false,
        ..MetadataRequest::default()
    };
    let response = cluster.client(stalled).call(&request, 12).expect("a response");
    assert_eq!(response.topics[0].error_code, ErrorCode::LeaderNotAvailable.code());

    resume(&cluster, stalled);
    until_true("the broker is in sync again", || {
        cluster.partition_known_to(active, "new", 0).is_some_and(|known| known.isr_nodes.len() == 3)
    });
}

#[test]
fn leader_that_misses_its_replacement_because_only_its_metadata_hangs_stops_accepting_writes() {
    let cluster = start(2);
    let active = cluster.active_controller();
    let stalled = next(active);
    create(&cluster, "t", stalled, ROLLING);
    let rule = format!("syncs {METADATA_LOG} nothing");
    fs::write(cluster.setup(stalled).directory().join("rule"), rule).expect("writable");
    cluster.retry_tool(active, "topics", &["--create", "--topic", "first"]);
    let replicas = [active, next(stalled)];
    let plan =
        format!(r#"{{"partitions":[{{"topic":"t","partition":0,"replicas":{replicas:?}}}]}}"#);
    let path = cluster.setup(active).directory().join("plan.json");
    fs::write(&path, plan).expect("writable");
    let execution = ["--execute", "--reassignment-json-file", &path.display().to_string()];
    cluster.retry_tool(active, "reassign-partitions", &execution);

    until_true("the former leader sends its clients away", || {
        cluster.partition_known_to(stalled, "t", 0).is_some_and(|known| known.leader_id != stalled)
    });
    assert_eq!(produce(&cluster, stalled, "t"), Err(ErrorCode::NotLeaderOrFollower.code()));
    resume(&cluster, stalled);
}

#[test]
fn follower_with_a_hung_directory_keeps_replicating_in_its_other_directory() {
    let mut cluster = start(2);
    create(&cluster, "t", 1, ROLLING);
    let other = cluster.setup(2).directory().join("other");
    let directories = format!("{},{}", cluster.data(2).display(), other.display());
    cluster.restart_with(2, "log.dirs", directories);
    let isr_size =
        |topic| cluster.partition_known_to(1, topic, 0).map(|known| known.isr_nodes.len());
    until_true("the follower is in sync", || isr_size("t") == Some(3));
    create(&cluster, "healthy", 1, ROLLING);
    assert!(other.join("healthy-0").exists());

    hang(&cluster, 2, "all", METADATA_LOG);
    until_true("the follower leaves the ISR", || {
        produce(&cluster, 1, "t").is_ok() && isr_size("t") == Some(2)
    });
    produce(&cluster, 1, "healthy").expect("all replicas have the record");
    assert_eq!(isr_size("healthy"), Some(3));
    cluster.client(1).delete_records("t", 1);
    resume(&cluster, 2);
    until_true("the follower returns", || isr_size("t") == Some(3));
}

#[test]
fn background_syncs_of_15_seconds_on_all_brokers_change_no_isr() {
    let cluster = start(2);
    for id in 1..=3 {
        create(&cluster, &format!("flushing{id}"), id, "flush.ms=100");
        create(&cluster, &format!("rolling{id}"), id, ROLLING);
    }
    for id in 1..=3 {
        hang(&cluster, id, "syncs", METADATA_LOG);
    }
    until_true("a sync has lasted 15 seconds on every broker", || {
        for id in 1..=3 {
            for topic in [format!("flushing{id}"), format!("rolling{id}")] {
                produce(&cluster, id, &topic).expect("appends complete");
                let known = cluster.partition_known_to(id, &topic, 0).expect("the topic exists");
                assert_eq!((known.leader_epoch, known.isr_nodes.len()), (0, 3));
            }
        }
        (1..=3).all(|id| cluster.setup(id).directory().join("long").exists())
    });
}

#[test]
fn pause_of_every_disk_shrinks_no_isr_after_it_has_ended() {
    let cluster = start(2);
    let topic = |id| format!("t{id}");
    for id in 1..=3 {
        create(&cluster, &topic(id), id, ROLLING);
    }
    let logged = |id, text| cluster.log(id).contains(text);
    for id in 1..=3 {
        hang(&cluster, id, "all", "nothing");
    }
    let _clients = [1, 2, 3].map(|id| begin_write(&cluster, id, &topic(id)));
    until_true("every broker has noticed the stall", || {
        (1..=3).all(|id| logged(id, "a log directory does not respond"))
    });
    for id in 1..=3 {
        resume(&cluster, id);
    }
    let isr_size = |id| cluster.partition(&topic(id), 0).map(|known| known.isr_nodes.len());
    until_true("every stall has ended", || {
        // The former active controller may be fenced for its silence.
        assert!((1..=3).all(|id| isr_size(id).is_none_or(|size| size >= 2)));
        (1..=3).all(|id| logged(id, "the log directory responds again"))
    });
}

#[test]
fn write_does_not_wait_for_the_background_sync_of_another_log() {
    let cluster = start(2);
    create(&cluster, "background", 1, "flush.ms=100");
    create(&cluster, "awaited", 1, "flush.messages=1");
    let directory = cluster.setup(1).directory();
    let rule = format!("syncs {} nothing", cluster.data(1).join("background-0").display());
    fs::write(directory.join("rule"), rule).expect("writable");
    until_true("the sync has lasted 15 seconds", || {
        for topic in ["background", "awaited"] {
            produce(&cluster, 1, topic).expect("the leader stays in service");
        }
        directory.join("long").exists()
    });
}

#[test]
fn slow_deletion_of_many_partitions_beside_a_background_sync_is_not_a_stall() {
    let cluster = start(2);
    create(&cluster, "background", 1, "flush.ms=100");
    let partitions = 30;
    cluster.client(1).create_replicated("many", partitions, 3, &[]);
    let remaining = || {
        let exists = |index: &i32| cluster.data(1).join(format!("many-{index}")).exists();
        (0..partitions).filter(exists).count()
    };
    until_true("the logs are created", || remaining() == partitions as usize);
    let directory = cluster.setup(1).directory();
    let rule = format!("syncs {} nothing", cluster.data(1).join("background-0").display());
    fs::write(directory.join("rule"), rule).expect("writable");
    fs::write(directory.join("slow-deletion"), "").expect("writable");

    cluster.retry_tool(2, "topics", &["--delete", "--topic", "many"]);
    until_true("the logs are deleted, and the sync has lasted 15 seconds", || {
        produce(&cluster, 1, "background").expect("the leader stays in service");
        remaining() == 0 && directory.join("long").exists()
    });
}

#[test]
fn slow_destination_rejects_only_requests_that_start_a_move() {
    let mut cluster = start(2);
    create(&cluster, "t", 1, ROLLING);
    let other = cluster.setup(2).directory().join("other");
    let directories = format!("{},{}", cluster.data(2).display(), other.display());
    cluster.restart_with(2, "log.dirs", directories);
    let request_move = |path| move_to(&mut cluster.client(2), "t", path);
    until_true("the replica is online", || request_move(cluster.data(2)) == 0);

    let rule = cluster.setup(2).directory().join("rule");
    fs::write(rule, "syncs ottla-probe nothing").expect("writable");
    assert_eq!(request_move(&other), ErrorCode::KafkaStorageError.code());
    assert_eq!(request_move(cluster.data(2)), 0);

    resume(&cluster, 2);
    assert_eq!(request_move(&other), 0);
    until_true("the log has moved", || other.join("t-0").exists());
}

#[test]
fn slow_cleaner_delays_neither_writes_nor_metadata() {
    let cluster = start(2);
    let configs = ["--config", "cleanup.policy=compact", "--config", "segment.ms=1000"];
    let creation = ["--create", "--topic", "t", "--replica-assignment", "1:2:3"];
    let directory = cluster.setup(1).directory();
    fs::write(directory.join("rule"), "syncs cleaner-offset-checkpoint nothing").expect("writable");
    cluster.retry_tool(1, "topics", &[&creation[..], &configs].concat());
    let write = || {
        let mut builder = BatchBuilder::new(BatchOptions::default());
        builder.append(now_ms(), Some(b"key"), Some(b"value"), &[]).expect("a small record");
        let request = produce_request("t", builder.build().expect("a small batch").freeze());
        let response = cluster.client(1).call(&request, 9).expect("a response");
        response.responses[0].partition_responses[0].error_code
    };
    until_true("the leader accepts a record", || write() == 0);
    until_true("the cleaner's sync has lasted 15 seconds", || {
        assert_eq!(write(), 0, "the leader stays in service");
        directory.join("long").exists()
    });
    cluster.retry_tool(2, "topics", &["--delete", "--topic", "t"]);
    create(&cluster, "later", 1, ROLLING);
    resume(&cluster, 1);
    until_true("the log is deleted", || !cluster.data(1).join("t-0").exists());
}
