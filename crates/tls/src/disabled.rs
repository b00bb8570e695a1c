//! Stub client types for builds without the `tls` Cargo feature.
//!
//! Loading the settings always fails, so the types are uninhabited. Other crates keep the same
//! fields and signatures, and need no conditional compilation.

use std::convert::Infallible;
use std::{fmt, io};

use crate::{Settings, TlsError};

/// Client-side TLS, which this build does not support.
#[derive(Clone, Debug)]
pub struct ClientTls(Infallible);

impl ClientTls {
    /// Reports that TLS is disabled.
    ///
    /// # Errors
    /// Always returns [`TlsError::Setup`], which names the Cargo feature.
    pub fn load(_settings: Settings<'_>) -> Result<Self, TlsError> {
        let reason = "this build does not support TLS; hint: enable the Cargo feature `tls`";
        Err(TlsError::Setup(reason.to_owned()))
    }

    /// Cannot be called, because the type is uninhabited.
    #[must_use]
    pub fn has_changed_files(&self) -> bool {
        match self.0 {}
    }

    /// Cannot be called, because the type is uninhabited.
    pub async fn connect<S>(&self, _host: &str, _stream: S) -> io::Result<S> {
        match self.0 {}
    }
}

/// A TLS protocol failure, which cannot occur in this build.
#[derive(Clone, Debug)]
pub struct TlsFailure(Infallible);

impl TlsFailure {
    /// Returns `None`, because TLS errors cannot occur.
    #[must_use]
    pub fn of(_error: &io::Error) -> Option<Self> {
        None
    }
}

impl fmt::Display for TlsFailure {
    fn fmt(&self, _formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {}
    }
}
