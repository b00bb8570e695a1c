//! Runs the nodes from `packaging/docker-compose.yml` without containers, each with its own
//! directory and loopback address.

use std::net::{Ipv4Addr, TcpStream};
use std::path::Path;

use super::pages::read;
use super::shell;
use crate::harness::node::unique_host;
use crate::harness::process::Process;
use crate::harness::server;
use crate::harness::wait::{until, until_true};

const NAMES: [&str; 3] = ["node-1", "node-2", "node-3"];

/// The steps of the image's entry point, with a file in the working directory instead of `/etc`.
const ENTRY_POINT: &str = "ottla container configure kafka.properties
    ottla container ensure kafka.properties
    exec ottla container launch kafka.properties";

/// Returns the lines nested under `line`, without their indentation.
fn below(text: &str, line: &str) -> String {
    let depth = |line: &str| line.len() - line.trim_start().len();
    let mut lines = text.lines().skip_while(|found| found.trim() != line);
    let head = depth(lines.next().expect(line));
    let lines = lines.take_while(|found| depth(found) > head);
    lines.map(|found| format!("{}\n", &found[head + 2..])).collect()
}

/// Returns the items of a list in a service definition.
fn items(service: &str, key: &str) -> Vec<String> {
    below(service, key).lines().map(|line| line.trim_start_matches("- ").to_owned()).collect()
}

/// Returns a service's variables as `NAME=VALUE`, including the variables that all services share.
fn environment(file: &str, name: &str) -> Vec<String> {
    let own = below(&below(file, &format!("{name}:")), "environment:");
    let all = own.replace("<<: *settings\n", &below(file, "x-settings: &settings"));
    let pairs = all.lines().map(|line| line.split_once(": ").expect("a name and a value"));
    pairs.map(|(name, value)| format!("{name}={}", value.trim_matches('"'))).collect()
}

/// Returns a service's process, with one loopback address in place of all of its container's
/// addresses, and its working directory in place of the volume.
fn container(file: &str, name: &'static str, hosts: [Ipv4Addr; 3], directory: &Path) -> Process {
    let mut process = Process::new(name, &directory.join(name), "env".into());
    for mut variable in environment(file, name) {
        for (other, host) in NAMES.into_iter().zip(hosts.map(|host| host.to_string())) {
            variable = variable.replace(other, &host);
            if other == name {
                variable = variable.replace("0.0.0.0", &host);
            }
        }
        process.arguments.push(variable.replace("/var/lib/ottla/", ""));
    }
    process.arguments.extend(["sh", "-ec", ENTRY_POINT].map(str::to_owned));
    process.environment = vec![("PATH", shell::search_path())];
    process
}

/// Formats the first node's volume with the cluster ID and the directory of the released compose file.
fn format_as_released(directory: &Path) {
    let script = "mkdir node-1 && cd node-1
        printf '%s\\n' node.id=1 log.dirs=data controller.quorum.voters=1@node-1:9093 \\
            > server.properties
        ottla storage format --config server.properties --cluster-id b3R0bGEtaW4tY29tcG9zZQ";
    shell::run(directory, script);
}

/// Starts the nodes, replacing each advertised `localhost` with the corresponding address in
/// `localhost`.
fn start(
    file: &str,
    hosts: [Ipv4Addr; 3],
    localhost: [Ipv4Addr; 3],
    directory: &Path,
) -> [Process; 3] {
    let mut nodes = [0, 1, 2].map(|at| {
        let file = file.replace("localhost", &localhost[at].to_string());
        container(&file, NAMES[at], hosts, directory)
    });
    nodes.iter_mut().for_each(|node| node.start(|_| true));
    for node in &mut nodes {
        until_true("the node serves", || {
            node.assert_running();
            node.output().contains("  stop with ")
        });
    }
    nodes
}

/// Checks that a server listens on each published port, and that only the host can reach it.
fn check_ports(file: &str, hosts: [Ipv4Addr; 3]) {
    for (name, host) in NAMES.into_iter().zip(hosts) {
        let service = below(file, &format!("{name}:"));
        for published in items(&service, "ports:") {
            let ports =
                published.strip_prefix("127.0.0.1:").expect("the port is bound to loopback");
            let (outer, inner) = ports.split_once(':').expect("two ports");
            TcpStream::connect(format!("{host}:{inner}")).expect(&published);
            // The container's port is advertised to clients.
            let is_advertised = service.contains(&format!("HOST://localhost:{inner},"));
            assert!(!is_advertised || outer == inner, "{published}");
        }
    }
}

#[test]
fn the_nodes_of_the_compose_file_form_a_cluster_that_survives_a_restart_and_one_of_them() {
    if server::program("curl", "curl").is_none() {
        return;
    }
    let file = read("packaging/docker-compose.yml");
    let directory = tempfile::tempdir().expect("temp dir is created");
    let hosts = NAMES.map(|_| unique_host());
    let run = |script: &str| shell::run(directory.path(), script);

    // The first node has an existing volume, and the entry point formats the other two.
    format_as_released(directory.path());

    // Inside the first container, every address advertised for the host resolves to that container.
    let mut nodes = start(&file, hosts, [hosts[0]; 3], directory.path());
    check_ports(&file, hosts);
    let at = format!("--bootstrap-server {}:9094 --topic greetings", hosts[0]);
    let create = format!("ottla topics {at} --create --if-not-exists --replica-assignment 2:3:1");
    until("three brokers take a topic", || shell::attempt(directory.path(), &create).ok());
    run(&format!("echo hello | ottla console-producer {at}"));
    assert!(directory.path().join("node-1/data/__cluster_metadata-0/quorum-state").exists());
    let page = run(&format!("curl --silent --fail http://{}:9021/topics/greetings", hosts[0]));
    assert!(page.contains("hello"), "{page}");
    nodes.iter_mut().for_each(Process::kill);

    // On the host, each address resolves to its own node.
    let mut nodes = start(&file, hosts, hosts, directory.path());
    let at = at.replace(":9094", ":9092");
    until_true("all replicas are in sync", || {
        let described = run(&format!("ottla topics {at} --describe"));
        let in_sync = described.split("Isr: ").nth(1).and_then(|rest| rest.split('\t').next());
        in_sync.is_some_and(|ids| ids.split(',').count() == 3)
    });
    nodes[1].stop();
    run(&format!("echo again | ottla console-producer {at}"));
    let read =
        run(&format!("ottla console-consumer {at} --partition 0 --offset 0 --max-messages 2"));
    assert_eq!(read, "hello\nagain\n");
}
