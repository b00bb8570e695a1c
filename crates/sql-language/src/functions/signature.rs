//! Function signatures: parameter types and return types.

use std::collections::BTreeMap;
use std::fmt;

use crate::rules::Rules;
use crate::types::SqlType;

/// A parameter type, which may be generic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ParamType {
    /// A concrete type.
    Exact(SqlType),
    /// A decimal of any precision and scale.
    AnyDecimal,
    /// A type variable. All occurrences of the same name must have the same type.
    Generic(char),
    /// Any type, independent of the other parameters.
    Any,
    /// An array, with its element type.
    Array(Box<ParamType>),
    /// A map, with its key and value types.
    Map(Box<ParamType>, Box<ParamType>),
    /// Unit of time.
    Unit,
}

/// The types bound to a signature's type variables.
pub type Bindings = BTreeMap<char, SqlType>;

/// How well an argument matches a parameter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ArgumentMatch {
    /// The argument has exactly the parameter's type, or is null.
    Exact,
    /// The argument needs a widening conversion.
    Widened,
    /// The argument needs a conversion that fails for some values.
    Narrowed,
}

/// A function's parameters.
#[derive(Clone, Debug)]
pub struct Signature {
    /// Types in order.
    pub params: Vec<ParamType>,
    /// Index of the variadic parameter, which takes zero or more arguments.
    pub variadic: Option<usize>,
    /// True for parameters that must be constants.
    pub constant: Vec<bool>,
}

impl Signature {
    /// Parses a signature such as `ARRAY<T>, STRING...`. A `!` prefix marks a parameter that must
    /// be a constant.
    pub fn new(text: &str) -> Self {
        let mut params = Vec::new();
        let mut constant = Vec::new();
        let mut variadic = None;
        for (number, param) in split(text).into_iter().enumerate() {
            let param = match param.strip_suffix("...") {
                Some(repeated) => {
                    variadic = Some(number);
                    repeated
                }
                None => param,
            };
            constant.push(param.starts_with('!'));
            params.push(ParamType::new(param.trim_start_matches('!')));
        }
        Self { params, variadic, constant }
    }

    /// Returns the parameter index for each of `count` arguments, or `None` if the argument count
    /// is wrong.
    pub fn expand(&self, count: usize) -> Option<Vec<usize>> {
        let all = 0..self.params.len();
        let Some(variadic) = self.variadic else {
            return (count == self.params.len()).then(|| all.collect());
        };
        let repeated = (count + 1).checked_sub(self.params.len())?;
        let repeated = std::iter::repeat_n(variadic, repeated);
        Some((0..variadic).chain(repeated).chain(variadic + 1..self.params.len()).collect())
    }

    /// Returns the number of generic parameters. Overload resolution prefers signatures with fewer.
    pub fn generic_count(&self) -> usize {
        let is_generic = |param: &&ParamType| {
            !matches!(param, ParamType::Exact(_) | ParamType::AnyDecimal | ParamType::Unit)
        };
        self.params.iter().filter(is_generic).count()
    }
}

impl fmt::Display for Signature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (number, param) in self.params.iter().enumerate() {
            let separator = if number == 0 { "" } else { ", " };
            let dots = if self.variadic == Some(number) { "..." } else { "" };
            write!(f, "{separator}{param}{dots}")?;
        }
        Ok(())
    }
}

/// Splits a string on commas outside brackets.
fn split(text: &str) -> Vec<&str> {
    let mut depth = 0;
    let mut start = 0;
    let mut parts = Vec::new();
    for (index, character) in text.char_indices() {
        match character {
            '<' | '(' => depth += 1,
            '>' | ')' => depth -= 1,
            ',' if depth == 0 => {
                parts.push(text[start..index].trim());
                start = index + 1;
            }
            _ => {}
        }
    }
    parts.push(text[start..].trim());
    parts.retain(|part| !part.is_empty());
    parts
}

impl ParamType {
    /// Parses a type such as `MAP<K, ARRAY<V>>`. Single letters are type variables.
    pub fn new(text: &str) -> Self {
        let inner = |name: &str| text.strip_prefix(name)?.strip_prefix('<')?.strip_suffix('>');
        if let Some(element) = inner("ARRAY") {
            return Self::Array(Box::new(Self::new(element)));
        }
        if let Some(entry) = inner("MAP") {
            let parts = split(entry);
            return Self::Map(Box::new(Self::new(parts[0])), Box::new(Self::new(parts[1])));
        }
        if let Some(fields) = inner("STRUCT") {
            let field = |text: &str| {
                let (name, kind) = text.split_once(' ').unwrap_or((text, "STRING"));
                let kind = Self::new(kind).resolve(&Bindings::new());
                (name.to_owned(), kind.unwrap_or(SqlType::String))
            };
            return Self::Exact(SqlType::Struct(split(fields).into_iter().map(field).collect()));
        }
        if let Some(digits) = text.strip_prefix("DECIMAL(").and_then(|text| text.strip_suffix(')'))
        {
            let digits: Vec<u32> =
                digits.split(',').filter_map(|digits| digits.trim().parse().ok()).collect();
            return Self::Exact(SqlType::Decimal(digits[0], digits.get(1).copied().unwrap_or(0)));
        }
        Self::Exact(match text {
            "BOOLEAN" => SqlType::Boolean,
            "SMALLINT" => SqlType::Smallint,
            "REAL" => SqlType::Real,
            "LOCAL_TIME" => SqlType::LocalTime,
            "LOCAL_TIMESTAMP" => SqlType::LocalTimestamp,
            "TIMESTAMPTZ" => SqlType::Timestamptz,
            "INTEGER" => SqlType::Integer,
            "BIGINT" => SqlType::Bigint,
            "DOUBLE" => SqlType::Double,
            "NUMERIC" => SqlType::Numeric,
            "STRING" => SqlType::String,
            "UUID" => SqlType::Uuid,
            "JSON" => SqlType::Json,
            "JSONB" => SqlType::Jsonb,
            "BYTES" => SqlType::Bytes,
            "DATE" => SqlType::Date,
            "TIME" => SqlType::Time,
            "TIMESTAMP" => SqlType::Timestamp,
            "INTERVAL" => SqlType::Interval,
            "DECIMAL" => return Self::AnyDecimal,
            "UNIT" => return Self::Unit,
            "ANY" => return Self::Any,
            letter => return Self::Generic(letter.chars().next().unwrap_or('T')),
        })
    }

    /// Substitutes the bound types for the type variables.
    pub fn resolve(&self, bindings: &Bindings) -> Option<SqlType> {
        Some(match self {
            Self::Exact(kind) => kind.clone(),
            Self::Generic(name) => bindings.get(name)?.clone(),
            Self::AnyDecimal => bindings.get(&'#')?.clone(),
            Self::Any | Self::Unit => return None,
            Self::Array(element) => SqlType::array(element.resolve(bindings)?),
            Self::Map(key, value) => SqlType::map(key.resolve(bindings)?, value.resolve(bindings)?),
        })
    }

    /// Returns true if the parameter is an integer, and the argument is a wider one, such as a sum.
    /// A date can also be converted to a timestamp. ksqlDB's rules allow neither, but ksqlDB has no
    /// interval or JSON parameters, so these accept a string under both rules.
    pub fn narrows(&self, argument: Option<&SqlType>, rules: Rules) -> bool {
        let (Self::Exact(expected), Some(argument)) = (self, argument) else { return false };
        match (argument, expected) {
            (SqlType::String, SqlType::Interval | SqlType::Json | SqlType::Jsonb) => true,
            (SqlType::LocalTimestamp | SqlType::Timestamptz, SqlType::Timestamp)
            | (SqlType::LocalTime, SqlType::Time) => true,
            (SqlType::Bigint | SqlType::Decimal(_, 0), SqlType::Integer | SqlType::Bigint)
            | (SqlType::Date, SqlType::Timestamp) => rules.is_standard(),
            _ => false,
        }
    }

    /// Returns how well an argument matches, or `None` if it does not. Null matches every
    /// parameter.
    pub fn match_argument(
        &self,
        argument: Option<&SqlType>,
        bindings: &mut Bindings,
        rules: Rules,
    ) -> Option<ArgumentMatch> {
        let Some(argument) = argument else { return Some(ArgumentMatch::Exact) };
        match (self, argument) {
            (Self::Exact(expected), found) if expected == found => Some(ArgumentMatch::Exact),
            (Self::Exact(expected), found) if widens(found, expected) => {
                Some(ArgumentMatch::Widened)
            }
            (Self::AnyDecimal, _) if argument.is_numeric() && !argument.is_floating() => {
                let own = argument.precision_and_scale();
                let own = own.map_or(SqlType::Numeric, |(p, s)| SqlType::Decimal(p, s));
                let common = common_type(bindings.get(&'#').unwrap_or(&own), &own, rules)?;
                bindings.insert('#', common);
                Some(if argument.is_decimal() {
                    ArgumentMatch::Exact
                } else {
                    ArgumentMatch::Widened
                })
            }
            (Self::Any, _) => Some(ArgumentMatch::Exact),
            (Self::Generic(name), _) => match bindings.get(name) {
                Some(bound) if bound == argument => Some(ArgumentMatch::Exact),
                Some(bound) => {
                    let common = common_type(bound, argument, rules)?;
                    bindings.insert(*name, common);
                    Some(ArgumentMatch::Widened)
                }
                None => {
                    // Another argument may be longer.
                    let is_padded = matches!(argument, SqlType::Char(_));
                    bindings
                        .insert(*name, if is_padded { SqlType::Char(0) } else { argument.clone() });
                    Some(ArgumentMatch::Exact)
                }
            },
            (Self::Array(expected), SqlType::Array(found)) => {
                expected.match_argument(Some(found), bindings, rules)
            }
            (Self::Map(key, value), SqlType::Map(found_key, found_value)) => {
                let key = key.match_argument(Some(found_key), bindings, rules)?;
                let value = value.match_argument(Some(found_value), bindings, rules)?;
                Some(if key == ArgumentMatch::Exact { value } else { key })
            }
            _ => None,
        }
    }
}

/// Returns the type of an expression whose values have either type. In PostgreSQL's language, each
/// decimal keeps its scale.
pub fn common_type(left: &SqlType, right: &SqlType, rules: Rules) -> Option<SqlType> {
    let scale = |kind: &SqlType| kind.precision_and_scale().map(|(_, scale)| scale);
    match (left, right) {
        _ if rules != Rules::Postgresql => wider(left, right),
        (SqlType::Array(left), SqlType::Array(right)) => {
            common_type(left, right, rules).map(SqlType::array)
        }
        // The string types all convert to each other, so the first one decides.
        (SqlType::Char(_), SqlType::String) => Some(SqlType::Char(0)),
        (SqlType::Real, other) | (other, SqlType::Real)
            if other.is_numeric() && !other.is_floating() =>
        {
            Some(SqlType::Real)
        }
        _ if scale(left).zip(scale(right)).is_some_and(|(left, right)| left != right) => {
            Some(SqlType::Numeric)
        }
        _ => wider(left, right),
    }
}

/// Returns the names of the scalar types that the functions which sort have overloads for.
pub(super) fn ordered_types(rules: Rules) -> impl Iterator<Item = &'static str> {
    let times: &[_] = match rules {
        Rules::Postgresql => &["LOCAL_TIME", "TIMESTAMPTZ", "LOCAL_TIMESTAMP"],
        _ => &["TIME", "TIMESTAMP"],
    };
    ["INTEGER", "BIGINT", "DOUBLE", "DECIMAL", "STRING", "BYTES", "DATE"]
        .iter()
        .chain(times)
        .copied()
}

/// Returns a type that both types widen to, if there is one.
pub fn wider(left: &SqlType, right: &SqlType) -> Option<SqlType> {
    if let (Some(a), Some(b)) = (left.precision_and_scale(), right.precision_and_scale())
        && (matches!(left, SqlType::Decimal(..)) || matches!(right, SqlType::Decimal(..)))
    {
        return Some(SqlType::widest_decimal(a, b));
    }
    if left != right
        && left.is_numeric()
        && right.is_numeric()
        && [left, right].contains(&&SqlType::Real)
    {
        return Some(SqlType::Double);
    }
    if left != right && matches!((left, right), (SqlType::Char(_), SqlType::Char(_))) {
        return Some(SqlType::Char(0));
    }
    if left == right || widens(right, left) {
        return Some(left.clone());
    }
    widens(left, right).then(|| right.clone())
}

/// Returns true if `from` converts implicitly to `to`.
pub fn widens(from: &SqlType, to: &SqlType) -> bool {
    match (from, to) {
        (
            SqlType::Smallint,
            SqlType::Integer | SqlType::Bigint | SqlType::Numeric | SqlType::Double,
        )
        | (SqlType::Real, SqlType::Double)
        | (SqlType::Char(_), SqlType::String)
        | (SqlType::String | SqlType::Date, SqlType::LocalTimestamp | SqlType::Timestamptz)
        | (SqlType::LocalTimestamp | SqlType::Timestamp, SqlType::Timestamptz)
        | (SqlType::String | SqlType::Time, SqlType::LocalTime)
        | (SqlType::Integer, SqlType::Bigint)
        | (SqlType::Integer | SqlType::Bigint | SqlType::Decimal(..), SqlType::Numeric)
        | (
            SqlType::Integer | SqlType::Bigint | SqlType::Decimal(..) | SqlType::Numeric,
            SqlType::Double,
        )
        | (SqlType::String, SqlType::Date | SqlType::Time | SqlType::Timestamp | SqlType::Bytes) => {
            true
        }
        (
            SqlType::Smallint | SqlType::Integer | SqlType::Bigint | SqlType::Decimal(..),
            SqlType::Decimal(p, s),
        ) => {
            let (precision, scale) = from.precision_and_scale().unwrap_or_default();
            precision - scale <= p - s && scale <= *s
        }
        _ => false,
    }
}

impl fmt::Display for ParamType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Exact(kind) => write!(f, "{kind}"),
            Self::AnyDecimal => f.write_str("DECIMAL"),
            Self::Generic(name) => write!(f, "{name}"),
            Self::Any => f.write_str("ANY"),
            Self::Array(element) => write!(f, "ARRAY<{element}>"),
            Self::Map(key, value) => write!(f, "MAP<{key}, {value}>"),
            Self::Unit => f.write_str("INTERVALUNIT"),
        }
    }
}
