//! `ottla.auto.format`, and voters that lose their disks.

use std::fs;

use super::fixture::{endpoints, property, wait_for_voters, with_role};
use crate::harness::cluster::Cluster;
use crate::harness::node::Setup;
use crate::harness::tools::Tools;
use crate::harness::wait::{until, until_true};
use crate::secured::{between_nodes, scram};

const TOPIC: &str = "kept";
const WAITING: &str = "does not respond";

#[test]
fn seeds_form_one_cluster_that_outlives_lost_disks() {
    let broker_only = |id, setup| if id == 4 { with_role(setup, "broker") } else { setup };
    let mut cluster = Cluster::unformatted(4, 3, "", broker_only);
    cluster.spawn(4);
    cluster.spawn(1);
    cluster.spawn(2).wait_for_output(WAITING);
    cluster.stop(2);
    cluster.spawn(3).wait_for_output(WAITING);
    assert!((1..=4).all(|id| property(&cluster, id, "cluster.id").is_none()));
    cluster.spawn(2);
    (1..=4).for_each(|id| cluster.wait_until_ready(id));
    let cluster_id = property(&cluster, 1, "cluster.id");
    assert!((1..=4).all(|id| property(&cluster, id, "cluster.id") == cluster_id));
    wait_for_voters(&cluster, &[1, 2, 3]);
    cluster.client(1).create_replicated(TOPIC, 1, 4, &[("min.insync.replicas", "2")]);
    let mut client = cluster.client(cluster.leader(TOPIC, 0));
    until("a record is written", || client.produce(TOPIC, &[b"one"]).expect("a response").ok());

    let lost = cluster.active_controller();
    cluster.kill(lost);
    cluster.erase(lost);
    cluster.restart(lost);
    assert_eq!(property(&cluster, lost, "cluster.id"), cluster_id);
    wait_for_voters(&cluster, &[1, 2, 3]);
    cluster.wait_for_isr_size(TOPIC, 0, 4);
    assert_eq!(cluster.client(cluster.leader(TOPIC, 0)).read_all(TOPIC), ["one"]);

    // Two empty seeds are a majority, but the third seed may still have the cluster.
    (1..=4).for_each(|id| cluster.kill(id));
    (1..=2).for_each(|id| cluster.erase(id));
    cluster.spawn(1);
    cluster.spawn(2).wait_for_output(WAITING);
    assert!((1..=2).all(|id| property(&cluster, id, "cluster.id").is_none()));

    // After the loss of all controllers, a broker does not take its records into a new cluster.
    cluster.erase(3);
    cluster.restart(3);
    assert_ne!(property(&cluster, 3, "cluster.id"), cluster_id);
    let refused = cluster.setup(4).fail();
    assert!(refused.output.contains("belong to another cluster"), "{}", refused.output);
    assert!(cluster.data(4).join(format!("{TOPIC}-0")).exists());
}

#[test]
fn seeds_form_a_cluster_over_tls_and_sasl_with_its_first_users() {
    let settings = format!(
        "{}ottla.bootstrap.scram=SCRAM-SHA-256=[name=ann,password=a-secret],\
         SCRAM-SHA-256=[name=bob,password=b-secret]\n\
         listener.name.users.sasl.enabled.mechanisms=SCRAM-SHA-256\n\
         listener.name.users.scram-sha-256.sasl.jaas.config=\
         org.apache.kafka.common.security.scram.ScramLoginModule required;\n",
        between_nodes().replace("map=", "map=USERS:SASL_PLAINTEXT,")
    );
    let mut cluster = Cluster::unformatted(3, 3, &settings, |_, setup| {
        let host = *setup.address().ip();
        let listeners = format!(
            "PLAINTEXT://{host}:9092,CONTROLLER://{host}:9093,INTERNAL://{host}:9094,\
             USERS://{host}:9095"
        );
        setup.set("listeners", listeners).set("inter.broker.listener.name", "INTERNAL")
    });
    cluster.start_together(&[3, 2, 1]);
    for (id, user, password, is_accepted) in [
        (1, "ann", "a-secret", true),
        (2, "bob", "b-secret", true),
        (3, "ann", "a-secret", true),
        (3, "ann", "b-secret", false),
    ] {
        let properties = format!("security.protocol=SASL_PLAINTEXT\n{}", scram(user, password, ""));
        let listed = Tools::at(cluster.setup(id), 9095, properties).run("topics", &["--list"]);
        assert_eq!(listed.is_ok(), is_accepted, "{user} at node {id}: {listed:?}");
    }
}

#[test]
fn configurations_that_cannot_form_a_cluster_are_rejected() {
    for (key, value, expected) in [
        ("ottla.bootstrap.scram", "SCRAM-SHA-256=[name=a,password=top,hidden]", "entry 1"),
        ("controller.quorum.bootstrap.servers", "127.0.0.1:1", "no controller listener"),
        ("ottla.auto.format", "false", "check that the volume is mounted"),
        ("ottla.decommission", "true", "cannot be set in a configuration file"),
    ] {
        let setup = Setup::new().set("ottla.auto.format", true).set(key, value);
        let output = setup.fail().output;
        assert!(output.contains(expected) && !output.contains("hidden"), "{output}");
        assert!(!setup.data.join("meta.properties").exists());
    }
}

#[test]
fn records_return_with_volumes_that_were_not_mounted() {
    let roles = |id, setup| with_role(setup, if id == 1 { "controller" } else { "broker" });
    let mut cluster = Cluster::unformatted(3, 1, "", roles);
    cluster.start_together(&[1, 2, 3]);
    cluster.client(2).create_replicated(TOPIC, 1, 2, &[]);
    let leader = |cluster: &Cluster| Some(cluster.partition_known_to(2, TOPIC, 0)?.leader_id);
    let write = |cluster: &Cluster, value: &[u8]| {
        until("a record is written", || {
            let leader = leader(cluster).filter(|id| *id > 0)?;
            cluster.client(leader).produce(TOPIC, &[value]).expect("a response").ok()
        });
    };
    write(&cluster, b"one");

    let volume = |cluster: &Cluster, id| cluster.setup(id).directory().join("volume");
    for id in [2, 3] {
        cluster.stop(id);
        fs::rename(cluster.data(id), volume(&cluster, id)).expect("a writable directory");
    }
    cluster.start_together(&[2, 3]);
    // Both brokers are unfenced, so any election has already happened.
    until_true("both brokers are known", || {
        let address = cluster.setup(2).address().to_string();
        endpoints(cluster.setup(2), &["--bootstrap-server", &address]) == [2, 3]
    });
    assert_eq!(leader(&cluster), Some(-1));

    for id in [2, 3] {
        cluster.stop(id);
        fs::remove_dir_all(cluster.data(id)).expect("a writable directory");
        fs::rename(volume(&cluster, id), cluster.data(id)).expect("a writable directory");
        cluster.restart(id);
    }
    write(&cluster, b"two");
    let id = leader(&cluster).expect("the topic exists");
    assert_eq!(cluster.client(id).read_all(TOPIC), ["one", "two"]);

    // If the disks really are gone, an unclean election makes the partition available again.
    for id in [2, 3] {
        cluster.kill(id);
        cluster.erase(id);
    }
    cluster.start_together(&[2, 3]);
    let unclean = ["--election-type", "unclean", "--all-topic-partitions"];
    cluster.retry_tool(2, "leader-election", &unclean);
    write(&cluster, b"three");
}

#[test]
fn controller_does_not_start_without_the_log_that_it_voted_with() {
    let mut cluster = Cluster::unformatted(2, 2, "", |_, setup| setup);
    cluster.start_together(&[1, 2]);
    cluster.kill(2);
    fs::remove_dir_all(cluster.data(2).join("__cluster_metadata-0")).expect("the log exists");
    let output = cluster.setup(2).fail().output;
    assert!(output.contains("may have voted with it"), "{output}");
}

#[test]
fn status_reports_bootstrap_servers_that_have_formed_separate_clusters() {
    let setups = [Setup::new(), Setup::new()];
    let _nodes = setups.each_ref().map(Setup::start);
    let servers = setups.each_ref().map(|setup| setup.address().to_string()).join(",");
    let mut status = setups[0].command();
    status.args(["status", "--bootstrap-server", &servers]);
    until_true("status names the other cluster", || {
        let output = status.output().expect("the tool starts");
        let text = String::from_utf8_lossy(&output.stdout);
        output.status.code() == Some(1) && text.contains("belongs to cluster")
    });
}
