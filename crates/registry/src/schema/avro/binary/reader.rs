//! Reads Avro's binary encoding, and enforces the limits that keep data with bogus sizes from
//! exhausting the stack or memory.
//!
//! A visitor is a function that takes a [`Node`], calls [`Node::read`], and matches on the
//! [`Value`]. For an array, map or record, it passes a visitor for the nested values to `collect`.
//! The data is sequential, so a visitor must read every node that it is given, or fail.
//!
//! Visitors are generic parameters and `read` is inlined into them, so the match on the schema and
//! the match on the value compile to one. The reader never allocates: a `Vec<()>` takes no memory.

use super::TopLevelBytes;
use super::layout::{Layout, Shape};
use crate::decoding::{Budget, Checked, Mismatch, VALUE_BYTES};
use crate::framing::read_number;
use crate::schema::avro::TypeId;

/// Maximum nesting depth of values. A union counts as a level.
const DEPTH_MAX: u32 = 200;

/// The limit on values that take no bytes, such as the items of an array of nulls.
pub const EMPTY_VALUES_MAX: usize = 1_000_000;

/// Reads one value of a schema.
pub struct Reader<'a> {
    shapes: &'a [Shape],
    root: TypeId,
    rest: &'a [u8],
    top_level_bytes: TopLevelBytes,
    values: usize,
    values_max: usize,
    /// The bytes of strings, symbols and field names that a visitor would copy.
    copied: usize,
    budget: Budget,
}

/// A value that has not been read yet.
#[must_use]
pub struct Node<'r, 'a> {
    reader: &'r mut Reader<'a>,
    id: TypeId,
    /// The number of enclosing values.
    depth: u32,
}

/// A scalar, or the beginning of a value that contains others.
pub enum Value<'r, 'a> {
    Null,
    Boolean(bool),
    Int(i32),
    Long(i64),
    Float(f32),
    Double(f64),
    /// A `bytes` or `fixed` value.
    Bytes(&'a [u8]),
    String(Text<'a>),
    /// An enum symbol.
    Symbol(&'a str),
    Union(Branch<'r, 'a>),
    Array(Items<'r, 'a>),
    Map(Entries<'r, 'a>),
    Record(Fields<'r, 'a>),
}

/// The bytes of a string, which are validated when they are used as text.
#[derive(Clone, Copy)]
pub struct Text<'a>(pub &'a [u8]);

/// The selected branch of a union.
pub struct Branch<'r, 'a> {
    /// The types of all branches.
    pub branches: &'a [TypeId],
    pub index: usize,
    pub node: Node<'r, 'a>,
}

/// The items of an array.
pub struct Items<'r, 'a>(Node<'r, 'a>);

/// The entries of a map.
pub struct Entries<'r, 'a>(Node<'r, 'a>);

/// The fields of a record.
pub struct Fields<'r, 'a> {
    reader: &'r mut Reader<'a>,
    fields: &'a [(Box<str>, TypeId)],
    depth: u32,
}

impl<'a> Reader<'a> {
    #[must_use]
    #[inline]
    pub fn new(layout: &'a Layout, data: &'a [u8], top_level_bytes: TopLevelBytes) -> Self {
        Self {
            shapes: &layout.shapes,
            root: layout.root,
            rest: data,
            top_level_bytes,
            values: 0,
            values_max: data.len().saturating_add(EMPTY_VALUES_MAX),
            copied: 0,
            budget: Budget::for_input(data.len()),
        }
    }

    /// Visits the value, which must take all the data.
    ///
    /// # Errors
    /// Fails if the visitor fails or bytes are left over.
    #[inline]
    pub fn read_all<T>(&mut self, visit: impl FnOnce(Node<'_, 'a>) -> Checked<T>) -> Checked<T> {
        let value = self.read_prefix(visit)?;
        match self.rest.len() {
            0 => Ok(value),
            count => Err(Mismatch::new(format_args!("bytes are left over ({count})"))),
        }
    }

    /// Visits the value at the beginning of the data.
    ///
    /// # Errors
    /// Fails if the visitor fails.
    #[inline]
    pub fn read_prefix<T>(&mut self, visit: impl FnOnce(Node<'_, 'a>) -> Checked<T>) -> Checked<T> {
        let value = visit(Node { id: self.root, depth: 0, reader: self })?;
        self.check_limits().map(|()| value)
    }

    /// Returns the unread bytes.
    #[must_use]
    pub fn rest(&self) -> &'a [u8] {
        self.rest
    }

    /// Returns the number of values read so far, which is a measure of the CPU time used.
    #[must_use]
    #[inline]
    pub fn values(&self) -> usize {
        self.values
    }

    /// Counts a value, and the bytes that a visitor would copy for it.
    #[inline(always)]
    fn count(&mut self, copied: usize) {
        self.values += 1;
        self.copied += copied;
    }

    /// Checks the counts. A check for every value would dominate the time for small fields, so only
    /// containers and the end of the data have one. Between two checks, the output can only grow by
    /// the sizes of the data and the schema.
    #[inline(always)]
    fn check_limits(&self) -> Checked {
        if self.values > self.values_max {
            return Err(Mismatch::new("the data has too many values"));
        }
        self.budget.clone().spend(self.values * VALUE_BYTES + self.copied).map_err(Mismatch::new)
    }

    #[inline(always)]
    fn number(&mut self) -> Checked<i64> {
        match self.rest {
            // Most lengths and all common indexes take one byte.
            [byte @ ..0x80, rest @ ..] => {
                self.rest = rest;
                Ok(i64::from(byte >> 1) ^ -i64::from(byte & 1))
            }
            _ => read_number(&mut self.rest)
                .ok_or_else(|| Mismatch::new("a number is truncated or too long")),
        }
    }

    /// Reads an index into a list of this length.
    #[inline(always)]
    fn index(&mut self, length: usize, error: &'static str) -> Checked<usize> {
        let index = usize::try_from(self.number()?).ok();
        index.filter(|index| *index < length).ok_or_else(|| Mismatch::new(error))
    }

    #[inline(always)]
    fn array<const N: usize>(&mut self) -> Checked<[u8; N]> {
        let (bytes, rest) = self.rest.split_first_chunk().ok_or_else(truncated)?;
        self.rest = rest;
        Ok(*bytes)
    }

    #[inline(always)]
    fn take(&mut self, length: u64) -> Checked<&'a [u8]> {
        let length = usize::try_from(length).ok();
        length.and_then(|length| self.rest.split_off(..length)).ok_or_else(truncated)
    }

    /// Reads a length and that many bytes.
    #[inline(always)]
    fn sized(&mut self) -> Checked<&'a [u8]> {
        let length = u64::try_from(self.number()?);
        self.take(length.map_err(|_| Mismatch::new("a length is negative"))?)
    }
}

#[cold]
fn truncated() -> Box<Mismatch> {
    Mismatch::new("the data ends too early")
}

impl<'r, 'a> Node<'r, 'a> {
    /// Returns the value's type.
    #[must_use]
    #[inline]
    pub fn id(&self) -> TypeId {
        self.id
    }

    /// Charges the decoding limit for output besides the values, strings, symbols and field names
    /// of the data, which the reader counts itself.
    ///
    /// # Errors
    /// The limit is exceeded.
    #[inline]
    pub fn spend(&mut self, bytes: usize) -> Checked {
        self.reader.copied += bytes;
        self.reader.check_limits()
    }

    /// Reads the value.
    ///
    /// # Errors
    /// Fails if the data is invalid for the type or exceeds a limit.
    // Without optimization, inlining would only enlarge the stack frames of recursive visitors.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub fn read(self) -> Checked<Value<'r, 'a>> {
        let Self { reader, id, depth } = self;
        if depth >= DEPTH_MAX {
            return Err(Mismatch::new("the data is nested too deeply"));
        }
        let inner = depth + 1;
        Ok(match &reader.shapes[id.index()] {
            Shape::Null => {
                reader.count(0);
                Value::Null
            }
            Shape::Boolean => {
                reader.count(0);
                match reader.array()? {
                    [byte @ (0 | 1)] => Value::Boolean(byte == 1),
                    _ => return Err(Mismatch::new("a boolean is neither 0 nor 1")),
                }
            }
            Shape::Int => {
                reader.count(0);
                let number = i32::try_from(reader.number()?);
                Value::Int(number.map_err(|_| Mismatch::new("an int is out of range"))?)
            }
            Shape::Long => {
                reader.count(0);
                Value::Long(reader.number()?)
            }
            Shape::Float => {
                reader.count(0);
                Value::Float(f32::from_le_bytes(reader.array()?))
            }
            Shape::Double => {
                reader.count(0);
                Value::Double(f64::from_le_bytes(reader.array()?))
            }
            Shape::Bytes => {
                let is_raw = depth == 0 && reader.top_level_bytes == TopLevelBytes::Raw;
                let bytes =
                    if is_raw { std::mem::take(&mut reader.rest) } else { reader.sized()? };
                reader.count(bytes.len());
                Value::Bytes(bytes)
            }
            Shape::String => {
                let bytes = reader.sized()?;
                reader.count(bytes.len());
                Value::String(Text(bytes))
            }
            Shape::Fixed(size) => {
                let bytes = reader.take(*size)?;
                reader.count(bytes.len());
                Value::Bytes(bytes)
            }
            Shape::Enum(symbols) => {
                let symbol =
                    &symbols[reader.index(symbols.len(), "the enum has no such symbol")?];
                reader.count(symbol.len());
                Value::Symbol(symbol)
            }
            // Only the branch counts as a value.
            Shape::Union(branches) => {
                let index = reader.index(branches.len(), "the union has no such branch")?;
                let node = Node { reader, id: branches[index], depth: inner };
                Value::Union(Branch { branches, index, node })
            }
            Shape::Array(item) => {
                reader.count(0);
                Value::Array(Items(Node { reader, id: *item, depth: inner }))
            }
            Shape::Map(value) => {
                reader.count(0);
                Value::Map(Entries(Node { reader, id: *value, depth: inner }))
            }
            Shape::Record(fields) => {
                reader.count(0);
                Value::Record(Fields { reader, fields, depth: inner })
            }
        })
    }
}

impl<'a> Text<'a> {
    /// Returns the string.
    ///
    /// # Errors
    /// The bytes are not UTF-8.
    #[inline]
    pub fn to_str(self) -> Checked<&'a str> {
        str::from_utf8(self.0).map_err(|_| Mismatch::new("a string is not valid UTF-8"))
    }

    /// Validates the string. For short strings, this is faster than [`Text::to_str`].
    ///
    /// # Errors
    /// The bytes are not UTF-8.
    #[inline]
    pub fn check(self) -> Checked {
        if self.0.is_ascii() { Ok(()) } else { self.to_str().map(drop) }
    }
}

impl<'a> Items<'_, 'a> {
    /// Returns the type of the items.
    #[must_use]
    pub fn item_type(&self) -> TypeId {
        self.0.id
    }

    /// Visits each item.
    ///
    /// # Errors
    /// Fails if the data is invalid or the visitor fails.
    pub fn collect<T>(self, mut visit: impl FnMut(Node<'_, 'a>) -> Checked<T>) -> Checked<Vec<T>> {
        let Node { reader, id, depth } = self.0;
        // Nothing is reserved for a block's count, because it may be bogus.
        let mut items = Vec::new();
        loop {
            let count = reader.number()?;
            if count == 0 {
                return Ok(items);
            }
            if count < 0 {
                // The size of the block, for readers that skip it.
                reader.number()?;
            }
            for _ in 0..count.unsigned_abs() {
                let item = visit(Node { reader, id, depth });
                items.push(item.map_err(|error| error.within(items.len()))?);
                reader.check_limits()?;
            }
        }
    }
}

impl<'a> Entries<'_, 'a> {
    /// Visits each key and value. A key may occur more than once.
    ///
    /// # Errors
    /// Fails if the data is invalid or the visitor fails.
    pub fn collect<T>(
        self,
        mut visit: impl FnMut(Text<'a>, Node<'_, 'a>) -> Checked<T>,
    ) -> Checked<Vec<T>> {
        Items(self.0).collect(|node| {
            let key = node.reader.sized()?;
            node.reader.copied += key.len();
            visit(Text(key), node)
        })
    }
}

impl<'a> Fields<'_, 'a> {
    /// Visits each field, with its index and name.
    ///
    /// # Errors
    /// Fails if the data is invalid or the visitor fails.
    pub fn collect<T>(
        self,
        mut visit: impl FnMut(usize, &'a str, Node<'_, 'a>) -> Checked<T>,
    ) -> Checked<Vec<T>> {
        let Self { reader, fields, depth } = self;
        reader.check_limits()?;
        let mut values = Vec::with_capacity(fields.len());
        for (index, (name, id)) in fields.iter().enumerate() {
            reader.copied += name.len();
            let value = visit(index, name, Node { reader, id: *id, depth });
            values.push(value.map_err(|error| error.within(name))?);
        }
        Ok(values)
    }
}
