//! Runs a JVM instance and an `ottla-streams` instance in one streams group (KIP-1071).
//!
//! Brokers reject a member whose topology differs from the group's in any value or ordering, so
//! this also shows that both libraries describe the topology identically.

use anyhow::{Context, Result};

use super::application::{Application, Library};
use super::environment::Environment;
use super::{Options, takeover};

const SHARED: &str = "shared";
/// Without a cache, every update produces a record.
const SETTINGS: [&str; 2] = ["group.protocol=streams", "statestore.cache.max.bytes=0"];
/// Settings that change the topology that a member reports.
const OTHER_TOPICS: [&str; 4] = [
    "topology.optimization=all",
    "replication.factor=1",
    "topic.segment.bytes=10485760",
    "windowstore.changelog.additional.retention.ms=3600000",
];
/// Each instance joins its predecessor, takes over some tasks while both are running, and then
/// takes over the rest.
const TURNS: [Library; 3] = [Library::Jvm, Library::Ottla, Library::Jvm];

/// Returns an error if an instance is rejected or gets no tasks, or if the results differ from
/// those of a single uninterrupted instance.
pub fn verify(environment: &Environment, options: &Options) -> Result<String> {
    let parts = 2 * u32::try_from(TURNS.len())? - 1;
    let mut fed = 0;
    let mut feed = || {
        fed += 1;
        environment.feed(options, fed - 1, parts)
    };
    let mut earlier: Option<Application<'_>> = None;
    for (turn, library) in TURNS.into_iter().enumerate() {
        let context = || format!("turn {turn}, {library:?}");
        feed()?;
        let mut application = start(environment, library, SHARED, &[])?;
        if let Some(earlier) = earlier.take() {
            application.await_tasks(&["Jvm", "Ottla"]).with_context(context)?;
            // Both instances are processing this part when the earlier instance stops.
            feed()?;
            earlier.stop().with_context(context)?;
        }
        application.settle().with_context(context)?;
        println!("{}: done", context());
        earlier = Some(application);
    }
    earlier.map_or(Ok(()), Application::stop)?;
    let output = takeover::check(environment, SHARED)?;
    join_ours(environment).context("with other settings of the internal topics")?;
    Ok(output)
}

/// Joins a JVM instance to a group whose topology came from `ottla-streams`.
fn join_ours(environment: &Environment) -> Result<()> {
    let mut ours = start(environment, Library::Ottla, "optimised", &OTHER_TOPICS)?;
    ours.await_tasks(&["Ottla"])?;
    let mut jvm = start(environment, Library::Jvm, "optimised", &OTHER_TOPICS)?;
    jvm.await_tasks(&["Jvm", "Ottla"])?;
    jvm.stop()?;
    ours.stop()
}

/// Starts one instance, with the library's name as its client ID.
fn start<'a>(
    environment: &'a Environment,
    library: Library,
    id: &'a str,
    extra: &[&str],
) -> Result<Application<'a>> {
    let client_id = format!("client.id={library:?}");
    Application::start(
        environment,
        library,
        id,
        1,
        &[&SETTINGS[..], &[client_id.as_str()], extra].concat(),
    )
}
