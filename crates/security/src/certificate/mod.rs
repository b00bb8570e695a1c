//! X.509 certificates: their names, and the principals derived from those names.
//!
//! The `x509-cert` crate (0.3) does not serve here. It rejects certificates that Java accepts, such as
//! those that are valid from before 1970. It also sorts the attributes of a name's component, and
//! prints names differently, which would change principals. Key stores need the DER reader anyway.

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
