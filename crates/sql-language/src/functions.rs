//! The function registry and overload resolution.

pub mod aggregate;
mod aggregates;
mod arguments;
mod calendar;
pub mod collections;
mod constants;
mod date_formatter;
mod descriptions;
mod distinct;
mod documents;
mod extract;
pub mod growth;
mod masks;
mod moments;
mod numbers;
mod overloads;
mod pattern_cache;
pub(crate) mod postgresql;
mod ranked;
mod ranking;
#[cfg(test)]
mod regex_tests;
mod rows;
pub mod signature;
mod strings;
mod template;
mod text;
mod times;
mod urls;
mod whole_group;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicI64;

use jiff::tz::TimeZone;
use ottla_java::similar::nearest;

use crate::datetime::Zone;
use crate::datum::Datum;
use crate::error::{Error, Result, SqlState};
use crate::parser::syntax::{
    ALL_MATCHES, ANY_OF, CONCATENATION, ELEMENTS, LIST, PADDED, SLICE, TYPE_LIMIT, is_operator,
};
use crate::rules::Rules;
use crate::types::SqlType;
use aggregate::AggregateFunction;
use arguments::decimal_arg;
pub use arguments::{array_arg, double_arg, integer_arg, string_arg};
pub use calendar::{CLOCK_FUNCTIONS, clock_value};
pub use constants::check_constant;
pub use descriptions::description;
pub use overloads::choose_overload;
use overloads::resolve;
pub use postgresql::{set_columns, to_jsonb};
use signature::{ParamType, Signature};
pub use text::split_part;

/// Result of a function call at runtime. The error message is intended for the processing log.
pub type CallResult = std::result::Result<Datum, String>;

/// Implementation of a function.
pub type FunctionBody = Arc<dyn Fn(&[Datum]) -> CallResult + Send + Sync>;

/// Implementation of a function whose result depends on the session's time zone.
pub type ZonedBody = Arc<dyn Fn(&[Datum], &Zone) -> CallResult + Send + Sync>;

/// Computes a function's return type from its argument types.
pub type ResultRule = Arc<dyn Fn(&[Option<SqlType>]) -> Option<SqlType> + Send + Sync>;

/// The clock and random number generator, which the caller provides.
#[derive(Clone)]
pub struct FunctionContext {
    /// Returns the current time in milliseconds since the Unix epoch.
    pub now: Arc<dyn Fn() -> i64 + Send + Sync>,
    /// Returns 64 random bits.
    pub random: Arc<dyn Fn() -> u64 + Send + Sync>,
}

impl Default for FunctionContext {
    /// Returns a clock and a random number generator that always return 0.
    fn default() -> Self {
        Self { now: Arc::new(|| 0), random: Arc::new(|| 0) }
    }
}

/// A function overload.
#[derive(Clone)]
pub struct Overload {
    pub signature: Signature,
    /// Return type.
    result: ResultType,
    /// Whether the result is null if any argument is null.
    is_strict: bool,
    body: FunctionBody,
    zoned: Option<ZonedBody>,
}

#[derive(Clone)]
enum ResultType {
    Declared(ParamType),
    Computed(ResultRule),
}

/// A function overload resolved for specific argument types.
#[derive(Clone)]
pub struct ResolvedFunction {
    /// Type that each argument is converted to, or `None` if it needs no conversion.
    pub arguments: Vec<Option<SqlType>>,
    /// Return type, or `None` for an untyped null.
    pub result: Option<SqlType>,
    /// Whether the result is null if any argument is null.
    pub is_strict: bool,
    pub body: FunctionBody,
    /// Replaces `body`, which is for UTC, in another time zone.
    pub zoned: Option<ZonedBody>,
}

/// The registry of scalar, table and aggregate functions.
#[derive(Clone)]
pub struct FunctionRegistry {
    scalar: BTreeMap<String, Vec<Overload>>,
    table: BTreeMap<String, Vec<Overload>>,
    aggregate: BTreeMap<String, Vec<AggregateFunction>>,
    /// The functions that replace those of the same name under some rules.
    variants: Vec<(Rules, Arc<Self>)>,
    /// Sequence number of the last row added to an aggregate, across all partitions. It is
    /// initialized from the clock so that it keeps increasing across restarts.
    pub last_row: Arc<AtomicI64>,
    /// Default time zone.
    pub zone: TimeZone,
}

impl Default for FunctionRegistry {
    /// Returns an empty registry.
    fn default() -> Self {
        Self {
            scalar: BTreeMap::new(),
            table: BTreeMap::new(),
            aggregate: BTreeMap::new(),
            variants: Vec::new(),
            last_row: Arc::default(),
            zone: TimeZone::UTC,
        }
    }
}

/// Returns its second argument, and fails if the first, which counts a subquery's rows, exceeds 1.
/// It exists only under the standard rules, and no statement can name it.
pub const SINGLE_VALUE: &str = "single value";

/// Each alias and the function that it names.
const ALIASES: [(&str, &str); 4] = [
    ("CARDINALITY", "ARRAY_LENGTH"),
    ("CEILING", "CEIL"),
    ("CHARACTER_LENGTH", "CHAR_LENGTH"),
    ("POW", "POWER"),
];

/// Functions that take a lambda. The expression compiler implements them.
pub const HIGHER_ORDER_FUNCTIONS: [&str; 3] = ["FILTER", "REDUCE", "TRANSFORM"];

impl FunctionRegistry {
    /// Creates a registry with the built-in functions.
    pub fn new(function_context: &FunctionContext) -> Self {
        let start_us = (function_context.now)().saturating_mul(1000);
        let mut functions = Self { last_row: Arc::new(start_us.into()), ..Self::default() };
        text::register(&mut functions, function_context);
        extract::register(&mut functions);
        masks::register(&mut functions);
        numbers::register(&mut functions, function_context);
        times::register(&mut functions, function_context);
        collections::register(&mut functions);
        documents::register(&mut functions);
        urls::register(&mut functions);
        aggregates::register(&mut functions);
        ranked::register(&mut functions, Rules::Ksqldb);
        calendar::register(&mut functions, function_context);
        strings::register(&mut functions);
        whole_group::register(&mut functions);
        functions.set_zone(TimeZone::UTC);
        for (alias, name) in ALIASES {
            functions.scalar.insert(alias.to_owned(), functions.scalar[name].clone());
        }
        functions.table.insert("UNNEST".to_owned(), functions.table["EXPLODE"].clone());
        functions.variants = vec![
            (Rules::Postgresql, Arc::new(functions.postgresql_variants(function_context))),
            (Rules::Legacy, Arc::new(Self::legacy_variants())),
            (Rules::Standard, Arc::new(Self::standard_variants(Rules::Standard))),
        ];
        functions
    }

    fn legacy_variants() -> Self {
        let mut functions = Self::default();
        text::register_encode(&mut functions, Rules::Legacy);
        documents::register_extract(&mut functions, Rules::Legacy);
        functions
    }

    fn standard_variants(rules: Rules) -> Self {
        let mut functions = Self::default();
        aggregates::register_standard(&mut functions, rules);
        if rules == Rules::Postgresql {
            postgresql::register_statistics(&mut functions);
        }
        whole_group::register_interval_sums(&mut functions, rules);
        numbers::register_extremes(&mut functions, rules);
        functions.add_lenient(SINGLE_VALUE, "BIGINT, T", "T", |a| match integer_arg(a, 0) {
            ..=1 => Ok(a[1].clone()),
            rows => Err(format!("A subquery that is used as a value returned {rows} rows")),
        });
        functions
    }

    fn postgresql_variants(&self, function_context: &FunctionContext) -> Self {
        let mut functions = Self::standard_variants(Rules::Postgresql);
        postgresql::register(&mut functions, self, function_context);
        whole_group::register_postgresql(&mut functions);
        ranked::register(&mut functions, Rules::Postgresql);
        functions
    }

    /// Returns the registries to search under some rules, in order.
    fn layers(&self, rules: Rules) -> impl Iterator<Item = &Self> {
        let variants = self.variants.iter().filter(move |(own, _)| *own == rules);
        variants.map(|(_, variants)| &**variants).chain([self])
    }

    /// Sets the default time zone.
    pub fn set_zone(&mut self, zone: TimeZone) {
        for name in ["TIMESTAMPTOSTRING", "STRINGTOTIMESTAMP"] {
            self.scalar.remove(name);
        }
        times::register_zoned(self, &zone);
        self.zone = zone;
    }

    /// Adds a function that returns null if any argument is null.
    pub fn add_strict(
        &mut self,
        name: &str,
        params: &str,
        result: &str,
        body: impl Fn(&[Datum]) -> CallResult + Send + Sync + 'static,
    ) {
        let result = ResultType::Declared(ParamType::new(result));
        self.add_scalar(name, params, result, true, Arc::new(body));
    }

    /// Like [`add_strict`](Self::add_strict), for a function that gets the session's time zone.
    pub fn add_zoned(
        &mut self,
        name: &str,
        params: &str,
        result: &str,
        body: impl Fn(&[Datum], &Zone) -> CallResult + Send + Sync + 'static,
    ) {
        let zoned: ZonedBody = Arc::new(body);
        let in_utc = Arc::clone(&zoned);
        self.add_strict(name, params, result, move |arguments| in_utc(arguments, &Zone::UTC));
        let added = self.scalar.get_mut(name).and_then(|overloads| overloads.last_mut());
        added.expect("the overload was added").zoned = Some(zoned);
    }

    /// Adds a function that handles null arguments itself.
    pub fn add_lenient(
        &mut self,
        name: &str,
        params: &str,
        result: &str,
        body: impl Fn(&[Datum]) -> CallResult + Send + Sync + 'static,
    ) {
        let result = ResultType::Declared(ParamType::new(result));
        self.add_scalar(name, params, result, false, Arc::new(body));
    }

    /// Adds a function whose return type is computed by `rule`. It returns null if any argument is
    /// null.
    pub fn add_with_result_rule(
        &mut self,
        name: &str,
        params: &str,
        rule: impl Fn(&[Option<SqlType>]) -> Option<SqlType> + Send + Sync + 'static,
        body: impl Fn(&[Datum]) -> CallResult + Send + Sync + 'static,
    ) {
        self.add_scalar(name, params, ResultType::Computed(Arc::new(rule)), true, Arc::new(body));
    }

    fn add_scalar(
        &mut self,
        name: &str,
        params: &str,
        result: ResultType,
        is_strict: bool,
        body: FunctionBody,
    ) {
        let signature = Signature::new(params);
        let overload = Overload { signature, result, is_strict, body, zoned: None };
        self.scalar.entry(name.to_owned()).or_default().push(overload);
    }

    /// Adds a table function. `body` returns an array with one element per output row.
    pub fn add_table_function(
        &mut self,
        name: &str,
        params: &str,
        row: &str,
        body: impl Fn(&[Datum]) -> CallResult + Send + Sync + 'static,
    ) {
        let signature = Signature::new(params);
        let result = ResultType::Declared(ParamType::new(row));
        let overload =
            Overload { signature, result, is_strict: true, body: Arc::new(body), zoned: None };
        self.table.entry(name.to_owned()).or_default().push(overload);
    }

    /// Adds an aggregate function.
    pub fn add_aggregate(&mut self, name: &str, function: AggregateFunction) {
        self.aggregate.entry(name.to_owned()).or_default().push(function);
    }

    /// Returns true if `name` is an aggregate function.
    pub fn is_aggregate(&self, name: &str) -> bool {
        self.layers(Rules::Postgresql).any(|layer| layer.aggregate.contains_key(name))
    }

    /// Returns true if `name` is a table function.
    pub fn is_table_function(&self, name: &str) -> bool {
        self.layers(Rules::Postgresql).any(|layer| layer.table.contains_key(name))
    }

    /// Returns the names of all functions.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        let variants = self.layers(Rules::Postgresql).flat_map(Self::layer_names);
        let own = variants.filter(|name| self.postgresql_only(name).is_some());
        self.layer_names().chain(own).chain(HIGHER_ORDER_FUNCTIONS)
    }

    fn layer_names(&self) -> impl Iterator<Item = &str> {
        let names = self.scalar.keys().chain(self.table.keys()).chain(self.aggregate.keys());
        names.map(String::as_str)
    }

    fn layer_has(&self, name: &str) -> bool {
        self.scalar.contains_key(name)
            || self.table.contains_key(name)
            || self.aggregate.contains_key(name)
    }

    /// Returns the layer of a function that only PostgreSQL's language has. Operators, and the
    /// functions that no statement can name, do not start with an uppercase letter.
    fn postgresql_only(&self, name: &str) -> Option<&Self> {
        if !name.starts_with(|first: char| first.is_ascii_uppercase()) || self.layer_has(name) {
            return None;
        }
        self.layers(Rules::Postgresql).find(|layer| layer.layer_has(name))
    }

    /// Returns true if a function with this name exists.
    pub fn is_known(&self, name: &str) -> bool {
        self.is_in_both_languages(name)
            || self.postgresql_only(name).is_some()
            || is_operator(name)
            || [ALL_MATCHES, ANY_OF, CONCATENATION, ELEMENTS, LIST, PADDED, SLICE, TYPE_LIMIT]
                .contains(&name)
    }

    /// Returns true if ksqlDB's language has a function with this name too.
    pub fn is_in_both_languages(&self, name: &str) -> bool {
        self.layer_has(name) || HIGHER_ORDER_FUNCTIONS.contains(&name)
    }

    /// Returns true if a function of [`Rules::Standard`] is replaced under [`Rules::Postgresql`].
    pub fn differs_in_postgresql(&self, name: &str) -> bool {
        let has_variant =
            |rules| self.variants.iter().any(|(own, layer)| *own == rules && layer.layer_has(name));
        // These only have further overloads, or at most another last digit.
        let is_extended = matches!(
            name,
            "ABS"
                | "ARRAY_LENGTH"
                | "ARRAY_SERIES"
                | "BTRIM"
                | "CARDINALITY"
                | "CBRT"
                | "ENCODE"
                | "LTRIM"
                | "MD5"
                | "RTRIM"
                | "MOD"
                | "PERCENTILE_CONT"
                | "TOPK"
                | "TOPKDISTINCT"
        );
        has_variant(Rules::Postgresql) && !has_variant(Rules::Standard) && !is_extended
            || matches!(name, "AVG" | "STDDEV_SAMP")
    }

    /// Returns the signature and return type of each overload. The return type is `None` if it
    /// depends on the arguments.
    pub fn signatures(&self, name: &str) -> Vec<(Signature, Option<String>)> {
        let written = |overload: &Overload| {
            let result = match &overload.result {
                ResultType::Declared(kind) => Some(kind.to_string()),
                ResultType::Computed(_) => None,
            };
            (overload.signature.clone(), result)
        };
        let layer = self.postgresql_only(name).unwrap_or(self);
        let overloads = layer.scalar.get(name).into_iter().chain(layer.table.get(name)).flatten();
        let aggregates = layer
            .aggregate
            .get(name)
            .into_iter()
            .flatten()
            .map(|aggregate| (aggregate.signature.clone(), aggregate.result()));
        overloads.map(written).chain(aggregates).collect()
    }

    /// Returns the error for an unknown function name.
    pub fn unknown_function_error(&self, name: &str) -> Error {
        if self.layers(Rules::Postgresql).any(|layer| layer.layer_has(name)) {
            let kind = if is_operator(name) { "Operator" } else { "Function" };
            return Error::new(format!("{kind} {name} is not available in a ksqlDB statement."))
                .with_state(SqlState::UndefinedFunction);
        }
        if set_columns(name).is_some() {
            return Error::new(format!("{name} returns several columns. Call it in FROM."))
                .with_state(SqlState::FeatureNotSupported);
        }
        Error::new(format!("Can't find any functions with the name '{name}'"))
            .with_state(SqlState::UndefinedFunction)
            .with_suggestion(nearest(name, self.names()))
    }

    /// Resolves a scalar function for the given argument types.
    pub fn resolve(
        &self,
        name: &str,
        arguments: &[Option<SqlType>],
        rules: Rules,
    ) -> Result<ResolvedFunction> {
        let overloads = self.layers(rules).find_map(|layer| layer.scalar.get(name));
        resolve(name, overloads.ok_or_else(|| self.unknown_function_error(name))?, arguments, rules)
    }

    /// Resolves a table function for the given argument types. The return type is the type of one
    /// output row.
    pub fn resolve_table_function(
        &self,
        name: &str,
        arguments: &[Option<SqlType>],
        rules: Rules,
    ) -> Result<ResolvedFunction> {
        let overloads = self.layers(rules).find_map(|layer| layer.table.get(name));
        resolve(name, overloads.ok_or_else(|| self.unknown_function_error(name))?, arguments, rules)
    }

    /// Returns the overloads of an aggregate function.
    fn aggregates(&self, name: &str, rules: Rules) -> Result<&[AggregateFunction]> {
        let overloads = self.layers(rules).find_map(|layer| layer.aggregate.get(name));
        overloads.map(Vec::as_slice).ok_or_else(|| self.unknown_function_error(name))
    }
}
