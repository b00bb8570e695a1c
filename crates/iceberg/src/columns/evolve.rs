//! Schema evolution. Each field of a writer schema is matched to a column by name, and columns are
//! widened or added as needed. Columns are never dropped or renamed, so a field maps to the same
//! column after a restart, and no schema is rejected because of earlier schemas.

use super::conversion::{Conversion, conversion_doc};
use super::placement::{DecimalCopy, Placement};
use crate::metadata::{Field, Primitive, Type};

/// The names of Iceberg's metadata columns. Spark rejects queries on a top-level column with one of
/// these names.
const RESERVED: [&str; 10] = [
    "_file",
    "_pos",
    "_deleted",
    "_spec_id",
    "_partition",
    "_row_id",
    "_last_updated_sequence_number",
    "_change_type",
    "_change_ordinal",
    "_commit_snapshot_id",
];

/// Extends `columns` so that they can hold `fields`. New columns get IDs after `last_id`.
pub fn extend(
    columns: &mut Vec<Field>,
    fields: &[Field],
    last_id: &mut i32,
    last_legacy_id: i32,
) -> Placement {
    extend_struct(columns, fields, &RESERVED, last_id, last_legacy_id)
}

/// The form in which a column holds a field: either converted to its logical type, or as decoded.
struct ColumnForm {
    kind: Type,
    doc: Option<&'static str>,
    /// The placement of the innermost values, if the field has a logical type.
    innermost: Option<Placement>,
}

impl ColumnForm {
    /// Returns a field's forms, starting with the one used for new columns.
    fn all(field: &Field) -> Vec<Self> {
        let decoded = Self { kind: field.kind.clone(), doc: None, innermost: None };
        let Some(conversion) = Conversion::from_field(field) else { return vec![decoded] };
        let converted = Self {
            kind: with_innermost(&field.kind, conversion.primitive()),
            doc: conversion.doc(),
            innermost: Some(Placement::Converted { name: field.name.clone(), conversion }),
        };
        let unconverted = Placement::Unconverted { name: field.name.clone(), conversion };
        vec![converted, Self { innermost: Some(unconverted), ..decoded }]
    }

    fn fits(&self, column: &Field, last_legacy_id: i32) -> bool {
        let is_unconverted = matches!(self.innermost, Some(Placement::Unconverted { .. }));
        if is_unconverted && column.id > last_legacy_id {
            return false;
        }
        conversion_doc(column) == self.doc && fits(&column.kind, &self.kind)
    }
}

fn extend_struct(
    columns: &mut Vec<Field>,
    fields: &[Field],
    reserved: &[&str],
    last_id: &mut i32,
    last_legacy_id: i32,
) -> Placement {
    let mut indexes: Vec<Option<(usize, Placement)>> = Vec::with_capacity(fields.len());
    for field in fields {
        let mut forms = ColumnForm::all(field);
        let form_for = |index: usize| {
            let is_free = indexes.iter().flatten().all(|(taken, _)| *taken != index);
            forms.iter().position(|form| is_free && form.fits(&columns[index], last_legacy_id))
        };
        let (index, form) = match find(columns, &field.name, reserved, form_for) {
            ColumnSearch::Found { index, form } => (index, form),
            ColumnSearch::Vacant { name } => {
                columns.push(new_column(&name, &forms[0], last_id));
                (columns.len() - 1, 0)
            }
        };
        let ColumnForm { kind, innermost, .. } = forms.swap_remove(form);
        let placement = widen(&mut columns[index].kind, &kind, innermost, last_id, last_legacy_id);
        indexes.push(Some((index, placement)));
    }
    let taken: Vec<usize> = indexes.iter().flatten().map(|(index, _)| *index).collect();
    let copies =
        fields.iter().zip(&taken).flat_map(|(field, from)| decimal_copies(columns, field, *from));
    let copies = copies.filter(|copy| !taken.contains(&copy.to)).collect();
    Placement::Struct { width: columns.len(), positions: indexes, copies }
}

/// Returns a copy from the column at `from` to each decimal column that the field had before it.
fn decimal_copies(columns: &[Field], field: &Field, from: usize) -> Vec<DecimalCopy> {
    let Type::Primitive(Primitive::Decimal { scale: own_scale, .. }) = columns[from].kind else {
        return Vec::new();
    };
    let plain = column_name(&field.name);
    let names =
        std::iter::once(plain.clone()).chain((2..).map(|count| format!("{plain}__{count}")));
    let copies = names.take_while(|name| *name != columns[from].name).filter_map(|name| {
        let to = columns.iter().position(|column| column.name == name)?;
        let Type::Primitive(Primitive::Decimal { precision, scale }) = columns[to].kind else {
            return None;
        };
        Some(DecimalCopy {
            from,
            to,
            added_places: i32::from(scale) - i32::from(own_scale),
            precision,
        })
    });
    copies.collect()
}

fn new_column(name: &str, form: &ColumnForm, last_id: &mut i32) -> Field {
    let id = next_id(last_id);
    let mut column = Field { id, ..Field::optional(name, skeleton(&form.kind, last_id)) };
    column.other.extend(form.doc.map(|doc| ("doc".to_owned(), doc.into())));
    column
}

enum ColumnSearch {
    Found { index: usize, form: usize },
    Vacant { name: String },
}

/// Finds the first of the columns `name`, `name__2`, `name__3` … for which `form_for` returns a
/// form, and returns the column and form indexes. If there is none, returns the first such
/// name that is neither used nor reserved.
fn find(
    columns: &[Field],
    field_name: &str,
    reserved: &[&str],
    form_for: impl Fn(usize) -> Option<usize>,
) -> ColumnSearch {
    let plain = column_name(field_name);
    let mut name = plain.clone();
    let mut count = 1;
    loop {
        if let Some(index) = columns.iter().position(|column| column.name == name) {
            if let Some(form) = form_for(index) {
                return ColumnSearch::Found { index, form };
            }
        } else {
            // Most engines reject a table with two names that differ only in case.
            let names = columns.iter().map(|column| column.name.as_str());
            if !names.chain(reserved.iter().copied()).any(|taken| equal_ignoring_case(taken, &name))
            {
                return ColumnSearch::Vacant { name };
            }
        }
        count += 1;
        name = format!("{plain}__{count}");
    }
}

fn equal_ignoring_case(left: &str, right: &str) -> bool {
    left.chars().flat_map(char::to_lowercase).eq(right.chars().flat_map(char::to_lowercase))
}

/// Replaces a type or, for a list or map, its innermost value type.
fn with_innermost(kind: &Type, primitive: Primitive) -> Type {
    match kind {
        Type::List { element, .. } => Type::list(with_innermost(element, primitive)),
        Type::Map { key, value, .. } => {
            Type::map((**key).clone(), with_innermost(value, primitive))
        }
        Type::Struct { .. } | Type::Primitive(_) => primitive.into(),
    }
}

/// Returns a valid column name. Iceberg joins nested field names with dots, and the resulting paths
/// must be unique.
pub fn column_name(field_name: &str) -> String {
    if field_name.is_empty() { "_".to_owned() } else { field_name.replace('.', "_") }
}

fn fits(column: &Type, writer_type: &Type) -> bool {
    use Primitive::{Decimal, Double, Float, Int, Long};
    match (column, writer_type) {
        (Type::Struct { .. }, Type::Struct { .. }) => true,
        (Type::List { element: column, .. }, Type::List { element, .. }) => fits(column, element),
        (Type::Map { key: column_key, value: column, .. }, Type::Map { key, value, .. }) => {
            column_key == key && fits(column, value)
        }
        (Type::Primitive(column), Type::Primitive(writer_type)) => match (column, writer_type) {
            (Int | Long, Int | Long) | (Float | Double, Float | Double) => true,
            (Decimal { scale: column, .. }, Decimal { scale, .. }) => column == scale,
            _ => column == writer_type,
        },
        _ => false,
    }
}

/// Changes a column that [`fits`] so that it holds all values of the writer's type.
fn widen(
    column: &mut Type,
    writer_type: &Type,
    innermost: Option<Placement>,
    last_id: &mut i32,
    last_legacy_id: i32,
) -> Placement {
    use Primitive::{Decimal, Double, Float, Int, Long};
    match (column, writer_type) {
        (Type::Struct { fields: columns }, Type::Struct { fields }) => {
            extend_struct(columns, fields, &[], last_id, last_legacy_id)
        }
        (Type::List { element: column, .. }, Type::List { element, .. }) => {
            let element = Box::new(widen(column, element, innermost, last_id, last_legacy_id));
            Placement::List { leaves: column.leaves(), element }
        }
        (Type::Map { value: column, .. }, Type::Map { value, .. }) => {
            let value = Box::new(widen(column, value, innermost, last_id, last_legacy_id));
            Placement::Map { leaves: 1 + column.leaves(), value }
        }
        (Type::Primitive(column), Type::Primitive(writer_type)) => {
            match (&*column, writer_type) {
                (Long, Int) | (Double, Float) => return Placement::Widened,
                (Decimal { precision: column_precision, .. }, Decimal { precision, .. })
                    if column_precision >= precision => {}
                _ => *column = writer_type.clone(),
            }
            innermost.unwrap_or(Placement::Same)
        }
        _ => unreachable!("the types were checked for compatibility"),
    }
}

/// Returns the type of a new column with its structs left empty. [`widen`] then adds their fields
/// by the same rules as for existing columns.
fn skeleton(writer_type: &Type, last_id: &mut i32) -> Type {
    match writer_type {
        Type::Struct { .. } => Type::Struct { fields: Vec::new() },
        Type::List { element, .. } => Type::List {
            element_id: next_id(last_id),
            element: Box::new(skeleton(element, last_id)),
            element_required: false,
        },
        Type::Map { key, value, .. } => Type::Map {
            key_id: next_id(last_id),
            key: key.clone(),
            value_id: next_id(last_id),
            value: Box::new(skeleton(value, last_id)),
            value_required: false,
        },
        Type::Primitive(_) => writer_type.clone(),
    }
}

fn next_id(last_id: &mut i32) -> i32 {
    *last_id = last_id.saturating_add(1);
    *last_id
}
