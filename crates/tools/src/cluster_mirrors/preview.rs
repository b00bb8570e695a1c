//! Shows what `--create`, `--alter` or `--start` would do, before the way back removes any records.

use std::io::{self, IsTerminal as _};

use ottla_cluster_view::format::{duration, pluralize};
use ottla_mirror::protocol::{Preview, Tail};
use ottla_mirror_client::{Error, MirrorClient};
use ottla_tool_options::options::EarlyExit;
use ottla_tool_options::output;

use super::cli::{Action, Arguments};
use super::command::{failure, print, warn};

pub(super) async fn dry_run(client: &MirrorClient, arguments: &Arguments) -> Result<(), EarlyExit> {
    let preview = preview(client, arguments).await.map_err(failure)?;
    let list = |verb, topics: Vec<String>| {
        let separator = if topics.is_empty() { "" } else { ": " };
        format!("Would {verb} {}{separator}{}", pluralize(topics.len(), "topic"), topics.join(", "))
    };
    print([list("create", Vec::from_iter(preview.created))])?;
    print([list("mirror back", Vec::from_iter(preview.reversed))])?;
    print(preview.tails.iter().map(describe))?;
    warn(preview.warnings);
    Ok(())
}

/// Lists the records that would be set aside, and asks whether to continue if there is a terminal.
pub(super) async fn confirm_truncation(
    client: &MirrorClient,
    arguments: &Arguments,
) -> Result<(), EarlyExit> {
    let tails = match preview(client, arguments).await {
        Ok(preview) => preview.tails,
        Err(Error::Unavailable(reason)) => {
            warn([format!("Cannot check whether the way back would set records aside. {reason}")]);
            return Ok(());
        }
        // The action reports these errors itself.
        Err(_) => return Ok(()),
    };
    if tails.is_empty() {
        return Ok(());
    }
    warn(tails.iter().map(describe));
    let effect = "The source has taken these topics over. They become read-only here, and their later \
                  records are truncated and set aside.";
    if !(io::stdin().is_terminal() && io::stdout().is_terminal()) {
        output::warn(format_args!("{effect} Use --dry-run to preview such a change."));
    } else if !output::is_confirmed(&format!("{effect} Do you want to continue? (y/n)"))? {
        return Err(EarlyExit::error("Nothing was changed."));
    }
    Ok(())
}

async fn preview(client: &MirrorClient, arguments: &Arguments) -> Result<Preview, Error> {
    let Arguments { action, mirror, properties, topics, .. } = arguments;
    if *action == Action::Start {
        client.preview(mirror, None, topics).await
    } else {
        client.preview(mirror, Some(properties.clone()), &[]).await
    }
}

fn describe(tail: &Tail) -> String {
    let Tail { topic, partition, offset_count, age_ms } = tail;
    let Some(count) = offset_count else {
        return format!(
            "{topic}-{partition} is offline, and may have records that the source lacks."
        );
    };
    let age = age_ms.map(|age_ms| format!(" The newest record is {} old.", duration(age_ms)));
    format!(
        "{topic}-{partition} has {} that the source lacks.{}",
        pluralize(*count, "offset"),
        age.unwrap_or_default()
    )
}
