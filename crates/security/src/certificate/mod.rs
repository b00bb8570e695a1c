//! X.509 certificates: their names, and the principals derived from those names.

pub(crate) mod der;
pub mod details;
pub mod host_name;
pub mod name;
pub mod principal_rules;
pub mod x509;

#[cfg(test)]
mod tests;

pub use details::{Details, Purpose};
pub use host_name::WrongHost;
pub use principal_rules::{PrincipalRules, RulesError};
pub use x509::{Certificate, NotACertificate};
