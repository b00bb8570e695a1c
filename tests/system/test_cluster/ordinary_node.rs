//! The guarantees of an ordinary node, which a test cluster must also have.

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
fn overrides_can_refer_to_config_providers() {
    let file = tempfile::NamedTempFile::new().expect("a temporary file");
    std::fs::write(&file, "retention=7000000").expect("the file is writable");
    let class = "org.apache.kafka.common.config.provider.FileConfigProvider";
    let cluster = TestCluster::start(&[
        "--topic=a",
        "--override=config.providers=file",
        &format!("--override=config.providers.file.class={class}"),
        &format!("--override=log.retention.ms=${{file:{}:retention}}", file.path().display()),
    ]);
    assert_eq!(retention(&mut client(&cluster, 1)).as_deref(), Some("7000000"));
}

#[test]
fn changes_in_the_registry_are_audited() {
    let cluster = TestCluster::start(&["--with=registry", "--override=ottla.audit.enable=true"]);
    let registry = cluster.http_address("schema_registry");
    let response =
        request(registry, "POST", "/subjects/audited/versions", r#"{"schema":"\"int\""}"#);
    assert_eq!(response.map(|(status, _)| status), Some(200));
    until("the audit log names the subject", || {
        let events = client(&cluster, 1).fetch("_ottla-audit-log", 0).ok()?.ok()?;
        events.into_iter().find(|event| String::from_utf8_lossy(event).contains("audited"))
    });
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
