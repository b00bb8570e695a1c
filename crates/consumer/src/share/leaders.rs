//! The brokers that lead the assigned partitions, and the metadata requests that find them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use ottla_client_core::TopicPartition;
use ottla_client_core::cluster::{Backoff, Topics};
use tokio::time::Instant;

use super::heartbeats::MemberState;
use super::sessions::Partitions;
use super::shared::Shared;
use crate::client::AbortOnDrop;

/// Sends metadata requests one at a time, backing off while a topic or leader is missing.
#[derive(Default)]
pub(super) struct LeaderResolver {
    task: Option<AbortOnDrop>,
    is_refreshing: Arc<AtomicBool>,
    attempts: u32,
    not_before: Option<Instant>,
}

impl LeaderResolver {
    /// Groups the assigned partitions of subscribed topics by leader. Refreshes the metadata if it
    /// is stale or incomplete.
    pub(super) fn find(
        &mut self,
        shared: &Arc<Shared>,
        member: &MemberState,
    ) -> BTreeMap<i32, Partitions> {
        let image = shared.cluster.metadata();
        let known = member.topics.iter().filter_map(|name| image.topic(name));
        let names: BTreeMap<_, _> = known.map(|topic| (topic.topic_id, &topic.name)).collect();
        let mut is_complete = names.len() == member.topics.len();
        let mut leaders: BTreeMap<i32, Partitions> = BTreeMap::new();
        for id in &member.assignment {
            let led = names.get(&id.topic_id).and_then(|name| {
                let partition = TopicPartition::new(Arc::clone(name), id.partition);
                Some((image.leader(&partition).ok()?.id, partition))
            });
            match led {
                Some((node, partition)) => {
                    drop(leaders.entry(node).or_default().insert(*id, partition))
                }
                None => is_complete = false,
            }
        }
        if is_complete && shared.cluster.is_fresh_for(member.topics.iter().map(String::as_str)) {
            self.attempts = 0;
            self.not_before = None;
        } else if !self.is_refreshing.load(Ordering::Acquire) && self.resumes_at().is_none() {
            self.refresh(shared, member.topics.clone());
        }
        leaders
    }

    /// Returns when the current backoff ends, if there is one.
    pub(super) fn resumes_at(&self) -> Option<Instant> {
        self.not_before.filter(|at| Instant::now() < *at)
    }

    fn refresh(&mut self, shared: &Arc<Shared>, topics: BTreeSet<String>) {
        let client = &shared.config.client;
        let backoff = Backoff::new(client.retry_backoff, client.retry_backoff_max);
        self.attempts = self.attempts.saturating_add(1);
        let delay = backoff.after(self.attempts, shared.cluster.random().next_u64());
        self.not_before = Some(Instant::now() + delay);
        self.is_refreshing.store(true, Ordering::Release);
        let shared = Arc::clone(shared);
        let is_refreshing = Arc::clone(&self.is_refreshing);
        self.task = Some(AbortOnDrop::new(async move {
            let names: Vec<&str> = topics.iter().map(String::as_str).collect();
            let named = Topics::Named { names: &names, create: shared.config.create_topics };
            let result = shared.cluster.refresh_once(named).await;
            let rejection = result.map(|image| image.refusal(names.iter().copied()));
            if let Some(error) = rejection.map_or_else(Some, |rejection| rejection.map(Into::into))
            {
                shared.report("Metadata", &error);
            }
            is_refreshing.store(false, Ordering::Release);
            shared.changed.notify_one();
        }));
    }
}
