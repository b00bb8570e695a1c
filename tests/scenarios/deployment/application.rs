//! Runs the relay or the Streams application in a separate process, so that it can be killed.
//!
//! The process is this test binary, which runs only the ignored test `main`.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use harness::process::Process;
use harness::test_cluster::TestCluster;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;

use super::{STATE_DIRECTORY, relay, streams};
use crate::scenario::{Deployment, Kind, Membership};

pub const GROUP: &str = "application";

const SETTINGS_VARIABLE: &str = "SCENARIO_SETTINGS";
const OUTPUTS_VARIABLE: &str = "SCENARIO_OUTPUTS";
const READY: &str = "the application handles SIGTERM";
const RESTART_DELAY: Duration = Duration::from_millis(500);

pub type Settings = BTreeMap<String, String>;

/// Returns the process of one instance, which is not yet started.
pub fn process(
    deployment: &Deployment,
    cluster: &TestCluster,
    directory: &Path,
    number: u16,
) -> Process {
    let instance = format!("instance-{number}");
    let state_directory = directory.join(STATE_DIRECTORY).display().to_string();
    let threads = deployment.threads.to_string();
    let is_streams = deployment.kind == Kind::Streams;
    let mut settings = vec![
        ("bootstrap.servers", cluster.bootstrap_servers()),
        ("auto.offset.reset", if deployment.starts_at_latest { "latest" } else { "earliest" }),
        ("isolation.level", "read_committed"),
        ("metadata.max.age.ms", "1000"),
    ];
    if deployment.membership == Membership::BrokerAssigned {
        settings.push(("group.protocol", if is_streams { "streams" } else { "consumer" }));
    } else {
        settings.extend([("session.timeout.ms", "4000"), ("heartbeat.interval.ms", "300")]);
    }
    if deployment.membership == Membership::Static {
        settings.push(("group.instance.id", &instance));
    }
    if is_streams {
        settings.push(("application.id", GROUP));
        settings.push(("state.dir", &state_directory));
        settings.push(("num.stream.threads", &threads));
        settings.push(("commit.interval.ms", "200"));
    } else {
        settings.extend([("group.id", GROUP), ("enable.auto.commit", "false")]);
    }
    if deployment.is_exactly_once && is_streams {
        settings.push(("processing.guarantee", "exactly_once_v2"));
    } else if deployment.is_exactly_once {
        settings.push(("transactional.id", &instance));
    }

    let program = std::env::current_exe().expect("the test has a path");
    let mut process = Process::new("application", directory, program);
    let arguments = ["--ignored", "--nocapture", "--exact", "deployment::application::main"];
    process.arguments = arguments.map(str::to_owned).into();
    let settings = serde_json::json!(BTreeMap::from_iter(settings)).to_string();
    process.environment.push((SETTINGS_VARIABLE, settings));
    process.environment.push((OUTPUTS_VARIABLE, format!("{:?}", deployment.outputs)));
    process
}

pub fn is_ready(process: &Process) -> bool {
    process.output().contains(READY)
}

/// Runs the application until SIGTERM. Like a service manager, it starts a failed application again.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "a scenario runs it as a separate process"]
async fn main() {
    tracing_subscriber::fmt().with_max_level(tracing::Level::WARN).with_ansi(false).init();
    let variable = |name| std::env::var(name).expect("the scenario sets the variable");
    let settings: Settings =
        serde_json::from_str(&variable(SETTINGS_VARIABLE)).expect("valid JSON");
    let mut terminate = signal(SignalKind::terminate()).expect("the handler is installed");
    let (stop, mut is_stopping) = watch::channel(false);
    tokio::spawn(async move {
        terminate.recv().await;
        stop.send_replace(true);
    });
    println!("{READY}");
    while !*is_stopping.borrow() {
        let outcome = if settings.contains_key("application.id") {
            let outputs = variable(OUTPUTS_VARIABLE);
            streams::run(&settings, &outputs, &mut is_stopping).await.map_err(|one| one.to_string())
        } else {
            relay::run(&settings, &is_stopping).await.map_err(|error| error.to_string())
        };
        if let Err(error) = outcome {
            tracing::error!("the application failed: {error}");
            let _ = tokio::time::timeout(RESTART_DELAY, is_stopping.changed()).await;
        }
    }
}
