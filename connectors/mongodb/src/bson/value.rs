//! BSON values and documents.

use super::Decimal128;

/// The binary subtype for UUIDs.
const UUID: u8 = 4;

/// A value of any type that a document can hold.
#[derive(Clone, Debug, PartialEq)]
pub enum Bson {
    Double(f64),
    String(String),
    Document(Document),
    Array(Vec<Bson>),
    /// Subtype and bytes.
    Binary(u8, Vec<u8>),
    Undefined,
    ObjectId([u8; 12]),
    Boolean(bool),
    /// Milliseconds since 1970.
    Date(i64),
    Null,
    /// Pattern and options.
    Regex(String, String),
    /// The namespace and ID of another document.
    Pointer(String, [u8; 12]),
    Code(String),
    Symbol(String),
    CodeWithScope(String, Document),
    Int32(i32),
    /// Seconds since the Unix epoch, and an ordinal within that second.
    Timestamp(u32, u32),
    Int64(i64),
    Decimal(Decimal128),
    MinKey,
    MaxKey,
}

/// An ordered list of fields. The order matters when the server compares documents.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Document(pub Vec<(String, Bson)>);

impl Bson {
    /// Reads 32 hexadecimal digits, with or without dashes.
    pub fn uuid(text: &str) -> Option<Bson> {
        let digits = text.replace('-', "");
        let is_valid = digits.len() == 32 && digits.bytes().all(|byte| byte.is_ascii_hexdigit());
        let number = u128::from_str_radix(&digits, 16).ok().filter(|_| is_valid)?;
        Some(Bson::Binary(UUID, number.to_be_bytes().to_vec()))
    }

    pub fn as_str(&self) -> Option<&str> {
        if let Bson::String(text) = self { Some(text) } else { None }
    }

    pub fn as_document(&self) -> Option<&Document> {
        if let Bson::Document(document) = self { Some(document) } else { None }
    }

    /// Returns an integer stored in any of the numeric types that servers use for integers.
    pub fn as_i64(&self) -> Option<i64> {
        match self {
            Bson::Int32(number) => Some((*number).into()),
            Bson::Int64(number) => Some(*number),
            Bson::Double(number) if number.fract() == 0.0 => Some(*number as i64),
            _ => None,
        }
    }

    /// Iterates over the value itself if it is a document, or over the documents in an array.
    pub fn documents_mut(&mut self) -> impl Iterator<Item = &mut Document> {
        let values = match self {
            Bson::Array(items) => items.as_mut_slice(),
            single => std::slice::from_mut(single),
        };
        values.iter_mut().filter_map(|value| match value {
            Bson::Document(document) => Some(document),
            _ => None,
        })
    }
}

impl Document {
    /// Creates a document with one field.
    pub fn from_field(name: &str, value: impl Into<Bson>) -> Document {
        Document(vec![(name.to_owned(), value.into())])
    }

    /// Applies [`set`](Self::set) and returns the document.
    #[must_use]
    pub fn with(mut self, name: &str, value: impl Into<Bson>) -> Document {
        self.set(name, value);
        self
    }

    /// Replaces a field in place, or appends it.
    pub fn set(&mut self, name: &str, value: impl Into<Bson>) {
        match self.get_mut(name) {
            Some(old) => *old = value.into(),
            None => self.0.push((name.to_owned(), value.into())),
        }
    }

    pub fn remove(&mut self, name: &str) -> Option<Bson> {
        let index = self.0.iter().position(|field| field.0 == name)?;
        Some(self.0.remove(index).1)
    }

    pub fn get(&self, name: &str) -> Option<&Bson> {
        self.0.iter().find(|field| field.0 == name).map(|field| &field.1)
    }

    pub fn get_mut(&mut self, name: &str) -> Option<&mut Bson> {
        self.0.iter_mut().find(|field| field.0 == name).map(|field| &mut field.1)
    }

    /// Looks up a field by its literal name, and then as a dotted path such as `a.b`.
    pub fn get_path(&self, path: &str) -> Option<&Bson> {
        self.get(path).or_else(|| {
            let (first, rest) = path.split_once('.')?;
            self.document(first)?.get_path(rest)
        })
    }

    pub fn text(&self, name: &str) -> Option<&str> {
        self.get(name)?.as_str()
    }

    pub fn number(&self, name: &str) -> Option<i64> {
        self.get(name)?.as_i64()
    }

    pub fn document(&self, name: &str) -> Option<&Document> {
        self.get(name)?.as_document()
    }

    /// True if the field is `true`.
    pub fn flag(&self, name: &str) -> bool {
        self.get(name) == Some(&Bson::Boolean(true))
    }

    /// Returns the elements of an array field, or an empty slice for anything else.
    pub fn items(&self, name: &str) -> &[Bson] {
        if let Some(Bson::Array(items)) = self.get(name) { items } else { &[] }
    }
}

impl From<&str> for Bson {
    fn from(text: &str) -> Bson {
        Bson::String(text.to_owned())
    }
}

impl From<i32> for Bson {
    fn from(number: i32) -> Bson {
        Bson::Int32(number)
    }
}

impl From<i64> for Bson {
    fn from(number: i64) -> Bson {
        Bson::Int64(number)
    }
}

impl From<bool> for Bson {
    fn from(flag: bool) -> Bson {
        Bson::Boolean(flag)
    }
}

impl From<Document> for Bson {
    fn from(document: Document) -> Bson {
        Bson::Document(document)
    }
}
