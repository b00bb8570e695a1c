//! Health rules for controllers, brokers and their disks. Performs no I/O.

use std::net::SocketAddr;

use super::{format_names, stalls};
use crate::format::{bytes, duration, pluralize};
use crate::health::facts::StaleView;
use crate::health::{Facts, Finding, NodeFacts, Subject, Urgency};
use crate::traffic::{DAY_MS, time_until_full_ms};

const CERTIFICATE_NOTICE_MS: i64 = 14 * DAY_MS;

pub(super) fn other_clusters(facts: &Facts) -> Vec<Finding> {
    let Some(own) = &facts.image.cluster_id else { return Vec::new() };
    if facts.other_clusters.is_empty() {
        return Vec::new();
    }
    let others = facts.other_clusters.iter();
    vec![Finding {
        urgency: Urgency::Now,
        rule: "several-clusters",
        subject: Subject::Quorum,
        summary: "is not the same for all bootstrap servers".to_owned(),
        cause: format_names(
            others.map(|(address, id)| format!("{address} belongs to cluster {id}")),
        ),
        impact: format!(
            "clients use whichever cluster they reach first; this report describes cluster {own}"
        ),
        next_step: "check the addresses, then each node's controller.quorum.bootstrap.servers and \
                    whether its volumes are mounted"
            .to_owned(),
        record: None,
    }]
}

pub(super) fn stale_views(facts: &Facts) -> Vec<Finding> {
    let stalled = stalls::by_broker(facts);
    let finding = |view: &StaleView| Finding {
        urgency: Urgency::Now,
        rule: "stale-metadata",
        subject: Subject::Broker(view.broker),
        summary: format!(
            "disagrees with broker {} about {} and {}",
            view.newest_broker,
            pluralize(view.brokers, "broker"),
            pluralize(view.partitions, "partition")
        ),
        cause: "it is running, but its metadata is out of date and is not catching up".to_owned(),
        impact: "its clients may use the wrong leaders; this report uses the newest metadata"
            .to_owned(),
        next_step: if stalled.contains_key(&view.broker) {
            stalls::NEXT_STEP.to_owned()
        } else {
            "check its disk and its connection to the controllers, and read its log".to_owned()
        },
        record: None,
    };
    facts.stale_views.iter().map(finding).collect()
}

pub(super) fn controllers(facts: &Facts) -> Vec<Finding> {
    let no_majority = |cause: String| Finding {
        urgency: Urgency::Now,
        rule: "no-majority",
        subject: Subject::Quorum,
        summary: "has no majority available".to_owned(),
        cause,
        impact: "topics and settings cannot be changed, and partitions cannot fail over if a \
             broker fails"
            .to_owned(),
        next_step: "start the controllers that are down; if they are running, check the network \
                    between the nodes"
            .to_owned(),
        record: None,
    };
    let (voters, absent) = match &facts.quorum {
        None => return Vec::new(),
        Some(Err(reason)) => return vec![no_majority(reason.clone())],
        Some(Ok(quorum)) => (quorum.voters.len(), facts.unavailable_voters()),
    };
    if absent.is_empty() {
        return Vec::new();
    }
    let mut finding = no_majority(format!(
        "the active controller has not heard from controller {}",
        format_names(&absent)
    ));
    let stalled = stalls::by_broker(facts);
    if absent.iter().all(|id| stalled.contains_key(id)) {
        finding.next_step = format!("check the disk of controller {}", format_names(&absent));
    }
    let present = voters - absent.len();
    let Some(spare) = present.checked_sub(voters / 2 + 1) else { return vec![finding] };
    vec![Finding {
        urgency: Urgency::Soon,
        rule: "controller-away",
        summary: format!("has {present} of its {voters} voters"),
        impact: match spare {
            0 => "there is no spare: one more failure loses the majority".to_owned(),
            spare => format!("the quorum can tolerate {}", pluralize(spare, "more failure")),
        },
        ..finding
    }]
}

/// Returns true if a running broker does not answer, and no stall explains that.
fn has_wrong_address(facts: &Facts, id: i32, node: &NodeFacts) -> bool {
    node.is_unreachable && !stalls::by_broker(facts).contains_key(&id)
}

pub(super) fn unreachable_brokers(facts: &Facts) -> Vec<Finding> {
    let finding = |(id, node): (&i32, &NodeFacts)| Finding {
        urgency: Urgency::Now,
        rule: "advertised-address",
        subject: Subject::Broker(*id),
        summary: format!(
            "is running, but does not answer at its advertised address {}",
            node.address.as_deref().unwrap_or_default()
        ),
        cause: node.request_error.clone().unwrap_or_default(),
        impact: "clients on this host cannot use its partitions or coordinators".to_owned(),
        next_step: "set its advertised.listeners to an address that clients can reach; if the \
                    address is right, check the firewall and the broker's log"
            .to_owned(),
        record: None,
    };
    let nodes = facts.nodes.iter();
    nodes.filter(|(id, node)| has_wrong_address(facts, **id, node)).map(finding).collect()
}

pub(super) fn unavailable_brokers(facts: &Facts) -> Vec<Finding> {
    let spans_hosts =
        facts.nodes.values().any(|node| node.address.is_some() && !advertises_loopback(node));
    let stalled = stalls::by_broker(facts);
    let mut findings = Vec::new();
    for (id, node) in facts.nodes.iter().filter(|(_, node)| node.is_down()) {
        if has_wrong_address(facts, *id, node) {
            continue;
        }
        let is_running = facts.stale_views.iter().any(|view| view.broker == *id);
        let hosted =
            facts.partitions().filter(|(_, partition)| partition.replicas.contains(id)).count();
        let last_contact = facts
            .since_last_fetch_ms(*id)
            .filter(|ms| *ms >= 1000)
            .map(|ms| format!(" for {}", duration(ms)));
        let cause = node.request_error.clone().unwrap_or_else(|| match last_contact {
            Some(last_contact) => format!("the controllers have not heard from it{last_contact}"),
            None => "it is down, is starting, or cannot reach the controllers".to_owned(),
        });
        findings.push(Finding {
            urgency: Urgency::Lagging,
            rule: "broker-away",
            subject: Subject::Broker(*id),
            summary: if node.is_fenced { "is fenced" } else { "does not answer" }.to_owned(),
            cause,
            impact: match hosted {
                0 => "it holds no replicas and is assigned no new ones".to_owned(),
                hosted => format!("a replica is missing in {}", pluralize(hosted, "partition")),
            },
            next_step: match hosted {
                _ if stalled.contains_key(id) => stalls::NEXT_STEP.to_owned(),
                _ if is_running => {
                    "check its disk and its connection to the controllers".to_owned()
                }
                _ if spans_hosts && !node.is_fenced && advertises_loopback(node) => {
                    "set its advertised.listeners to an address that other hosts can reach"
                        .to_owned()
                }
                _ if !node.is_fenced => {
                    "start it; if it is running, check its advertised.listeners and its log"
                        .to_owned()
                }
                0 => format!(
                    "start it; if it was removed permanently, run ottla cluster unregister \
                     --id {id}"
                ),
                _ => "start it, or read its log".to_owned(),
            },
            record: None,
        });
    }
    findings
}

fn advertises_loopback(node: &NodeFacts) -> bool {
    node.address.as_ref().is_some_and(|address| {
        address.starts_with("localhost:")
            || address.parse().is_ok_and(|address: SocketAddr| address.ip().is_loopback())
    })
}

pub(super) fn offline_directories(facts: &Facts) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (id, node) in &facts.nodes {
        for (path, directory) in &node.directories {
            findings.extend(directory.as_ref().err().map(|error| Finding {
                urgency: Urgency::Now,
                rule: "directory-offline",
                subject: Subject::Broker(*id),
                summary: "has a log directory offline".to_owned(),
                cause: format!("{path} has failed ({})", error.code.name()),
                impact: "the replicas in it cannot be read or written".to_owned(),
                next_step: "mount or repair the disk, or replace it and run the `ottla storage format` \
                            command in docs/disks.md; then restart the broker"
                    .to_owned(),
                record: None,
            }));
        }
    }
    findings
}

pub(super) fn disks(facts: &Facts) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (id, node) in &facts.nodes {
        let Some((free, total)) = node.disk_space() else { continue };
        let full = node.full_directories();
        let (urgency, rule, summary) = match node.report.as_ref().and_then(time_until_full_ms) {
            _ if !full.is_empty() => (Urgency::Now, "disk-full", "has a full disk".to_owned()),
            Some(ms @ ..DAY_MS) => (
                Urgency::Soon,
                "disk-filling",
                format!("will fill its disk in {} at the current rate", duration(ms)),
            ),
            _ => continue,
        };
        findings.push(Finding {
            urgency,
            rule,
            subject: Subject::Broker(*id),
            summary,
            cause: format!("{} of {} are free", bytes(free), bytes(total)),
            impact: if full.is_empty() {
                "its partitions reject writes once the disk is full".to_owned()
            } else {
                format!("the replicas in {} cannot store new records", format_names(&full))
            },
            next_step: "find the largest topics with ottla log-dirs --describe, then lower their \
                 retention.ms or delete them; or add disk space"
                .to_owned(),
            record: None,
        });
    }
    findings
}

pub(super) fn certificates(facts: &Facts) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (id, node) in &facts.nodes {
        for certificate in node.report.iter().flat_map(|report| &report.certificates) {
            let (urgency, summary) = match certificate.expires_at_ms.saturating_sub(facts.now_ms) {
                ..=0 => (Urgency::Now, "has a certificate that has expired".to_owned()),
                left @ 1..=CERTIFICATE_NOTICE_MS => {
                    (Urgency::Soon, format!("has a certificate that expires in {}", duration(left)))
                }
                _ => continue,
            };
            findings.push(Finding {
                urgency,
                rule: "certificate",
                subject: Subject::Broker(*id),
                summary,
                cause: format!("the certificate belongs to listener {}", certificate.listener),
                impact: "clients reject an expired certificate, so new connections fail".to_owned(),
                next_step: "replace the key store file; the node reloads it without a restart"
                    .to_owned(),
                record: None,
            });
        }
    }
    findings
}

pub(super) fn cordoned(facts: &Facts) -> Vec<Finding> {
    let is_cordoned = |node: &NodeFacts| {
        let online = node.directories.iter().filter_map(|(_, directory)| directory.as_ref().ok());
        let mut online = online.peekable();
        online.peek().is_some() && online.all(|directory| directory.is_cordoned)
    };
    let finding = |(id, _): (&i32, &NodeFacts)| Finding {
        urgency: Urgency::Info,
        rule: "cordoned",
        subject: Subject::Broker(*id),
        summary: "is cordoned".to_owned(),
        cause: "cordoned.log.dirs covers all its log directories, as after a drain".to_owned(),
        impact: "it receives no new replicas".to_owned(),
        next_step: format!(
            "decommission it, or run ottla configs --alter --entity-type brokers --entity-name {id} \
             --delete-config cordoned.log.dirs"
        ),
        record: None,
    };
    facts.nodes.iter().filter(|(_, node)| is_cordoned(node)).map(finding).collect()
}

pub(super) fn unused_settings(facts: &Facts) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (id, node) in &facts.nodes {
        let keys =
            node.report.as_ref().map(|report| &report.idle_keys).filter(|keys| !keys.is_empty());
        findings.extend(keys.map(|keys| {
            Finding {
                urgency: Urgency::Info,
                rule: "idle-keys",
                subject: Subject::Broker(*id),
                summary: format!(
                    "ignores {} in its configuration",
                    pluralize(keys.len(), "setting")
                ),
                cause: format_names(keys),
                impact: "the node may not do what the file suggests".to_owned(),
                next_step:
                    "correct or remove them; the startup log explains why they have no effect"
                        .to_owned(),
                record: None,
            }
        }));
    }
    findings
}

#[cfg(test)]
mod tests {
    use ottla_client::ErrorCode;
    use ottla_client::admin::LogDirDescription;

    use crate::health::Facts;
    use crate::health::facts::examples::{NOW_MS, cluster, lines, node};
    use crate::traffic::{Certificate, DAY_MS, NodeReport, Point};

    fn make_unresponsive(facts: &mut Facts, index: usize) {
        let Some(Ok(quorum)) = &mut facts.quorum else { panic!("no quorum") };
        quorum.voters[index].last_fetch_ms = Some(NOW_MS - 60_000);
    }

    #[test]
    fn healthy_clusters_of_any_size_have_no_finding() {
        assert!([1, 2, 3].iter().all(|nodes| lines(&cluster(*nodes)).is_empty()));
    }

    #[test]
    fn losing_controllers_loses_redundancy_and_then_quorum() {
        let mut facts = cluster(3);
        make_unresponsive(&mut facts, 2);
        assert!(lines(&facts)[0].starts_with("soon quorum of controllers has 2 of its 3 voters"));
        make_unresponsive(&mut facts, 1);
        assert!(
            lines(&facts)[0].starts_with("now quorum")
                && lines(&facts)[0].ends_with("controller 2, 3")
        );
        facts.quorum = Some(Err("timeout".to_owned()));
        assert_eq!(lines(&facts), ["now quorum of controllers has no majority available: timeout"]);
    }

    #[test]
    fn unresponsive_and_fenced_brokers_are_reported() {
        let mut facts = cluster(3);
        make_unresponsive(&mut facts, 2);
        node(&mut facts, 2).request_error = Some("refused".to_owned());
        node(&mut facts, 3).is_fenced = true;
        let fenced = "behind broker 3 is fenced: the controllers have not heard from it for 1 min";
        assert_eq!(lines(&facts)[..2], ["behind broker 2 does not answer: refused", fenced]);
        assert_eq!(facts.role(3), "broker, controller, fenced");
    }

    #[test]
    fn broker_that_advertises_localhost_to_other_hosts_is_told_to_change_its_address() {
        for (other, advice) in [("host-1:9092", "set its advertised"), ("[::1]:9092", "start it")] {
            let mut facts = cluster(2);
            node(&mut facts, 1).address = Some(other.to_owned());
            node(&mut facts, 2).address = Some("localhost:9093".to_owned());
            node(&mut facts, 2).request_error = Some("refused".to_owned());
            assert!(super::unavailable_brokers(&facts)[0].next_step.contains(advice));
        }
    }

    #[test]
    fn offline_full_and_filling_disks_are_reported() {
        let with_free_bytes = |free: i64, daily_growth: i64| {
            let mut facts = cluster(1);
            let total_bytes = Some(1_000_000_000_000);
            let usable_bytes = Some(free);
            let directory = LogDirDescription {
                path: "/a".into(),
                total_bytes,
                usable_bytes,
                is_cordoned: false,
                replicas: Vec::new(),
            };
            let then = Point { free_bytes: free + daily_growth, ..Point::default() };
            let now = Point { at_ms: DAY_MS, stored_bytes: daily_growth, free_bytes: free, ..then };
            node(&mut facts, 1).directories = vec![("/a".into(), Ok(directory))];
            node(&mut facts, 1).report =
                Some(NodeReport { history: vec![then, now], ..NodeReport::default() });
            lines(&facts)
        };
        assert!(with_free_bytes(2_000_000_000, 1_000_000_000).is_empty());
        assert!(
            with_free_bytes(2_000_000_000, 4_000_000_000)[0]
                .starts_with("soon broker 1 will fill its disk in 12 h")
        );
        assert_eq!(
            with_free_bytes(5000, 0),
            ["now broker 1 has a full disk: 5.0 KB of 1.0 TB are free"]
        );
        let mut facts = cluster(1);
        node(&mut facts, 1).directories =
            vec![("/b".into(), Err(ErrorCode::KafkaStorageError.into()))];
        assert_eq!(
            lines(&facts),
            ["now broker 1 has a log directory offline: /b has failed (KAFKA_STORAGE_ERROR)"]
        );
    }

    #[test]
    fn broker_is_cordoned_once_all_its_directories_are() {
        let directory = |is_cordoned| {
            let description = LogDirDescription {
                path: "/a".into(),
                total_bytes: None,
                usable_bytes: None,
                is_cordoned,
                replicas: Vec::new(),
            };
            ("/a".to_owned(), Ok(description))
        };
        let mut facts = cluster(1);
        node(&mut facts, 1).directories = vec![directory(true), directory(false)];
        assert!(lines(&facts).is_empty());
        node(&mut facts, 1).directories = vec![directory(true), directory(true)];
        assert!(lines(&facts)[0].starts_with("look broker 1 is cordoned"));
    }

    #[test]
    fn expiring_certificates_and_unused_settings_are_reported() {
        let mut facts = cluster(1);
        let certificate = |days: i64| Certificate {
            listener: "SSL".to_owned(),
            expires_at_ms: NOW_MS + days * DAY_MS,
        };
        let certificates = [15, 3, -1].map(certificate).into();
        let idle_keys = vec!["num.io.threads".to_owned()];
        node(&mut facts, 1).report =
            Some(NodeReport { certificates, idle_keys, ..NodeReport::default() });
        let expected = [
            "now broker 1 has a certificate that has expired: the certificate belongs to listener SSL",
            "soon broker 1 has a certificate that expires in 3 d: the certificate belongs to listener SSL",
            "look broker 1 ignores 1 setting in its configuration: num.io.threads",
        ];
        assert_eq!(lines(&facts), expected);
    }
}
