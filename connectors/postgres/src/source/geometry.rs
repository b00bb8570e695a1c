//! Maps PostgreSQL and PostGIS geometric types to Debezium's structs, which hold well-known binary
//! (WKB). Performs no I/O.

use std::sync::Arc;

use bytes::{BufMut as _, Bytes, BytesMut};
use ottla_connect_api::data::{Field, Schema, SchemaType, Struct, Value};
use ottla_connectors_cdc::representations::{
    geometry_schema, optional, point_schema, required, shape_schema,
};
use ottla_connectors_common::hex::{from_hex, to_hex};

/// PostGIS type names.
const POSTGIS: [&str; 2] = ["geometry", "geography"];
/// An empty collection, as PostGIS writes it.
pub const EMPTY_COLLECTION: &str = "010700000000000000";
/// Flag in the geometry type indicating that an SRID follows.
const HAS_SRID: u32 = 0x2000_0000;

/// WKB byte order marker for little-endian.
const ORDER: u8 = 1;
const POINT: u32 = 1;
const LINE_STRING: u32 = 2;
const POLYGON: u32 = 3;

/// Returns the schema of a geometric type.
pub fn schema(name: &str) -> Option<Schema> {
    Some(match name {
        "point" => point_schema(),
        "circle" => {
            let fields =
                vec![Field::new("center", point_schema()), required("radius", SchemaType::Float64)];
            shape_schema(fields, "Circle", 1, "Geometry (CIRCLE)")
        }
        "line" => {
            let fields = ["a", "b", "c"].map(|name| required(name, SchemaType::Float64)).into();
            shape_schema(fields, "Line", 1, "Geometry (LINE)")
        }
        "geography" => {
            let fields =
                vec![required("wkb", SchemaType::Bytes), optional("srid", SchemaType::Int32)];
            shape_schema(fields, "Geography", 1, "Geography")
        }
        "geometry" | "box" | "lseg" | "path" | "polygon" => geometry_schema(),
        _ => return None,
    })
}

fn numbers(text: &str) -> Option<Vec<f64>> {
    let parts = text.split(['(', ')', '[', ']', '<', '>', '{', '}', ',']);
    parts.map(str::trim).filter(|part| !part.is_empty()).map(|part| part.parse().ok()).collect()
}

fn binary(kind: u32, points: &[(f64, f64)]) -> Bytes {
    let mut out = BytesMut::new();
    out.put_u8(ORDER);
    out.put_u32_le(kind);
    if kind == POLYGON {
        out.put_u32_le(1);
    }
    if kind != POINT {
        out.put_u32_le(points.len() as u32);
    }
    for (x, y) in points {
        out.put_f64_le(*x);
        out.put_f64_le(*y);
    }
    out.freeze()
}

fn point(schema: &Arc<Schema>, x: f64, y: f64) -> Value {
    let binary = Value::Bytes(binary(POINT, &[(x, y)]));
    let values = vec![Value::Float64(x), Value::Float64(y), binary, Value::Null];
    Value::Struct(Struct { schema: Arc::clone(schema), values })
}

/// Returns the element separator for arrays of this type.
pub fn separator(name: &str) -> char {
    if POSTGIS.contains(&name) { ':' } else { ',' }
}

/// Parses a PostGIS value: hex-encoded WKB, which may include an SRID.
fn from_postgis(schema: &Arc<Schema>, text: &str) -> Option<Value> {
    let binary = from_hex(text)?;
    let part = |from: usize| {
        let bytes = binary.get(from..from + 4)?.try_into().ok()?;
        Some(match binary.first()? {
            0 => u32::from_be_bytes(bytes),
            _ => u32::from_le_bytes(bytes),
        })
    };
    let srid = match part(1)? & HAS_SRID {
        0 => Value::Null,
        _ => Value::Int32(part(5)?.cast_signed()),
    };
    let values = [Value::Bytes(binary.clone().into()), srid, Value::Null];
    let values = values.into_iter().take(schema.fields.len()).collect();
    Some(Value::Struct(Struct { schema: Arc::clone(schema), values }))
}

/// Parses a value of the named type.
pub fn value(name: &str, schema: &Arc<Schema>, text: &str) -> Option<Value> {
    if POSTGIS.contains(&name) {
        return from_postgis(schema, text);
    }
    let numbers = numbers(text)?;
    let structure = |values| Value::Struct(Struct { schema: Arc::clone(schema), values });
    match (name, numbers.as_slice()) {
        ("point", [x, y]) => return Some(point(schema, *x, *y)),
        ("circle", [x, y, radius]) => {
            let (_, center) = schema.field("center")?;
            return Some(structure(vec![point(center, *x, *y), Value::Float64(*radius)]));
        }
        ("line", [_, _, _]) => {
            return Some(structure(numbers.into_iter().map(Value::Float64).collect()));
        }
        ("point" | "circle" | "line", _) => return None,
        _ => {}
    }
    let mut points: Vec<(f64, f64)> =
        numbers.as_chunks::<2>().0.iter().map(|[x, y]| (*x, *y)).collect();
    let mut extensions = vec![("type", name)];
    let kind = match name {
        "box" => {
            let [(right, top), (left, bottom)] = points[..] else { return None };
            points = vec![(right, top), (right, bottom), (left, bottom), (left, top), (right, top)];
            POLYGON
        }
        "polygon" => {
            let first = *points.first()?;
            points.push(first);
            POLYGON
        }
        "path" => {
            let is_closed = text.starts_with('(');
            extensions.insert(0, ("closed", if is_closed { "true" } else { "false" }));
            LINE_STRING
        }
        _ => LINE_STRING,
    };
    let text = |text: &str| Value::String(text.to_owned());
    let extensions = extensions.into_iter().map(|(name, value)| (text(name), text(value)));
    Some(structure(vec![
        Value::Bytes(binary(kind, &points)),
        Value::Null,
        Value::Map(extensions.collect()),
    ]))
}

/// Formats a geometry for a column of this type. PostGIS columns receive hex-encoded WKB.
pub fn text(shape: &Struct, column: &str) -> Option<String> {
    let numbers = |names: &[&str]| {
        let number = |name: &&str| match shape.get(name) {
            Some(Value::Float64(number)) => Some(number.to_string()),
            _ => None,
        };
        names.iter().map(number).collect::<Option<Vec<_>>>().map(|numbers| numbers.join(","))
    };
    if let Some(line) = numbers(&["a", "b", "c"]) {
        return Some(format!("{{{line}}}"));
    }
    if let (Some(Value::Struct(center)), Some(radius)) = (shape.get("center"), numbers(&["radius"]))
    {
        return Some(format!("<{},{radius}>", text(center, "point")?));
    }
    let Some(Value::Bytes(binary)) = shape.get("wkb") else { return None };
    let points = || points(binary);
    match column {
        "point" => Some(format!("({})", numbers(&["x", "y"])?)),
        "box" => match points()?.as_slice() {
            [first, _, opposite, ..] => Some(format!("{first},{opposite}")),
            _ => None,
        },
        "lseg" => Some(format!("[{}]", points()?.join(","))),
        "path" => {
            let is_open = shape.get("extensions").and_then(|more| more.entry("closed")?.as_str());
            let points = points()?.join(",");
            Some(if is_open == Some("false") {
                format!("[{points}]")
            } else {
                format!("({points})")
            })
        }
        "polygon" => {
            let mut points = points()?;
            // The last point repeats the first.
            points.pop();
            Some(format!("({})", points.join(",")))
        }
        _ => Some(to_hex(binary)),
    }
}

/// Returns the points of a line string or of a polygon's ring.
fn points(binary: &[u8]) -> Option<Vec<String>> {
    let order = *binary.first()?;
    let kind = *binary.get(1..5)?.iter().max()?;
    let from = if u32::from(kind) == POLYGON { 13 } else { 9 };
    let number = |bytes: &[u8]| {
        let bytes = bytes.try_into().ok()?;
        Some(if order == 0 { f64::from_be_bytes(bytes) } else { f64::from_le_bytes(bytes) })
    };
    let point =
        |pair: &[u8; 16]| Some(format!("({},{})", number(&pair[..8])?, number(&pair[8..])?));
    binary.get(from..)?.as_chunks::<16>().0.iter().map(point).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shapes_of_postgis_keep_their_binary_form() {
        // POINT(1 2), with SRID 4326 and without an SRID, in both byte orders.
        for (name, text, srid) in [
            ("geometry", "0101000020E6100000000000000000F03F0000000000000040", Value::Int32(4326)),
            ("geography", "0020000001000010E63FF00000000000004000000000000000", Value::Int32(4326)),
            ("geometry", "0101000000000000000000F03F0000000000000040", Value::Null),
            ("geometry", EMPTY_COLLECTION, Value::Null),
        ] {
            let schema = Arc::new(schema(name).expect("a known type"));
            let Some(Value::Struct(shape)) = value(name, &schema, text) else { panic!("{text}") };
            assert_eq!(
                shape.get("wkb"),
                from_hex(text).map(|bytes| Value::Bytes(bytes.into())).as_ref()
            );
            assert_eq!(shape.get("srid"), Some(&srid), "{text}");
            assert_eq!(shape.values.len(), schema.fields.len());
        }
        let schema = Arc::new(schema("geometry").expect("a known type"));
        for broken in ["", "01", "0101000020E610", "POINT(1 2)"] {
            assert_eq!(value("geometry", &schema, broken), None, "{broken}");
        }
    }
    #[test]
    fn shapes_are_written_as_their_columns_read_them() {
        for (name, written) in [
            ("point", "(1.5,-2)"),
            ("line", "{1,2,3}"),
            ("circle", "<(1,2),3>"),
            ("box", "(3,4),(1,2)"),
            ("lseg", "[(1,2),(3,4)]"),
            ("path", "[(1,2),(3,4),(5,6)]"),
            ("path", "((1,2),(3,4))"),
            ("polygon", "((1,2),(3,4),(5,7))"),
            ("geometry", "0101000000000000000000f03f0000000000000040"),
        ] {
            let schema = Arc::new(schema(name).expect("a known type"));
            let Some(Value::Struct(shape)) = value(name, &schema, written) else {
                panic!("{name}")
            };
            assert_eq!(text(&shape, name).as_deref(), Some(written), "{name}");
        }
    }
}
