//! Shared page components.

pub(crate) mod address;
pub(crate) mod chart;
pub(crate) mod form;
pub(crate) mod layout;
pub(crate) mod services;
pub(crate) mod settings;
pub(crate) mod storage;
pub(crate) mod table;
pub(crate) mod values;
