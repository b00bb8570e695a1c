//! The depot's node and its SQL server.

use std::net::SocketAddrV4;
use std::path::Path;
use std::process::Command;

use ottla_client::ProducerRecord;
use tokio::runtime::Runtime;

use crate::harness::client::Client;
use crate::harness::node::{Node, Setup};
use crate::harness::records::{self, Settings};
use crate::harness::service::Service;
use crate::kept::shop::run;
use crate::restore::fixture::FREQUENT_SNAPSHOTS;
use crate::tiered::fixture::node_with;

/// The `store` directory in the node's working directory. An Iceberg table stores absolute
/// locations, so the URL has to be the same wherever the archive is unpacked.
pub const STORE_URL: &str = "file:///proc/self/cwd/store";

/// Nothing expires, however old the archive gets.
const SETTINGS: &str = "log.retention.ms=-1\noffsets.retention.minutes=2147483647\nauto.create.topics.enable=false\n\
    offsets.topic.num.partitions=1\nshare.coordinator.state.topic.num.partitions=1\n\
    log.message.timestamp.after.max.ms=9223372036854775807\n\
    group.share.min.heartbeat.interval.ms=200\ngroup.share.heartbeat.interval.ms=200\n";

pub struct Depot {
    /// Started by the steps that need it.
    pub sql: Service,
    pub node: Node,
    pub setup: Setup,
    pub runtime: Runtime,
}

/// A node without data.
pub fn setup() -> Setup {
    let setup = node_with(&format!("{FREQUENT_SNAPSHOTS}{SETTINGS}"));
    let catalog = format!("{}:8181", setup.address().ip());
    setup.set("ottla.remote.storage.url", STORE_URL).set("ottla.iceberg.listener", catalog)
}

/// A node without data or object storage.
pub fn setup_without_bucket() -> Setup {
    with_settings(Setup::new())
}

/// Keeps a node from expiring anything, even with a topic's own retention.
pub fn with_settings(setup: Setup) -> Setup {
    let settings = SETTINGS.lines().filter_map(|line| line.split_once('='));
    settings
        .fold(setup, |setup, (key, value)| setup.set(key, value))
        .set("log.initial.task.delay.ms", i32::MAX)
        .set("transactional.id.expiration.ms", i32::MAX)
        .set("transaction.state.log.num.partitions", 1)
        .set("group.initial.rebalance.delay.ms", 0)
        .set("mirror.metadata.refresh.interval.ms", 500)
}

pub fn unpack(archive: &Path) -> Setup {
    unpack_into(setup(), archive)
}

pub fn unpack_into(setup: Setup, archive: &Path) -> Setup {
    run(Command::new("tar").arg("-xzf").arg(archive).arg("-C").arg(setup.directory()));
    setup
}

pub fn pack(setup: &Setup, archive: &Path) {
    pack_paths(setup, archive, &["data", "store", "sql/state"]);
}

/// Archives these paths in the node's working directory.
pub fn pack_paths(setup: &Setup, archive: &Path, paths: &[&str]) {
    let mut tar = Command::new("tar");
    tar.args(["--sparse", "--exclude=.uploads", "--owner=0", "--group=0", "-C"])
        .arg(setup.directory());
    run(tar.env("GZIP", "-9").arg("-czf").arg(archive).args(paths));
}

impl Depot {
    pub fn start(setup: Setup) -> Depot {
        let node = setup.start();
        let settings = format!(
            "bootstrap.servers={}\nksql.streams.state.dir=state\nksql.streams.commit.interval.ms=100\n\
             ksql.streams.cache.max.bytes.buffering=0\nksql.streams.auto.offset.reset=earliest\n\
             ksql.streams.num.stream.threads=1\n",
            setup.address()
        );
        let address = SocketAddrV4::new(*setup.address().ip(), 8088);
        let sql = Service::sql(&setup.directory().join("sql"), address, &settings);
        Depot { sql, node, setup, runtime: Runtime::new().expect("the runtime starts") }
    }

    pub fn client(&self) -> Client {
        Client::connect(self.node.address)
    }

    pub fn client_settings(&self) -> Settings {
        records::at(&self.setup.address().to_string())
    }

    pub fn write(&self, all: Vec<ProducerRecord>) {
        self.runtime.block_on(records::write(&self.client_settings(), all));
    }
}
