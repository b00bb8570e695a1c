//! Tests the sink with Redis Sentinel and Redis Cluster, while primaries fail and slots migrate.

use std::ops::Range;

use super::{CLASS, Redis};
use crate::clients::stores::{DEAD_LETTERS, Platform, STRING_CONVERTERS, fixture, headers, until};
use crate::harness::server::{Server, program};

const FAST_SYNC: &str = "repl-diskless-sync-delay 0";

impl Redis {
    fn address(&self) -> String {
        format!("127.0.0.1:{}", self.0.port)
    }

    fn await_text(&self, command: &str, text: &str) {
        until(|| self.query(command), |response| response.contains(text));
    }
}

/// Returns the configuration for an additional TLS port that requires a client certificate.
fn tls_port(port: u16) -> String {
    let [chain, key, root] = ["chain.pem", "key.pem", "root.pem"].map(fixture);
    format!("tls-port {port}\ntls-cert-file {chain}\ntls-key-file {key}\ntls-ca-cert-file {root}")
}

fn write_keys(platform: &Platform, keys: Range<u32>, value: &str) {
    platform.write("t", keys.map(|key| (key.to_string(), value.to_owned())));
}

#[test]
fn writes_follow_the_primary_that_a_sentinel_promotes() {
    let user = "user ann on >xyzzy ~* +@all";
    let Some(mut primary) = Redis::start(&format!("{FAST_SYNC}\n{user}")) else { return };
    let replica = Redis::start(&format!("{user}\nreplicaof 127.0.0.1 {}", primary.0.port))
        .expect("installed");
    replica.await_text("INFO replication", "master_link_status:up");
    let mut sentinel = Server::prepare();
    let config = format!(
        "bind 127.0.0.1\nport {}\nsentinel monitor main 127.0.0.1 {} 1\nuser watcher on >plugh +@all\n",
        sentinel.port, primary.0.port
    );
    std::fs::write(sentinel.directory().join("sentinel.conf"), config).expect("the write succeeds");
    let program = program("redis-server", "apt-get install redis-server").expect("installed");
    sentinel.start(&program, &["sentinel.conf", "--sentinel"].map(str::to_owned));
    let sentinel = Redis(sentinel);

    let platform = Platform::start(&["t"]);
    let absent = Server::prepare();
    let sink = format!(
        "{CLASS}\ntopics=t\nredis.type=STRING\n{STRING_CONVERTERS}\nredis.sentinel.username=watcher\nredis.sentinel.password=plugh
        redis.uri=redis-sentinel://ann:xyzzy@127.0.0.1:{},{}/2#main",
        absent.port,
        sentinel.address()
    );
    platform.configure("sink", &sink);
    write_keys(&platform, 0..50, "before");
    replica.expect("-n 2 DBSIZE", "50");

    // The sentinel's own failure detection is left at 30 seconds, so that a slow machine does not
    // trigger a failover.
    sentinel.await_text("SENTINEL REPLICAS main", "master-link-status ok");
    primary.0.kill();
    write_keys(&platform, 25..100, "after");
    until(
        || sentinel.query("SENTINEL FAILOVER main"),
        |response| response == "OK" || response.contains("INPROG"),
    );
    replica.expect("-n 2 DBSIZE", "100");
    replica.expect("-n 2 MGET t:24 t:25", "before after");
    platform.worker().wait_for_states("sink", "RUNNING,RUNNING");

    let single = sink.replace(&format!("127.0.0.1:{},", absent.port), "");
    for (name, settings, reason) in [
        ("unknown", single.replace("#main", "#other"), "does not monitor"),
        ("wrong", single.replace("plugh", "xyzzy"), "redis.sentinel.password"),
    ] {
        platform.configure(name, &settings);
        let status = platform.worker().wait_for_states(name, "RUNNING,FAILED");
        assert!(status.contains(reason) && !status.contains("xyzzy"), "{status}");
    }
}

#[test]
fn writes_leave_a_running_primary_as_soon_as_the_sentinel_names_another() {
    let Some(primary) = Redis::start(FAST_SYNC) else { return };
    let replica = Redis::start(&format!("{FAST_SYNC}\nreplicaof 127.0.0.1 {}", primary.0.port))
        .expect("installed");
    replica.await_text("INFO replication", "master_link_status:up");
    let mut sentinel = Server::prepare();
    let config = format!(
        "bind 127.0.0.1\nport {}\nsentinel monitor main 127.0.0.1 {} 1\n",
        sentinel.port, primary.0.port
    );
    std::fs::write(sentinel.directory().join("sentinel.conf"), config).expect("the write succeeds");
    let program = program("redis-server", "apt-get install redis-server").expect("installed");
    sentinel.start(&program, &["sentinel.conf", "--sentinel"].map(str::to_owned));
    let sentinel = Redis(sentinel);

    let platform = Platform::start(&["t"]);
    let sink = format!(
        "{CLASS}\ntopics=t\nredis.type=STRING\n{STRING_CONVERTERS}\nredis.uri=redis-sentinel://{}#main",
        sentinel.address()
    );
    platform.configure("sink", &sink);
    write_keys(&platform, 0..50, "before");
    replica.expect("DBSIZE", "50");

    sentinel.await_text("SENTINEL REPLICAS main", "master-link-status ok");
    until(
        || sentinel.query("SENTINEL FAILOVER main"),
        |response| response == "OK" || response.contains("INPROG"),
    );
    sentinel.await_text("SENTINEL get-master-addr-by-name main", &replica.0.port.to_string());
    // The old primary still accepts writes, but no longer replicates them.
    write_keys(&platform, 50..100, "after");
    replica.expect("DBSIZE", "100");
    platform.worker().wait_for_states("sink", "RUNNING,RUNNING");
}

#[test]
fn a_batch_that_the_promoted_replica_lacks_is_written_again() {
    let Some(primary) = Redis::start(FAST_SYNC) else { return };
    let replica = Redis::start(&format!("{FAST_SYNC}\nreplicaof 127.0.0.1 {}", primary.0.port))
        .expect("installed");
    primary.await_text("INFO replication", "state=online");
    primary.expect("SET streamed 1", "OK");
    replica.expect("GET streamed", "1");
    let platform = Platform::start(&["t"]);
    let sink = format!("{}\nredis.type=STRING\n{STRING_CONVERTERS}", primary.sink("t"));
    platform.configure("sink", &sink);
    // A third call shows that the task has counted the replica, even if its first attempt failed.
    let early = ["wait:calls=1,", "wait:calls=2,"];
    until(
        || {
            write_keys(&platform, 0..1, "before");
            primary.query("INFO commandstats")
        },
        |calls| calls.contains("wait:calls=") && !early.iter().any(|few| calls.contains(few)),
    );

    replica.expect("REPLICAOF NO ONE", "OK");
    write_keys(&platform, 0..1, "after");
    primary.expect("GET t:0", "after");
    let status = || platform.worker().send("GET", "/connectors/sink/status", None).1;
    until(status, |status| status.contains("0 of 1 replicas"));
    // The operator points the task at the new primary.
    platform.configure("sink", &format!("{sink}\nredis.uri=redis://{}", replica.address()));
    replica.expect("GET t:0", "after");
}

/// A cluster node that redirects clients to its TLS port.
struct ClusterNode {
    redis: Redis,
    id: String,
    tls: Server,
    bus: Server,
}

impl ClusterNode {
    fn start() -> Option<ClusterNode> {
        let tls = Server::prepare();
        let bus = Server::prepare();
        // No node is ever considered failed, so a slow machine does not trigger a failover.
        let redis = Redis::start(&format!(
            "{FAST_SYNC}\n{}\ntls-cluster yes\ntls-replication yes\ncluster-enabled yes\ncluster-port {}\ncluster-node-timeout 600000",
            tls_port(tls.port),
            bus.port
        ))?;
        let id = redis.query("CLUSTER MYID");
        Some(ClusterNode { redis, id, tls, bus })
    }

    fn meet(&self, other: &ClusterNode) {
        self.redis
            .expect(&format!("CLUSTER MEET 127.0.0.1 {} {}", other.tls.port, other.bus.port), "OK");
        self.redis.await_text("CLUSTER NODES", &other.id);
        other.redis.await_text("CLUSTER NODES", &self.id);
    }
}

#[test]
fn writes_follow_the_slots_of_a_cluster_through_a_migration_and_a_failover() {
    let Some(mut first) = ClusterNode::start() else { return };
    let [second, replica] = [(); 2].map(|()| ClusterNode::start().expect("installed"));
    for (node, epoch, slots) in [(&first, 1, "0 8191"), (&second, 2, "8192 16383")] {
        node.redis.expect(&format!("CLUSTER SET-CONFIG-EPOCH {epoch}"), "OK");
        node.redis.expect(&format!("CLUSTER ADDSLOTSRANGE {slots}"), "OK");
    }
    first.meet(&second);
    replica.meet(&first);
    replica.meet(&second);
    replica.redis.expect(&format!("CLUSTER REPLICATE {}", first.id), "OK");
    replica.redis.await_text("INFO replication", "master_link_status:up");
    first.redis.await_text("CLUSTER SLOTS", &replica.id);
    for node in [&first, &second] {
        node.redis.await_text("CLUSTER INFO", "cluster_state:ok");
    }

    let platform = Platform::start(&["t", "dead", "plain"]);
    let sink = format!(
        "{CLASS}\ntopics=t\nredis.type=HASH\nredis.key.ttl=3600\nredis.cluster=true\nredis.uri=rediss://127.0.0.1:{}
        redis.cacert={}\nredis.key.cert={}\nredis.key.file={}\nredis.key.password=secret\n{}\n{DEAD_LETTERS}",
        first.tls.port,
        fixture("root.pem"),
        fixture("chain.pem"),
        fixture("key-pbes2.pem"),
        super::PLAIN_JSON,
    );
    platform.configure("sink", &sink);
    let await_keys = |nodes: [&ClusterNode; 2], count: u32| {
        let size =
            |node: &ClusterNode| node.redis.query("DBSIZE").parse::<u32>().expect("a number");
        until(|| nodes.map(size).iter().sum::<u32>().to_string(), |sum| sum == count.to_string());
    };
    // The tag `a` is in slot 15495, and the tag `b` in slot 3300.
    second.redis.expect("SET t:{a}taken text", "OK");
    platform.write("t", ["{a}taken", "{a}old", "{b}old"].map(|key| (key, r#"{"n":1}"#)));
    write_keys(&platform, 0..100, r#"{"n":1}"#);
    await_keys([&first, &second], 103);
    let dead = platform.read("dead", |records| !records.is_empty());
    assert!(headers(&dead[0]).contains("WRONGTYPE"), "{dead:?}");

    // While a slot is migrating, its existing keys are written to the old node and new keys to the
    // new node.
    second.redis.expect(&format!("CLUSTER SETSLOT 3300 IMPORTING {}", first.id), "OK");
    first.redis.expect(&format!("CLUSTER SETSLOT 3300 MIGRATING {}", second.id), "OK");
    platform
        .write("t", [("{b}new", r#"{"n":1}"#), ("{b}old", r#"{"n":2}"#), ("{b}new", r#"{"n":2}"#)]);
    first.redis.expect("HGET t:{b}old n", "2");
    second.redis.expect("CLUSTER GETKEYSINSLOT 3300 9", "t:{b}new");
    platform.write("t", [("{b}old", "")]);
    first.redis.expect("CLUSTER COUNTKEYSINSLOT 3300", "0");
    for node in [&second, &first] {
        node.redis.expect(&format!("CLUSTER SETSLOT 3300 NODE {}", second.id), "OK");
    }
    second.redis.expect("HGET t:{b}new n", "2");
    platform.write("t", [("{b}new", r#"{"n":3}"#)]);
    second.redis.expect("HGET t:{b}new n", "3");

    // The only node listed in the settings fails.
    replica.redis.await_text("CLUSTER NODES", "3300 8192-16383");
    await_keys([&replica, &second], 103);
    first.redis.0.kill();
    write_keys(&platform, 50..200, r#"{"n":4}"#);
    replica.redis.expect("CLUSTER FAILOVER TAKEOVER", "OK");
    await_keys([&replica, &second], 203);
    platform.worker().wait_for_states("sink", "RUNNING,RUNNING");

    platform.write("plain", [("{c}", "text")]);
    platform.configure(
        "plain",
        &format!("{}\nredis.type=STRING\n{STRING_CONVERTERS}", second.redis.sink("plain")),
    );
    let status = platform.worker().wait_for_states("plain", "RUNNING,FAILED");
    assert!(status.contains("redis.cluster=true"), "{status}");
}
