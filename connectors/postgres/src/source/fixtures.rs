//! Configurations, types and tables for unit tests.

use ottla_connect_api::ConnectError;

use super::config::SourceConfig;
use super::events::{Column, TableDefinition};
use super::facts::{Leaf, ReplicaIdentity, TableFacts};
use super::types::{PgType, PgTypes};

const TYPES: &str = "int4 _int4 bool _bool mood _mood numeric _numeric text interval pg_lsn";

/// Parses the required settings together with `more`.
pub fn config(more: &[(&str, &str)]) -> Result<SourceConfig, ConnectError> {
    let base = [
        ("database.hostname", "h"),
        ("database.user", "u"),
        ("database.dbname", "d"),
        ("topic.prefix", "p"),
    ];
    let pairs = base.iter().chain(more).map(|(key, value)| (key.to_string(), value.to_string()));
    SourceConfig::new(&pairs.collect())
}

/// Splits a list at its spaces.
pub fn names(list: &str) -> Vec<String> {
    list.split_whitespace().map(str::to_owned).collect()
}

/// Returns the types that [`facts`] accepts.
pub fn types() -> PgTypes {
    let describe = |name: &str| PgType {
        name: name.to_owned(),
        element: name.strip_prefix('_').map_or(0, type_id),
        labels: if name == "mood" { names("calm") } else { Vec::new() },
        ..PgType::default()
    };
    TYPES.split(' ').map(|name| (type_id(name), describe(name))).collect()
}

fn type_id(name: &str) -> u32 {
    TYPES.split(' ').position(|known| known == name).expect("a known type") as u32 + 1
}

/// Describes the table `public.t`. Each column is `NAME:TYPE`, followed by `?` if it is nullable.
pub fn facts(columns: &str, key: &str) -> TableFacts {
    let column = |text: &str| {
        let (name, kind) = text.split_once(':').expect("a name and a type");
        Column {
            name: name.to_owned(),
            type_id: type_id(kind.trim_end_matches('?')),
            modifier: -1,
            is_required: !kind.ends_with('?'),
            default: None,
        }
    };
    let identity = ReplicaIdentity::Columns(names(key));
    TableFacts {
        definition: TableDefinition {
            schema: "public".to_owned(),
            name: "t".to_owned(),
            columns: columns.split(' ').map(column).collect(),
            key: names(key),
        },
        has_primary_key: !key.is_empty(),
        leaves: vec![Leaf { name: "public.t".to_owned(), is_logged: true, identity }],
        ..TableFacts::default()
    }
}
