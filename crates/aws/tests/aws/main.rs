//! Tests credentials against files and loopback mocks, and tokens against AWS's signer.

mod credentials;
mod msk;
