//! The guarantees and storage features of an ordinary node, which a test cluster must also have.

use std::net::SocketAddr;
use std::path::Path;

use ::harness::service::request;
use ::harness::test_cluster::TestCluster;
use ::harness::wait::until;
use ottla_wire::messages::describe_configs_request::DescribeConfigsResource;
use ottla_wire::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use ottla_wire::messages::{DescribeConfigsRequest, IncrementalAlterConfigsRequest};

use crate::harness::client::Client;

const TOPIC_RESOURCE: i8 = 2;
const SETTING: &str = "retention.ms";

fn client(cluster: &TestCluster, node: usize) -> Client {
    let address = cluster.bootstrap_servers().split(',').nth(node - 1).expect("the node exists");
    Client::connect(address.parse::<SocketAddr>().expect("an address"))
}

fn set_retention(client: &mut Client, value: &str) {
    let change = AlterableConfig {
        name: SETTING.to_owned(),
        value: Some(value.to_owned()),
        ..AlterableConfig::default()
    };
    let resource = AlterConfigsResource {
        resource_type: TOPIC_RESOURCE,
        resource_name: "a".to_owned(),
        configs: vec![change],
        ..AlterConfigsResource::default()
    };
    let request =
        IncrementalAlterConfigsRequest { resources: vec![resource], ..Default::default() };
    assert_eq!(client.call(&request, 1).expect("a response").responses[0].error_code, 0);
}

fn retention(client: &mut Client) -> Option<String> {
    let resource = DescribeConfigsResource {
        resource_type: TOPIC_RESOURCE,
        resource_name: "a".to_owned(),
        configuration_keys: Some(vec![SETTING.to_owned()]),
        ..DescribeConfigsResource::default()
    };
    let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
    client.call(&request, 4).expect("a response").results[0].configs[0].value.clone()
}

fn start_with_store(directory: &Path) -> TestCluster {
    let url = format!("ottla.remote.storage.url=file://{}", directory.display());
    let tiering = "remote.log.storage.system.enable=true";
    TestCluster::start(&["--nodes", "2", "--override", tiering, "--override", &url])
}

#[test]
fn acknowledged_change_is_visible_on_every_running_broker() {
    let cluster = TestCluster::start(&["--nodes", "4", "--topic", "a"]);
    cluster.control("POST", "/nodes/3/kill", "");
    cluster.control("POST", "/nodes/4/stop", "");
    let mut clients = [client(&cluster, 1), client(&cluster, 2)];
    for value in (7_000_000..7_000_050).map(|value| value.to_string()) {
        set_retention(&mut clients[0], &value);
        for client in &mut clients {
            assert_eq!(retention(client).as_ref(), Some(&value));
        }
    }
}

#[test]
fn control_routes_work_with_object_storage() {
    let store = tempfile::tempdir().expect("a temporary directory");
    let cluster = start_with_store(store.path());
    for round in ["first", "second", "third"] {
        for (topic, setting) in [("a", "ottla.diskless.enable"), ("b", "remote.storage.enable")] {
            client(&cluster, 1).create_replicated(topic, 1, 2, &[(setting, "true")]);
            let leader = format!("/topics/{topic}/partitions/0/leader");
            cluster.control("POST", &leader, r#"{"node":1}"#);
            let produce = || client(&cluster, 1).produce(topic, &[round.as_bytes()]).ok()?.ok();
            assert_eq!(until("the record is written", produce), 0, "{topic} is empty");
        }
        for path in ["/nodes/2/kill", "/nodes/2/start", "/nodes/2/stop", "/nodes/2/start"] {
            cluster.control("POST", path, "");
        }
        cluster.control("POST", "/clock/advance", r#"{"ms":1000}"#);
        assert_eq!(client(&cluster, 1).read_all("a"), [round]);
        cluster.control("POST", "/reset", "");
    }
}

#[test]
fn reset_fails_if_the_controller_stops() {
    let store = tempfile::tempdir().expect("a temporary directory");
    let cluster = start_with_store(store.path());
    let occupied = store.path().join("reset-1");
    std::fs::create_dir(&occupied).expect("the directory is writable");
    let identity = r#"{"version":1,"id":"x","cluster_id":"another","metadata_offset":0}"#;
    std::fs::write(occupied.join("identity.json"), identity).expect("the directory is writable");

    let response = request(cluster.http_address("control"), "POST", "/reset", "");

    let (status, body) = response.expect("the control interface responds");
    assert!(status == 500 && body.contains("belongs to cluster another"), "{status} {body}");
    cluster.control("POST", "/reset", "");
}
