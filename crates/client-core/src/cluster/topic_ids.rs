//! Finds out whether offsets belong to a topic that was deleted and created again.

use std::ops::RangeInclusive;
use std::sync::Arc;

use ottla_wire::api::Request;
use ottla_wire::messages::{MetadataRequest, MetadataResponse};
use ottla_wire::{ErrorCode, Message, Uuid};

use super::{Cluster, Topics, refresh};
use crate::connection::Connection;
use crate::error::Error;
use crate::origins::is_other_topic;

impl Cluster {
    /// Chooses the version of a request about the offsets of `topics`. A version from
    /// `ids_min_version` on names topics by ID, and requires all IDs to be known.
    ///
    /// With an older version, the coordinator would take a topic for its successor of the same
    /// name. So this first asks the coordinator for the IDs, and fails with `UnknownTopicId` as the
    /// newer versions do.
    #[doc(hidden)]
    pub async fn version_for_offsets<R: Request>(
        &self,
        coordinator: &Connection,
        versions: RangeInclusive<i16>,
        ids_min_version: i16,
        topics: &[(Arc<str>, Uuid)],
    ) -> Result<i16, Error> {
        let (min_version, mut max_version) = versions.into_inner();
        if topics.iter().any(|(_, id)| id.is_zero()) {
            max_version = max_version.min(ids_min_version - 1);
        }
        let versions = min_version..=max_version;
        let version = coordinator.versions().newest::<R>(coordinator.address(), &versions)?;
        if version < ids_min_version && topics.iter().any(|(_, id)| !id.is_zero()) {
            self.check_topic_ids(coordinator, topics).await?;
        }
        Ok(version)
    }

    /// Refreshes the metadata of `topics`, and returns those whose name now belongs to another
    /// topic. A single broker may have stale metadata, so most of the brokers that respond must
    /// agree.
    #[doc(hidden)]
    pub async fn replaced_topics(
        &self,
        topics: &[(Arc<str>, Uuid)],
    ) -> Result<Vec<(Arc<str>, Uuid)>, Error> {
        let names = names(topics);
        let named = Topics::Named { names: &names, create: false };
        let image = self.refresh_once(named).await?;
        let mut replaced = topics.to_vec();
        replaced.retain(|(name, id)| is_other_topic(*id, image.topic_id(name)));
        if !replaced.is_empty() {
            let responses = self.query_several(&image, named).await;
            replaced.retain(|topic| {
                let agreeing = responses.iter().filter(|response| has_other_id(response, topic));
                agreeing.count() > responses.len() / 2
            });
        }
        Ok(replaced)
    }

    async fn check_topic_ids(
        &self,
        connection: &Connection,
        topics: &[(Arc<str>, Uuid)],
    ) -> Result<(), Error> {
        let names = names(topics);
        let versions = <MetadataRequest as Message>::VERSIONS;
        let named = Topics::Named { names: &names, create: false };
        let build = |version| refresh::request(version, named);
        let (response, _) = self.send_on(connection, &versions, &build, None).await?;
        if topics.iter().any(|topic| has_other_id(&response, topic)) {
            return Err(ErrorCode::UnknownTopicId.into());
        }
        Ok(())
    }
}

fn names(topics: &[(Arc<str>, Uuid)]) -> Vec<&str> {
    let mut names: Vec<&str> = topics.iter().map(|(name, _)| &**name).collect();
    names.sort_unstable();
    names.dedup();
    names
}

fn has_other_id(response: &MetadataResponse, (name, id): &(Arc<str>, Uuid)) -> bool {
    let topic = response.topics.iter().find(|topic| topic.name.as_deref() == Some(name));
    topic.is_some_and(|topic| is_other_topic(*id, topic.topic_id))
}
