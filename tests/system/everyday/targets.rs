//! A command that names one thing acts on one thing.

use std::process::Output;

use crate::harness::client::Client;
use crate::harness::node::Setup;
use crate::harness::tools::Tools;

fn errors(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[test]
fn a_topic_name_is_no_pattern_and_a_pattern_skips_internal_topics() {
    let setup = Setup::new();
    let node = setup.start();
    let mut client = Client::connect(node.address);
    for topic in ["order.created", "order-created", "other", "_schemas"] {
        client.create_topic(topic, 1, &[]);
    }
    let topics = |mode: &str, arguments: &str| {
        let mut command = setup.command();
        command.env("OTTLA_TOOLS", mode).args(["topics", "--bootstrap-server"]);
        command
            .arg(node.address.to_string())
            .args(arguments.split(' '))
            .output()
            .expect("it starts")
    };
    let tools = Tools::at(&setup, setup.address().port(), "");
    let list = || tools.run("topics", &["--list"]).expect("a list");

    let altered = topics("ottla", "--alter --topic order.created --partitions 2");
    assert!(errors(&altered).contains("topic order.created to 2."), "{altered:?}");
    let twin = tools.run("topics", &["--describe", "--topic", "order-created"]).expect("it exists");
    assert!(twin.contains("PartitionCount: 1"), "{twin}");

    let deleted = topics("apache", "--delete --topic order.created");
    assert!(deleted.status.success() && deleted.stdout.is_empty(), "{deleted:?}");
    assert!(errors(&deleted).contains("Deleted topic order.created."), "{deleted:?}");
    assert!(!topics("apache", "--delete --topic order.created").status.success());
    for arguments in ["--delete --topic ", "--alter --partitions 2 --topic "] {
        let empty = topics("ottla", arguments);
        assert_eq!(empty.status.code(), Some(1), "{empty:?}");
        assert!(errors(&empty).contains("Topic '' does not exist"), "{empty:?}");
    }
    assert_eq!(list(), "_schemas\norder-created\nother\n");

    let all = topics("ottla", "--delete --topic .*");
    assert!(all.status.success() && errors(&all).contains("Skipped internal topic _schemas"));
    let protected = topics("ottla", "--delete --topic _schemas");
    assert!(errors(&protected).contains("ottla.topic.services.protected=false"), "{protected:?}");
    assert_eq!(list(), "_schemas\n");

    let lift = "--alter --entity-type brokers --entity-default --add-config \
                ottla.topic.services.protected=false";
    tools.run("configs", &lift.split(' ').collect::<Vec<_>>()).expect("a valid setting");
    assert!(topics("ottla", "--delete --topic _schemas").status.success());
}

#[test]
fn stop_refuses_to_choose_between_the_nodes_of_other_directories() {
    // No other node has this ID, so no other node is stopped.
    let id = 1_200_000_000 + std::process::id();
    let setups = [(); 3].map(|()| {
        let setup = Setup::new().set("node.id", id);
        let enter = format!("cd '{}'", setup.directory().display());
        setup.shell(&enter)
    });
    let [shop, mut blog, wiki] = setups.each_ref().map(Setup::start);
    let elsewhere = Setup::new();
    let stop = |setup: &Setup, options: &[&str]| {
        let mut command = setup.command();
        command.env("OTTLA_TOOLS", "ottla").args(["stop", "--node-id", &id.to_string()]);
        command.args(options).output().expect("it starts")
    };
    let refused = stop(&elsewhere, &[]);
    assert!(!refused.status.success() && errors(&refused).contains("--all"), "{refused:?}");
    assert!(stop(&setups[0], &[]).status.success());
    assert!(shop.wait().status.success() && blog.exit_status().is_none());
    assert!(stop(&elsewhere, &["--all"]).status.success());
    assert!(blog.wait().status.success() && wiki.wait().status.success());
}
