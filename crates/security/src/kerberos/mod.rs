//! Kafka's configuration of Kerberos. The protocol itself is in `ottla-kerberos`.

mod login_options;
mod rules;

pub use login_options::{LoginOptions, SERVICE_NAME};
pub use rules::{LocalNameError, LocalNameRules};
