//! Crashes and clean restarts of the services.

use crate::life::company::Company;
use crate::life::readers::Reader;

pub fn kill_streams(company: &mut Company) {
    company.streams.kill();
    company.start_streams();
}

pub fn restart_streams(company: &mut Company) {
    company.streams.stop();
    company.start_streams();
}

pub fn kill_sql(company: &mut Company) {
    company.sql.process.kill();
    company.start_sql();
}

pub fn restart_sql(company: &mut Company) {
    company.sql.process.stop();
    company.start_sql();
}

pub fn kill_connect(company: &mut Company) {
    company.connect.process.kill();
    company.start_connect();
}

pub fn restart_connect(company: &mut Company) {
    company.connect.process.stop();
    company.start_connect();
}

pub fn kill_registry(company: &mut Company) {
    company.registry.process.kill();
    company.start_registry();
}

pub fn restart_registry(company: &mut Company) {
    company.registry.process.stop();
    company.start_registry();
}

pub fn kill_readers(company: &mut Company) {
    company.replace_readers(Reader::kill);
}

pub fn restart_readers(company: &mut Company) {
    company.replace_readers(Reader::restart);
}
