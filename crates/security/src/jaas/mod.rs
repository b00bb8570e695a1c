//! JAAS configuration, from `sasl.jaas.config` or from the file named by
//! `java.security.auth.login.config`.

pub mod context;
mod java_options;
pub mod module;
mod tokens;

pub use context::{LoginFile, client_modules, server_modules};
pub use java_options::system_property;
pub use module::{JaasError, LoginModule};
