//! Services that cannot reach the brokers or the registry for a while, and must recover on their
//! own.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use crate::harness::random::Random;
use crate::life::company::{CONNECT, Company, REGISTRY, SQL, STREAMS};
use crate::life::events::nodes;
use crate::life::writer::Writer;

/// Longer than every service's `delivery.timeout.ms` and group session timeout.
const OUTAGE: Duration = Duration::from_secs(9);
/// Long enough for a few records to arrive.
const MOMENT: Duration = Duration::from_secs(2);

pub fn cut_off_streams(company: &mut Company) {
    cut_off(company, STREAMS);
}

pub fn cut_off_sql(company: &mut Company) {
    cut_off(company, SQL);
}

pub fn cut_off_connect(company: &mut Company) {
    cut_off(company, CONNECT);
}

/// Cuts the registry off from the brokers. It keeps serving the schemas that it has.
pub fn cut_off_registry(company: &mut Company) {
    cut_off(company, REGISTRY);
}

/// Partitions one node from the other nodes. Clients can still reach it.
pub fn cut_off_node(company: &mut Company, random: &mut Random) {
    let network = company.network.as_ref().expect("the event is possible");
    network.cut_off(nodes::any(random), &company.cluster.addresses());
    pass(OUTAGE);
    network.heal();
    nodes::all_in_sync(company);
}

fn cut_off(company: &mut Company, part: i32) {
    let network = company.network.as_ref().expect("the event is possible");
    network.isolate(&[part], &company.cluster.addresses());
    pass(OUTAGE);
    network.heal();
}

/// Takes all brokers down for the length of an outage.
pub fn stop_all_nodes(company: &mut Company) {
    (1..=3).for_each(|id| company.cluster.kill(id));
    pass(OUTAGE);
    company.cluster.start_together(&[1, 2, 3]);
}

/// Writes orders with a new schema while the consumers cannot reach the registry.
pub fn add_column_without_registry(company: &mut Company) {
    let registry = company.registry_addresses.map(SocketAddr::from);
    let network = company.network.as_ref().expect("the event is possible");
    network.isolate(&[STREAMS, SQL], &registry);
    company.change_input(Writer::add_column);
    pass(MOMENT);
    company.network.as_ref().expect("should succeed as before").heal();
}

/// Restarts the SQL server while the registry is down, although its statements refer to schemas.
pub fn restart_sql_without_registry(company: &mut Company) {
    company.sql.process.stop();
    company.registry.process.stop();
    company.start_sql();
    pass(MOMENT);
    company.start_registry();
}

/// Sleeps. These events test the duration itself, so there is no condition to wait for.
fn pass(time: Duration) {
    let end = Instant::now() + time;
    while let Some(left) = end.checked_duration_since(Instant::now()) {
        std::thread::sleep(left);
    }
}
