//! Runs the actions. Results go to standard output and warnings to standard error, so that scripts
//! can parse the tables and the JSON.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::process::ExitCode;
use std::time::Duration;

use ottla_client::admin::{Admin, ConfigResource, ConfigResourceKind, DescribeConfigsOptions};
use ottla_cluster_view::format::{duration, pluralize};
use ottla_cluster_view::text::visible;
use ottla_mirror::protocol::{Freshness, PartitionStatus, State};
use ottla_mirror_client::{Error, MirrorClient, is_rejected, notices, topic_names};
use ottla_tool_options::options::{EarlyExit, finish};
use ottla_tool_options::{connect, output};
use tokio::time::Instant;

use super::cli::{self, Action, Arguments};
use super::{display, preview};

/// How long to wait for new partitions to leave `LOG_ALIGNMENT`.
const ALIGNMENT_TIMEOUT: Duration = Duration::from_secs(10);

struct Command {
    admin: Admin,
    client: MirrorClient,
    arguments: Arguments,
}

/// Runs the subcommand.
pub fn run(arguments: &[String]) -> ExitCode {
    finish(cluster_mirrors(arguments))
}

fn cluster_mirrors(arguments: &[String]) -> Result<(), EarlyExit> {
    let parser = cli::parser();
    let options = parser.parse(arguments)?;
    let arguments = Arguments::from_options(&options)?;
    let properties = connect::command_config(options.value("command-config")?)?;
    connect::block_on(async {
        let admin = connect::admin(options.value("bootstrap-server")?, properties)?;
        let client = MirrorClient::new(admin.cluster().clone());
        Command { admin, client, arguments }.run().await
    })
}

impl Command {
    async fn run(&self) -> Result<(), EarlyExit> {
        let client = &self.client;
        let Arguments { action, mirror, properties, topics, .. } = &self.arguments;
        if self.arguments.is_dry_run {
            return preview::dry_run(client, &self.arguments).await;
        }
        if matches!(action, Action::Create | Action::Alter | Action::Start) {
            preview::confirm_truncation(client, &self.arguments).await?;
        }
        match action {
            Action::Create => {
                let findings = client.create(mirror, properties.clone()).await.map_err(failure)?;
                output::line(format_args!("Created mirror {mirror}"))?;
                warn(findings.into_iter().map(|finding| finding.text));
                self.report_alignment().await
            }
            Action::Alter => {
                let findings = client.alter(mirror, properties.clone()).await.map_err(failure)?;
                warn(findings.into_iter().map(|finding| finding.text));
                output::line(format_args!("Altered mirror {mirror}"))
            }
            Action::Start => {
                self.report("Started", &client.start(mirror, topics).await.map_err(failure)?)?;
                self.report_alignment().await
            }
            Action::Pause => self.pause().await,
            Action::Resume => {
                self.report("Resumed", &client.resume(mirror, topics).await.map_err(failure)?)
            }
            Action::Recover => {
                self.report("Retrying", &client.recover(mirror, topics).await.map_err(failure)?)
            }
            Action::Stop => self.stop().await,
            Action::Promote => self.promote().await,
            Action::Verify => self.verify().await,
            Action::Delete => {
                let findings = client.delete(mirror).await.map_err(failure)?;
                warn(findings.into_iter().map(|finding| finding.text));
                output::line(format_args!("Deleted mirror {mirror}"))
            }
            Action::List => output::line(display::mirrors(&client.list().await.map_err(failure)?)),
            Action::Describe => self.describe().await,
        }
    }

    async fn pause(&self) -> Result<(), EarlyExit> {
        let Arguments { mirror, topics, .. } = &self.arguments;
        let mut partitions = self.client.pause(mirror, topics).await.map_err(failure)?;
        partitions.retain(|row| !matches!(row.state, State::Stopping | State::Stopped));
        let paused = topic_names(&partitions);
        self.report("Paused", &paused)?;
        if let Err(error) = self.warn_about_compaction(&paused).await {
            warn([format!(
                "Resume compacted topics within their delete.retention.ms. Cannot check which \
                 topics are compacted: {error}"
            )]);
        }
        Ok(())
    }

    async fn stop(&self) -> Result<(), EarlyExit> {
        let Arguments { mirror, topics, .. } = &self.arguments;
        // A failover must not depend on this list.
        let rejected = self.client.rejected_topics(mirror, topics).await.unwrap_or_default();
        let partitions = self.client.stop(mirror, topics).await.map_err(failure)?;
        self.report("Stopped", &topic_names(&partitions))?;
        print(partitions.iter().flat_map(notices))?;
        print(rejected.iter().map(|topic| format!("{topic}: None of its records were copied.")))?;
        self.warn_about_problems(&[]).await;
        output::warn(
            "The copy lacks any records that the source took after its last response, and any topics \
             and partitions that were added since the last round. If the source is running, it still \
             takes writes. Deny Write on these topics there.",
        );
        Ok(())
    }

    async fn promote(&self) -> Result<(), EarlyExit> {
        let Arguments { mirror, topics, timeout, .. } = &self.arguments;
        let promotion = self.client.promote(mirror, topics, *timeout).await.map_err(failure)?;
        self.report("Promoted", &promotion.promoted)?;
        if !promotion.already_stopped.is_empty() {
            let stopped = promotion.already_stopped.join(", ");
            print([format!("Already stopped, and not compared with the source: {stopped}")])?;
        }
        print(promotion.notes.iter().map(|note| format!("NOTE: {note}")))
    }

    async fn verify(&self) -> Result<(), EarlyExit> {
        let Arguments { mirror, topics, accepted, .. } = &self.arguments;
        let mut verification = self.client.verify(mirror, topics).await.map_err(failure)?;
        for name in accepted {
            if !verification.accept(name) {
                warn([format!("--accept {name} matches no unsafe difference.")]);
            }
        }
        let mut findings = Vec::from_iter(&verification.findings);
        findings.sort_by_key(|finding| (finding.is_unsafe, Reverse(finding.scope)));
        let accepted = verification.accepted.iter().map(|finding| ("ACCEPTED", finding));
        let others = findings.iter().map(|finding| (finding.label(), *finding));
        let mut lines: Vec<_> = accepted
            .chain(others)
            .map(|(label, finding)| format!("{label}: {}", finding.text))
            .collect();
        // A finding about a group is repeated for each of its topics.
        let mut seen = BTreeSet::new();
        lines.retain(|line| seen.insert(line.clone()));
        print(lines)?;
        if !verification.is_safe() {
            return Err(EarlyExit::error(display::unsafe_verdict(&findings)));
        }
        output::line(format_args!(
            "Verified {} of {} in mirror {mirror}. It is safe to switch.",
            pluralize(verification.partitions.len(), "partition"),
            pluralize(topic_names(&verification.partitions).len(), "topic"),
        ))
    }

    async fn describe(&self) -> Result<(), EarlyExit> {
        let Arguments { mirror, only_failed, is_json, .. } = &self.arguments;
        let mirror = Some(mirror.as_str()).filter(|mirror| !mirror.is_empty());
        let mut partitions =
            self.client.describe(mirror, Freshness::Fresh).await.map_err(failure)?;
        partitions.retain(|row| !only_failed || row.state == State::Failed);
        if *is_json {
            return output::line(display::json(&partitions));
        }
        output::line(display::partitions(&partitions))?;
        warn(partitions.iter().flat_map(notices));
        self.warn_about_problems(&partitions).await;
        Ok(())
    }

    fn report(&self, verb: &str, topics: &[String]) -> Result<(), EarlyExit> {
        let count = pluralize(topics.len(), "topic");
        let mirror = &self.arguments.mirror;
        let separator = if topics.is_empty() { "" } else { ": " };
        print([format!("{verb} {count} in mirror {mirror}{separator}{}", topics.join(", "))])
    }

    /// Reports rejected topics, and the records that the way back has set aside. The change itself
    /// has succeeded, so a failure here is only a warning.
    async fn report_alignment(&self) -> Result<(), EarlyExit> {
        let Arguments { mirror, selection, .. } = &self.arguments;
        let is_done = |row: &PartitionStatus| {
            row.state != State::LogAlignment || !selection.matches(&row.topic)
        };
        let deadline = Instant::now() + ALIGNMENT_TIMEOUT;
        let result = self.client.describe_until(mirror, Freshness::Cached, deadline, is_done).await;
        let Ok(mut partitions) = result.map_err(|error| warn([error.to_string()])) else {
            return Ok(());
        };
        partitions.retain(|row| selection.matches(&row.topic));
        print(partitions.iter().flat_map(notices))?;
        let stopped =
            partitions.iter().filter(|row| row.state == State::Stopped && row.partition == 0);
        warn(stopped.filter(|row| !is_rejected(row)).map(|row| {
            format!("Topic '{}' stays stopped. To mirror it again, delete it first.", row.topic)
        }));
        if !partitions.iter().all(is_done) {
            output::warn(
                "Some partitions are still in LOG_ALIGNMENT. Follow them with --describe.",
            );
        }
        partitions.retain(|row| {
            is_rejected(row) || matches!(row.state, State::Failed | State::LogAlignment)
        });
        self.warn_about_problems(&partitions).await;
        Ok(())
    }

    /// Prints the errors of partitions and of the selected mirrors, and the settings that were left out.
    async fn warn_about_problems(&self, partitions: &[PartitionStatus]) {
        let Arguments { mirror, selection, .. } = &self.arguments;
        warn(display::partition_errors(partitions));
        match self.client.list().await {
            Ok(mut mirrors) => {
                mirrors.retain(|listed| mirror.is_empty() || listed.name == *mirror);
                warn(mirrors.iter().flat_map(|listed| display::mirror_problems(listed, selection)));
            }
            Err(error) => warn([error.to_string()]),
        }
    }

    async fn warn_about_compaction(&self, topics: &[String]) -> Result<(), ottla_client::Error> {
        let resource = |name| ConfigResource { kind: ConfigResourceKind::Topic, name };
        let resources: Vec<_> = topics.iter().cloned().map(resource).collect();
        let options = DescribeConfigsOptions::default();
        for (resource, entries) in self.admin.describe_configs(&resources, &options).await? {
            let entries = entries?;
            let value =
                |name: &str| entries.iter().find(|entry| entry.name == name)?.value.as_deref();
            if value("cleanup.policy").is_some_and(|policy| policy.contains("compact"))
                && let Some(Ok(retention_ms)) = value("delete.retention.ms").map(str::parse)
            {
                output::warn(format_args!(
                    "Topic '{}' is compacted. Resume it within delete.retention.ms ({}), or the \
                     source may remove tombstones before they are copied.",
                    resource.name,
                    duration(retention_ms)
                ));
            }
        }
        Ok(())
    }
}

pub(super) fn failure(error: Error) -> EarlyExit {
    match error {
        Error::Client(error) => EarlyExit::error(connect::message(&error)),
        error => EarlyExit::error(visible(&error.to_string())),
    }
}

/// Prints lines that can quote the source.
pub(super) fn print(lines: impl IntoIterator<Item = String>) -> Result<(), EarlyExit> {
    lines.into_iter().try_for_each(|line| output::line(visible(&line)))
}

pub(super) fn warn(lines: impl IntoIterator<Item = String>) {
    for line in lines {
        output::warn(visible(&line));
    }
}
