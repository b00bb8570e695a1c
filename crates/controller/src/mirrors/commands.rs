//! Creates and deletes mirrors, and applies an operator's actions to their topics.

use std::collections::BTreeSet;

use ottla_mirror::Tagged;
use ottla_mirror::command::{Action, Change, Command, CommandResult, Outcome};
use ottla_mirror::config::{MirrorConfig, Patterns, Properties};
use ottla_mirror::state::{Mirror, MirrorTopic, Rejection, Status, Stored, scoped};
use ottla_time::MonotonicMillis;
use ottla_wire::messages::{AlterPartitionResponse, MetadataRecord};

use crate::configs::VALUE_LENGTH_MAX;
use crate::controller::{Controller, ControllerResult};
use crate::rng::SeededRng;
use crate::topics::validate_name;

/// The number of records after which a command leaves the remaining topics for its next attempt.
pub(super) const RECORDS_PER_STEP: usize = 2000;

impl Controller {
    pub(crate) fn mirror_command(
        &self,
        command: Result<Command, String>,
        rng: &mut SeededRng,
        now: MonotonicMillis,
    ) -> ControllerResult {
        let mut outcome = Outcome::default();
        let decided =
            command.and_then(|command| self.change_mirror(command, rng, now, &mut outcome));
        let (records, result) = match decided.and_then(check_lengths) {
            Ok(records) => {
                outcome.offset = self.next_offset + records.len() as i64 - 1;
                (records, Ok(outcome))
            }
            Err(message) => (Vec::new(), Err(message)),
        };
        let unknown_tagged_fields = vec![CommandResult(result).field()];
        let response = AlterPartitionResponse { unknown_tagged_fields, ..Default::default() };
        ControllerResult::new(records, response)
    }

    fn change_mirror(
        &self,
        command: Command,
        rng: &mut SeededRng,
        now: MonotonicMillis,
        outcome: &mut Outcome,
    ) -> Result<Vec<MetadataRecord>, String> {
        let Command { mirror: name, id, change } = command;
        let Some(mut mirror) = Mirror::get(&self.image, &name).filter(|known| known.id == id)
        else {
            return match change {
                Change::Create(properties) => self.create_mirror(&name, id, properties),
                Change::Delete => Ok(Vec::new()),
                _ => Err(format!("Mirror '{name}' does not exist.")),
            };
        };
        let before = mirror.clone();
        let is_start = matches!(
            change,
            Change::SyncTopics { .. } | Change::Apply { action: Action::Start, .. }
        );
        let mut records = match change {
            Change::Create(_) => Vec::new(),
            Change::Alter(properties) => {
                MirrorConfig::new(&properties, &mirror.started)?;
                mirror.properties = properties;
                Vec::new()
            }
            Change::Delete => self.delete_mirror(&name, outcome)?,
            Change::Apply { action, patterns } => {
                let records = self.apply_action(&name, action, &patterns, outcome)?;
                if action == Action::Start {
                    outcome.topics.retain(|topic| {
                        MirrorTopic::writer(&self.image, topic).as_ref() == Some(&name)
                    });
                    if mirror.is_stopped {
                        mirror.restarted.extend(patterns.clone());
                    }
                    mirror.started.extend(patterns);
                } else if matches!(action, Action::Stop | Action::Promote)
                    && self.stops_last_topics(&name, &outcome.topics)
                {
                    mirror.is_stopped = true;
                    mirror.restarted.clear();
                }
                records
            }
            Change::SyncTopics { source_cluster_id, topics, vanished } => {
                if *mirror.source_cluster_id.get_or_insert(source_cluster_id.clone())
                    != source_cluster_id
                {
                    return Err(format!("Cluster {source_cluster_id} is not the mirror's source."));
                }
                let mut records = self.sync_topics(&name, &mirror, &topics, rng, now, outcome)?;
                // A started topic that exists already has been reversed.
                mirror.adopts_acls |=
                    outcome.topics.iter().any(|topic| self.image.topics.by_name(topic).is_some());
                let forgotten = vanished.iter().take(RECORDS_PER_STEP);
                records.extend(forgotten.map(|topic| Rejection::removal(&scoped(&name, topic))));
                records
            }
            Change::SyncAcls(acls) => self.sync_mirror_acls(&name, &mirror, &acls, rng, outcome),
            Change::AdoptAcls(acls) => self.adopt_acls(&name, &mut mirror, &acls, outcome),
            Change::Report(reports) => self.record_reports(reports),
        };
        // A pattern that starts nothing must not hand the ACLs and schemas back to the source.
        let restarted = Patterns::new(&mirror.restarted)?;
        if is_start && outcome.topics.iter().any(|topic| restarted.matches(topic)) {
            mirror.is_stopped = false;
            mirror.restarted.clear();
        }
        if mirror != before {
            records.insert(0, mirror.record(&name));
        }
        Ok(records)
    }

    fn create_mirror(
        &self,
        name: &str,
        id: u64,
        properties: Properties,
    ) -> Result<Vec<MetadataRecord>, String> {
        if validate_name(name).is_err() {
            let message = "A mirror's name consists of 1 to 249 letters, digits, '.', '_' and '-'.";
            return Err(message.to_owned());
        }
        if Mirror::get(&self.image, name).is_some() {
            return Err(format!("Mirror '{name}' already exists."));
        }
        self.check_mirror_support()?;
        let started = BTreeSet::new();
        MirrorConfig::new(&properties, &started)?;
        Ok(vec![
            Mirror {
                id,
                properties,
                started,
                source_cluster_id: None,
                is_stopped: false,
                restarted: BTreeSet::new(),
                adopts_acls: false,
            }
            .record(name),
        ])
    }

    fn delete_mirror(
        &self,
        name: &str,
        outcome: &mut Outcome,
    ) -> Result<Vec<MetadataRecord>, String> {
        let mut records = Vec::new();
        for (topic, entry) in MirrorTopic::all(&self.image) {
            if !entry.belongs_to(name) {
                continue;
            }
            if entry.handovers(&self.image).is_none() {
                return Err(format!(
                    "Mirror '{name}' cannot be deleted, because topic '{topic}' is not stopped. \
                     Promote or stop all of its topics first."
                ));
            }
            records.push(MirrorTopic { mirror: None, ..entry }.record(topic));
        }
        for (topic, _) in Rejection::owned_by(&self.image, name) {
            records.push(Rejection::removal(&scoped(name, topic)));
        }
        records.extend(self.keep_mirror_acls(name));
        records.push(Mirror::removal(name));
        outcome.is_partial = records.len() > RECORDS_PER_STEP;
        records.truncate(RECORDS_PER_STEP);
        Ok(records)
    }

    fn apply_action(
        &self,
        mirror: &str,
        action: Action,
        patterns: &[String],
        outcome: &mut Outcome,
    ) -> Result<Vec<MetadataRecord>, String> {
        let selected = Patterns::new(patterns)?;
        let topics = MirrorTopic::all(&self.image)
            .into_iter()
            .filter(|(name, entry)| entry.belongs_to(mirror) && selected.matches(name))
            .map(|(name, entry)| (name, self.act_on_topic(name, entry, action)));
        let rejected = Rejection::owned_by(&self.image, mirror)
            .into_iter()
            .filter(|(name, _)| selected.matches(name))
            .map(|(name, entry)| (name, act_on_rejection(&scoped(mirror, name), entry, action)));

        let mut records = Vec::new();
        for (name, changes) in topics.chain(rejected) {
            let Some(changes) = changes else { continue };
            if records.len() >= RECORDS_PER_STEP {
                outcome.is_partial = true;
                break;
            }
            outcome.topics.push(name.to_owned());
            records.extend(changes);
        }
        if outcome.topics.is_empty() && action != Action::Start {
            let patterns = patterns.join(",");
            return Err(format!(
                "Mirror '{mirror}' is not mirroring any topic that matches '{patterns}'."
            ));
        }
        Ok(records)
    }

    /// Returns true if the mirror has running topics, and all of them are among `stopped`.
    fn stops_last_topics(&self, mirror: &str, stopped: &[String]) -> bool {
        let stopped: BTreeSet<&str> = stopped.iter().map(String::as_str).collect();
        let mut running = MirrorTopic::of_mirror(&self.image, mirror);
        running.retain(|(_, entry)| entry.status != Status::Stopped);
        !running.is_empty() && running.iter().all(|(topic, _)| stopped.contains(&*topic.name))
    }

    /// Returns `None` if the action does not apply to the topic.
    fn act_on_topic(
        &self,
        name: &str,
        entry: MirrorTopic,
        action: Action,
    ) -> Option<Vec<MetadataRecord>> {
        let status = match (action, entry.status) {
            (Action::Start, Status::Stopped) => {
                entry.handovers(&self.image)?;
                // The next round decides whether the topic can be mirrored again.
                return Some(vec![MirrorTopic { mirror: None, ..entry }.record(name)]);
            }
            (Action::Pause | Action::Resume, Status::Stopped) => return None,
            (Action::Start | Action::Recover, status) => status,
            (Action::Pause, _) => Status::Paused,
            (Action::Resume, _) => Status::Active,
            (Action::Stop | Action::Promote, _) => Status::Stopped,
        };
        let topic = self.image.topics.by_id(entry.topic_id)?;
        let mut records = Vec::new();
        if action == Action::Recover {
            records.extend(self.recover_partitions(topic));
        } else if status != entry.status {
            records.push(MirrorTopic { status, ..entry }.record(name));
            records.extend(self.restart_partitions(topic, action));
        }
        Some(records)
    }
}

/// Returns `None` if the action does not apply to a rejected topic.
fn act_on_rejection(key: &str, entry: Rejection, action: Action) -> Option<Vec<MetadataRecord>> {
    match action {
        Action::Start => Some(vec![Rejection::removal(key)]),
        Action::Stop if entry.status != Status::Stopped => {
            Some(vec![Rejection { status: Status::Stopped, ..entry }.record(key)])
        }
        Action::Stop | Action::Recover => Some(Vec::new()),
        Action::Pause | Action::Resume | Action::Promote => None,
    }
}

/// Rejects a value that a configuration record cannot hold.
fn check_lengths(records: Vec<MetadataRecord>) -> Result<Vec<MetadataRecord>, String> {
    for record in &records {
        if let MetadataRecord::Config(config) = record
            && config.name.len().max(config.value.as_ref().map_or(0, String::len))
                > VALUE_LENGTH_MAX
        {
            return Err(format!(
                "The settings of a mirror or a topic exceed {VALUE_LENGTH_MAX} bytes. Use shorter \
                 patterns, and put certificates in files on the brokers."
            ));
        }
    }
    Ok(records)
}
