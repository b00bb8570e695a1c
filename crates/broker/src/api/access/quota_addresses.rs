//! Validates the host names in AlterClientQuotas before forwarding, because the controller does no
//! DNS lookups.

use std::net::IpAddr;

use ottla_connection::Network;
use ottla_security::quota::limits::IP;
use ottla_wire::ErrorCode;
use ottla_wire::messages::alter_client_quotas_request::EntryData;
use ottla_wire::messages::{AlterClientQuotasRequest, alter_client_quotas_response as response};

/// Removes the entries whose host cannot be resolved. Returns the original index and an error
/// result for each.
pub(in crate::api) async fn take_unresolvable(
    network: &dyn Network,
    request: &mut AlterClientQuotasRequest,
) -> Vec<(usize, response::EntryData)> {
    let mut rejected = Vec::new();
    for (index, entry) in request.entries.iter().enumerate() {
        if let Some(host) = host(entry)
            && !is_resolvable(network, host).await
        {
            rejected.push((index, unresolvable_result(entry, host)));
        }
    }
    let mut index = 0;
    request.entries.retain(|_| {
        let is_rejected = rejected.iter().any(|(rejected, _)| *rejected == index);
        index += 1;
        !is_rejected
    });
    rejected
}

/// Returns the host if the entity consists only of an IP component.
fn host(entry: &EntryData) -> Option<&str> {
    match &entry.entity[..] {
        [part] if part.entity_type == IP => {
            part.entity_name.as_deref().filter(|name| !name.is_empty())
        }
        _ => None,
    }
}

async fn is_resolvable(network: &dyn Network, host: &str) -> bool {
    if host.parse::<IpAddr>().is_ok() {
        return true;
    }
    // With a port appended, a bracketed IPv6 address would be accepted as a host name.
    !host.starts_with('[')
        && network.resolve(&format!("{host}:0")).await.is_ok_and(|found| !found.is_empty())
}

fn unresolvable_result(entry: &EntryData, host: &str) -> response::EntryData {
    let entity = entry.entity.iter().map(|part| response::EntityData {
        entity_type: part.entity_type.clone(),
        entity_name: part.entity_name.clone(),
        ..response::EntityData::default()
    });
    response::EntryData {
        error_code: ErrorCode::InvalidRequest.code(),
        error_message: Some(format!("{host} is not a valid IP or resolvable host.")),
        entity: entity.collect(),
        ..response::EntryData::default()
    }
}
