//! Chooses the type of each column, and converts its values. Performs no I/O.

use std::fmt;

use ottla_cluster_view::records::{EmptyField, FieldKind, FieldType, FieldTypes};
use ottla_cluster_view::text::shell_quote;
use ottla_java::json::Json;

use super::column::{self, ColumnProfile, Example};
use super::dates::DateFormat;
use super::find_column;
use super::layout::Layout;
use super::numbers::{DecimalMark, Number};
use crate::load::cli::FileOptions;
use crate::load::error::{FileError, FileResult};

const DECIMAL_HINT: &str =
    "pass --decimal point or --decimal comma, or keep a column as a string with --text NAME";

pub(super) struct Column {
    /// The position in a row.
    pub(super) index: usize,
    pub(super) name: String,
    pub(super) kind: ColumnType,
    pub(super) empty: EmptyField,
    pub(super) warnings: Vec<String>,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum ColumnType {
    String,
    Boolean,
    Number {
        mark: DecimalMark,
        has_fractions: bool,
    },
    Date(DateFormat),
    /// Text for a field of the schema that is not a string. The encoder rejects invalid values.
    Declared(FieldKind),
}

impl ColumnType {
    /// Returns the type of this key. It keeps a plus sign, and gets no fraction from other rows.
    pub(super) fn for_key(self, text: &str) -> Self {
        match self {
            Self::Number { .. } if text.starts_with('+') => Self::String,
            Self::Number { mark, .. } => Self::Number { mark, has_fractions: false },
            other => other,
        }
    }

    /// Returns `None` if the value does not have this type.
    pub(super) fn convert(self, text: String) -> Option<Json> {
        match self {
            Self::String => Some(Json::String(text)),
            _ if column::is_missing(text.trim()) => Some(Json::Null),
            Self::Boolean => column::boolean(text.trim()).map(Json::Boolean),
            Self::Declared(kind) => Some(declared_value(kind, text.trim())),
            Self::Date(format) => format.to_iso(text.trim()).map(Json::String),
            Self::Number { mark, has_fractions } => {
                let number = Number::parse(text.trim(), mark)?;
                // SQL infers a type from a sample, which could otherwise contain only integers.
                let suffix = if has_fractions && number.is_integer() { ".0" } else { "" };
                Some(Json::Number(format!("{number}{suffix}")))
            }
        }
    }
}

/// Converts the booleans of database exports, and IDs that are too long to be inferred as numbers.
fn declared_value(kind: FieldKind, text: &str) -> Json {
    match (kind, text.to_ascii_lowercase().as_str()) {
        (FieldKind::Boolean, "true" | "t" | "yes" | "y" | "1") => Json::Boolean(true),
        (FieldKind::Boolean, "false" | "f" | "no" | "n" | "0") => Json::Boolean(false),
        (FieldKind::Number, _) => match Json::parse_exact(text) {
            Ok(number @ (Json::Number(_) | Json::Integer(_))) => number,
            _ => text.into(),
        },
        _ => text.into(),
    }
}

impl fmt::Display for ColumnType {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::String => "string",
            Self::Boolean | Self::Declared(FieldKind::Boolean) => "boolean",
            Self::Date(_) | Self::Declared(FieldKind::Time) => "date",
            Self::Number { has_fractions: true, .. } | Self::Declared(_) => "number",
            Self::Number { has_fractions: false, .. } => "integer",
        })
    }
}

/// A column whose type is still to be chosen.
struct Candidate {
    index: usize,
    name: String,
    profile: ColumnProfile,
    /// Whether `--text`, the schema or an identifier among its values rules out a conversion.
    is_string: bool,
    /// The column's field in the topic's schema.
    field: FieldType,
}

/// Returns the columns that have a name or a value.
pub(super) fn choose(
    layout: &Layout,
    profiles: Vec<ColumnProfile>,
    options: &FileOptions,
    fields: &FieldTypes,
) -> FileResult<Vec<Column>> {
    let mut candidates = Vec::new();
    for (index, (name, profile)) in layout.names.iter().zip(profiles).enumerate() {
        if name.is_empty() && profile.first.is_none() && profile.first_missing.is_none() {
            continue;
        }
        let mut name = if name.is_empty() { format!("column{}", index + 1) } else { name.clone() };
        while layout.names[index].is_empty() && layout.names.contains(&name) {
            name.push('_');
        }
        let field = fields.get(&name).copied().unwrap_or_default();
        let is_string = profile.has_identifiers
            || profile.count == 0
            || matches!(field.kind, FieldKind::String | FieldKind::Boolean);
        candidates.push(Candidate { index, name, profile, is_string, field });
    }
    for name in &options.text_columns {
        let names = candidates.iter().map(|candidate| candidate.name.as_str());
        let position = find_column(names, "--text", name)?;
        candidates[position].is_string = true;
        candidates[position].field.kind = FieldKind::String;
    }
    let open: Vec<&Candidate> = candidates.iter().filter(|column| !column.is_string).collect();
    let mark = match options.decimal_mark {
        Some(mark) => mark,
        None => decimal_mark(&open, layout.delimiter)?,
    };
    reject_mixed_columns(&open, mark, options)?;
    candidates.iter().map(|candidate| candidate.to_column(mark, options)).collect()
}

impl Candidate {
    fn to_column(&self, mark: DecimalMark, options: &FileOptions) -> FileResult<Column> {
        let Self { index, name, profile, is_string, field } = self;
        let inferred = if *is_string {
            ColumnType::String
        } else if profile.fits(mark) && profile.currencies.len() <= 1 {
            ColumnType::Number { mark, has_fractions: profile.numbers(mark).has_fractions }
        } else if profile.has_only_booleans {
            ColumnType::Boolean
        } else {
            self.date_format(options)?.map_or(ColumnType::String, ColumnType::Date)
        };
        let kind = match (inferred, field.kind) {
            (ColumnType::String, FieldKind::Boolean | FieldKind::Number | FieldKind::Time) => {
                ColumnType::Declared(field.kind)
            }
            _ => inferred,
        };
        let mut warnings = self.warnings(kind);
        warnings.extend(self.missing_value_warning(kind));
        Ok(Column { index: *index, name: name.clone(), kind, empty: field.empty, warnings })
    }

    /// Says how the words for a missing value are loaded.
    fn missing_value_warning(&self, kind: ColumnType) -> Option<String> {
        let Example { line, text } = self.profile.first_missing.as_ref()?;
        let start = format!("in {}, values such as {text} on line {line} are loaded as", self.name);
        match (kind, text.trim_matches('"')) {
            (ColumnType::String, word @ ("NULL" | "\\N")) => {
                Some(format!("{start} text; for null, pass --null {}", shell_quote(word)))
            }
            (ColumnType::String, _) => None,
            _ => Some(format!("{start} null")),
        }
    }

    /// Says what a user may not expect of this type.
    fn warnings(&self, kind: ColumnType) -> Vec<String> {
        let Self { name, profile, is_string, .. } = self;
        let Some(Example { text, .. }) = profile.first.as_ref().filter(|_| !is_string) else {
            return Vec::new();
        };
        let mut warnings = Vec::new();
        match (kind, profile.currencies.first()) {
            (ColumnType::String, _) if !profile.date_formats.is_empty() => warnings.push(format!(
                "{name} is loaded as a string; to read {text} as a date, pass --date-order dmy or mdy"
            )),
            (ColumnType::String, _) if profile.has_only_units => {
                warnings.push(format!("{name} is loaded as a string, because {text} has a unit"));
            }
            (ColumnType::String, _) if profile.currencies.len() > 1 => {
                warnings.push(format!("{name} is loaded as a string, because its currencies differ"));
            }
            (ColumnType::Number { .. }, Some(symbol)) => {
                warnings.push(format!("{name} is loaded without the currency symbol {symbol}"));
            }
            _ => {}
        }
        // Only other columns show that these are not lists or fractions.
        if let ColumnType::Number { mark, has_fractions: false } = kind
            && let Some(Example { line, text }) = match mark {
                DecimalMark::Point => &profile.first_with_comma,
                DecimalMark::Comma => &profile.first_with_point,
            }
        {
            warnings.push(format!(
                "in {name}, {text} on line {line} is read as one integer; to keep it, pass --text {}",
                shell_quote(name)
            ));
        }
        warnings
    }

    fn date_format(&self, options: &FileOptions) -> FileResult<Option<DateFormat>> {
        let Some(Example { line, text }) = &self.profile.first else { return Ok(None) };
        let is_allowed = |format: &&DateFormat| match options.date_order {
            Some(requested) => format.order.is_none_or(|order| order == requested),
            None => !format.has_short_year(),
        };
        let formats: Vec<_> = self.profile.date_formats.iter().filter(is_allowed).collect();
        let name = &self.name;
        match formats[..] {
            [format] => Ok(Some(*format)),
            [] if self.profile.date_formats.iter().all(|format| format.has_short_year()) => {
                Ok(None)
            }
            [] => Err(FileError::new(format!("the dates in {name} contradict --date-order"))),
            _ => Err(FileError::at(
                *line,
                format!("in {name}, {text} could start with the day or with the month"),
            )
            .hint("pass --date-order dmy or --date-order mdy")),
        }
    }

    /// Returns a value that shows that the column's decimal mark can only be this one.
    fn proof_of(&self, mark: DecimalMark) -> Option<&Example> {
        let is_only_mark = self.profile.fits(mark) && !self.profile.fits(mark.other());
        self.profile.numbers(mark).first_with_mark.as_ref().filter(|_| is_only_mark)
    }
}

/// Finds the decimal mark, which is the same in all columns. `1,234` can have either.
fn decimal_mark(columns: &[&Candidate], delimiter: u8) -> FileResult<DecimalMark> {
    let proof = |mark| columns.iter().find_map(|column| Some((column, column.proof_of(mark)?)));
    match (proof(DecimalMark::Point), proof(DecimalMark::Comma)) {
        (Some(_), None) => return Ok(DecimalMark::Point),
        (None, Some((Candidate { name, .. }, Example { line, text }))) if delimiter == b',' => {
            let message = format!("in {name}, {text} could be a decimal number or a list");
            return Err(FileError::at(*line, message).hint(DECIMAL_HINT));
        }
        (None, Some(_)) => return Ok(DecimalMark::Comma),
        (Some((first, point)), Some((second, comma))) => {
            let message = format!(
                "{} has a decimal comma in {}, but {} has a decimal point in {} on line {}",
                second.name, comma.text, first.name, point.text, point.line
            );
            return Err(FileError::at(comma.line, message).hint(DECIMAL_HINT));
        }
        (None, None) => {}
    }
    for Candidate { name, profile, .. } in columns {
        let is_numeric = DecimalMark::ALL.into_iter().any(|mark| profile.fits(mark));
        // Regions with decimal commas do not separate fields with commas.
        let point = profile.first_with_point.as_ref().filter(|_| delimiter != b',');
        if let Some(Example { line, text }) = profile.first_with_comma.as_ref().or(point)
            && is_numeric
        {
            let message =
                format!("in {name}, {text} could have a decimal mark or a thousands separator");
            return Err(FileError::at(*line, message).hint(DECIMAL_HINT));
        }
    }
    // A column with an invalid value proves nothing, but its error should name that value.
    let count = |mark| columns.iter().map(|column| column.profile.numbers(mark).count).sum::<u64>();
    let has_more_commas =
        delimiter != b',' && count(DecimalMark::Comma) > count(DecimalMark::Point);
    Ok(if has_more_commas { DecimalMark::Comma } else { DecimalMark::Point })
}

/// Rejects the columns in which at least half of the values are numbers, but not all. Loading one
/// as strings would hide a stray row or a typo, and would make the numbers sort as text.
fn reject_mixed_columns(
    columns: &[&Candidate],
    mark: DecimalMark,
    options: &FileOptions,
) -> FileResult<()> {
    let mixed: Vec<(&str, &Example)> = columns
        .iter()
        .filter(|column| 2 * column.profile.numbers(mark).count >= column.profile.count)
        .filter_map(|column| {
            Some((column.name.as_str(), column.profile.numbers(mark).first_invalid.as_ref()?))
        })
        .collect();
    let Some((name, Example { line, text })) = mixed.first() else { return Ok(()) };
    let mut names: Vec<&str> = options.text_columns.iter().map(String::as_str).collect();
    names.extend(mixed.iter().map(|(name, _)| *name));
    let message = format!("{text} is not a number, unlike most values in {name}");
    Err(FileError::at(*line, message).hint(format!(
        "correct the value, read it as null with --null, or load strings with --text {}",
        shell_quote(&names.join(","))
    )))
}
