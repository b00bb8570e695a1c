//! Changes that operators and developers make to the running system.

use crate::harness::random::Random;
use crate::harness::wait::{until, until_true};
use crate::life::company::Company;
use crate::life::logins;
use crate::life::writer::Writer;

/// Adds an order column that the consumers do not know about.
pub fn add_column(company: &mut Company) {
    company.change_input(Writer::add_column);
}

/// Creates a topic that matches the application's subscription pattern.
pub fn add_topic(company: &mut Company) {
    let name = company.new_name("visits");
    company.cluster.client(1).create_replicated(&name, 3, 3, &[]);
    company.change_input(|writer| writer.visited.push(name));
}

/// Adds partitions to a topic that a group reads, or that the application or a connector writes.
pub fn add_partitions(company: &mut Company, random: &mut Random) {
    let topic = ["clicks", "named", "lines"][random.below(3)];
    let known = |partition| company.cluster.partition(topic, partition);
    let new = (0..).find(|partition| known(*partition).is_none()).expect("the process exits");
    let expected = (new + 1).to_string();
    company.cluster.tool("topics", &["--alter", "--topic", topic, "--partitions", &expected]);
    until("the partition has a leader", || (known(new)?.leader_id > 0).then_some(()));
}

/// Rotates the certificates on the running nodes, and checks that new connections use them.
pub fn change_certificates(company: &mut Company) {
    company.certificate = match company.certificate {
        logins::FIRST_CERTIFICATE => logins::OTHER_CERTIFICATE,
        _ => logins::FIRST_CERTIFICATE,
    };
    for id in 1..=3 {
        logins::install_certificate(company.cluster.setup(id).directory(), company.certificate);
    }
    let is_other = company.certificate == logins::OTHER_CERTIFICATE;
    for id in 1..=3 {
        until_true("the changed file is served", || {
            company.users.clients.trusts_other(&company.cluster, id) == is_other
        });
    }
    company.streams.stop();
    company.start_streams();
}

/// Rotates the passwords. Each service uses its new password after its next restart.
pub fn change_passwords(company: &mut Company) {
    let password = company.new_name("password");
    let users = &mut company.users;
    for user in [&mut users.streams, &mut users.sql, &mut users.connect, &mut users.registry] {
        user.change(&company.cluster, &password);
    }
    company.streams.stop();
    company.start_streams();
    company.sql.process.stop();
    company.start_sql();
    company.connect.process.stop();
    company.start_connect();
    company.registry.process.stop();
    company.start_registry();
}
