//! Checks that this node is compatible with a cluster before it registers. Performs no I/O.

use ottla_ids::NodeId;
use ottla_metadata::MetadataImage;
use ottla_metadata::config::broker::AUTHORIZER_CLASS_NAME;
use ottla_metadata::config::broker::authorizer::STANDARD_AUTHORIZER;
use ottla_node_network::connections::Endpoint;
use ottla_node_network::connections::loopback::{ADVERTISE_HOST, is_loopback};
use ottla_wire::TopicPartition;

use crate::error::StartError;
use crate::metadata_log::feature_check::first_unsupported;

pub(super) const CANNOT_JOIN: &str = "cannot join the cluster";

/// Rejects a cluster whose metadata requires something that this node does not support. For
/// example, a broker that ignores ACLs would let any client read topics that the other brokers
/// protect.
///
/// # Errors
/// Returns the incompatibility, with a hint.
pub(crate) fn check_cluster(image: &MetadataImage, has_authorizer: bool) -> Result<(), StartError> {
    let levels = image.features.iter().map(|(name, level)| (name.as_str(), *level));
    if let Some(level) = first_unsupported(levels) {
        return Err(StartError::new(CANNOT_JOIN, &level).hint(format!(
            "run `kafka-features.sh --bootstrap-server HOST:PORT {}`",
            level.downgrade()
        )));
    }
    let acls = image.security.acls.len();
    if acls > 0 && !has_authorizer {
        let detail = format!("its metadata has {acls} ACLs, and this node has no authorizer");
        return Err(StartError::new(CANNOT_JOIN, detail).hint(format!(
            "add {AUTHORIZER_CLASS_NAME}={STANDARD_AUTHORIZER}, as on the other nodes"
        )));
    }
    Ok(())
}

/// Checks that every other unfenced broker has the inter-broker listener `own`, with the same
/// security protocol.
///
/// # Errors
/// Returns the first mismatch, with a hint.
pub(super) fn check_listeners(
    image: &MetadataImage,
    node_id: NodeId,
    own: &Endpoint,
) -> Result<(), StartError> {
    let listener = &own.name;
    let others = image.brokers.values().filter(|broker| broker.id != node_id && !broker.fenced);
    for broker in others {
        let Some(endpoint) = broker.endpoint(listener) else {
            let detail = format!("broker {} has no listener {listener}", broker.id);
            return Err(StartError::new(CANNOT_JOIN, detail).hint(
                "set inter.broker.listener.name to the listener that is used between brokers",
            ));
        };
        if endpoint.security_protocol != own.protocol.code() {
            let detail = format!(
                "listener {listener} of broker {} uses a security protocol other than {}",
                broker.id, own.protocol
            );
            return Err(StartError::new(CANNOT_JOIN, detail).hint(
                "map the listener to the same protocol in listener.security.protocol.map on \
                     every broker",
            ));
        }
    }
    Ok(())
}

/// Checks that the inter-broker listener `own` is not a loopback address, unless all unfenced
/// brokers are on this machine.
///
/// # Errors
/// Returns the first broker that is on another machine, with a hint.
pub(super) fn check_reachable(
    image: &MetadataImage,
    node_id: NodeId,
    own: &Endpoint,
    mut is_remote: impl FnMut(&str) -> bool,
) -> Result<(), StartError> {
    if !is_loopback(&own.host) {
        return Ok(());
    }
    for broker in image.brokers.values().filter(|broker| broker.id != node_id && !broker.fenced) {
        let Some(endpoint) = broker.endpoint(&own.name) else { continue };
        // Two brokers on one machine cannot have the same address.
        let is_same = endpoint.host == own.host && endpoint.port == own.port;
        if is_same || is_remote(&endpoint.host) {
            let detail = format!("broker {} is on another host, and cannot reach {own}", broker.id);
            return Err(StartError::new(CANNOT_JOIN, detail).hint(ADVERTISE_HOST));
        }
    }
    Ok(())
}

/// Checks that a broker with new directories does not displace the only replicas of `left_behind`.
/// On the host that is registered for its ID, the disk has been replaced and those records are gone.
/// On another host, the ID may be a mistake, and the records may still exist.
///
/// # Errors
/// Returns the partitions at risk, with a hint.
pub(crate) fn check_takeover(
    image: &MetadataImage,
    node_id: NodeId,
    own: &Endpoint,
    left_behind: &[TopicPartition],
) -> Result<(), StartError> {
    let previous = image.broker(node_id).and_then(|known| known.endpoint(&own.name));
    let elsewhere = previous.filter(|known| !known.host.eq_ignore_ascii_case(&own.host));
    let (Some(previous), [first, others @ ..]) = (elsewhere, left_behind) else { return Ok(()) };
    let more =
        if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
    let detail = format!(
        "node.id {node_id} belongs to a broker on {}, which has the only replica of {first}{more}",
        previous.host
    );
    Err(StartError::new(CANNOT_JOIN, detail).hint(format!(
        "start this node with an unused node.id and empty directories; if that broker is gone \
         permanently, run `ottla cluster unregister --id {node_id}` to start those partitions empty"
    )))
}

#[cfg(test)]
mod tests {
    use ottla_wire::messages::register_broker_record::BrokerEndpoint;
    use ottla_wire::messages::{
        AccessControlEntryRecord, FeatureLevelRecord, MetadataRecord, RegisterBrokerRecord,
    };

    use super::*;
    use ottla_node_network::authentication::SecurityProtocol;

    fn own() -> Endpoint {
        let name = "INTERNAL".to_owned();
        let host = "localhost".to_owned();
        Endpoint { name, host, port: 1, protocol: SecurityProtocol::Ssl }
    }

    fn broker(listener: &str, security_protocol: i16) -> MetadataRecord {
        let endpoint = BrokerEndpoint {
            name: listener.to_owned(),
            security_protocol,
            ..BrokerEndpoint::default()
        };
        MetadataRecord::RegisterBroker(RegisterBrokerRecord {
            broker_id: 2,
            end_points: vec![endpoint],
            fenced: false,
            ..RegisterBrokerRecord::default()
        })
    }

    #[test]
    fn unsupported_clusters_are_rejected_with_a_reason() {
        let level = FeatureLevelRecord {
            name: "metadata.version".to_owned(),
            feature_level: 1000,
            ..FeatureLevelRecord::default()
        };
        let acl = AccessControlEntryRecord::default();
        let own = own();
        for (record, reason) in [
            (broker("INTERNAL", 1), None),
            (broker("PLAINTEXT", 1), Some("broker 2 has no listener INTERNAL")),
            (broker("INTERNAL", 0), Some("a security protocol other than SSL")),
            (MetadataRecord::AccessControlEntry(acl), Some("1 ACLs")),
            (MetadataRecord::FeatureLevel(level), Some("metadata.version is 1000")),
        ] {
            let mut image = MetadataImage::empty();
            image.apply(&record).expect("the record applies cleanly");
            let error =
                check_cluster(&image, false).and(check_listeners(&image, NodeId(1), &own)).err();
            let detail = error.map(|error| error.detail);
            match (detail, reason) {
                (None, None) => {}
                (Some(detail), Some(reason)) => assert!(detail.contains(reason), "{detail}"),
                (found, reason) => panic!("got {found:?}, expected {reason:?}"),
            }
        }
    }

    fn image_with_broker_at(host: &str, port: u16) -> MetadataImage {
        let name = own().name;
        let endpoint = BrokerEndpoint { name, host: host.to_owned(), port, ..Default::default() };
        let record = RegisterBrokerRecord {
            broker_id: 2,
            end_points: vec![endpoint],
            fenced: false,
            ..RegisterBrokerRecord::default()
        };
        let mut image = MetadataImage::empty();
        image.apply(&MetadataRecord::RegisterBroker(record)).expect("the record applies cleanly");
        image
    }

    #[test]
    fn localhost_is_rejected_if_a_broker_is_on_another_host() {
        for (host, port, is_valid) in
            [("far", 2, false), ("near", 2, true), ("localhost", 2, true), ("localhost", 1, false)]
        {
            let image = image_with_broker_at(host, port);
            let checked = check_reachable(&image, NodeId(1), &own(), |host| host == "far");
            assert_eq!(checked.is_ok(), is_valid, "{host}:{port}");
        }
    }

    #[test]
    fn nodes_with_an_authorizer_join_clusters_with_acls() {
        let mut image = MetadataImage::empty();
        let acl = MetadataRecord::AccessControlEntry(AccessControlEntryRecord::default());
        image.apply(&acl).expect("the record applies cleanly");
        assert!(check_cluster(&image, true).is_ok());
    }
}
