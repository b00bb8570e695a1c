//! Encodes generated types and values as JSON Schema, which has many ways to declare the same type.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ottla_sim_support::SimRng;

use super::{SCALE, Type, Value};

pub fn encode(root: &Type, value: &Value, rng: &SimRng) -> (String, Vec<u8>) {
    let mut writer = SchemaWriter { rng, definitions: Vec::new() };
    let keywords = writer.keywords(root);
    let definitions = writer.definitions.iter().enumerate();
    let definitions = join(definitions.map(|(index, schema)| format!(r#""d{index}":{schema}"#)));
    (format!(r#"{{{keywords},"definitions":{{{definitions}}}}}"#), text(root, value).into_bytes())
}

fn join(texts: impl Iterator<Item = String>) -> String {
    texts.collect::<Vec<_>>().join(",")
}

struct SchemaWriter<'a> {
    rng: &'a SimRng,
    definitions: Vec<String>,
}

impl SchemaWriter<'_> {
    fn schema(&mut self, kind: &Type) -> String {
        let schema = format!("{{{}}}", self.keywords(kind));
        match self.rng.below(6) {
            0 => format!("{{{}}}", self.define(schema)),
            1 => format!(r#"{{"description":"x","allOf":[{{{}}}]}}"#, self.define(schema)),
            _ => schema,
        }
    }

    fn next_reference(&self) -> String {
        format!(r##""$ref":"#/definitions/d{}""##, self.definitions.len())
    }

    fn define(&mut self, schema: String) -> String {
        let reference = self.next_reference();
        self.definitions.push(schema);
        reference
    }

    fn keywords(&mut self, kind: &Type) -> String {
        let choice = self.rng.pick(&["oneOf", "anyOf"]);
        match kind {
            Type::Long => r#""type":"integer""#.to_owned(),
            Type::Double => r#""type":"number""#.to_owned(),
            Type::String => r#""type":"string""#.to_owned(),
            Type::Bytes => r#""type":"string","connect.type":"bytes""#.to_owned(),
            Type::Enum(symbol) if self.rng.one_in(3) => format!(r#""const":"{symbol}""#),
            Type::Enum(symbol) => format!(r#""enum":["NONE","{symbol}"]"#),
            Type::Decimal => format!(
                r#""type":"string","connect.type":"bytes","title":"org.apache.kafka.connect.data.Decimal","connect.parameters":{{"scale":"{SCALE}"}}"#
            ),
            Type::Timestamp => {
                r#""type":"integer","title":"org.apache.kafka.connect.data.Timestamp""#.to_owned()
            }
            Type::Nullable(inner) => match **inner {
                Type::String => r#""type":["string","null"]"#.to_owned(),
                _ => format!(r#""{choice}":[{{"type":"null"}},{}]"#, self.schema(inner)),
            },
            Type::Array(item) => format!(r#""type":"array","items":{}"#, self.schema(item)),
            Type::Map(item) => {
                format!(r#""type":"object","additionalProperties":{}"#, self.schema(item))
            }
            Type::Record(fields) => self.object(fields),
            Type::Union(branches) => match branches[..] {
                [Type::Long, Type::String] if self.rng.one_in(2) => {
                    r#""type":["integer","string"]"#.to_owned()
                }
                _ => {
                    format!(r#""anyOf":[{}]"#, join(branches.iter().map(|kind| self.schema(kind))))
                }
            },
            Type::Chain => {
                let next = self.next_reference();
                self.define(format!(
                    r#"{{"properties":{{"text":{{"type":"string"}},"next":{{{next}}}}}}}"#
                ))
            }
        }
    }

    /// Declares the first field in `properties`, and the other fields through one of the keywords
    /// that can declare members.
    fn object(&mut self, fields: &[(String, Type)]) -> String {
        let (first, others) = fields.split_at(1);
        let name = &first[0].0;
        let own = self.properties(first);
        let others = self.properties(others);
        let never = r#"{"properties":{"never":{"type":"string"}},"required":["never"]}"#;
        match self.rng.below(8) {
            0 => format!(r#"{own},"allOf":[{{{others}}}]"#),
            1 => format!(r#""allOf":[{{{own}}},{{{}}}]"#, self.define(format!("{{{others}}}"))),
            2 => format!(r#""type":"object",{own},"oneOf":[{never},{{{others}}}]"#),
            3 => format!(r#"{own},"anyOf":[{{"oneOf":[{{{others}}},{never}]}},{never}]"#),
            4 => {
                format!(r#"{own},"if":{{"required":["never"]}},"then":{never},"else":{{{others}}}"#)
            }
            5 => format!(r#"{own},"dependencies":{{"{name}":{{{others}}}}}"#),
            6 => format!(r#""allOf":[{{{own}}}],"oneOf":[{never},{{{others}}}]"#),
            _ => format!(r#""type":"object",{}"#, self.properties(fields)),
        }
    }

    fn properties(&mut self, fields: &[(String, Type)]) -> String {
        let members =
            fields.iter().map(|(name, kind)| format!(r#""{name}":{}"#, self.schema(kind)));
        format!(r#""properties":{{{}}}"#, join(members))
    }
}

fn text(kind: &Type, value: &Value) -> String {
    match (kind, value) {
        (_, Value::Null) => "null".to_owned(),
        (Type::Nullable(inner), value) => text(inner, value),
        (_, Value::Long(number)) => number.to_string(),
        (_, Value::Double(number)) => number.to_string(),
        (_, Value::String(text)) | (Type::Enum(text), Value::Symbol) => format!(r#""{text}""#),
        (_, Value::Bytes(bytes)) => format!(r#""{}""#, STANDARD.encode(bytes)),
        (Type::Array(item), Value::Array(items)) => {
            format!("[{}]", join(items.iter().map(|value| text(item, value))))
        }
        (Type::Map(item), Value::Map(entries)) => {
            let members =
                entries.iter().map(|(key, value)| format!(r#""{key}":{}"#, text(item, value)));
            format!("{{{}}}", join(members))
        }
        (Type::Record(fields), Value::Record(values)) => {
            let members = fields
                .iter()
                .zip(values)
                .map(|((name, kind), value)| format!(r#""{name}":{}"#, text(kind, value)));
            format!("{{{}}}", join(members))
        }
        (Type::Union(branches), Value::Branch(index, value)) => text(&branches[*index], value),
        (_, Value::Chain(texts)) => {
            let links: Vec<_> = texts.iter().map(|text| format!(r#"{{"text":"{text}""#)).collect();
            links.join(r#","next":"#) + &"}".repeat(texts.len())
        }
        _ => panic!("the value does not match its type"),
    }
}
