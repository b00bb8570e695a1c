//! Tests the container image without a container engine.
//!
//! The trial builds a root directory from the real Containerfile, and runs each container in a
//! `chroot` with its own mount, network, PID and hostname namespaces. Mounts and network interfaces
//! exist only in those namespaces, and all files are in the scratch directory.

mod commands;
mod compose;
mod container;
mod containerfile;
mod corpus;
mod credentials;
mod network;
mod testcontainers;

use std::path::Path;

use anyhow::Result;

use self::containerfile::Image;

/// A named test of the image.
type Scenario = (&'static str, fn(&Image) -> Result<()>);

/// Builds the image from the files in `context`, and reports the outcome of each scenario.
pub fn run(scratch: &Path, context: &Path, report: &mut impl FnMut(&str, Result<()>)) {
    let image = match Image::build(scratch, context) {
        Ok(image) => image,
        Err(error) => return report("image", Err(error)),
    };
    for (name, scenario) in [commands::ALL, compose::ALL, testcontainers::ALL].concat() {
        report(&format!("image ({name})"), scenario(&image));
    }
    for (name, steps) in corpus::all() {
        report(&format!("image ({name})"), corpus::test(&image, steps));
    }
}
