//! Resolves the quota for a user and client ID through Kafka's eight precedence levels.

use std::collections::{BTreeMap, HashMap};

use foldhash::fast::FixedState;

type ByName<T> = HashMap<String, T, FixedState>;

/// A client quota type.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum QuotaKey {
    ProducerByteRate,
    ConsumerByteRate,
    RequestPercentage,
    ControllerMutationRate,
}

impl QuotaKey {
    /// All quota types.
    pub const ALL: [Self; 4] = [
        Self::ProducerByteRate,
        Self::ConsumerByteRate,
        Self::RequestPercentage,
        Self::ControllerMutationRate,
    ];

    /// Returns the name used in records and requests.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::ProducerByteRate => "producer_byte_rate",
            Self::ConsumerByteRate => "consumer_byte_rate",
            Self::RequestPercentage => "request_percentage",
            Self::ControllerMutationRate => "controller_mutation_rate",
        }
    }
}

/// The entity type for user quotas.
pub const USER: &str = "user";
/// The entity type for client ID quotas.
pub const CLIENT_ID: &str = "client-id";
/// The entity type for IP address quotas, which supports only [`CONNECTION_CREATION_RATE`].
pub const IP: &str = "ip";

/// The name of the IP address quota.
pub const CONNECTION_CREATION_RATE: &str = "connection_creation_rate";

/// The limits for a quota type, by entity.
#[derive(Clone, Debug, Default)]
pub struct Limits {
    pairs: ByName<ByName<f64>>,
    user_with_default_client: ByName<f64>,
    users: ByName<f64>,
    default_user_with_client: ByName<f64>,
    default_pair: Option<f64>,
    default_user: Option<f64>,
    clients: ByName<f64>,
    default_client: Option<f64>,
}

/// Determines which clients share a counter. Under a default quota, each user or client ID still
/// gets its own counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    UserAndClient,
    User,
    Client,
}

impl Limits {
    /// Extracts the limits for `key` from a cluster's quotas. Each entity maps entity types to
    /// names, where `None` means the default entity.
    #[must_use]
    pub fn new<'a>(
        key: QuotaKey,
        quotas: impl Iterator<Item = (&'a BTreeMap<String, Option<String>>, &'a BTreeMap<String, f64>)>,
    ) -> Self {
        let mut limits = Self::default();
        for (entity, values) in quotas {
            limits.update(key, entity, values);
        }
        limits
    }

    /// Sets an entity's limit for `key` from its current quotas, or removes it if they have none.
    pub fn update(
        &mut self,
        key: QuotaKey,
        entity: &BTreeMap<String, Option<String>>,
        values: &BTreeMap<String, f64>,
    ) {
        let limit = values.get(key.name()).copied();
        let set = |limits: &mut ByName<f64>, name: &String| match limit {
            Some(limit) => drop(limits.insert(name.clone(), limit)),
            None => drop(limits.remove(name)),
        };
        match (entity.get(USER), entity.get(CLIENT_ID)) {
            (Some(Some(user)), Some(Some(client))) => {
                let clients = self.pairs.entry(user.clone()).or_default();
                set(clients, client);
                if clients.is_empty() {
                    self.pairs.remove(user);
                }
            }
            (Some(Some(user)), Some(None)) => set(&mut self.user_with_default_client, user),
            (Some(Some(user)), None) => set(&mut self.users, user),
            (Some(None), Some(Some(client))) => set(&mut self.default_user_with_client, client),
            (Some(None), Some(None)) => self.default_pair = limit,
            (Some(None), None) => self.default_user = limit,
            (None, Some(Some(client))) => set(&mut self.clients, client),
            (None, Some(None)) => self.default_client = limit,
            (None, None) => {}
        }
    }

    /// Returns whether no limits are set, so that nothing needs to be recorded.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        let defaults = [self.default_pair, self.default_user, self.default_client];
        let named = [
            &self.user_with_default_client,
            &self.users,
            &self.default_user_with_client,
            &self.clients,
        ];
        defaults.iter().all(Option::is_none)
            && named.iter().all(|limits| limits.is_empty())
            && self.pairs.is_empty()
    }

    /// Returns the most specific limit and its scope, or `None` if no quota applies. Only user
    /// quotas apply to requests with an empty client ID.
    #[must_use]
    pub fn find(&self, user: &str, client_id: &str) -> Option<(Scope, f64)> {
        let has_client = !client_id.is_empty();
        let pair = |limit: Option<f64>| {
            limit.filter(|_| has_client).map(|limit| (Scope::UserAndClient, limit))
        };
        let by_user = |limit: Option<f64>| limit.map(|limit| (Scope::User, limit));
        let get = |limits: &ByName<f64>, name: &str| limits.get(name).copied();
        pair(self.pairs.get(user).and_then(|clients| get(clients, client_id)))
            .or_else(|| pair(get(&self.user_with_default_client, user)))
            .or_else(|| by_user(get(&self.users, user)))
            .or_else(|| pair(get(&self.default_user_with_client, client_id)))
            .or_else(|| pair(self.default_pair))
            .or_else(|| by_user(self.default_user))
            .or_else(|| {
                let limit = get(&self.clients, client_id).or(self.default_client)?;
                has_client.then_some((Scope::Client, limit))
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    type Entity = BTreeMap<String, Option<String>>;

    fn entity(user: Option<Option<&str>>, client: Option<Option<&str>>) -> Entity {
        let part = |kind: &str, name: Option<Option<&str>>| {
            name.map(|name| (kind.to_owned(), name.map(str::to_owned)))
        };
        part(USER, user).into_iter().chain(part(CLIENT_ID, client)).collect()
    }

    #[test]
    fn quota_precedence_matches_kafka() {
        let quotas: Vec<(Entity, BTreeMap<String, f64>)> = [
            entity(Some(Some("u")), Some(Some("c"))),
            entity(Some(Some("u")), Some(None)),
            entity(Some(Some("u")), None),
            entity(Some(None), Some(Some("c"))),
            entity(Some(None), Some(None)),
            entity(Some(None), None),
            entity(None, Some(Some("c"))),
            entity(None, Some(None)),
        ]
        .into_iter()
        .zip(1..)
        .map(|(entity, level)| {
            (entity, BTreeMap::from([("producer_byte_rate".to_owned(), f64::from(level))]))
        })
        .collect();
        let pair = Scope::UserAndClient;
        let user = Scope::User;
        let client = Scope::Client;
        let all = || quotas.iter().map(|(entity, values)| (entity, values));
        assert!(Limits::new(QuotaKey::ConsumerByteRate, all()).is_empty());
        let mut limits = Limits::new(QuotaKey::ProducerByteRate, all());
        let scopes = [pair, pair, user, pair, pair, user, client, client];
        for ((entity, values), scope) in all().zip(scopes) {
            assert_eq!(limits.find("u", "c"), Some((scope, values["producer_byte_rate"])));
            assert!(!limits.is_empty());
            limits.update(QuotaKey::ProducerByteRate, entity, &BTreeMap::new());
        }
        assert!(limits.is_empty());
        assert_eq!(limits.find("u", "c"), None);
    }

    #[test]
    fn only_limits_of_users_apply_without_a_client_id() {
        let limit_for = |entity: Entity| {
            let values = BTreeMap::from([("request_percentage".to_owned(), 5.0)]);
            let quotas = [(&entity, &values)];
            Limits::new(QuotaKey::RequestPercentage, quotas.into_iter()).find("u", "")
        };
        assert_eq!(limit_for(entity(Some(None), Some(None))), None);
        assert_eq!(limit_for(entity(None, Some(None))), None);
        assert_eq!(limit_for(entity(Some(None), None)), Some((Scope::User, 5.0)));
    }
}
