//! The last records of a topic, and the records of a key.

use std::io::{BufRead as _, BufReader};
use std::process::Stdio;

use ottla_client::ProducerRecord;
use rustix::process::{Pid, Signal, kill_process};

use crate::console::messages::write;
use crate::harness::client::{Client, now_ms};
use crate::harness::node::Setup;
use crate::harness::tools::Tools;

fn values(output: &str) -> Vec<&str> {
    output.lines().filter_map(|line| line.rsplit(' ').next()).collect()
}

#[test]
fn last_records_and_keys_are_found_in_all_partitions() {
    let setup = Setup::new();
    let node = setup.start();
    let mut client = Client::connect(node.address);
    client.create_topic("t", 6, &[]);
    client.create_topic("empty", 2, &[]);
    let start_ms = now_ms() - 10_000;
    // Each key is in several partitions, and is written as a string and as an integer.
    let record = |number: i32| {
        let key = number % 5;
        let key = if number < 500 { key.to_be_bytes().to_vec() } else { key.to_string().into() };
        let record = ProducerRecord::new("t", number.to_string()).with_key(key);
        record.with_partition(number % 6).with_timestamp(start_ms + i64::from(number))
    };
    write(&setup, (0..1000).map(record));
    let tools = Tools::at(&setup, setup.address().port(), "");
    let tail = |line: &str| tools.run("tail", &Vec::from_iter(line.split(' '))).unwrap();
    assert_eq!(values(&tail("t -n 3")), ["997", "998", "999"]);
    assert_eq!(values(&tail("t -n 2 --key 1")), ["991", "996"]);
    assert_eq!(values(&tail("t -n 2 --partition 0")), ["990", "996"]);
    assert_eq!(values(&tail("t -n 5 --count 1")), ["995"]);
    assert_eq!(values(&tail("t --key 1 --exit")).len(), 200);
    assert_eq!(values(&tail("t -n 5000")).len(), 1000);
    assert_eq!(tail("t --from earliest --exit"), tail("t -n 1000"));
    assert_eq!(tail("t --key 9 --exit") + &tail("empty -n 3") + &tail("empty --exit"), "");

    let mut command = setup.command();
    command.args(["tail", "t", "-n", "1", "-f", "--count", "2", "--bootstrap-server"]);
    let mut child = command.arg(node.address.to_string()).stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
    assert_eq!(values(&lines.next().unwrap().unwrap()), ["999"]);
    write(&setup, [record(1000)]);
    assert_eq!(values(&lines.next().unwrap().unwrap()), ["1000"]);
    assert!(child.wait().unwrap().success());
}

#[test]
fn an_export_does_not_continue_in_a_topic_that_is_created_again() {
    let setup = Setup::new();
    let node = setup.start();
    let mut client = Client::connect(node.address);
    let records = |word: &str| vec![ProducerRecord::new("t", word.repeat(1000)); 4000];
    client.create_topic("t", 1, &[]);
    write(&setup, records("old"));
    let mut command = setup.command();
    command.args(["tail", "t", "--exit", "--bootstrap-server"]).arg(node.address.to_string());
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    // The process blocks on the full pipe.
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
    assert!(lines.next().unwrap().unwrap().ends_with("old"));

    let tools = Tools::at(&setup, setup.address().port(), "");
    tools.run("topics", &["--delete", "--topic", "t"]).unwrap();
    client.create_topic("t", 1, &[]);
    write(&setup, records("new"));
    assert!(lines.all(|line| line.unwrap().ends_with("old")));
    let output = child.wait_with_output().unwrap();
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && error.contains("t was deleted while"), "{error}");
}

#[test]
fn a_topic_that_is_created_again_is_followed_in_its_new_partitions() {
    let setup = Setup::new();
    let node = setup.start();
    let mut client = Client::connect(node.address);
    client.create_topic("t", 1, &[]);
    write(&setup, [ProducerRecord::new("t", "old")]);
    let mut command = setup.command();
    command.args(["tail", "t", "--from", "oldest", "--count", "2", "--bootstrap-server"]);
    let mut child = command.arg(node.address.to_string()).stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
    assert_eq!(values(&lines.next().unwrap().unwrap()), ["old"]);

    // The process is paused, so that it cannot find the topic missing.
    kill_process(Pid::from_child(&child), Signal::STOP).unwrap();
    let tools = Tools::at(&setup, setup.address().port(), "");
    tools.run("topics", &["--delete", "--topic", "t"]).unwrap();
    client.create_topic("t", 2, &[]);
    write(&setup, [ProducerRecord::new("t", "new").with_partition(1)]);
    kill_process(Pid::from_child(&child), Signal::CONT).unwrap();
    assert_eq!(values(&lines.next().unwrap().unwrap()), ["new"]);
    assert!(child.wait().unwrap().success());
}
