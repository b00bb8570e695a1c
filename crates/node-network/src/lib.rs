//! A node's listeners and connections, with their TLS and SASL.
//!
//! Requests go to the broker or to a [`connections::ControllerHandler`]. This crate knows nothing
//! about the metadata log, the controller or the order of startup.
//!
//! Log targets match by prefix, so the logger `ottla_node` also controls this crate.
//!
//! # Layout
//! - [`connections`]: listeners, connections and their limits
//! - [`authentication`]: TLS and SASL for listeners and for connections to other nodes
//! - [`config`]: a node's roles and the addresses of its controllers
#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

pub mod authentication;
pub mod config;
pub mod connections;

use std::sync::Arc;

use ottla_metadata::{MetadataDelta, MetadataImage};

/// Receives each new image in order, along with the delta from the previous image.
pub type Publish = Box<dyn FnMut(&Arc<MetadataImage>, &MetadataDelta) + Send>;
