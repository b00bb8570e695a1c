//! Services that move to another machine, with a new address and an empty disk.

use std::net::SocketAddrV4;

use crate::harness::node::own_host;
use crate::harness::part::Part;
use crate::life::company::Company;

pub fn streams(company: &mut Company) {
    company.streams.kill();
    company.streams.folder = company.new_folder();
    company.start_streams();
}

pub fn sql(company: &mut Company) {
    company.sql.process.kill();
    let folder = company.new_folder();
    move_to(&mut company.sql, folder);
    company.start_sql();
}

pub fn connect(company: &mut Company) {
    company.connect.process.stop();
    let folder = company.new_folder();
    move_to(&mut company.connect, folder);
    company.start_connect();
}

/// Moves the registry. Its clients are configured with both addresses.
pub fn registry(company: &mut Company) {
    company.registry.process.stop();
    company.registry.process.folder = company.new_folder();
    let [one, other] = company.registry_addresses;
    company.registry.address = if company.registry.address == one { other } else { one };
    company.start_registry();
}

fn move_to(part: &mut Part, folder: std::path::PathBuf) {
    part.process.folder = folder;
    part.address = SocketAddrV4::new(own_host(), part.address.port());
}
