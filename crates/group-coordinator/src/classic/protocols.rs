//! Selects an assignment protocol that all members support.

use std::collections::BTreeMap;

use super::{ClassicGroup, ClassicGroupState, Member};

/// Number of members that support each protocol.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct SupportedProtocols(BTreeMap<String, usize>);

impl SupportedProtocols {
    pub(super) fn add(&mut self, member: &Member) {
        for protocol in &member.protocols {
            *self.0.entry(protocol.name.clone()).or_default() += 1;
        }
    }

    pub(super) fn remove(&mut self, member: &Member) {
        for protocol in &member.protocols {
            if let Some(count) = self.0.get_mut(&protocol.name) {
                *count -= 1;
                if *count == 0 {
                    self.0.remove(&protocol.name);
                }
            }
        }
    }

    fn is_supported_by(&self, name: &str, members: usize) -> bool {
        self.0.get(name).copied().unwrap_or(0) == members
    }
}

impl ClassicGroup {
    /// Returns true if a member with this protocol type and these protocols can join the group.
    pub(super) fn supports<'a>(
        &self,
        protocol_type: &str,
        mut protocols: impl Iterator<Item = &'a str>,
    ) -> bool {
        if self.state == ClassicGroupState::Empty {
            return !protocol_type.is_empty() && protocols.next().is_some();
        }
        self.protocol_type.as_deref() == Some(protocol_type)
            && protocols.any(|name| self.supported.is_supported_by(name, self.members.len()))
    }

    /// Selects a protocol by vote. Each member votes for its most preferred protocol that all
    /// members support. Ties are broken alphabetically.
    pub(super) fn choose_protocol(&self) -> Option<String> {
        let mut votes: BTreeMap<&str, usize> = BTreeMap::new();
        for member in self.members.values() {
            let vote = member.protocols.iter().find(|protocol| {
                self.supported.is_supported_by(&protocol.name, self.members.len())
            });
            if let Some(protocol) = vote {
                *votes.entry(&protocol.name).or_default() += 1;
            }
        }
        let max = votes.values().copied().max()?;
        votes.into_iter().find(|(_, count)| *count == max).map(|(name, _)| name.to_owned())
    }
}
