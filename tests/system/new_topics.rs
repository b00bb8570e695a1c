//! Programs that read a topic immediately after creating it. Brokers learn about a new topic at
//! different times.

mod consumers;
mod recreated;

use std::net::SocketAddrV4;
use std::path::Path;

use crate::harness::cluster::{Cluster, Voters};
use crate::harness::node::unique_host;
use crate::harness::service::Service;

/// Number of attempts, because a single attempt may not hit the race.
const ATTEMPTS: usize = 3;

fn worker(directory: &Path, servers: &str, group: &str) -> Service {
    let settings = format!(
        "bootstrap.servers={servers}\ngroup.id={group}\nconfig.storage.topic={group}-configs\n\
         offset.storage.topic={group}-offsets\nstatus.storage.topic={group}-status\n\
         key.converter=org.apache.kafka.connect.storage.StringConverter\n\
         value.converter=org.apache.kafka.connect.storage.StringConverter\n"
    );
    Service::connect(&directory.join(group), SocketAddrV4::new(unique_host(), 8083), &settings)
}

#[test]
fn first_start_of_connect_workers_succeeds() {
    let cluster = Cluster::start(3, Voters::Configured, "");
    for attempt in 0..ATTEMPTS {
        let group = format!("group-{attempt}");
        let mut worker = worker(cluster.setup(1).directory(), &cluster.bootstrap(), &group);
        worker.start();
        worker.process.stop();
    }
}

#[test]
fn registries_that_start_together_share_their_new_topic() {
    let cluster = Cluster::start(3, Voters::Configured, "");
    for attempt in 0..ATTEMPTS {
        let registry = |id: i32| {
            let settings = format!(
                "kafkastore.bootstrap.servers={}\nkafkastore.topic=schemas-{attempt}\n",
                cluster.bootstrap()
            );
            let directory = cluster.setup(id).directory().join(format!("registry-{attempt}"));
            Service::registry(&directory, SocketAddrV4::new(unique_host(), 8081), &settings)
        };
        let mut registries = [1, 2, 3].map(registry);
        std::thread::scope(|scope| {
            for registry in &mut registries {
                scope.spawn(|| registry.start());
            }
        });
    }
}

#[test]
fn new_streams_are_read_at_once() {
    let cluster = Cluster::start(3, Voters::Configured, "");
    let settings = format!("bootstrap.servers={}\n", cluster.bootstrap());
    let directory = cluster.setup(1).directory().join("sql");
    let mut sql = Service::sql(&directory, SocketAddrV4::new(unique_host(), 8088), &settings);
    sql.start();
    for attempt in 0..5 {
        let statements = format!(
            "CREATE STREAM s{attempt} (v INT) WITH (kafka_topic='t{attempt}', value_format='JSON', partitions=3); \
             SELECT * FROM s{attempt};"
        );
        sql.run(&statements).expect("the topic should exist");
    }
}
