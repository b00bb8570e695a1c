//! Subscriptions and their rebalance listener.

use std::collections::BTreeSet;

use ottla_client_core::admin::{OffsetAndMetadata, TopicOffset};
use ottla_client_core::cluster::MetadataImage;
use ottla_client_core::{Error, TopicPartition};

use super::Reconciler;
use crate::assignors::AssignedTopics;
use crate::client::{AbortOnDrop, Consumer, misuse, mixed_subscription};
use crate::commits::Offsets;
use crate::config::GroupProtocol;
use crate::group::consumer_protocol::TopicSelection;

/// Callbacks for assignment changes. They are called inside `poll`.
pub trait RebalanceListener: Send {
    /// Called after partitions are assigned. Returns positions to start from instead of the
    /// committed offsets.
    fn assigned(&mut self, _partitions: &[TopicPartition]) -> Vec<(TopicPartition, i64)> {
        Vec::new()
    }

    /// Called before partitions are revoked. Returns offsets to commit first.
    fn revoked(
        &mut self,
        _partitions: &[TopicPartition],
    ) -> Vec<(TopicPartition, OffsetAndMetadata)> {
        Vec::new()
    }

    /// Like [`revoked`](Self::revoked), for offsets with explicit topic IDs. The consumer calls only
    /// this method, whose default implementation calls `revoked`.
    fn revoked_with_topic_ids(&mut self, partitions: &[TopicPartition]) -> Vec<TopicOffset> {
        self.revoked(partitions).into_iter().map(TopicOffset::from).collect()
    }

    /// Called after partitions are lost. They may already belong to another member, so their
    /// offsets cannot be committed.
    fn lost(&mut self, _partitions: &[TopicPartition]) {}
}

/// The default listener, which does nothing.
struct NoopListener;

impl RebalanceListener for NoopListener {}

/// How a subscription selects its topics.
enum SubscriptionType {
    Topics,
    Pattern(Box<dyn Fn(&str) -> bool + Send>),
    /// A regular expression that the coordinator evaluates.
    ServerPattern(String),
}

/// A subscription and the state of its group membership.
pub(crate) struct ActiveSubscription {
    kind: SubscriptionType,
    /// The subscribed topics. For a pattern, `None` until metadata arrives.
    pub(super) topics: Option<BTreeSet<String>>,
    pub(super) listener: Box<dyn RebalanceListener>,
    pub(super) must_join: bool,
    /// The attempt number and task of the join in progress.
    pub(crate) joining: Option<(u64, AbortOnDrop)>,
    pub(super) heartbeats: Option<AbortOnDrop>,
    /// Generation of the current assignment.
    pub(super) generation: i32,
    pub(super) previous: Vec<TopicPartition>,
    /// The topics that this member assigned. Set only on the group leader.
    pub(super) assigned_topics: Option<AssignedTopics>,
    /// Offsets of revoked partitions, to be committed before the next join.
    pub(super) pending_offsets: Offsets,
    /// Reconciliation state (consumer protocol only).
    pub(crate) reconciler: Option<Reconciler>,
}

impl ActiveSubscription {
    fn new(kind: SubscriptionType, topics: Option<BTreeSet<String>>) -> Self {
        Self {
            kind,
            topics,
            listener: Box::new(NoopListener),
            must_join: true,
            joining: None,
            heartbeats: None,
            generation: -1,
            previous: Vec::new(),
            assigned_topics: None,
            pending_offsets: Offsets::new(),
            reconciler: None,
        }
    }

    pub(crate) fn is_pattern(&self) -> bool {
        matches!(self.kind, SubscriptionType::Pattern(_))
    }

    pub(crate) fn is_server_pattern(&self) -> bool {
        matches!(self.kind, SubscriptionType::ServerPattern(_))
    }

    /// Returns the topics to request metadata for: the subscribed topics and, on the group leader,
    /// every member's topics.
    pub(crate) fn topics_of_interest(&self) -> impl Iterator<Item = &String> {
        let assigned = self.assigned_topics.iter().flat_map(AssignedTopics::names);
        self.topics.iter().flatten().chain(assigned)
    }

    pub(super) fn is_subscribed(&self, partition: &TopicPartition) -> bool {
        self.topics.as_ref().is_some_and(|topics| topics.contains(&*partition.topic))
    }

    /// Returns the subscription to send to the coordinator. For a client-side pattern, returns
    /// `None` until metadata arrives.
    pub(super) fn topic_selection(&self) -> Option<TopicSelection> {
        match &self.kind {
            SubscriptionType::ServerPattern(regex) => Some(TopicSelection::Regex(regex.clone())),
            SubscriptionType::Topics | SubscriptionType::Pattern(_) => {
                self.topics.clone().map(TopicSelection::Names)
            }
        }
    }

    fn set_topics(&mut self, topics: BTreeSet<String>) {
        if self.topics.as_ref() != Some(&topics) {
            self.topics = Some(topics);
            self.must_join = true;
        }
    }
}

impl Consumer {
    /// Subscribes to `topics`, whose partitions are divided among the group's members. Replaces the
    /// previous topics. An empty list is equivalent to [`unsubscribe`](Self::unsubscribe).
    ///
    /// Fails if `group.id` is not set, a topic name is empty, or the consumer uses a pattern or
    /// manual assignment.
    pub async fn subscribe<T: Into<String>>(
        &mut self,
        topics: impl IntoIterator<Item = T>,
    ) -> Result<(), Error> {
        let topics: BTreeSet<String> = topics.into_iter().map(Into::into).collect();
        if topics.is_empty() {
            self.unsubscribe().await;
            return Ok(());
        }
        if let Some(name) = topics.iter().find(|name| name.trim().is_empty()) {
            let detail = format!(
                "Topic collection to subscribe to cannot contain null or empty topic: {name:?}"
            );
            return Err(misuse(detail));
        }
        self.check_subscribing(|kind| matches!(kind, SubscriptionType::Topics))?;
        match &mut self.subscribed {
            Some(subscribed) => subscribed.set_topics(topics),
            None => {
                self.subscribed =
                    Some(ActiveSubscription::new(SubscriptionType::Topics, Some(topics)))
            }
        }
        Ok(())
    }

    /// Subscribes to these topics, with a listener for assignment changes.
    ///
    /// ```no_run
    /// # mod ottla_client {
    /// #     pub use ottla_client_core::{Error, TopicPartition};
    /// #     pub use ottla_consumer::{Consumer, RebalanceListener};
    /// # }
    /// use ottla_client::{Consumer, Error, RebalanceListener, TopicPartition};
    ///
    /// struct Log;
    ///
    /// impl RebalanceListener for Log {
    ///     fn assigned(&mut self, partitions: &[TopicPartition]) -> Vec<(TopicPartition, i64)> {
    ///         println!("assigned: {partitions:?}");
    ///         Vec::new()
    ///     }
    /// }
    ///
    /// # async fn example(mut consumer: Consumer) -> Result<(), Error> {
    /// consumer.subscribe_with_listener(["greetings"], Log).await
    /// # }
    /// ```
    pub async fn subscribe_with_listener<T: Into<String>>(
        &mut self,
        topics: impl IntoIterator<Item = T>,
        listener: impl RebalanceListener + 'static,
    ) -> Result<(), Error> {
        self.subscribe(topics).await?;
        self.set_rebalance_listener(listener)
    }

    /// Subscribes to all existing and future topics whose name `matches`.
    pub fn subscribe_matching(
        &mut self,
        matches: impl Fn(&str) -> bool + Send + 'static,
    ) -> Result<(), Error> {
        self.check_subscribing(|kind| matches!(kind, SubscriptionType::Pattern(_)))?;
        let kind = SubscriptionType::Pattern(Box::new(matches));
        match &mut self.subscribed {
            Some(subscribed) => subscribed.kind = kind,
            None => self.subscribed = Some(ActiveSubscription::new(kind, None)),
        }
        self.cluster.invalidate_metadata();
        Ok(())
    }

    /// Subscribes to all topics whose entire name matches a regular expression (RE2), which the
    /// coordinator evaluates (KIP-848). Requires `group.protocol=consumer`.
    pub fn subscribe_regex(&mut self, regex: impl Into<String>) -> Result<(), Error> {
        if self.config.group_protocol == GroupProtocol::Classic {
            return Err(misuse(
                "Subscribe to RE2/J pattern is not supported when using the CLASSIC protocol defined in config \
                 group.protocol"
                    .to_owned(),
            ));
        }
        let regex = regex.into();
        if regex.is_empty() {
            return Err(misuse("Topic pattern to subscribe to cannot be empty".to_owned()));
        }
        self.check_subscribing(|kind| matches!(kind, SubscriptionType::ServerPattern(_)))?;
        let kind = SubscriptionType::ServerPattern(regex);
        match &mut self.subscribed {
            Some(subscribed) => subscribed.kind = kind,
            None => self.subscribed = Some(ActiveSubscription::new(kind, None)),
        }
        Ok(())
    }

    /// Sets the rebalance listener for the current subscription.
    pub fn set_rebalance_listener(
        &mut self,
        listener: impl RebalanceListener + 'static,
    ) -> Result<(), Error> {
        let subscribed = self.subscribed.as_mut();
        let none = || misuse("a rebalance listener needs a subscription".to_owned());
        subscribed.ok_or_else(none)?.listener = Box::new(listener);
        Ok(())
    }

    /// Returns the subscribed topics. For a pattern, these are the topics currently known to match.
    pub fn subscription(&self) -> Vec<String> {
        let topics = self.subscribed.iter().filter_map(|own| own.topics.as_ref());
        topics.flatten().cloned().collect()
    }

    /// Unsubscribes: revokes all partitions and leaves the group.
    pub async fn unsubscribe(&mut self) {
        let offsets = self.revoke_all();
        for commit in self.submit(offsets).into_iter().chain(self.earlier_commits()) {
            // A failed commit is logged.
            let _ = commit.await;
        }
        self.positions.retain(&BTreeSet::new());
        self.leave_group("the consumer unsubscribed from all topics").await;
    }

    /// Returns whether a rebalance is in progress, during which transactional offset commits may be
    /// rejected.
    pub fn is_rebalancing(&self) -> bool {
        self.subscribed.as_ref().is_some_and(|subscribed| subscribed.joining.is_some())
    }

    /// Triggers a rebalance on the next poll. Has no effect with the consumer protocol. Fails if
    /// the consumer is not subscribed.
    pub fn enforce_rebalance(&mut self) -> Result<(), Error> {
        let none =
            || misuse("Tried to force a rebalance but consumer does not have a group.".to_owned());
        self.subscribed.as_mut().ok_or_else(none)?.must_join = true;
        Ok(())
    }

    fn check_subscribing(&self, is_same_type: fn(&SubscriptionType) -> bool) -> Result<(), Error> {
        self.require_group()?;
        let mixes = match &self.subscribed {
            Some(subscribed) => !is_same_type(&subscribed.kind),
            None => !self.positions.assigned().is_empty(),
        };
        if mixes { Err(mixed_subscription()) } else { Ok(()) }
    }

    /// Revokes all partitions. Returns the offsets that the listener wants committed, plus the
    /// pending offsets of partitions revoked since the last join.
    pub(crate) fn revoke_all(&mut self) -> Offsets {
        let assigned = self.positions.assigned();
        self.positions.remove(&assigned);
        let Some(subscribed) = &mut self.subscribed else { return Offsets::new() };
        let mut offsets = std::mem::take(&mut subscribed.pending_offsets);
        if !assigned.is_empty() {
            offsets.extend(
                self.positions.identify(subscribed.listener.revoked_with_topic_ids(&assigned)),
            );
        }
        offsets
    }

    /// Updates the topics that match a pattern subscription, and rejoins if the assigned topics
    /// have changed.
    pub(crate) fn topics_changed(&mut self, image: &MetadataImage) {
        let exclude_internal = self.config.exclude_internal_topics;
        let Some(subscribed) = &mut self.subscribed else { return };
        if let SubscriptionType::Pattern(matches) = &subscribed.kind {
            let topics =
                image.topics.values().filter(|topic| !(exclude_internal && topic.is_internal));
            let names = topics.map(|topic| topic.name.to_string());
            let matching = names.filter(|name| matches(name)).collect();
            subscribed.set_topics(matching);
        }
        // Like the Java client, track rack changes only if the group leader has a rack.
        let compare_racks = !self.config.client.rack.is_empty();
        let assigned = &subscribed.assigned_topics;
        if assigned.as_ref().is_some_and(|topics| topics.have_changed(image, compare_racks)) {
            subscribed.must_join = true;
        }
    }
}
