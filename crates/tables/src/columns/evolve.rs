//! Columns for the fields of a writer's schema: found by name, widened, or added. None is ever dropped or renamed, so a field
//! finds the same column again after any restart, and no schema is refused for its past.

use super::placement::Placement;
use crate::metadata::{Field, Primitive, Type};

/// Makes `columns` hold `fields`. New ones get the ids after `last_id`.
pub fn extend(columns: &mut Vec<Field>, fields: &[Field], last_id: &mut i32) -> Placement {
    let mut places: Vec<Option<(usize, Placement)>> = Vec::with_capacity(fields.len());
    for field in fields {
        let is_free = |place| places.iter().flatten().all(|(taken, _)| *taken != place);
        let place = find(columns, field, is_free).unwrap_or_else(|name| {
            let id = next(last_id);
            columns.push(Field { id, ..Field::optional(&name, outline(&field.kind, last_id)) });
            columns.len() - 1
        });
        places.push(Some((place, widen(&mut columns[place].kind, &field.kind, last_id))));
    }
    Placement::Struct { width: columns.len(), places }
}

/// The first of the columns `name`, `name__2`, `name__3` … that can hold the field, or else the first such name that is unused.
fn find(
    columns: &[Field],
    field: &Field,
    is_free: impl Fn(usize) -> bool,
) -> Result<usize, String> {
    let plain = column_name(&field.name);
    let (mut name, mut count) = (plain.clone(), 1);
    loop {
        // Most engines refuse a table with two names that differ only in case.
        let Some(place) = columns.iter().position(|column| column.name.eq_ignore_ascii_case(&name))
        else {
            return Err(name);
        };
        if columns[place].name == name && is_free(place) && fits(&columns[place].kind, &field.kind)
        {
            return Ok(place);
        }
        count += 1;
        name = format!("{plain}__{count}");
    }
}

/// Iceberg joins the names of nested fields by dots, and these paths must differ.
fn column_name(field_name: &str) -> String {
    if field_name.is_empty() { "_".to_owned() } else { field_name.replace('.', "_") }
}

fn fits(column: &Type, written: &Type) -> bool {
    use Primitive::{Decimal, Double, Float, Int, Long};
    match (column, written) {
        (Type::Struct { .. }, Type::Struct { .. }) => true,
        (Type::List { element: column, .. }, Type::List { element, .. }) => fits(column, element),
        (Type::Map { key: column_key, value: column, .. }, Type::Map { key, value, .. }) => {
            column_key == key && fits(column, value)
        }
        (Type::Primitive(column), Type::Primitive(written)) => match (column, written) {
            (Int | Long, Int | Long) | (Float | Double, Float | Double) => true,
            (Decimal { scale: column, .. }, Decimal { scale, .. }) => column == scale,
            _ => column == written,
        },
        _ => false,
    }
}

/// Changes a column that [`fits`] so that it holds all values of the writer's type.
fn widen(column: &mut Type, written: &Type, last_id: &mut i32) -> Placement {
    use Primitive::{Decimal, Double, Float, Int, Long};
    match (column, written) {
        (Type::Struct { fields: columns }, Type::Struct { fields }) => {
            extend(columns, fields, last_id)
        }
        (Type::List { element: column, .. }, Type::List { element, .. }) => {
            let element = Box::new(widen(column, element, last_id));
            Placement::List { leaves: column.leaves(), element }
        }
        (Type::Map { value: column, .. }, Type::Map { value, .. }) => {
            let value = Box::new(widen(column, value, last_id));
            Placement::Map { leaves: 1 + column.leaves(), value }
        }
        (Type::Primitive(column), Type::Primitive(written)) => {
            match (&*column, written) {
                (Long, Int) | (Double, Float) => return Placement::Widened,
                (Decimal { precision: held, .. }, Decimal { precision, .. })
                    if held >= precision => {}
                _ => *column = written.clone(),
            }
            Placement::Same
        }
        _ => unreachable!("the column fits"),
    }
}

/// A new column's type with empty structs, whose fields [`widen`] then adds by the same rules as later ones.
fn outline(written: &Type, last_id: &mut i32) -> Type {
    match written {
        Type::Struct { .. } => Type::Struct { fields: Vec::new() },
        Type::List { element, .. } => Type::List {
            element_id: next(last_id),
            element: Box::new(outline(element, last_id)),
            element_required: false,
        },
        Type::Map { key, value, .. } => Type::Map {
            key_id: next(last_id),
            key: key.clone(),
            value_id: next(last_id),
            value: Box::new(outline(value, last_id)),
            value_required: false,
        },
        Type::Primitive(_) => written.clone(),
    }
}

fn next(last_id: &mut i32) -> i32 {
    *last_id = last_id.saturating_add(1);
    *last_id
}
