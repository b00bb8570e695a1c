//! An instance of Kafka Streams for the JVM and one of ours in one streams group (KIP-1071).
//!
//! The brokers refuse a member whose topology differs from the group's in any value or order, so a shared group also shows that
//! ours describes an application as the JVM does.

use anyhow::{Context, Result};

use super::application::{Application, Library};
use super::stage::Stage;
use super::{Options, takeover};

const SHARED: &str = "shared";
/// Without a cache, every update is a record.
const SETTINGS: [&str; 2] = ["group.protocol=streams", "statestore.cache.max.bytes=0"];
/// Settings that change what a member says of its topology.
const OTHER_TOPICS: [&str; 4] = [
    "topology.optimization=all",
    "replication.factor=1",
    "topic.segment.bytes=10485760",
    "windowstore.changelog.additional.retention.ms=3600000",
];
/// Each instance joins the one before it, takes tasks from it while both work, and then takes the rest.
const TURNS: [Library; 3] = [Library::Jvm, Library::Ottla, Library::Jvm];

/// Fails if an instance is refused or gets no tasks, or if the results are not those of one instance that stays.
pub fn judge(stage: &Stage, options: &Options) -> Result<String> {
    let parts = 2 * u32::try_from(TURNS.len())? - 1;
    let mut fed = 0;
    let mut feed = || {
        fed += 1;
        stage.feed(options, fed - 1, parts)
    };
    let mut earlier: Option<Application<'_>> = None;
    for (turn, library) in TURNS.into_iter().enumerate() {
        let context = || format!("turn {turn}, {library:?}");
        feed()?;
        let mut application = start(stage, library, SHARED, &[])?;
        if let Some(earlier) = earlier.take() {
            application.await_tasks(&["Jvm", "Ottla"]).with_context(context)?;
            // Both work on this part when the earlier one stops.
            feed()?;
            earlier.stop().with_context(context)?;
        }
        application.settle().with_context(context)?;
        println!("{}: done", context());
        earlier = Some(application);
    }
    earlier.map_or(Ok(()), Application::stop)?;
    let told = takeover::check(stage, SHARED)?;
    join_ours(stage).context("with other settings of the internal topics")?;
    Ok(told)
}

/// The JVM joins a group whose topology came from ours.
fn join_ours(stage: &Stage) -> Result<()> {
    let mut ours = start(stage, Library::Ottla, "optimised", &OTHER_TOPICS)?;
    ours.await_tasks(&["Ottla"])?;
    let mut of_jvm = start(stage, Library::Jvm, "optimised", &OTHER_TOPICS)?;
    of_jvm.await_tasks(&["Jvm", "Ottla"])?;
    of_jvm.stop()?;
    ours.stop()
}

/// One instance, with its library as its client id.
fn start<'a>(
    stage: &'a Stage,
    library: Library,
    id: &'a str,
    more: &[&str],
) -> Result<Application<'a>> {
    let client_id = format!("client.id={library:?}");
    Application::start(
        stage,
        library,
        id,
        1,
        &[&SETTINGS[..], &[client_id.as_str()], more].concat(),
    )
}
