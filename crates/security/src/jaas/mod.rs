//! JAAS configuration, from `sasl.jaas.config` or from the file named by
//! `java.security.auth.login.config`.
//!
//! # Layout
//! - `tokens`: a tokenizer that matches Java's `StreamTokenizer`
//! - [`module`]: login modules and their options
//! - [`context`]: selects the modules for a listener and mechanism, or for a client

pub mod context;
pub mod module;
mod tokens;

pub use context::{LoginFile, client_modules, server_modules};
pub use module::{JaasError, LoginModule};
