//! Names of topics, schemas and fields. Performs no I/O.

use std::collections::HashMap;

use ottla_connect_api::ConnectError;

/// Names of a connector's topics and schemas.
#[derive(Clone, Debug)]
pub struct Naming {
    /// `topic.prefix`.
    pub server: String,
    pub delimiter: String,
    pub schemas: Adjustment,
    pub fields: Adjustment,
}

/// How names are adjusted for Avro, which allows only letters, digits and underscores.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Adjustment {
    None,
    /// Invalid characters become underscores.
    Avro,
    /// Invalid characters and underscores become `_u` followed by their hexadecimal code.
    AvroUnicode,
}

/// Builds a topic name, replacing the characters that Kafka does not allow.
pub fn topic_name(parts: &[&str], delimiter: &str) -> String {
    let is_valid = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    parts.join(delimiter).chars().map(|c| if is_valid(c) { c } else { '_' }).collect()
}

impl Adjustment {
    /// Parses the value of an adjustment setting.
    pub fn from_name(name: &str) -> Adjustment {
        match name {
            "avro" => Adjustment::Avro,
            "avro_unicode" => Adjustment::AvroUnicode,
            _ => Adjustment::None,
        }
    }

    fn apply(self, name: &str, allows_dots: bool) -> String {
        let mut adjusted = String::with_capacity(name.len());
        for (index, character) in name.chars().enumerate() {
            let is_valid = character.is_ascii_alphabetic()
                || (character == '_' && self != Adjustment::AvroUnicode)
                || (index > 0 && character.is_ascii_digit())
                || (index > 0 && allows_dots && character == '.');
            match self {
                _ if is_valid => adjusted.push(character),
                Adjustment::None => adjusted.push(character),
                Adjustment::Avro => {
                    adjusted.push('_');
                    // Keep a leading digit, so that names differing only in that digit stay
                    // distinct.
                    if character.is_ascii_digit() {
                        adjusted.push(character);
                    }
                }
                Adjustment::AvroUnicode => {
                    let mut units = [0; 2];
                    for unit in character.encode_utf16(&mut units) {
                        adjusted.push_str(&format!("_u{unit:04x}"));
                    }
                }
            }
        }
        adjusted
    }
}

impl Naming {
    /// Returns the topic name for a table or for logical decoding messages.
    pub fn topic(&self, parts: &[&str]) -> String {
        topic_name(&[&[self.server.as_str()], parts].concat(), &self.delimiter)
    }

    /// Checks that each table, given by schema and name, has its own topic.
    ///
    /// # Errors
    /// Fails if two tables share a topic, where rows with equal keys would replace each other.
    pub fn check_topics<'a>(
        &self,
        tables: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> Result<(), ConnectError> {
        let mut owners = HashMap::new();
        for (schema, name) in tables {
            let topic = self.topic(&[schema, name]);
            if let Some((other_schema, other_name)) = owners.insert(topic.clone(), (schema, name))
                && (other_schema, other_name) != (schema, name)
            {
                return Err(ConnectError::config(format!(
                    "tables {other_schema}.{other_name} and {schema}.{name} would share the topic \
                     {topic}; hint: exclude one table, and capture it with a connector that has \
                     another topic.prefix"
                )));
            }
        }
        Ok(())
    }

    /// Returns the adjusted schema name.
    pub fn schema(&self, name: &str) -> String {
        self.schemas.apply(name, true)
    }

    /// Returns the adjusted field name for a column.
    pub fn field(&self, name: &str) -> String {
        self.fields.apply(name, false)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_adjusted_for_avro() {
        let naming = |mode: &str| Naming {
            server: "my-shop".to_owned(),
            delimiter: ".".to_owned(),
            schemas: Adjustment::from_name(mode),
            fields: Adjustment::from_name(mode),
        };
        let topic = naming("avro").topic(&["public", "a\u{e9}_b"]);
        assert_eq!(topic, "my-shop.public.a__b");
        for (mode, schema, field) in [
            ("none", "my-shop.public.a__b.Value", "1.a-b"),
            ("avro", "my_shop.public.a__b.Value", "_1_a_b"),
            ("avro_unicode", "my_u002dshop.public.a_u005f_u005fb.Value", "_u0031_u002ea_u002db"),
        ] {
            assert_eq!(naming(mode).schema(&format!("{topic}.Value")), schema);
            assert_eq!(naming(mode).field("1.a-b"), field);
        }
    }
}
