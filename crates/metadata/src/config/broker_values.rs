//! A snapshot of a broker's layered configuration.
//!
//! Dynamic values are shared with the metadata image that they come from, so cloning is cheap.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ottla_ids::NodeId;

use super::broker::{find, synonyms};
use super::listener::ListenerValues;
use super::resolve::{self, Layers, Values};
use super::{BrokerSetting, Integer};
use crate::MetadataImage;
use crate::image::ConfigResource;

/// A broker's static, per-broker dynamic and cluster-wide dynamic configuration.
#[derive(Clone, Debug)]
pub struct BrokerValues {
    file: Arc<Values>,
    per_broker: Arc<Values>,
    cluster: Arc<Values>,
}

impl BrokerValues {
    /// Builds the configuration of broker `node_id`. `file` holds the values from its properties
    /// file and command line, and `image` supplies the dynamic values.
    #[must_use]
    pub fn new(file: Arc<Values>, node_id: NodeId, image: &MetadataImage) -> Self {
        let set = |resource| image.configs.get(&resource).cloned().unwrap_or_default();
        Self {
            file,
            per_broker: set(ConfigResource::broker(node_id)),
            cluster: set(ConfigResource::all_brokers()),
        }
    }

    /// Returns a copy with these changes applied to the per-broker values. `None` removes a value.
    #[must_use]
    pub fn with_overrides(
        &self,
        changes: impl IntoIterator<Item = (String, Option<String>)>,
    ) -> Self {
        let mut own = Values::clone(&self.per_broker);
        for (name, value) in changes {
            match value {
                Some(value) => own.insert(name, value),
                None => own.remove(&name),
            };
        }
        Self { per_broker: Arc::new(own), ..self.clone() }
    }

    /// Returns the values from the properties file and command line.
    #[must_use]
    pub fn file(&self) -> &Arc<Values> {
        &self.file
    }

    /// Returns the cluster-wide dynamic values.
    #[must_use]
    pub fn cluster(&self) -> &Values {
        &self.cluster
    }

    /// Returns the layers used to resolve topic and broker settings.
    #[must_use]
    pub fn layers(&self) -> Layers<'_> {
        Layers { broker: Some(&self.per_broker), cluster: Some(&self.cluster), file: &self.file }
    }

    /// Returns a setting's effective value in Kafka's canonical form, or `None` if the setting has
    /// neither a value nor a default.
    #[must_use]
    pub fn text<T>(&self, setting: BrokerSetting<T>) -> Option<String> {
        self.text_by_name(setting.name())
    }

    /// Like [`Self::text`], but for a name that is known only at run time. An unknown name has no
    /// value.
    #[must_use]
    pub fn text_by_name(&self, name: &str) -> Option<String> {
        let key = &find(name)?.key;
        resolve::effective_value(key, &resolve::broker(key, synonyms(name), self.layers()))
    }

    /// Returns the names of all settings that have a static or dynamic value.
    #[must_use]
    pub fn names(&self) -> BTreeSet<&str> {
        let names =
            [&self.file, &self.per_broker, &self.cluster].into_iter().flat_map(|set| set.keys());
        names.map(String::as_str).collect()
    }

    /// Returns a listener's configuration.
    #[must_use]
    pub fn listener(&self, name: &str) -> ListenerValues<'_> {
        ListenerValues::new(name, self.layers())
    }

    /// Returns a setting's effective value as an integer. Returns `None` if [`BrokerValues::text`]
    /// does, or if the value is not an integer.
    #[must_use]
    pub fn number(&self, setting: BrokerSetting<impl Integer>) -> Option<i64> {
        self.text(setting).and_then(|value| value.parse().ok())
    }

    /// Returns the integer value of a setting that has a default. An unparsable value falls back to
    /// the default: values are validated before they are stored, but the metadata may have been
    /// written by other software.
    #[must_use]
    pub fn long(&self, setting: BrokerSetting<i64>) -> i64 {
        let default = || setting.key().default?.parse().ok();
        self.number(setting).or_else(default).expect("the key has a numeric default")
    }

    /// Like [`BrokerValues::long`], but for a setting of type INT.
    #[must_use]
    pub fn int(&self, setting: BrokerSetting<i64>) -> i32 {
        i32::try_from(self.long(setting)).unwrap_or(i32::MAX)
    }

    /// Like [`BrokerValues::long`], but for a size or a count.
    #[must_use]
    pub fn size(&self, setting: BrokerSetting<i64>) -> usize {
        usize::try_from(self.long(setting)).unwrap_or(0)
    }

    /// Returns a millisecond setting as a duration, or `None` if it is negative, which means no
    /// limit.
    #[must_use]
    pub fn duration(&self, setting: BrokerSetting<i64>) -> Option<Duration> {
        u64::try_from(self.long(setting)).ok().map(Duration::from_millis)
    }

    /// Returns a boolean setting, or `false` if it has neither a value nor a default.
    #[must_use]
    pub fn flag(&self, setting: BrokerSetting<bool>) -> bool {
        self.text(setting).is_some_and(|value| value == "true")
    }

    /// Returns true if the setting appears in the properties file or on the command line.
    #[must_use]
    pub fn is_configured<T>(&self, setting: BrokerSetting<T>) -> bool {
        self.file.contains_key(setting.name())
    }

    /// Returns true if the setting has a static or dynamic value.
    #[must_use]
    pub fn is_set<T>(&self, setting: BrokerSetting<T>) -> bool {
        self.is_configured(setting) || self.is_dynamic(setting.name())
    }

    /// Returns true if a setting with this name has a dynamic value.
    #[must_use]
    pub fn is_dynamic(&self, name: &str) -> bool {
        self.per_broker.contains_key(name) || self.cluster.contains_key(name)
    }
}
