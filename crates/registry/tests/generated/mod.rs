//! Random schemas in all three formats, with valid values in which every leaf is unique.
//!
//! The tests for SQL, Connect's converters and Iceberg tables include this module and look for each
//! leaf in the decoded output. The data is encoded here, independently of the code under test.

mod avro;
mod json;
mod protobuf;

use ottla_registry::schema::SchemaType;
use ottla_sim_support::{SeedGuard, SimRng, seeds};

/// The scale of all decimals.
const SCALE: u32 = 2;

/// A schema and a sample value.
pub struct Case {
    pub format: SchemaType,
    pub schema: String,
    /// The encoded value, without the schema ID or the Protobuf message index.
    pub data: Vec<u8>,
    pub leaves: Vec<Leaf>,
}

/// A scalar within a value. Each leaf has a unique seven-digit number.
#[derive(Clone, Debug)]
pub enum Leaf {
    /// An integer, double, string or map key whose text contains this string.
    Plain(String),
    /// The ASCII bytes of this string.
    Bytes(String),
    /// The unscaled value of a decimal with scale 2.
    Decimal(i64),
    /// Milliseconds since the Unix epoch.
    Timestamp(i64),
}

/// Calls `check` on cases generated from many seeds. It returns the decoded value as text, which
/// must contain one of the strings from `forms` for each leaf.
pub fn check_leaves(check: impl Fn(&Case) -> String, forms: impl Fn(&Leaf) -> Vec<String>) {
    for seed in seeds(150) {
        let _seed = SeedGuard(seed);
        for format in [SchemaType::Avro, SchemaType::Json, SchemaType::Protobuf] {
            let case = generate(seed, format);
            let decoded = check(&case);
            for leaf in &case.leaves {
                let is_found = forms(leaf).iter().any(|form| decoded.contains(form));
                assert!(
                    is_found,
                    "{leaf:?} is missing from\n{decoded}\nfor schema\n{}",
                    case.schema
                );
            }
        }
    }
}

/// Returns the big-endian bytes of a positive decimal's unscaled value.
pub fn unscaled_bytes(unscaled: i64) -> Vec<u8> {
    unscaled.to_be_bytes()[4..].to_vec()
}

enum Type {
    Long,
    Double,
    String,
    Bytes,
    /// An enum whose second symbol is this string.
    Enum(String),
    Decimal,
    Timestamp,
    Nullable(Box<Type>),
    Array(Box<Type>),
    Map(Box<Type>),
    Record(Vec<(String, Type)>),
    Union(Vec<Type>),
    /// A recursive record with a string and an optional nested record.
    Chain,
}

enum Value {
    Null,
    Long(i64),
    Double(f64),
    String(String),
    Bytes(Vec<u8>),
    Symbol,
    Array(Vec<Value>),
    Map(Vec<(String, Value)>),
    Record(Vec<Value>),
    Branch(usize, Box<Value>),
    Chain(Vec<String>),
}

struct Generator {
    rng: SimRng,
    last_number: i64,
    leaves: Vec<Leaf>,
}

fn generate(seed: u64, format: SchemaType) -> Case {
    let mut generator =
        Generator { rng: SimRng::new(seed), last_number: 1_000_000, leaves: Vec::new() };
    let root = generator.record(0);
    let value = generator.value(&root);
    let (schema, data) = match format {
        SchemaType::Avro => avro::encode(&root, &value),
        SchemaType::Json => json::encode(&root, &value, &generator.rng),
        SchemaType::Protobuf => protobuf::encode(&root, &value),
    };
    Case { format, schema, data, leaves: generator.leaves }
}

impl Generator {
    /// Returns a new number that does not end in zero.
    fn number(&mut self) -> i64 {
        self.last_number += if self.last_number % 10 == 9 { 2 } else { 1 };
        self.last_number
    }

    fn record(&mut self, depth: usize) -> Type {
        let count = self.rng.between(1, 4);
        // Names contain no digits, so that they cannot match a leaf.
        let name =
            |number: i64| number.to_string().bytes().map(|digit| char::from(digit + 49)).collect();
        Type::Record((0..count).map(|_| (name(self.number()), self.field(depth + 1))).collect())
    }

    fn field(&mut self, depth: usize) -> Type {
        match self.rng.below(10) {
            0 | 1 => Type::Nullable(Box::new(self.element(depth))),
            2 => Type::Array(Box::new(self.element(depth))),
            3 => Type::Map(Box::new(self.element(depth))),
            4 | 5 => {
                let text = if self.rng.one_in(3) { Type::Decimal } else { Type::String };
                let mut branches = vec![Type::Long, text];
                if depth < 4 {
                    branches.extend(
                        (0..self.rng.below(3)).map(|_| self.record(depth)).collect::<Vec<_>>(),
                    );
                }
                Type::Union(branches)
            }
            _ => self.element(depth),
        }
    }

    fn element(&mut self, depth: usize) -> Type {
        match self.rng.below(if depth < 4 { 12 } else { 8 }) {
            0 => Type::Long,
            1 => Type::Double,
            2 => Type::String,
            3 => Type::Bytes,
            4 => Type::Enum(format!("S{}", self.number())),
            5 => Type::Decimal,
            6 => Type::Timestamp,
            7 => Type::Chain,
            _ => self.record(depth),
        }
    }

    fn text(&mut self) -> String {
        let text = format!("t{}", self.number());
        self.leaves.push(Leaf::Plain(text.clone()));
        text
    }

    fn value(&mut self, kind: &Type) -> Value {
        let number = self.number();
        let count = self.rng.between(1, 3);
        let (leaf, value) = match kind {
            Type::Long => (Leaf::Plain(number.to_string()), Value::Long(number)),
            Type::Double => {
                (Leaf::Plain(format!("{number}.5")), Value::Double(number as f64 + 0.5))
            }
            Type::Bytes => {
                let text = format!("b{number}");
                (Leaf::Bytes(text.clone()), Value::Bytes(text.into_bytes()))
            }
            Type::Enum(symbol) => (Leaf::Plain(symbol.clone()), Value::Symbol),
            Type::Decimal => (Leaf::Decimal(number), Value::Bytes(unscaled_bytes(number))),
            Type::Timestamp => (Leaf::Timestamp(number), Value::Long(number)),
            Type::String => return Value::String(self.text()),
            Type::Nullable(_) if self.rng.one_in(4) => return Value::Null,
            Type::Nullable(inner) => return self.value(inner),
            Type::Array(item) => {
                return Value::Array((0..count).map(|_| self.value(item)).collect());
            }
            Type::Map(item) => {
                return Value::Map((0..count).map(|_| (self.text(), self.value(item))).collect());
            }
            Type::Record(fields) => {
                return Value::Record(fields.iter().map(|(_, kind)| self.value(kind)).collect());
            }
            Type::Union(branches) => {
                let index = self.rng.below(branches.len() as u64) as usize;
                return Value::Branch(index, Box::new(self.value(&branches[index])));
            }
            Type::Chain => return Value::Chain((0..count).map(|_| self.text()).collect()),
        };
        self.leaves.push(leaf);
        value
    }
}

fn write_varint(mut number: u64, out: &mut Vec<u8>) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}
