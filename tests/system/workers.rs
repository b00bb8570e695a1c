//! Connect workers: the state they leave when they stop, and which files they expose.

use std::net::SocketAddrV4;

use tokio::runtime::Runtime;

use crate::harness::node::Setup;
use crate::harness::private_network::{NetworkMode, PrivateNetwork};
use crate::harness::records::{self, at, text};
use crate::harness::service::Service;
use crate::harness::wait::until_true;

/// The message that a worker logs when its group coordinator does not respond.
const GIVES_UP: &str = "stopping tasks, other workers may run them";

/// Returns a distributed worker that connects to the node.
pub fn worker(setup: &Setup, extra: &str) -> Service {
    let topics = ["config", "offset", "status"].map(|topic| {
        format!("{topic}.storage.topic=connect-{topic}\n{topic}.storage.replication.factor=1\n")
    });
    let settings = format!(
        "bootstrap.servers={}\ngroup.id=workers\n{}offset.storage.partitions=1\nstatus.storage.partitions=1\n\
         scheduled.rebalance.max.delay.ms=0\n\
         key.converter=org.apache.kafka.connect.storage.StringConverter\n\
         value.converter=org.apache.kafka.connect.storage.StringConverter\n{extra}",
        setup.address(),
        topics.concat(),
    );
    let address = SocketAddrV4::new(*setup.address().ip(), 8083);
    Service::connect(&setup.directory().join("connect"), address, &settings)
}

fn runs(worker: &Service, connector: &str) -> bool {
    let status = worker.request("GET", &format!("/connectors/{connector}/status"), "");
    status.is_some_and(|(_, body)| body.matches("RUNNING").count() == 2)
}

/// Returns the statuses for task 0 of the `views` connector, oldest first.
fn task_statuses(setup: &Setup) -> Vec<String> {
    let runtime = Runtime::new().expect("the runtime starts");
    let settings = at(&setup.address().to_string());
    let mut statuses = runtime.block_on(records::read(&settings, "connect-status"));
    statuses.retain(|record| record.key_str() == Some("status-task-views-0"));
    statuses.iter().map(|record| text(record.value.as_ref())).collect()
}

#[test]
fn stopped_workers_leave_the_last_status_of_their_tasks() {
    let setup = Setup::new().set("group.initial.rebalance.delay.ms", 0);
    let _node = setup.start();
    let mut worker = worker(&setup, "");
    worker.start();
    let config = r#"{"connector.class":"Datagen","kafka.topic":"views","tasks.max":1}"#;
    worker.request_ok("PUT", "/connectors/views/config", config);
    until_true("the task runs", || runs(&worker, "views"));
    worker.process.stop();
    let output = worker.process.output();
    assert!(!output.contains(" WARN ") && !output.contains("not written"), "{output}");
    let statuses = task_statuses(&setup);
    assert!(statuses.last().is_some_and(|status| status.contains("UNASSIGNED")), "{statuses:?}");
}

#[test]
fn workers_whose_group_does_not_respond_stop_their_tasks_and_continue_with_it() {
    let setup = Setup::new()
        .set("group.initial.rebalance.delay.ms", 0)
        .set("group.min.session.timeout.ms", 100);
    let node = setup.start();
    // If a worker stopped tasks on its own, they restart without waiting for the scheduled
    // rebalance delay.
    let settings = "session.timeout.ms=1000\nheartbeat.interval.ms=200\n\
                    scheduled.rebalance.max.delay.ms=300000\n";
    let mut worker = worker(&setup, settings);
    worker.start();
    let config = r#"{"connector.class":"Datagen","kafka.topic":"views","tasks.max":1}"#;
    worker.request_ok("PUT", "/connectors/views/config", config);
    until_true("the task runs", || runs(&worker, "views"));
    node.kill();
    until_true("the worker gives up", || worker.process.output().contains(GIVES_UP));
    let _node = setup.start();
    until_true("the worker has its tasks again", || {
        let output = worker.process.output();
        let later_output = output.split(GIVES_UP).last();
        later_output.is_some_and(|later_output| later_output.contains("tasks assigned units=2"))
    });
    // An UNASSIGNED status precedes each start and follows each stop.
    until_true("the task has been unassigned three times", || {
        task_statuses(&setup).iter().filter(|status| status.contains("UNASSIGNED")).count() >= 3
    });
}

#[test]
fn errors_do_not_reveal_variable_values() {
    let setup = Setup::new();
    let _node = setup.start();
    let provider = "org.apache.kafka.common.config.provider.EnvVarConfigProvider";
    let settings = format!("config.providers=env\nconfig.providers.env.class={provider}\n");
    let mut worker = worker(&setup, &settings);
    worker.process.environment.push(("SECRET", "s3cret".to_owned()));
    worker.start();
    let config = |key: &str| {
        format!(
            r#"{{"name":"c","connector.class":"FileStreamSource","topic":"t","file":"f","{key}":"${{env:SECRET}}"}}"#
        )
    };
    for key in ["producer.override.linger.ms", "tasks.max"] {
        for path in ["/connector-plugins/FileStreamSource/config/validate", "/connectors/c/config"]
        {
            let (status, response) =
                worker.request("PUT", path, &config(key)).expect("the server responds");
            assert!(
                response.contains(key) && !response.contains("s3cret"),
                "{path}: {status} {response}"
            );
        }
    }
    worker.process.stop();
    assert!(!worker.process.output().contains("s3cret"));
}

#[test]
fn workers_that_other_machines_reach_give_away_named_files_alone() {
    let test = "workers::workers_that_other_machines_reach_give_away_named_files_alone";
    let NetworkMode::Own(_network) = PrivateNetwork::enter(test) else { return };
    let setup = Setup::new().set("group.initial.rebalance.delay.ms", 0);
    let _node = setup.start();
    let shared = setup.directory().join("shared");
    std::fs::create_dir(&shared).expect("the directory is writable");
    let config = |file: &str| {
        let file = setup.directory().join(file);
        format!(
            r#"{{"connector.class":"FileStreamSource","topic":"t","file":"{}"}}"#,
            file.display()
        )
    };
    let mut worker = worker(&setup, "connect.protocol=compatible\n");
    worker.start();
    worker.request_ok("PUT", "/connectors/earlier/config", &config("secret"));
    until_true("the task runs", || runs(&worker, "earlier"));
    worker.process.stop();

    worker.settings += &format!(
        "listeners=http://0.0.0.0:8083\nottla.file.connectors.paths={}\n",
        shared.display()
    );
    worker.start();
    until_true("the existing connector still runs", || runs(&worker, "earlier"));
    assert!(worker.process.output().contains("would not allow for a new connector"));
    worker.request_ok("PUT", "/connectors/new/config", &config("shared/lines"));
    until_true("the task runs", || runs(&worker, "new"));
    worker.request_ok("PUT", "/connectors/earlier/config", &config("secret"));
    let mirror = format!(
        r#"{{"connector.class":"MirrorSource","source.cluster.alias":"a","source.cluster.bootstrap.servers":"{}",
            "source.cluster.sasl.oauthbearer.token.endpoint.url":"file:{}"}}"#,
        setup.address(),
        setup.directory().join("secret").display()
    );
    let paths = "ottla.file.connectors.paths";
    for (method, path, body, reason) in [
        ("PUT", "/connectors/other/config", config("secret"), paths),
        ("PUT", "/connectors/new/config", config("shared/../secret"), paths),
        ("PATCH", "/connectors/new/config", r#"{"file":"/etc/hostname"}"#.to_owned(), paths),
        // Without request signatures, anyone could send this request.
        ("POST", "/connectors/new/tasks", format!("[{}]", config("secret")), paths),
        ("PUT", "/connectors/mirror/config", mirror, "oauthbearer.allowed.urls"),
    ] {
        let (status, response) = worker.request(method, path, &body).expect("the server responds");
        let is_rejected = status == 400 && response.contains(reason);
        assert!(is_rejected, "{method} {path}: {status} {response}");
    }
}
