//! Starts, stops and operates the processes under test.
//!
//! A deployment has two instances with separate directories. One of them runs at a time, except
//! while tasks move.

mod application;
mod connect;
mod relay;
mod sql;
mod streams;

use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::net::SocketAddrV4;
use std::path::PathBuf;

use harness::node::unique_host;
use harness::process::Process;
use harness::service::Service;
use harness::test_cluster::TestCluster;
use rustix::process::Signal;

use crate::model::Model;
use crate::results::Results;
use crate::scenario::{Deployment, Kind, Output, Scenario};
use crate::topics::{BALANCES, EVENTS, parse_event};

/// The directory, within an instance's, that holds its state stores.
const STATE_DIRECTORY: &str = "state";
/// The input of the source connector, and the output of the sink connector.
const SOURCE_FILE: &str = "source.txt";
const SINK_FILE: &str = "sink.txt";

enum Instance {
    Application(Process),
    Server(Service),
}

impl Instance {
    fn process(&mut self) -> &mut Process {
        match self {
            Instance::Application(process) => process,
            Instance::Server(service) => &mut service.process,
        }
    }

    fn start(&mut self) {
        match self {
            Instance::Application(process) => process.start(application::is_ready),
            Instance::Server(service) => service.start(),
        }
    }
}

pub struct Instances {
    deployment: Deployment,
    directory: PathBuf,
    current: Instance,
    spare: Instance,
    is_running: bool,
    /// The output of the processes that have ended.
    past_log: String,
}

impl Instances {
    pub fn new(scenario: &Scenario, cluster: &TestCluster) -> Instances {
        let deployment = &scenario.deployment;
        let host = unique_host();
        let instance = |number: u16| {
            let directory = cluster.directory().join(format!("instance-{number}"));
            let address = SocketAddrV4::new(host, 8080 + number);
            match deployment.kind {
                Kind::Clients | Kind::Streams => Instance::Application(application::process(
                    deployment, cluster, &directory, number,
                )),
                Kind::Sql => {
                    let settings = sql::settings(scenario, cluster, &directory);
                    Instance::Server(Service::sql(&directory, address, &settings))
                }
                Kind::Connect => {
                    let settings = connect::settings(deployment, cluster);
                    Instance::Server(Service::connect(&directory, address, &settings))
                }
            }
        };
        Instances {
            deployment: deployment.clone(),
            directory: cluster.directory().to_owned(),
            current: instance(1),
            spare: instance(2),
            is_running: false,
            past_log: String::new(),
        }
    }

    /// Starts the current instance, unless it is running.
    pub fn start(&mut self) {
        if !self.is_running {
            self.current.start();
            self.is_running = true;
        }
    }

    /// Kills or stops the current instance, if it is running.
    pub fn end(&mut self, is_killed: bool) {
        if !self.is_running {
            return;
        }
        let process = self.current.process();
        if is_killed {
            process.assert_running();
            process.kill();
        } else {
            process.stop();
        }
        self.past_log += &process.output();
        self.is_running = false;
    }

    pub fn move_tasks(&mut self) {
        self.spare.start();
        self.end(false);
        std::mem::swap(&mut self.current, &mut self.spare);
        self.is_running = true;
    }

    pub fn set_frozen(&mut self, is_frozen: bool) {
        if self.is_running {
            self.current.process().signal(if is_frozen { Signal::STOP } else { Signal::CONT });
        }
    }

    /// Stops the instance and deletes its state directory.
    pub fn lose_state(&mut self) {
        self.end(false);
        let directory = self.current.process().directory.join(STATE_DIRECTORY);
        if directory.exists() {
            fs::remove_dir_all(directory).expect("the directory is writable");
        }
    }

    /// Returns everything that the instances have logged.
    pub fn log(&self) -> String {
        let current = match &self.current {
            _ if !self.is_running => String::new(),
            Instance::Application(process) => process.output(),
            Instance::Server(service) => service.process.output(),
        };
        self.past_log.clone() + &current
    }

    fn server(&self) -> &Service {
        match &self.current {
            Instance::Server(service) => service,
            Instance::Application(_) => panic!("only servers have this operation"),
        }
    }

    /// Creates the queries or the connectors.
    pub fn deploy(&self) {
        match self.deployment.kind {
            Kind::Clients | Kind::Streams => {}
            Kind::Sql => sql::deploy(self.server(), &self.deployment),
            Kind::Connect => connect::deploy(self.server(), &self.deployment, &self.directory),
        }
    }

    /// Returns a part of each reader's group ID, and the topic that it reads.
    pub fn groups(&self) -> Vec<(String, &'static str)> {
        let reader = |output: &Output| {
            let topic = match output {
                Output::Lines => return None,
                Output::Filtered => BALANCES,
                _ => EVENTS,
            };
            let group = match self.deployment.kind {
                Kind::Clients | Kind::Streams => application::GROUP.to_owned(),
                Kind::Sql | Kind::Connect => output.name(),
            };
            Some((group, topic))
        };
        let mut outputs = self.deployment.outputs.clone();
        // The Streams application reads the events even if no output depends on them.
        if self.deployment.kind == Kind::Streams {
            outputs.push(Output::Copied);
        }
        outputs.iter().filter_map(reader).collect()
    }

    pub fn set_paused(&self, is_paused: bool) {
        match self.deployment.kind {
            Kind::Sql => sql::set_paused(self.server(), is_paused),
            _ => connect::set_paused(self.server(), &self.deployment, is_paused),
        }
    }

    /// Describes the first query or connector that is not paused.
    pub fn pause_difference(&self) -> Option<String> {
        match self.deployment.kind {
            Kind::Sql => sql::pause_difference(self.server()),
            _ => connect::pause_difference(self.server(), &self.deployment),
        }
    }

    pub fn replace_filter(&self, threshold: i64) {
        if self.deployment.outputs.contains(&Output::Filtered) {
            sql::replace_filter(self.server(), threshold);
        }
    }

    pub fn redeploy_join(&self) {
        if self.deployment.outputs.contains(&Output::Joined) {
            sql::redeploy_join(self.server());
        }
    }

    pub fn query_difference(&self, model: &Model) -> Option<String> {
        sql::query_difference(self.server(), &self.deployment, model)
    }

    /// Appends a line to the source connector's file.
    pub fn append_line(&self, line: &str) {
        let file =
            OpenOptions::new().append(true).create(true).open(self.directory.join(SOURCE_FILE));
        file.and_then(|mut file| file.write_all(format!("{line}\n").as_bytes()))
            .expect("the file is writable");
    }

    /// Adds the events in the sink connector's file, if there is one.
    pub fn add_file_results(&self, results: &mut Results) {
        let text = fs::read_to_string(self.directory.join(SINK_FILE)).unwrap_or_default();
        for [key, item, _] in text.lines().filter_map(parse_event) {
            results.append(Output::Copied, key, item.to_owned());
        }
    }
}
