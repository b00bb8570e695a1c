//! The checks for a rolling restart: `ottla cluster safe-to-stop`, the health endpoints, and the
//! process metrics.

use std::fs;
use std::net::SocketAddrV4;

use crate::harness::client::now_ms;
use crate::harness::cluster::{Cluster, Voters};
use crate::harness::node::Setup;
use crate::harness::service::request;
use crate::harness::wait::{until, until_true};

const CAUGHT_UP: &str = "/readyz?caught-up";

fn http_address(setup: &Setup) -> SocketAddrV4 {
    SocketAddrV4::new(*setup.address().ip(), 9464)
}

fn setup_with_http() -> Setup {
    let setup = Setup::new();
    let address = http_address(&setup);
    setup.set("ottla.http.listener", address)
}

fn get(setup: &Setup, path: &str) -> (u16, String) {
    until("the HTTP server responds", || request(http_address(setup), "GET", path, ""))
}

fn create_topic(cluster: &Cluster, name: &str, replicas: &str, config: &str) {
    let assignment = ["--replica-assignment", replicas, "--config", config];
    cluster.tool("topics", &[&["--create", "--topic", name][..], &assignment].concat());
    cluster.wait_for_isr_size(name, 0, replicas.split(':').count());
}

fn safe_to_stop(cluster: &Cluster, id: &str, options: &[&str]) -> Result<String, String> {
    cluster.try_tool("cluster", &[&["safe-to-stop", "--id", id], options].concat())
}

#[test]
fn node_is_safe_to_stop_only_while_its_peers_are_up() {
    let mut cluster = Cluster::start(3, Voters::InLog, "");
    create_topic(&cluster, "orders", "1:2:3", "min.insync.replicas=2");
    create_topic(&cluster, "single", "1", "min.insync.replicas=1");
    let expected = "Node 1 is safe to stop.\n  \
                    note: 1 partition with only one replica will be unavailable: single-0\n";
    assert_eq!(safe_to_stop(&cluster, "1", &[]).as_deref(), Ok(expected));
    let unknown = safe_to_stop(&cluster, "9", &["--wait", "600"]).expect_err("no such node");
    assert!(unknown.contains("its nodes are 1, 2, 3"), "{unknown}");

    // The check runs at once, while the metadata may still list the node as in sync.
    let killed = if cluster.active_controller() == 3 { 2 } else { 3 };
    cluster.kill(killed);
    let output = safe_to_stop(&cluster, "1", &[]).expect_err("a peer is down");
    assert!(output.contains("would fall below min.insync.replicas: orders-0"), "{output}");
    assert!(
        output.contains(&format!("1 of 3 voters left (down or lagging: {killed})")),
        "{output}"
    );
    let output = safe_to_stop(&cluster, &killed.to_string(), &[]).expect("it is already down");
    assert!(output.contains("already stopped"), "{output}");

    let mut waiting = cluster.setup(1).command();
    waiting.args(["cluster", "safe-to-stop", "--id", "1", "--wait", "60", "--bootstrap-server"]);
    let log = cluster.setup(1).directory().join("waiting");
    waiting.arg(cluster.bootstrap()).stdout(fs::File::create(&log).expect("a writable directory"));
    let mut waiting = waiting.spawn().expect("the tool starts");
    let printed = || fs::read_to_string(&log).expect("the file exists");
    until_true("the tool waits", || printed().starts_with("Waiting: "));
    cluster.restart(killed);
    assert!(waiting.wait().expect("a child").success(), "{}", printed());
    assert!(printed().ends_with(expected), "{}", printed());
}

#[test]
fn node_is_caught_up_once_its_own_replicas_are_in_sync_and_stays_so() {
    const THROTTLED: &str = "follower.replication.throttled.replicas";
    let setups = (0..3).map(|_| setup_with_http()).collect();
    let mut cluster = Cluster::start_on(setups, Voters::InLog, "replica.fetch.max.bytes=1000");
    create_topic(&cluster, "orders", "1:3", &format!("{THROTTLED}=*"));
    create_topic(&cluster, "moved", "1", &format!("{THROTTLED}=*"));
    let rate = "follower.replication.throttled.rate=1";
    cluster.tool("configs", &["--alter", "--broker", "3", "--add-config", rate]);
    cluster.kill(3);
    let mut client = cluster.client(1);
    for topic in ["orders", "moved"].repeat(20) {
        until("the record is acknowledged", || client.produce(topic, &[&[0; 2000]]).ok()?.ok());
    }
    let moves = cluster.setup(1).directory().join("moves.json");
    let plan = r#"{"version":1,"partitions":[{"topic":"moved","partition":0,"replicas":[1,3]}]}"#;
    fs::write(&moves, plan).expect("a writable directory");
    cluster.restart(3);
    let moves = moves.display().to_string();
    cluster.tool("reassign-partitions", &["--reassignment-json-file", &moves, "--execute"]);
    until("node 3 knows the move", || {
        cluster.partition_known_to(3, "moved", 0).filter(|known| known.replica_nodes == [1, 3])
    });

    assert_eq!(get(cluster.setup(3), "/readyz").0, 200);
    let lagging = "these replicas have not caught up: orders-0\n".to_owned();
    assert_eq!(get(cluster.setup(3), CAUGHT_UP), (503, lagging));
    cluster.tool("configs", &["--alter", "--topic", "orders", "--delete-config", THROTTLED]);
    until_true("node 3 has caught up", || get(cluster.setup(3), CAUGHT_UP).0 == 200);
    assert_eq!(cluster.partition_known_to(3, "orders", 0).expect("known").isr_nodes.len(), 2);
    assert_eq!(cluster.partition_known_to(3, "moved", 0).expect("known").isr_nodes, [1]);

    cluster.kill(1);
    cluster.kill(2);
    assert_eq!(get(cluster.setup(3), CAUGHT_UP).0, 200);

    // Without a majority of the controllers, a node is alive but cannot finish starting.
    cluster.kill(3);
    let _starting = cluster.setup(3).spawn();
    assert_eq!(get(cluster.setup(3), "/healthz").0, 200);
    for path in ["/readyz", CAUGHT_UP, "/metrics"] {
        assert_eq!(get(cluster.setup(3), path).0, 503, "{path}");
    }
}

#[test]
fn process_metrics_describe_the_node() {
    let setup = setup_with_http().shell("ulimit -n 900");
    let before_seconds = now_ms() as f64 / 1000.0;
    let node = setup.start();
    let (_, page) = get(&setup, "/metrics");
    let value = |name: &str| -> f64 {
        let text = page.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
        text.and_then(|text| text.parse().ok()).unwrap_or_else(|| panic!("no {name} in {page}"))
    };
    assert_eq!(value("process_max_fds") as u64, 900);
    assert!((5.0..900.0).contains(&value("process_open_fds")));
    let resident = value("process_resident_memory_bytes");
    assert!((1e6..value("process_virtual_memory_bytes")).contains(&resident), "{resident}");
    assert!(value("process_cpu_seconds_total") <= node.cpu_time().as_secs_f64() + 0.05);
    // The start time is the sum of two values that are rounded down to seconds.
    let started = before_seconds - 3.0..=now_ms() as f64 / 1000.0;
    assert!(started.contains(&value("process_start_time_seconds")));
    let version = format!("ottla_build_info{{version=\"{}\"}} 1\n", env!("CARGO_PKG_VERSION"));
    assert!(page.contains(&version), "{page}");
}
