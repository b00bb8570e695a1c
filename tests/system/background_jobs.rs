//! A background job that keeps failing appears in `ottla status` and in the console until it succeeds.

use std::fs;
use std::process::Output;

use ottla_wire::messages::{
    DeleteGroupsRequest, FindCoordinatorRequest, ShareGroupHeartbeatRequest,
};

use crate::console::browser::{Browser, address, with_console};
use crate::harness::client::Client;
use crate::harness::cluster::format;
use crate::harness::node::Setup;
use crate::harness::wait::{until, until_true};

const OAUTH: &str = "org.apache.kafka.common.security.oauthbearer";

/// Settings for a `TOKENS` listener whose key set file, `keys.json`, does not exist yet.
pub fn listener_without_keys(setup: &Setup) -> Vec<(String, String)> {
    let url = format!("file:{}", setup.directory().join("keys.json").display());
    let settings = [
        ("sasl.enabled.mechanisms", "OAUTHBEARER".to_owned()),
        ("oauthbearer.sasl.jaas.config", format!("{OAUTH}.OAuthBearerLoginModule required;")),
        (
            "oauthbearer.sasl.server.callback.handler.class",
            format!("{OAUTH}.OAuthBearerValidatorCallbackHandler"),
        ),
        ("oauthbearer.sasl.oauthbearer.jwks.endpoint.url", url),
        ("oauthbearer.sasl.oauthbearer.expected.issuer", "issuer".to_owned()),
        ("oauthbearer.sasl.oauthbearer.expected.audience", "kafka".to_owned()),
    ];
    settings.map(|(key, value)| (format!("listener.name.tokens.{key}"), value)).into()
}

fn status(broker: &Setup) -> Output {
    let mut command = broker.command();
    command.args(["status", "--bootstrap-server", &broker.address().to_string()]);
    command.output().expect("the tool starts")
}

/// Waits until the status shows a failing job, and returns its text.
fn failing_status(broker: &Setup, job: &str) -> String {
    until("the status shows the job", || {
        let output = status(broker);
        let text = String::from_utf8_lossy(&output.stdout);
        let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
        (output.status.code() == Some(1) && text.contains(job)).then_some(text)
    })
}

fn repair(node: &Setup, broker: &Setup) {
    fs::write(node.directory().join("keys.json"), r#"{"keys": []}"#).expect("the write succeeds");
    until("the status is clean again", || status(broker).status.success().then_some(()));
}

#[test]
fn failing_job_of_a_broker_is_shown_until_it_succeeds() {
    let mut setup = Setup::new();
    let host = *setup.address().ip();
    setup.change("listeners", format!("PLAINTEXT://{host}:9092,TOKENS://{host}:9094"));
    setup.change("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,TOKENS:SASL_PLAINTEXT");
    for (key, value) in listener_without_keys(&setup) {
        setup.change(&key, value);
    }
    let _node = setup.start();

    let text = failing_status(&setup, "token-keys");
    assert!(text.contains("broker 1 has a failing background job"), "{text}");
    assert!(text.contains("No such file"), "the last error is missing from {text}");
    repair(&setup, &setup);
}

#[test]
fn failing_job_of_a_separate_controller_is_shown_through_a_broker_and_its_console() {
    let controller = Setup::new();
    let broker = with_console(Setup::new());
    let host = *controller.address().ip();
    let shared = format!(
        "controller.quorum.voters=7@{host}:9093\n\
         listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,TOKENS:SASL_PLAINTEXT\n"
    );
    let file = format!(
        "{shared}process.roles=controller\nnode.id=7\ncontroller.listener.names=CONTROLLER,TOKENS\n\
         listeners=CONTROLLER://{host}:9093,TOKENS://{host}:9094\nlog.dirs={}\n",
        controller.data.display()
    );
    let mut controller = controller.file(&file);
    for (key, value) in listener_without_keys(&controller) {
        controller.change(&key, value);
    }
    let file = format!(
        "{shared}process.roles=broker\nnode.id=1\ncontroller.listener.names=CONTROLLER\n\
         listeners=PLAINTEXT://{}\nlog.dirs={}\n",
        broker.address(),
        broker.data.display()
    );
    let broker = broker.file(&file);
    format(&controller, &[]);
    format(&broker, &[]);
    let _controller_node = controller.start();
    let _broker_node = broker.start();

    let text = failing_status(&broker, "token-keys");
    assert!(text.contains("failing background job on controller 7"), "{text}");
    let mut browser = Browser::new(address(&broker));
    let overview = browser.await_text("/", "failing background job on controller 7");
    overview.assert_contains("token-keys").assert_contains("No such file");

    repair(&controller, &broker);
    until_true("the console no longer shows the job", || {
        !browser.get("/").text().contains("failing background job")
    });
}

#[test]
fn share_group_that_cannot_be_initialized_is_shown_and_can_be_deleted() {
    let setup = Setup::new()
        .set("share.coordinator.state.topic.replication.factor", 3)
        .set("group.share.initialize.retry.interval.ms", 5000);
    let node = setup.start();
    let mut client = Client::connect(node.address);
    client.create_topic("jobs", 1, &[]);
    let request = ShareGroupHeartbeatRequest {
        group_id: "workers".to_owned(),
        member_id: "member".to_owned(),
        subscribed_topic_names: Some(vec!["jobs".to_owned()]),
        ..Default::default()
    };
    let find = FindCoordinatorRequest { key: request.group_id.clone(), ..Default::default() };
    client.call(&find, 0).expect("a response");
    until_true("the member has joined", || {
        client.call(&request, 1).expect("a response").error_code == 0
    });
    let text = failing_status(&setup, "share-initialization");
    assert!(text.contains("workers"), "{text}");

    let leave = ShareGroupHeartbeatRequest { member_epoch: -1, ..request };
    assert_eq!(client.call(&leave, 1).expect("a response").error_code, 0);
    let delete = DeleteGroupsRequest { groups_names: vec![leave.group_id], ..Default::default() };
    assert_eq!(client.call(&delete, 2).expect("a response").results[0].error_code, 0);
}
