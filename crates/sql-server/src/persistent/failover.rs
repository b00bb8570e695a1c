//! Decides whether a query can continue after its topics have failed over from another cluster.
//!
//! A mirror copies each partition on its own, and the group's offsets only once per round. The progress
//! topic has the offsets that belong to the state, provided that all of the query's topics show the
//! source at one moment. Otherwise, the query waits for a user's decision.
//!
//! The note `failover` in the progress topic has the leader epoch of the last stop that was handled. It
//! is mirrored too, so a later cluster notices a failover that no server has handled.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::time::Duration;

use ottla_client::admin::OffsetAndMetadata;
use ottla_client::{Admin, Error, ErrorCode, Producer, ProducerRecord, TopicPartition, Uuid};
use ottla_mirror::command::Lineage;
use ottla_mirror::cutoff::Cutoff;
use ottla_sql::engine::VIEW_QUERY_PREFIX;
use ottla_state_topic::lineages;
use ottla_streams::{ProgressEntry, progress_topic};

use super::QueryHandle;
use super::ranges::{self, end_offsets};
use crate::views::OMISSION_KEY;

const NOTE_KEY: &str = "failover";
/// How often a waiting query checks whether the mirror or another server has released it.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

pub(crate) const INCONSISTENT: &str = "Its topics are not known to have been copied up to the same moment before a \
    failover, so its state and its offsets may disagree.";

/// The result of one attempt.
enum Verdict {
    Continues,
    Waits(String),
}

/// The contents of the progress topic that matter here.
#[derive(Default)]
struct Progress {
    handled_epoch: Option<i32>,
    commits: BTreeMap<TopicPartition, (Uuid, OffsetAndMetadata)>,
}

impl QueryHandle {
    /// Returns once the query may join its group.
    pub(super) async fn recover_from_failover(&self, admin: &Admin, producer: &Producer) {
        let mut resumptions = self.resumptions.subscribe();
        let mut shown = None;
        loop {
            // Only a RESUME that follows the explanation accepts the risk.
            let is_accepted =
                shown.as_ref().is_some_and(|cause: &String| cause.starts_with(INCONSISTENT))
                    && resumptions.has_changed().is_ok_and(|has_changed| has_changed);
            match self.try_to_recover(admin, producer, is_accepted).await {
                Ok(Verdict::Continues) => return,
                Ok(Verdict::Waits(cause)) if shown.as_ref() != Some(&cause) => {
                    tracing::error!(query = %self.query.id, cause, "query is waiting");
                    resumptions.mark_unchanged();
                    self.record_error(cause.clone(), false);
                    self.has_started.send_replace(true);
                    shown = Some(cause);
                }
                Ok(Verdict::Waits(_)) => {}
                Err(error) => {
                    tracing::warn!(query = %self.query.id, %error, "cannot check for a failover, will retry");
                }
            }
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }

    async fn try_to_recover(
        &self,
        admin: &Admin,
        producer: &Producer,
        is_accepted: bool,
    ) -> Result<Verdict, Error> {
        let group = self.query.config.application_id();
        let topic = progress_topic(group);
        let written = match lineages(admin.cluster(), self.written_topics(&topic)).await {
            // The query then runs without its progress topic.
            Err(error) if error.code() == Some(ErrorCode::TopicAuthorizationFailed) => {
                return Ok(Verdict::Continues);
            }
            found => found?,
        };
        let has_failed_over = written.values().any(Lineage::has_failed_over);
        let Some(own) = written.get(&topic) else {
            // The mirror may have copied the query's output, but not its progress topic.
            let has_state = written
                .iter()
                .any(|(name, lineage)| *name != self.query.sink_topic && lineage.has_failed_over());
            let lacks_progress = has_failed_over
                && end_offsets(admin, &[&topic]).await?.is_empty()
                && (has_state
                    || self.is_restored.load(Ordering::Relaxed)
                    || !admin.list_group_offsets(group, None).await?.is_empty());
            if lacks_progress && !is_accepted {
                return Ok(self.wait_for_decision());
            }
            if lacks_progress {
                self.view.resumed_without_progress.notify_one();
            }
            return Ok(Verdict::Continues);
        };
        if let Some((name, _)) = written.iter().find(|(_, lineage)| lineage.handovers.is_none()) {
            return Ok(Verdict::Waits(format!(
                "A mirror still copies the query's topic {name}. Promote or stop that topic."
            )));
        }
        let Some(epoch) = own.stop_epoch().filter(|_| has_failed_over).or(own.earlier_failover)
        else {
            return Ok(Verdict::Continues);
        };
        let mut progress = self.read_progress(admin, &topic).await?;
        if progress.handled_epoch >= Some(epoch) {
            return Ok(Verdict::Continues);
        }

        let inputs: BTreeSet<_> =
            progress.commits.keys().map(|key| key.topic.to_string()).collect();
        let inputs = lineages(admin.cluster(), Vec::from_iter(inputs)).await?;
        if let Some(name) = progress.lagging_input(admin, &inputs).await? {
            return Ok(Verdict::Waits(format!(
                "A mirror has not copied all the records of {name} that the query has processed. \
                 If its source is gone, stop that topic."
            )));
        }
        let has_all_input = progress.limit_to_copied(&inputs);
        // Only the cluster that has failed over knows its cutoffs.
        let is_consistent = has_all_input
            && progress.handled_epoch >= own.earlier_failover
            && Cutoff::are_consistent(written.values().flat_map(|lineage| &lineage.cutoffs));
        if !is_consistent && !is_accepted {
            return Ok(self.wait_for_decision());
        }

        // This fails once another server has started the query, which has then written the note.
        let offsets: Vec<_> =
            progress.commits.into_iter().map(|(key, (_, offset))| (key, offset)).collect();
        if !offsets.is_empty() {
            for (_, outcome) in admin.alter_group_offsets(group, &offsets).await? {
                match outcome {
                    Err(error) if error.code != ErrorCode::UnknownTopicOrPartition => {
                        return Err(error.into());
                    }
                    _ => {}
                }
            }
        }
        let is_view = self.query.id.starts_with(VIEW_QUERY_PREFIX);
        let omission = (is_view && !is_consistent).then(|| (OMISSION_KEY, INCONSISTENT.to_owned()));
        for (key, value) in omission.into_iter().chain([(NOTE_KEY, epoch.to_string())]) {
            let record = ProducerRecord::new(&topic[..], value).with_key(key).with_partition(0);
            producer.send(record).await?.await?;
        }
        tracing::info!(query = %self.query.id, is_consistent, "resuming from the progress topic after a failover");
        Ok(Verdict::Continues)
    }

    fn wait_for_decision(&self) -> Verdict {
        let rebuild = if self.query.id.starts_with(VIEW_QUERY_PREFIX) {
            "Rebuild the view with CREATE OR REPLACE, or drop it and create it again."
        } else {
            "To rebuild its result, drop its output and create it again."
        };
        Verdict::Waits(format!(
            "{INCONSISTENT} {rebuild} In a queries file, give it another name. To continue although \
             rows may be missing or counted twice, run RESUME {};",
            self.query.id
        ))
    }

    /// Returns the topics that a commit of the query writes to.
    fn written_topics(&self, progress_topic: &str) -> Vec<String> {
        let mut topics = BTreeSet::from([progress_topic.to_owned(), self.query.sink_topic.clone()]);
        topics.extend(self.query.monitor.failure_topic.clone());
        for subtopology in self.query.topology.topics(&self.query.config).unwrap_or_default() {
            topics.extend(subtopology.repartitions.keys().map(ToString::to_string));
            topics
                .extend(subtopology.changelogs.iter().map(|changelog| changelog.topic.to_string()));
        }
        // A source topic can double as a changelog.
        topics.retain(|topic| !self.query.source_topics.contains(topic));
        Vec::from_iter(topics)
    }

    async fn read_progress(&self, admin: &Admin, topic: &str) -> Result<Progress, Error> {
        let mut progress = Progress::default();
        // Invalid settings make the query itself fail.
        let Some(config) = self.consumer_config() else { return Ok(progress) };
        let ends = end_offsets(admin, &[topic]).await?;
        let all = ends.into_iter().map(|(partition, end)| (partition, 0..end)).collect();
        ranges::read(&config, all, |record| {
            if let Some((key, value)) = record.key.zip(record.value) {
                progress.apply(&key, &value);
            }
        })
        .await?;
        Ok(progress)
    }
}

impl Progress {
    fn apply(&mut self, key: &[u8], value: &[u8]) {
        if key == NOTE_KEY.as_bytes() {
            self.handled_epoch = str::from_utf8(value).ok().and_then(|text| text.parse().ok());
        } else if let Some(ProgressEntry::Partition(partition, commit)) =
            ProgressEntry::decode(key, value)
        {
            let offset = OffsetAndMetadata {
                offset: commit.offset,
                leader_epoch: None,
                metadata: commit.metadata,
            };
            self.commits.insert(partition, (commit.topic_id, offset));
        }
    }

    /// Returns an input that is still mirrored, and that ends before the query's commit.
    async fn lagging_input(
        &self,
        admin: &Admin,
        inputs: &BTreeMap<String, Lineage>,
    ) -> Result<Option<String>, Error> {
        let mirrored = inputs.iter().filter(|(_, lineage)| lineage.handovers.is_none());
        let mirrored: Vec<_> = mirrored.map(|(name, _)| &name[..]).collect();
        if mirrored.is_empty() {
            return Ok(None);
        }
        let ends = end_offsets(admin, &mirrored).await?;
        let lagging = self.commits.iter().find(|(partition, (topic_id, commit))| {
            mirrored.contains(&&*partition.topic)
                && [Uuid::ZERO, inputs[&*partition.topic].origin.topic_id].contains(topic_id)
                && ends.get(partition).copied().unwrap_or(0) < commit.offset
        });
        Ok(lagging.map(|(partition, _)| partition.topic.to_string()))
    }

    /// Keeps the commits in mirrored topics, and moves them back to the end of the copied records.
    /// Returns false if the query has processed records that were not copied.
    fn limit_to_copied(&mut self, inputs: &BTreeMap<String, Lineage>) -> bool {
        let mut has_all_input = true;
        self.commits.retain(|partition, (topic_id, commit)| {
            let lineage = inputs.get(&*partition.topic);
            // An input that is still mirrored has all the records by now.
            let handovers = lineage.map_or(Some(&[][..]), |lineage| lineage.handovers.as_deref());
            let index = usize::try_from(partition.partition).unwrap_or(usize::MAX);
            let copied_end = handovers
                .map(|handovers| handovers.get(index).map_or(0, |handover| handover.offset));
            if let Some(end) = copied_end.filter(|end| *end < commit.offset) {
                has_all_input = false;
                commit.offset = end;
            }
            let Some(lineage) = lineage else { return false };
            // The commit may belong to an earlier topic with this name.
            [Uuid::ZERO, lineage.origin.topic_id].contains(topic_id)
        });
        has_all_input
    }
}
