//! Tests the plans, and every API's errors with the requests that Apache Kafka has encoded.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use ottla_ids::NodeId;
use ottla_metadata::MetadataImage;
use ottla_wire::api::{RequestBody, ResponseBody};
use ottla_wire::codec::{Reader, Tree};
use ottla_wire::messages::offset_delete_request::{
    OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};
use ottla_wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ottla_wire::messages::{
    DescribeTransactionsRequest, OffsetDeleteRequest, ProduceRequest, ShareGroupDescribeRequest,
};
use ottla_wire::{ApiKey, ErrorCode};
use serde_json::{Value, json};

use super::errors::error_response;
use super::items::{self, Item, ItemFields};
use super::merge::merge;
use super::table::{Arrival, FaultTable, Plan};
use crate::error::Error;
use crate::frames::Header;

const KAFKA_MESSAGES: &str = include_str!("../../../../tests/golden/wire/messages.txt");

const CODE: ErrorCode = ErrorCode::PolicyViolation;

fn header(api: ApiKey, version: i16) -> Header {
    Header { api, version, correlation_id: 1, client_id: Some("app".to_owned()) }
}

fn accepts_errors(api: ApiKey) -> bool {
    let fault = json!({"action": "error", "error": CODE.name(), "api": api.name()});
    add(&FaultTable::new(1), fault).is_ok()
}

/// Returns requests of every version of every API that accepts injected errors.
fn kafka_requests() -> impl Iterator<Item = (Header, RequestBody)> {
    KAFKA_MESSAGES.lines().filter_map(|line| {
        let [name, _, version, _, hex] = line.split(' ').collect::<Vec<_>>()[..] else {
            return None;
        };
        let name = name.strip_suffix("Request")?;
        let api = *ApiKey::ALL.iter().find(|api| api.name() == name)?;
        if !accepts_errors(api) || hex == "refused" {
            return None;
        }
        let hex = hex.strip_prefix("empty").unwrap_or(hex);
        let byte = |at: usize| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
        let bytes: Bytes = (0..hex.len()).step_by(2).map(byte).collect();
        let version = version.parse().unwrap();
        let request = RequestBody::decode(api, &mut Reader::new(&bytes), version).unwrap();
        Some((header(api, version), request))
    })
}

/// Returns requests for the APIs whose samples have no items.
fn missing_requests() -> [(Header, RequestBody); 3] {
    let ids = || vec!["id".to_owned()];
    let topic = OffsetDeleteRequestTopic {
        name: "a".to_owned(),
        partitions: vec![OffsetDeleteRequestPartition::default()],
    };
    let requests: [RequestBody; 3] = [
        DescribeTransactionsRequest { transactional_ids: ids(), ..Default::default() }.into(),
        ShareGroupDescribeRequest { group_ids: ids(), ..Default::default() }.into(),
        OffsetDeleteRequest { group_id: "g".to_owned(), topics: vec![topic] }.into(),
    ];
    requests.map(|request| {
        let api = request.api_key();
        (header(api, *api.versions().end()), request)
    })
}

fn select(
    header: &Header,
    request: &RequestBody,
    keep: &dyn Fn(Item<'_>) -> bool,
) -> Option<RequestBody> {
    let arrival = Arrival {
        node: NodeId(1),
        header,
        image: &MetadataImage::empty(),
        unacknowledged: &Default::default(),
    };
    items::select(request, arrival, keep)
}

/// Returns the group, topic and partition of each item.
fn items_of(
    header: &Header,
    request: &RequestBody,
) -> Vec<(Option<String>, Option<String>, Option<i32>)> {
    let seen = RefCell::new(Vec::new());
    select(header, request, &|item| {
        let owned = (item.group.map(str::to_owned), item.topic.map(str::to_owned), item.partition);
        seen.borrow_mut().push(owned);
        true
    });
    seen.into_inner()
}

fn count_errors(header: &Header, response: &ResponseBody) -> usize {
    header.encode_response(response).unwrap_or_else(|error| panic!("{header:?}: {error}"));
    let tree = response.tree(header.version);
    let is_error = |(path, value): &(String, &Tree)| {
        let field = path.replace('_', "").to_lowercase();
        field.ends_with("errorcode") && **value == Tree::Integer(CODE.code().into())
    };
    tree.leaves().into_iter().filter(is_error).count()
}

#[test]
fn every_api_has_an_error_response_in_every_version() {
    let mut covered = BTreeSet::new();
    for (header, request) in kafka_requests().chain(missing_requests()) {
        let Some(request) = select(&header, &request, &|_| true) else { continue };
        for per_partition in [false, true] {
            let Some(response) = error_response(&request, header.version, CODE, per_partition)
            else {
                assert!(header.api == ApiKey::DescribeLogDirs && header.version < 3, "{header:?}");
                continue;
            };
            assert_eq!(response.api_key(), header.api);
            // A request with an empty list can have nowhere to put the code.
            if count_errors(&header, &response) > 0 {
                covered.insert(header.api.name());
            }
        }
    }
    let apis = ApiKey::ALL.iter().filter(|api| accepts_errors(**api));
    assert_eq!(covered, apis.map(|api| api.name()).collect());
}

#[test]
fn declared_fields_match_the_items_of_real_requests() {
    for (header, request) in kafka_requests() {
        let fields = ItemFields::of(header.api);
        for (group, topic, partition) in items_of(&header, &request) {
            assert!(group.is_none() || fields.has_group, "{header:?}");
            assert!(topic.is_none() || fields.has_topic, "{header:?}");
            assert!(partition.is_none() || fields.has_partition, "{header:?}");
        }
    }
}

#[test]
fn merged_parts_report_every_item_once() {
    let mut split_apis = BTreeSet::new();
    for (header, request) in kafka_requests() {
        let all = items_of(&header, &request);
        let is_unique = all.iter().collect::<BTreeSet<_>>().len() == all.len();
        let Some(first) = all.first().filter(|_| all.len() > 1 && is_unique) else { continue };
        let is_first = |item: Item<'_>| {
            item == Item {
                group: first.0.as_deref(),
                topic: first.1.as_deref(),
                partition: first.2,
            }
        };
        let rejected = select(&header, &request, &is_first).unwrap();
        let rest = select(&header, &request, &|item| !is_first(item)).unwrap();
        assert_eq!(items_of(&header, &rest), all[1..], "{header:?}");
        header.encode_request(&rest).unwrap();

        let errors = |part: &RequestBody| error_response(part, header.version, CODE, true).unwrap();
        let mut response = errors(&rest);
        merge(&mut response, errors(&rejected));
        let whole = errors(&select(&header, &request, &|_| true).unwrap());
        assert_eq!(count_errors(&header, &response), count_errors(&header, &whole), "{header:?}");
        split_apis.insert(header.api.name());
    }
    assert!(split_apis.len() > 15, "{split_apis:?}");
}

fn add(faults: &FaultTable, definition: Value) -> Result<u64, Error> {
    faults.add(serde_json::from_value(definition).unwrap())
}

fn produce(topics: &[&str]) -> RequestBody {
    let topic = |name: &&str| TopicProduceData {
        name: (*name).to_owned(),
        partition_data: vec![PartitionProduceData::default()],
        ..TopicProduceData::default()
    };
    ProduceRequest { acks: 1, topic_data: topics.iter().map(topic).collect(), ..Default::default() }
        .into()
}

fn plan(faults: &FaultTable, node: i32, request: RequestBody) -> Plan {
    let header = header(request.api_key(), 9);
    faults.plan(
        Arrival {
            node: NodeId(node),
            header: &header,
            image: &MetadataImage::empty(),
            unacknowledged: &Default::default(),
        },
        request,
    )
}

#[test]
fn each_fault_rejects_its_own_topic_and_a_delay_applies_in_addition() {
    let faults = FaultTable::new(1);
    let error = |topic| json!({"action": "error", "error": "NOT_ENOUGH_REPLICAS", "topic": topic});
    let delay = json!({"action": "delay", "ms": 5, "count": -1});
    let ids = [delay, error("a"), error("a"), error("b")].map(|fault| add(&faults, fault).unwrap());
    let hits = || ids.map(|id| faults.hits(id).unwrap());

    let first = plan(&faults, 1, produce(&["a", "b", "c"]));
    assert_eq!(first.handled, Some(produce(&["c"])));
    assert_eq!(first.delay.map(|delay| delay.duration), Some(Duration::from_millis(5)));
    assert_eq!(hits(), [1, 1, 0, 1]);

    assert_eq!(plan(&faults, 1, produce(&["a", "b"])).handled, Some(produce(&["b"])));
    assert!(plan(&faults, 1, produce(&["a", "b"])).errors.is_empty());
    assert_eq!(hits(), [3, 1, 1, 1]);
}

#[test]
fn every_filter_must_match() {
    for (filter, is_hit) in [
        (
            json!({"api": "Produce", "topic": "a", "partition": 0, "client_id": "app", "node": 2}),
            true,
        ),
        (json!({"api": "Fetch"}), false),
        (json!({"topic": "b"}), false),
        (json!({"partition": 1}), false),
        (json!({"group": "a"}), false),
        (json!({"client_id": "other"}), false),
        (json!({"node": 1}), false),
    ] {
        let faults = FaultTable::new(2);
        let mut definition = filter.clone();
        definition["action"] = json!("disconnect");
        let id = add(&faults, definition).unwrap();
        assert_eq!(plan(&faults, 2, produce(&["a"])).closed_by, is_hit.then_some(id), "{filter}");
    }
}

#[test]
fn faults_that_cannot_work_are_rejected() {
    for (definition, expected) in [
        (json!({"action": "disconnect", "api": "Prodcue"}), "did you mean Produce?"),
        (json!({"action": "error", "error": "NOT_ENOUGH_REPLICA"}), "mean NOT_ENOUGH_REPLICAS?"),
        (json!({"action": "error", "error": "NOT_LEADER_FOR_PARTITION"}), "OR_FOLLOWER?"),
        (json!({"action": "error", "error": "NONE"}), "not an error"),
        (json!({"action": "error"}), "requires `error`"),
        (json!({"action": "delay"}), "requires `ms`"),
        (json!({"action": "disconnect", "ms": 1}), "requires the action `delay`"),
        (json!({"action": "disconnect", "api": "Vote"}), "into Vote"),
        (json!({"action": "disconnect", "api": "Fetch", "group": "g"}), "by `group`"),
        (json!({"action": "disconnect", "api": "Heartbeat", "topic": "t"}), "by `topic`"),
        (json!({"action": "disconnect", "node": 2}), "node 2: the cluster has only node 1"),
        (json!({"action": "disconnect", "count": 0}), "`count` is 0"),
    ] {
        let error = add(&FaultTable::new(1), definition.clone()).unwrap_err();
        assert!(error.to_string().contains(expected), "{definition}: {error}");
    }
}
