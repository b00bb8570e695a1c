//! Compares two trees field by field. List elements are matched by their identifying fields, not by
//! position.

use super::batches::WRITTEN;
use ottla_wire::codec::Tree;
use ottla_wire::{ApiKey, ErrorCode};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// Fields that identify a list element. An element may have several.
const KEY_FIELDS: [&str; 33] = [
    "index",
    "name",
    "topic",
    "topicName",
    "groupId",
    "group",
    "key",
    "resourceType",
    "resourceName",
    "configName",
    "memberId",
    "partitionIndex",
    "partition",
    "partitionId",
    "apiKey",
    "nodeId",
    "brokerId",
    "logDir",
    "topicId",
    "producerId",
    "transactionalId",
    "patternType",
    "principal",
    "host",
    "operation",
    "permissionType",
    "user",
    "mechanism",
    "entityType",
    "entityName",
    "principalType",
    "principalName",
    "tokenId",
];

/// Lists that Kafka fills from a hash table, so their order is not significant.
const UNORDERED: [(ApiKey, &str); 48] = [
    (ApiKey::Fetch, WRITTEN),
    (ApiKey::Produce, "partitionResponses"),
    (ApiKey::Metadata, "topics"),
    (ApiKey::ListOffsets, "topics"),
    (ApiKey::ListOffsets, "partitions"),
    (ApiKey::DeleteTopics, "responses"),
    (ApiKey::ListGroups, "groups"),
    (ApiKey::DescribeLogDirs, "topics"),
    (ApiKey::DescribeLogDirs, "partitions"),
    (ApiKey::OffsetFetch, "topics"),
    (ApiKey::OffsetFetch, "partitions"),
    (ApiKey::DeleteGroups, "results"),
    (ApiKey::DescribeGroups, "groups"),
    (ApiKey::ListConfigResources, "configResources"),
    (ApiKey::DescribeConfigs, "configs"),
    (ApiKey::ElectLeaders, "replicaElectionResults"),
    (ApiKey::ApiVersions, "supportedFeatures"),
    (ApiKey::ApiVersions, "finalizedFeatures"),
    (ApiKey::JoinGroup, "members"),
    (ApiKey::DescribeGroups, "members"),
    (ApiKey::ConsumerGroupDescribe, "members"),
    (ApiKey::ShareGroupDescribe, "groups"),
    (ApiKey::ShareGroupDescribe, "members"),
    (ApiKey::DescribeShareGroupOffsets, "topics"),
    (ApiKey::AlterShareGroupOffsets, "responses"),
    (ApiKey::StreamsGroupDescribe, "groups"),
    (ApiKey::StreamsGroupDescribe, "members"),
    (ApiKey::AddPartitionsToTxn, "resultsByTopicV3AndBelow"),
    (ApiKey::AddPartitionsToTxn, "topicResults"),
    (ApiKey::AddPartitionsToTxn, "resultsByPartition"),
    (ApiKey::WriteTxnMarkers, "markers"),
    (ApiKey::WriteTxnMarkers, "topics"),
    (ApiKey::WriteTxnMarkers, "partitions"),
    (ApiKey::DescribeTransactions, "topics"),
    (ApiKey::DescribeTransactions, "partitions"),
    (ApiKey::ListTransactions, "transactionStates"),
    (ApiKey::ListTransactions, "unknownStateFilters"),
    (ApiKey::DescribeAcls, "resources"),
    (ApiKey::DescribeAcls, "acls"),
    (ApiKey::DeleteAcls, "matchingAcls"),
    (ApiKey::SaslHandshake, "mechanisms"),
    (ApiKey::DescribeUserScramCredentials, "credentialInfos"),
    (ApiKey::DescribeClientQuotas, "entries"),
    (ApiKey::DescribeClientQuotas, "values"),
    (ApiKey::AlterClientQuotas, "entries"),
    (ApiKey::AlterClientQuotas, "entity"),
    (ApiKey::DescribeDelegationToken, "tokens"),
    (ApiKey::DescribeDelegationToken, "renewers"),
];

type Fields = [(&'static str, Tree)];

/// A field that differs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Difference {
    /// A path such as `topics[a].partitions[0].errorCode`, or empty for the whole response.
    pub path: String,
    pub kafka: String,
    pub ottla: String,
}

impl fmt::Display for Difference {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let path = if self.path.is_empty() { "answer" } else { &self.path };
        write!(formatter, "{path}: kafka {} | ottla {}", self.kafka, self.ottla)
    }
}

/// Returns all differences between two responses.
pub fn differences(api: ApiKey, kafka: &Tree, ottla: &Tree) -> Vec<Difference> {
    let mut found = Vec::new();
    walk("", "", kafka, ottla, &mut found);
    let unordered = |difference: &Difference| {
        let list = difference.path.strip_suffix(ORDER).map(last_name);
        list.is_some_and(|list| UNORDERED.contains(&(api, list)))
    };
    found.retain(|difference| !unordered(difference));
    found
}

const ORDER: &str = " order";

/// Returns the last field name in a path.
fn last_name(path: &str) -> &str {
    path.rsplit(['.', ']']).next().unwrap_or(path)
}

fn walk(path: &str, name: &str, kafka: &Tree, ottla: &Tree, found: &mut Vec<Difference>) {
    match (kafka, ottla) {
        (Tree::Struct(left), Tree::Struct(right)) => structures(path, left, right, found),
        (Tree::List(left), Tree::List(right)) => lists(path, name, left, right, found),
        (left, right) if left == right => {}
        (left, right) => found.push(Difference {
            path: path.to_owned(),
            kafka: format_value(name, left),
            ottla: format_value(name, right),
        }),
    }
}

/// Compares two structs. A tagged field may be present on only one side.
fn structures(path: &str, kafka: &Fields, ottla: &Fields, found: &mut Vec<Difference>) {
    let separator = if path.is_empty() { "" } else { "." };
    for (name, left) in kafka {
        let index = format!("{path}{separator}{name}");
        match field_of(ottla, name) {
            Some(right) => walk(&index, name, left, right, found),
            None => found.push(Difference {
                path: index,
                kafka: format_value(name, left),
                ottla: "absent".to_owned(),
            }),
        }
    }
    for (name, right) in ottla.iter().filter(|(name, _)| field_of(kafka, name).is_none()) {
        found.push(Difference {
            path: format!("{path}{separator}{name}"),
            kafka: "absent".to_owned(),
            ottla: format_value(name, right),
        });
    }
}

fn field_of<'t>(fields: &'t Fields, name: &str) -> Option<&'t Tree> {
    fields.iter().find(|(variables, _)| *variables == name).map(|(_, tree)| tree)
}

fn lists(path: &str, name: &str, kafka: &[Tree], ottla: &[Tree], found: &mut Vec<Difference>) {
    let left = named(name, kafka);
    let right = named(name, ottla);
    let by_name: BTreeMap<&str, &Tree> =
        right.iter().map(|(name, tree)| (name.as_str(), *tree)).collect();
    let mut shared = Vec::new();
    for (key, element) in &left {
        let index = format!("{path}[{key}]");
        match by_name.get(key.as_str()) {
            Some(other) => {
                shared.push(key.as_str());
                walk(&index, name, element, other, found);
            }
            None => found.push(Difference {
                path: index,
                kafka: format_value(name, element),
                ottla: "absent".to_owned(),
            }),
        }
    }
    let mut order = Vec::new();
    let variables: BTreeSet<&str> = shared.iter().copied().collect();
    for (key, element) in &right {
        if variables.contains(key.as_str()) {
            order.push(key.as_str());
        } else {
            found.push(Difference {
                path: format!("{path}[{key}]"),
                kafka: "absent".to_owned(),
                ottla: format_value(name, element),
            });
        }
    }
    if order != shared {
        found.push(Difference {
            path: format!("{path}{ORDER}"),
            kafka: shared.join(" "),
            ottla: order.join(" "),
        });
    }
}

/// Returns a list's elements with the names by which they are matched. Repeated names are numbered.
fn named<'t>(list: &str, elements: &'t [Tree]) -> Vec<(String, &'t Tree)> {
    let mut seen: BTreeMap<String, usize> = BTreeMap::new();
    elements
        .iter()
        .enumerate()
        .map(|(index, element)| {
            let key = naming(list, element).unwrap_or_else(|| index.to_string());
            let times = seen.entry(key.clone()).or_default();
            *times += 1;
            let key = if *times > 1 { format!("{key} #{times}") } else { key };
            (key, element)
        })
        .collect()
}

fn naming(list: &str, element: &Tree) -> Option<String> {
    let fields = match element {
        // Batches and records are matched by position.
        _ if list == "records" => return None,
        Tree::Struct(fields) if list == WRITTEN => {
            return field_of(fields, "key").map(|key| format_value("", key));
        }
        // A quota is identified by all components of its entity.
        Tree::Struct(fields) => {
            if let Some(Tree::List(parts)) = field_of(fields, "entity") {
                let mut parts: Vec<String> =
                    parts.iter().map(|part| format_value("", part)).collect();
                parts.sort_unstable();
                return Some(parts.join(" "));
            }
            fields
        }
        Tree::List(_) | Tree::Null => return None,
        leaf => return Some(format_value("", leaf)),
    };
    let parts: Vec<String> = fields
        .iter()
        .filter(|(name, _)| KEY_FIELDS.contains(name))
        .filter_map(|(name, field)| match field {
            Tree::Integer(number) => Some(number.to_string()),
            Tree::Text(_) if *name == "topicId" && has_name(fields) => None,
            Tree::Text(text) => Some(text.clone()),
            _ => None,
        })
        .collect();
    (!parts.is_empty()).then(|| parts.join(" "))
}

fn has_name(fields: &[(&'static str, Tree)]) -> bool {
    fields.iter().any(|(name, field)| {
        matches!(*name, "name" | "topic" | "topicName") && matches!(field, Tree::Text(_))
    })
}

/// Formats a value for display, with error codes as names and structs on one line.
pub fn format_value(name: &str, tree: &Tree) -> String {
    match tree {
        Tree::Null => "null".to_owned(),
        Tree::Bool(value) => value.to_string(),
        Tree::Integer(number) if name == "errorCode" => match i16::try_from(*number) {
            Ok(code) => format!("{number} {}", ErrorCode::from_code(code).name()),
            Err(_) => number.to_string(),
        },
        Tree::Integer(number) => number.to_string(),
        Tree::Float(number) => number.to_string(),
        Tree::Text(text) => format!("{text:?}"),
        Tree::Bytes(bytes) => format!("{bytes:?}"),
        Tree::Elsewhere(length) => format!("{length} bytes elsewhere"),
        Tree::Uuid(id) => id.to_string(),
        Tree::List(elements) => {
            let elements: Vec<String> =
                elements.iter().map(|element| format_value(name, element)).collect();
            format!("[{}]", elements.join(", "))
        }
        Tree::Struct(fields) => {
            let fields: Vec<String> = fields
                .iter()
                .map(|(name, field)| format!("{name}: {}", format_value(name, field)))
                .collect();
            format!("{{{}}}", fields.join(", "))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn topic(name: &str, code: i16) -> Tree {
        Tree::Struct(vec![("name", Tree::from(&name.to_owned())), ("errorCode", Tree::from(code))])
    }

    fn response(topics: Vec<Tree>) -> Tree {
        Tree::Struct(vec![("topics", Tree::List(topics))])
    }

    #[test]
    fn elements_are_matched_by_name() {
        let cases = [
            (vec![topic("a", 0)], vec![topic("a", 0)], vec![]),
            (
                vec![topic("a", 3)],
                vec![topic("a", 0)],
                vec!["topics[a].errorCode: kafka 3 UNKNOWN_TOPIC_OR_PARTITION | ottla 0 NONE"],
            ),
            (
                vec![topic("a", 0), topic("b", 0)],
                vec![topic("b", 0), topic("a", 0)],
                vec!["topics order: kafka a b | ottla b a"],
            ),
            (
                vec![topic("a", 0), topic("a", 42)],
                vec![topic("a", 0)],
                vec![
                    "topics[a #2]: kafka {name: \"a\", errorCode: 42 INVALID_REQUEST} | ottla absent",
                ],
            ),
        ];
        for (kafka, ottla, expected) in cases {
            let found: Vec<String> =
                differences(ApiKey::CreateTopics, &response(kafka), &response(ottla))
                    .iter()
                    .map(ToString::to_string)
                    .collect();
            assert_eq!(found, expected);
        }
    }
}
