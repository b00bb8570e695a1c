//! Typed references to the definitions of settings.
//!
//! Code reads a setting through a constant, such as [`LOG_DIRS`](super::broker::LOG_DIRS). The
//! constant holds the definition, and its table lists the constant. A misspelled name, a setting of
//! another kind of resource, or an accessor for another type is therefore a compile error.

use std::fmt;
use std::marker::PhantomData;

use ottla_settings::{Key, Kind};

use super::broker::BrokerKey;
use super::group::GroupKey;
use super::topic::TopicKey;

/// A setting whose values have the type `T`. It is displayed as its name.
#[derive(Debug)]
pub struct Setting<Entry: 'static, T> {
    entry: &'static Entry,
    key: &'static Key,
    value_type: PhantomData<fn() -> T>,
}

pub type BrokerSetting<T> = Setting<BrokerKey, T>;
pub type TopicSetting<T> = Setting<TopicKey, T>;
pub type GroupSetting<T> = Setting<GroupKey, T>;

/// The type of a setting with comma-separated items.
pub type List = Vec<String>;

/// A type that a setting can have.
pub trait ValueType {
    /// The types in a definition that this type represents.
    const KINDS: &[Kind];
    /// Whether the definition must have a default.
    const NEEDS_DEFAULT: bool = false;
}

/// The type of an integer setting: `i64` if it has a default, and otherwise `Option<i64>`.
pub trait Integer {}

impl Integer for i64 {}
impl Integer for Option<i64> {}

impl ValueType for bool {
    const KINDS: &[Kind] = &[Kind::Boolean];
}

impl ValueType for i64 {
    const KINDS: &[Kind] = &[Kind::Short, Kind::Int, Kind::Long];
    const NEEDS_DEFAULT: bool = true;
}

impl ValueType for Option<i64> {
    const KINDS: &[Kind] = i64::KINDS;
}

impl ValueType for f64 {
    const KINDS: &[Kind] = &[Kind::Double];
}

impl ValueType for String {
    const KINDS: &[Kind] = &[Kind::String, Kind::Class, Kind::Password];
}

impl ValueType for List {
    const KINDS: &[Kind] = &[Kind::List];
}

impl<Entry, T> Setting<Entry, T> {
    /// Checks the definition against `T`. In a constant, a mismatch fails the build.
    const fn new(entry: &'static Entry, key: &'static Key) -> Self
    where
        T: ValueType,
    {
        let mut index = 0;
        while T::KINDS[index].code() != key.kind.code() {
            index += 1;
            assert!(index < T::KINDS.len(), "the setting is defined with another type");
        }
        assert!(key.default.is_some() || !T::NEEDS_DEFAULT, "the setting has no default");
        Self { entry, key, value_type: PhantomData }
    }

    #[must_use]
    pub const fn name(self) -> &'static str {
        self.key.name
    }

    /// Returns the setting's type, default and validation rule.
    #[must_use]
    pub const fn key(self) -> &'static Key {
        self.key
    }

    /// Returns the entry for the table of settings.
    #[must_use]
    pub const fn entry(self) -> &'static Entry {
        self.entry
    }
}

impl<Entry, T> Clone for Setting<Entry, T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<Entry, T> Copy for Setting<Entry, T> {}

impl<Entry, T> fmt::Display for Setting<Entry, T> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(self.name())
    }
}

impl BrokerKey {
    pub(super) const fn typed<T: ValueType>(&'static self) -> BrokerSetting<T> {
        Setting::new(self, &self.key)
    }
}

impl TopicKey {
    pub(super) const fn typed<T: ValueType>(&'static self) -> TopicSetting<T> {
        Setting::new(self, &self.key)
    }
}

impl GroupKey {
    pub(super) const fn typed<T: ValueType>(&'static self) -> GroupSetting<T> {
        Setting::new(self, &self.key)
    }
}
