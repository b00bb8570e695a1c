//! The API versions and feature levels that a broker supports.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use ottla_connection::newest_version;
use ottla_wire::ApiKey;
use ottla_wire::api::Request;
use ottla_wire::messages::ApiVersionsResponse;

use crate::error::Error;

/// A feature's finalized levels in the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finalized {
    /// The feature's name.
    pub name: String,
    /// The lowest finalized level.
    pub min_level: i16,
    /// The highest finalized level.
    pub max_level: i16,
}

/// A feature's supported levels on the broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Supported {
    /// The feature's name.
    pub name: String,
    /// The lowest level that the broker supports.
    pub min: i16,
    /// The highest level that the broker supports.
    pub max: i16,
}

/// A broker's APIs and features.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BrokerVersions {
    /// The lowest and highest version for each API key, as reported by the broker.
    pub ranges: BTreeMap<i16, (i16, i16)>,
    /// The features that the broker supports.
    pub supported: Vec<Supported>,
    /// The features finalized for the cluster.
    pub finalized: Vec<Finalized>,
    /// The epoch of the finalized features, or -1 if unknown.
    pub finalized_epoch: i64,
}

impl BrokerVersions {
    /// Returns whether the broker supports any version of `api`.
    pub fn offers(&self, api: ApiKey) -> bool {
        self.ranges.contains_key(&api.number())
    }

    /// Returns the highest version of `R` in `requested` that both sides support. Fails with
    /// `Error::UnsupportedVersion` if there is none.
    pub fn newest<R: Request>(
        &self,
        address: &str,
        requested: &RangeInclusive<i16>,
    ) -> Result<i16, Error> {
        Ok(newest_version::<R>(&self.ranges, address, requested)?)
    }
}

impl From<&ApiVersionsResponse> for BrokerVersions {
    fn from(response: &ApiVersionsResponse) -> Self {
        let apis = response.api_keys.iter();
        let supported = response.supported_features.iter().map(|feature| Supported {
            name: feature.name.clone(),
            min: feature.min_version,
            max: feature.max_version,
        });
        let finalized = response.finalized_features.iter().map(|feature| Finalized {
            name: feature.name.clone(),
            min_level: feature.min_version_level,
            max_level: feature.max_version_level,
        });
        Self {
            ranges: apis.map(|api| (api.api_key, (api.min_version, api.max_version))).collect(),
            supported: supported.collect(),
            finalized: finalized.collect(),
            finalized_epoch: response.finalized_features_epoch,
        }
    }
}
