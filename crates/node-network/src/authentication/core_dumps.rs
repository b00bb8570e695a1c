//! Disables core dumps, which would contain this process's private keys and passwords.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Prevents the operating system from writing a core dump if this process crashes. A debugger can
/// still attach.
pub(super) fn disable() {
    let Rlimit { maximum, .. } = getrlimit(Resource::Core);
    if let Err(error) = setrlimit(Resource::Core, Rlimit { current: Some(0), maximum }) {
        tracing::warn!(%error, "a crash of this process would write its keys into a core file");
    }
}
