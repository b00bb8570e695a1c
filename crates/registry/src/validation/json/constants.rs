//! Turns the constant branches of `anyOf` and `oneOf` into a lookup.
//!
//! Schemas list constants as branches in order to give each one a title. Trying hundreds of
//! branches for every value would cost far more than the equivalent `enum`.

use super::document::Value;
use super::{Keyword, SchemaIndex};

/// Replaces the constant branches of every `anyOf` and `oneOf` with at most two branches: one for
/// all their values, and one for the values that several branches allow. A value therefore still
/// matches no branch, one branch or more than one.
pub(super) fn merge_branches(schemas: &mut Vec<Vec<Keyword>>) {
    for schema in 0..schemas.len() {
        for position in 0..schemas[schema].len() {
            let (Keyword::AnyOf(branches) | Keyword::OneOf(branches)) = &schemas[schema][position]
            else {
                continue;
            };
            let mut values = Vec::new();
            let mut others = Vec::new();
            for branch in branches {
                match allowed_values(schemas, *branch) {
                    Some(allowed) => values.extend(allowed),
                    None => others.push(*branch),
                }
            }
            if branches.len() - others.len() < 2 {
                continue;
            }
            values.sort_unstable();
            let repeated = values.windows(2).filter(|pair| pair[0] == pair[1]);
            let repeated = repeated.map(|pair| pair[0].clone()).collect();
            for values in [repeated, values] {
                if !values.is_empty() {
                    others.insert(0, schemas.len());
                    schemas.push(vec![Keyword::Enum(values)]);
                }
            }
            if let Keyword::AnyOf(branches) | Keyword::OneOf(branches) =
                &mut schemas[schema][position]
            {
                *branches = others;
            }
        }
    }
}

/// Returns the distinct values that a branch allows, if it only lists values and their types.
fn allowed_values(schemas: &[Vec<Keyword>], branch: SchemaIndex) -> Option<Vec<Value<'static>>> {
    let (keywords, is_shared) = match &*schemas[branch] {
        [Keyword::Also(target)] => (&*schemas[*target], true),
        keywords => (keywords, false),
    };
    let (types, values) = match keywords {
        [Keyword::Enum(values)] => (None, values),
        [Keyword::Type(types), Keyword::Enum(values)] => (Some(types), values),
        _ => return None,
    };
    // Copying large values for each reference to them would take quadratic memory.
    if is_shared && !matches!(&**values, [value] if value.weight() <= 2) {
        return None;
    }
    let has_type = |value: &&Value<'_>| {
        types.is_none_or(|types| types.iter().any(|kind| kind.includes(value.value_type())))
    };
    let mut allowed: Vec<_> = values.iter().filter(has_type).cloned().collect();
    allowed.dedup();
    Some(allowed)
}
