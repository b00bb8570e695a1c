//! The cost of changing one ACL or quota does not depend on the number of others.

use std::ops::Range;
use std::time::Duration;

use ottla_wire::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use ottla_wire::messages::create_acls_request::AclCreation;
use ottla_wire::messages::delete_acls_request::DeleteAclsFilter;
use ottla_wire::messages::{AlterClientQuotasRequest, CreateAclsRequest, DeleteAclsRequest};

use crate::harness::client::Client;
use crate::harness::node::Setup;

const OTHERS: usize = 20_000;
const BATCH_LEN: usize = 5000;
const MEASURED_CHANGES: usize = 100;

/// Lets users read the same topic.
fn create_acls(client: &mut Client, users: Range<usize>) {
    let creation = |user| AclCreation {
        resource_type: 2,
        resource_name: "orders".to_owned(),
        resource_pattern_type: 3,
        principal: format!("User:{user}"),
        host: "*".to_owned(),
        operation: 3,
        permission_type: 3,
        ..AclCreation::default()
    };
    let request =
        CreateAclsRequest { creations: users.map(creation).collect(), ..Default::default() };
    let response = client.call(&request, 3).expect("the server responds");
    assert!(response.results.iter().all(|result| result.error_code == 0));
}

fn delete_acl(client: &mut Client, user: usize) {
    let filter = DeleteAclsFilter {
        resource_type_filter: 1,
        resource_name_filter: user.is_multiple_of(2).then(|| "orders".to_owned()),
        pattern_type_filter: 1,
        principal_filter: Some(format!("User:{user}")),
        host_filter: None,
        operation: 1,
        permission_type: 1,
        ..DeleteAclsFilter::default()
    };
    let request = DeleteAclsRequest { filters: vec![filter], ..Default::default() };
    let response = client.call(&request, 3).expect("the server responds");
    assert_eq!(response.filter_results[0].matching_acls.len(), 1);
}

fn set_quotas(client: &mut Client, users: Range<usize>) {
    let entry = |user: usize| {
        let entity = EntityData {
            entity_type: "user".to_owned(),
            entity_name: Some(user.to_string()),
            ..EntityData::default()
        };
        let key = "producer_byte_rate".to_owned();
        let change = OpData { key, value: 1000.0, remove: false, ..OpData::default() };
        EntryData { entity: vec![entity], ops: vec![change], ..EntryData::default() }
    };
    let request =
        AlterClientQuotasRequest { entries: users.map(entry).collect(), ..Default::default() };
    let response = client.call(&request, 1).expect("the server responds");
    assert!(response.entries.iter().all(|entry| entry.error_code == 0));
}

#[test]
fn one_acl_or_quota_costs_about_the_same_beside_many_others() {
    let setup = Setup::new()
        .set("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .set("super.users", "User:ANONYMOUS");
    let node = setup.start();
    let mut client = Client::connect(node.address);
    let cost = |client: &mut Client, first: usize| {
        let before = node.cpu_time();
        for user in first..first + MEASURED_CHANGES {
            create_acls(client, user..user + 1);
            delete_acl(client, user);
            set_quotas(client, user..user + 1);
        }
        node.cpu_time() - before
    };
    let alone = cost(&mut client, OTHERS);
    for first in (0..OTHERS).step_by(BATCH_LEN) {
        create_acls(&mut client, first..first + BATCH_LEN);
        set_quotas(&mut client, first..first + BATCH_LEN);
    }
    let beside_others = cost(&mut client, 2 * OTHERS);
    println!("{alone:?} of CPU time in an empty cluster, {beside_others:?} beside {OTHERS} others");
    // A snapshot of the metadata can fall into the measurement.
    assert!(beside_others < 3 * alone + Duration::from_millis(500));
}
