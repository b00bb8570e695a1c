//! The functions with which clients read the catalog and their session.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use ottla_sql::datum::Datum;
use ottla_sql::functions::{FunctionRegistry, array_arg, integer_arg, string_arg};
use ottla_sql::names::quote_identifier;

use super::listing::{Listing, all_types};
use crate::settings::{SERVER_VERSION, Settings};
use crate::types::WireType;

/// Catalog queries call these functions for objects and properties that Ottla does not have, so they
/// return NULL.
const ABSENT: [&str; 10] = [
    "COL_DESCRIPTION",
    "OBJ_DESCRIPTION",
    "PG_GET_CONSTRAINTDEF",
    "PG_GET_INDEXDEF",
    "PG_GET_RULEDEF",
    "PG_GET_SERIAL_SEQUENCE",
    "PG_GET_STATISTICSOBJDEF_COLUMNS",
    "PG_SIZE_PRETTY",
    "PG_TABLE_SIZE",
    "SHOBJ_DESCRIPTION",
];
/// There is only one schema, so these functions return true.
const VISIBILITY: [&str; 3] =
    ["PG_COLLATION_IS_VISIBLE", "PG_TABLE_IS_VISIBLE", "PG_TYPE_IS_VISIBLE"];
/// The catalog's own relations that `REGCLASS` knows, with PostgreSQL's OIDs.
const SYSTEM_RELATIONS: [(i32, &str); 4] =
    [(1247, "pg_type"), (1259, "pg_class"), (2606, "pg_constraint"), (2615, "pg_namespace")];
const SCHEMAS: [(i32, &str); 3] =
    [(11, "pg_catalog"), (2200, "public"), (13_000, "information_schema")];

/// Returns true if any query can call this function.
pub(super) fn is_defined(name: &str) -> bool {
    static ALL: LazyLock<FunctionRegistry> = LazyLock::new(|| {
        let mut registry = FunctionRegistry::default();
        register(&mut registry, Arc::default(), &Settings::default(), false);
        registry
    });
    ALL.is_known(name)
}

/// Adds the functions. Some only have PostgreSQL's result in a query that `reads_catalog`.
pub(super) fn register(
    registry: &mut FunctionRegistry,
    listing: Arc<Listing>,
    settings: &Settings,
    reads_catalog: bool,
) {
    for name in ABSENT.into_iter().filter(|_| reads_catalog) {
        registry.add_lenient(name, "ANY...", "STRING", |_| Ok(Datum::Null));
    }
    if reads_catalog {
        // The catalog holds each expression as its text.
        registry.add_lenient("PG_GET_EXPR", "ANY, ANY...", "STRING", |arguments| {
            Ok(arguments[0].as_str().map_or(Datum::Null, Datum::string))
        });
    }
    for name in VISIBILITY {
        registry.add_strict(name, "ANY", "BOOLEAN", |_| Ok(Datum::Boolean(true)));
    }
    registry
        .add_strict("PG_RELATION_IS_PUBLISHABLE", "ANY", "BOOLEAN", |_| Ok(Datum::Boolean(false)));
    register_session(registry, settings);
    register_objects(registry, listing);
    register_arrays(registry);
    registry.add_strict("QUOTE_IDENT", "STRING", "STRING", |arguments| {
        Ok(Datum::string(quote_identifier(string_arg(arguments, 0))))
    });
}

fn register_session(registry: &mut FunctionRegistry, settings: &Settings) {
    let version = format!("PostgreSQL {SERVER_VERSION} (Ottla {})", env!("CARGO_PKG_VERSION"));
    for (name, parameters, value) in [
        ("VERSION", "", &version[..]),
        ("CURRENT_CATALOG", "", &settings.database),
        ("CURRENT_DATABASE", "", &settings.database),
        ("CURRENT_SCHEMA", "", "public"),
        ("CURRENT_USER", "", &settings.user),
        ("SESSION_USER", "", &settings.user),
        ("PG_GET_USERBYID", "BIGINT", &settings.user),
        ("PG_ENCODING_TO_CHAR", "BIGINT", "UTF8"),
    ] {
        let value = Datum::string(value);
        registry.add_strict(name, parameters, "STRING", move |_| Ok(value.clone()));
    }
    registry.add_strict("CURRENT_SCHEMAS", "BOOLEAN", "ARRAY<STRING>", |arguments| {
        let implicit = (arguments[0] == Datum::Boolean(true)).then_some("pg_catalog");
        Ok(Datum::array(implicit.into_iter().chain(["public"]).map(Datum::string)))
    });
    let settings = settings.clone();
    registry.add_strict("CURRENT_SETTING", "STRING", "STRING", move |arguments| {
        let name = string_arg(arguments, 0);
        let value = settings.get(name).map(Datum::string);
        value.ok_or_else(|| format!("unrecognized configuration parameter \"{name}\""))
    });
}

fn register_objects(registry: &mut FunctionRegistry, listing: Arc<Listing>) {
    let relations = listing.relations.iter().map(|(oid, relation)| (*oid, &relation.name[..]));
    register_casts(registry, "REGCLASS", relations.chain(SYSTEM_RELATIONS), quote_identifier);
    register_casts(registry, "REGNAMESPACE", SCHEMAS.into_iter(), quote_identifier);
    let titles: Vec<_> =
        all_types().map(|kind| (kind.oid().cast_signed(), kind.title(-1))).collect();
    let names = all_types().filter(|kind| !kind.is_array);
    let names = names.map(|kind| (kind.oid().cast_signed(), kind.base.name));
    let types = names.chain(titles.iter().map(|(oid, title)| (*oid, &title[..])));
    register_casts(registry, "REGTYPE", types, str::to_owned);
    registry.add_lenient("FORMAT_TYPE", "BIGINT, BIGINT", "STRING", |arguments| {
        let kind = u32::try_from(integer_arg(arguments, 0)).ok().and_then(WireType::from_oid);
        let modifier = i32::try_from(integer_arg(arguments, 1)).unwrap_or(-1);
        Ok(kind.map_or(Datum::Null, |kind| Datum::string(kind.title(modifier))))
    });
    registry.add_strict("PG_GET_VIEWDEF", "BIGINT, ANY...", "STRING", move |arguments| {
        let oid = i32::try_from(integer_arg(arguments, 0)).ok();
        let definition = oid.and_then(|oid| listing.relations.get(&oid)?.definition.as_ref());
        Ok(definition.map_or(Datum::Null, Datum::string))
    });
}

/// Adds the casts between the names and the OIDs of some objects. An OID has the last of its names.
fn register_casts<'n>(
    registry: &mut FunctionRegistry,
    cast: &str,
    objects: impl Iterator<Item = (i32, &'n str)> + Clone,
    quote: fn(&str) -> String,
) {
    let oids: BTreeMap<_, _> = objects.clone().map(|(oid, name)| (name.to_owned(), oid)).collect();
    let names: BTreeMap<_, _> = objects.map(|(oid, name)| (i64::from(oid), quote(name))).collect();
    let find = Arc::new(move |text: &str| {
        let name = text.trim_start_matches("public.").trim_start_matches("pg_catalog.");
        let name = match name.strip_prefix('"').and_then(|name| name.strip_suffix('"')) {
            Some(quoted) => quoted.replace("\"\"", "\""),
            None => name.to_lowercase(),
        };
        text.parse().ok().or_else(|| oids.get(&name).copied()).map(Datum::Integer)
    });
    let find_or_null = Arc::clone(&find);
    registry.add_strict(&format!("TO_{cast}"), "STRING", "INTEGER", move |arguments| {
        Ok(find_or_null(string_arg(arguments, 0)).unwrap_or_default())
    });
    registry.add_strict(cast, "STRING", "INTEGER", move |arguments| {
        let name = string_arg(arguments, 0);
        find(name).ok_or_else(|| format!("\"{name}\" does not exist"))
    });
    registry.add_strict(cast, "BIGINT", "STRING", move |arguments| {
        let oid = integer_arg(arguments, 0);
        Ok(names.get(&oid).map_or_else(|| Datum::string(oid.to_string()), Datum::string))
    });
}

fn register_arrays(registry: &mut FunctionRegistry) {
    registry.add_table_function(
        "GENERATE_SUBSCRIPTS",
        "ARRAY<T>, INTEGER",
        "INTEGER",
        |arguments| {
            Ok(Datum::array(
                (1..).zip(array_arg(arguments, 0)).map(|(index, _)| Datum::Integer(index)),
            ))
        },
    );
    let entry = "STRUCT<X INTEGER, N INTEGER>";
    registry.add_table_function("_PG_EXPANDARRAY", "ARRAY<INTEGER>", entry, |arguments| {
        let entry = |(index, value): (i32, &Datum)| {
            Datum::Struct([("X".into(), value.clone()), ("N".into(), Datum::Integer(index))].into())
        };
        Ok(Datum::array((1..).zip(array_arg(arguments, 0)).map(entry)))
    });
}
