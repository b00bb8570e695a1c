//! Services that move to another machine, with a new address and an empty disk.

use std::net::SocketAddrV4;

use crate::harness::node::unique_host;
use crate::harness::service::Service;
use crate::life::company::Company;

pub fn streams(company: &mut Company) {
    company.streams.kill();
    company.streams.directory = company.new_directory();
    company.start_streams();
}

pub fn sql(company: &mut Company) {
    company.sql.process.kill();
    let directory = company.new_directory();
    move_to(&mut company.sql, directory);
    company.start_sql();
}

pub fn connect(company: &mut Company) {
    company.connect.process.stop();
    let directory = company.new_directory();
    move_to(&mut company.connect, directory);
    company.start_connect();
}

/// Moves the registry. Its clients are configured with both addresses.
pub fn registry(company: &mut Company) {
    company.registry.process.stop();
    company.registry.process.directory = company.new_directory();
    let [one, other] = company.registry_addresses;
    company.registry.address = if company.registry.address == one { other } else { one };
    company.start_registry();
}

fn move_to(part: &mut Service, directory: std::path::PathBuf) {
    part.process.directory = directory;
    part.address = SocketAddrV4::new(unique_host(), part.address.port());
}
