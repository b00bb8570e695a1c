//! Checks that a bucket has the behavior that Ottla relies on. It needs an empty prefix and does
//! not delete the objects that it creates.
//!
//! Usage: `check_store URL [ENDPOINT]`, with credentials in the environment.

#[path = "../tests/stores/contract.rs"]
mod contract;

use ottla_object_store::{Environment, StoreSettings};

/// More objects than fit in one page of a listing.
const OBJECTS: usize = 1010;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut arguments = std::env::args().skip(1);
    let url = arguments.next().ok_or("usage: check_store URL [ENDPOINT]")?;
    let mut settings = StoreSettings::new(&url, Environment::new(std::env::vars_os()));
    settings.endpoint = arguments.next();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(contract::check(settings.open()?, OBJECTS));
    Ok(())
}
