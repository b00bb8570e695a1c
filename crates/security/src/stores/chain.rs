//! Builds and orders certificate chains for TLS.

use super::error::StoreError;
use crate::certificate::Certificate;

/// Orders a chain with the leaf first and each certificate followed by its issuer. Java rejects a
/// misordered chain instead.
///
/// # Errors
/// Fails if a certificate does not belong to the chain.
pub(super) fn ordered(mut certificates: Vec<Certificate>) -> Result<Vec<Certificate>, StoreError> {
    if is_ordered(&certificates) {
        return Ok(certificates);
    }
    let has_issued = |issuer: &Certificate| {
        certificates.iter().any(|other| other != issuer && other.is_issued_by(issuer))
    };
    let leaf =
        certificates.iter().position(|certificate| !has_issued(certificate)).ok_or_else(broken)?;
    let mut chain = vec![certificates.swap_remove(leaf)];
    while let Some(last) = chain.last() {
        let Some(next) = certificates.iter().position(|issuer| last.is_issued_by(issuer)) else {
            break;
        };
        chain.push(certificates.swap_remove(next));
    }
    if certificates.is_empty() { Ok(chain) } else { Err(broken()) }
}

fn is_ordered(certificates: &[Certificate]) -> bool {
    certificates.windows(2).all(|pair| pair[0].is_issued_by(&pair[1]))
}

fn broken() -> StoreError {
    StoreError::format("Certificate chain is not valid: it contains an unrelated certificate")
}

/// Builds a certificate's chain from the other certificates in a store.
pub(super) fn build_chain(leaf: Certificate, others: &[Certificate]) -> Vec<Certificate> {
    let mut chain = vec![leaf];
    while let Some(last) = chain.last().filter(|last| !last.is_self_issued()) {
        let issuer =
            others.iter().find(|issuer| last.is_issued_by(issuer) && !chain.contains(issuer));
        let Some(issuer) = issuer.cloned() else { break };
        chain.push(issuer);
    }
    chain
}
