//! AlterClientQuotas and DescribeClientQuotas.

use crate::differ::case::Case;
use crate::differ::cases::terms::text;
use ottla_wire::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use ottla_wire::messages::describe_client_quotas_request::ComponentData;
use ottla_wire::messages::{AlterClientQuotasRequest, DescribeClientQuotasRequest};

/// An entity's types and names. A name of `None` means the default entity.
type Entity = &'static [(&'static str, Option<&'static str>)];
/// A quota key and its value. `None` removes the quota.
type Quota = (&'static str, Option<f64>);

const PRODUCE: Quota = ("producer_byte_rate", Some(1000.0));

const ENTITIES: &[(&str, Entity)] = &[
    ("a user", &[("user", Some("a"))]),
    ("any user", &[("user", None)]),
    ("a client", &[("client-id", Some("c"))]),
    ("any client", &[("client-id", None)]),
    ("a user with a client", &[("user", Some("a")), ("client-id", Some("c"))]),
    ("a user with any client", &[("client-id", None), ("user", Some("a"))]),
    ("any user with any client", &[("user", None), ("client-id", None)]),
    ("nobody", &[]),
    ("an empty name", &[("user", Some(""))]),
    ("an unknown type", &[("group", Some("g"))]),
    ("an address for bytes", &[("ip", Some("127.0.0.7"))]),
    ("a user with an address", &[("user", Some("a")), ("ip", Some("127.0.0.7"))]),
    ("a user twice", &[("user", Some("a")), ("user", Some("b"))]),
    ("a name with signs", &[("user", Some("CN=a,O=\"b\" c/d%e"))]),
];

const QUOTAS: &[(&str, &[Quota])] = &[
    ("fetches and time", &[("consumer_byte_rate", Some(2e6)), ("request_percentage", Some(12.5))]),
    ("changes", &[("controller_mutation_rate", Some(0.5))]),
    ("connections of a user", &[("connection_creation_rate", Some(10.0))]),
    ("a fraction of a byte", &[("producer_byte_rate", Some(10.5))]),
    ("zero", &[("producer_byte_rate", Some(0.0))]),
    ("less than zero", &[("request_percentage", Some(-1.0))]),
    ("not a number", &[("request_percentage", Some(f64::NAN))]),
    ("an endless rate", &[("producer_byte_rate", Some(f64::INFINITY))]),
    ("an unknown key", &[("producer_rate", Some(1.0))]),
    ("no key", &[("", Some(1.0))]),
    ("a key twice", &[("producer_byte_rate", Some(5.0)), ("producer_byte_rate", Some(6.0))]),
    ("one removed", &[("request_percentage", None)]),
    ("one removed that is not there", &[("request_percentage", None)]),
    ("an unknown one removed", &[("producer_rate", None)]),
    ("no change", &[]),
];

/// Entity filters: entity type, match type (0 exact, 1 default, 2 any) and name.
const FILTERS: &[(&str, &[(&str, i8, Option<&str>)])] = &[
    ("everything", &[]),
    ("a user", &[("user", 0, Some("a"))]),
    ("an unknown user", &[("user", 0, Some("z"))]),
    ("the default user", &[("user", 1, None)]),
    ("any user", &[("user", 2, None)]),
    ("any user with any client", &[("user", 2, None), ("client-id", 2, None)]),
    ("addresses", &[("ip", 2, None)]),
    ("an unknown type", &[("group", 2, None)]),
    ("no type", &[("", 2, None)]),
    ("a type twice", &[("user", 0, Some("a")), ("user", 2, None)]),
    ("an unknown kind of match", &[("user", 3, None)]),
    ("a default with a name", &[("user", 1, Some("a"))]),
    ("a name that is null", &[("user", 0, None)]),
];

pub fn cases(settings: &'static str) -> Vec<Case> {
    vec![entities(settings), values(settings), addresses(settings), filters(settings)]
}

fn alter(case: &mut Case, name: &str, entity: Entity, quotas: &'static [Quota]) {
    for validate_only in [true, false] {
        case.versions(&format!("{name}, trial {validate_only}"), move |_, _| {
            let entry = EntryData {
                entity: entity
                    .iter()
                    .map(|(kind, name)| EntityData {
                        entity_type: text(kind),
                        entity_name: name.map(text),
                        ..Default::default()
                    })
                    .collect(),
                ops: quotas
                    .iter()
                    .map(|(key, value)| OpData {
                        key: text(key),
                        value: value.unwrap_or_default(),
                        remove: value.is_none(),
                        ..Default::default()
                    })
                    .collect(),
                ..Default::default()
            };
            AlterClientQuotasRequest { entries: vec![entry], validate_only, ..Default::default() }
        });
    }
    case.request(1, &format!("all after {name}"), |_| DescribeClientQuotasRequest::default());
}

fn entities(settings: &'static str) -> Case {
    let mut case = Case::with_settings(settings, "quotas of entities");
    for (name, entity) in ENTITIES {
        alter(&mut case, name, entity, &[PRODUCE]);
    }
    case
}

fn values(settings: &'static str) -> Case {
    let mut case = Case::with_settings(settings, "quotas of all kinds");
    for (name, quotas) in QUOTAS {
        alter(&mut case, name, &[("user", Some("a"))], quotas);
    }
    case
}

fn addresses(settings: &'static str) -> Case {
    let mut case = Case::with_settings(settings, "quotas of addresses");
    let connections: &[Quota] = &[("connection_creation_rate", Some(100.0))];
    let fraction: &[Quota] = &[("connection_creation_rate", Some(0.5))];
    alter(&mut case, "an address", &[("ip", Some("127.0.0.7"))], connections);
    alter(&mut case, "a host", &[("ip", Some("localhost"))], connections);
    alter(&mut case, "a host that there is not", &[("ip", Some("no..host"))], connections);
    alter(&mut case, "any address", &[("ip", None)], connections);
    alter(&mut case, "a fraction", &[("ip", None)], fraction);
    alter(
        &mut case,
        "any address without one",
        &[("ip", None)],
        &[("connection_creation_rate", None)],
    );
    case
}

fn filters(settings: &'static str) -> Case {
    let mut case = Case::with_settings(settings, "quotas by filters");
    for (name, components) in FILTERS {
        for strict in [true, false] {
            case.versions(&format!("{name}, strict {strict}"), move |_, _| {
                let components = components.iter().map(|(kind, match_type, name)| ComponentData {
                    entity_type: text(kind),
                    match_type: *match_type,
                    r#match: name.map(text),
                    ..Default::default()
                });
                DescribeClientQuotasRequest {
                    components: components.collect(),
                    strict,
                    ..Default::default()
                }
            });
        }
    }
    case
}
