//! PostgreSQL's arrays with several dimensions, which are arrays of arrays of one length here.

use std::sync::Arc;

use super::{Compiler, TypedExpr};
use crate::datum::Datum;
use crate::error::Result;
use crate::functions::{CallResult, FunctionBody, array_arg};
use crate::parser::syntax::Expr;
use crate::rules::Rules;
use crate::types::SqlType;

impl Compiler<'_> {
    /// Builds `ARRAY[items]`. In PostgreSQL's language, inner arrays must have the same dimensions.
    pub(super) fn array_constructor(&self, element: SqlType, items: Vec<TypedExpr>) -> TypedExpr {
        let is_checked = self.rules == Rules::Postgresql && matches!(element, SqlType::Array(_));
        let kind = SqlType::array(element);
        let array = self.build_array(kind.clone(), items);
        if !is_checked {
            return array;
        }
        let array =
            TypedExpr { used_columns: self.used_columns.iter().copied().collect(), ..array };
        self.strict_call(kind, vec![array], rectangular)
    }

    /// Compiles `ARRAY[items]::kind`, which casts each item. The items need no common type, and
    /// they decide the number of dimensions.
    pub(super) fn cast_array(&mut self, items: &[Expr], kind: &SqlType) -> Result<TypedExpr> {
        let (declared, scalar) = kind.dimensions();
        let list = SqlType::array(scalar.clone());
        let mut typed = Vec::new();
        for item in items {
            typed.push(match item {
                Expr::Array(inner) => {
                    self.subexpression(|compiler| compiler.cast_array(inner, &list))?
                }
                _ => self.compile_expression(item)?,
            });
        }
        let kinds = typed.iter().filter(|item| !item.is_untyped).flat_map(|item| &item.kind);
        let inner_dimensions = kinds.map(|kind| kind.dimensions().0).max();
        let element = (0..inner_dimensions.unwrap_or(declared - 1))
            .fold(scalar.clone(), |element, _| SqlType::array(element));
        let mut converted = Vec::new();
        for item in typed {
            let used_columns = item.used_columns.clone();
            converted.push(TypedExpr { used_columns, ..self.cast(item, &element)? });
        }
        Ok(self.array_constructor(element, converted))
    }

    /// Compiles `inner[index]`. An array with several dimensions takes all its subscripts at once,
    /// and gives NULL for fewer.
    pub(super) fn subscripts(&mut self, inner: &Expr, index: &Expr) -> Result<TypedExpr> {
        let mut root = inner;
        let mut indexes = vec![index];
        while let Expr::Subscript(collection, index) = root {
            root = collection;
            indexes.push(index);
        }
        let mut array = None;
        if self.rules == Rules::Postgresql && self.details_of(root).is_multidimensional {
            array = Some(self.compile_item(root)?);
        }
        let shape = array.as_ref().and_then(|array| array.kind.as_ref()).map(SqlType::dimensions);
        let Some((dimensions, element)) =
            shape.filter(|(dimensions, _)| *dimensions > 1 && *dimensions >= indexes.len())
        else {
            let collection = match array {
                Some(array) if indexes.len() == 1 => array,
                _ => self.compile_expression(inner)?,
            };
            return self.subscript(collection, inner, index);
        };
        let element = element.clone();
        let mut arguments = Vec::from_iter(array);
        for index in indexes.into_iter().rev() {
            let index = self.compile_expression(index)?;
            self.check_cast(&index, &SqlType::Bigint)?;
            arguments.push(self.convert_other(index, &SqlType::Bigint)?);
        }
        Ok(self.strict_call(element, arguments, move |values| {
            let found = values[1..].iter().try_fold(&values[0], |array, index| {
                let Datum::Array(elements) = array else { return None };
                elements.get(usize::try_from(index.as_i64()?).ok()?.checked_sub(1)?)
            });
            Ok(found.filter(|_| values.len() > dimensions).cloned().unwrap_or_default())
        }))
    }
}

/// Returns `||` for operands of these types. An operand with one dimension less is one element.
pub(super) fn concatenation(kinds: &[Option<SqlType>]) -> FunctionBody {
    let dimensions = |kind: &Option<SqlType>| kind.as_ref().map_or(0, |kind| kind.dimensions().0);
    let most = kinds.iter().map(dimensions).max().unwrap_or(0);
    // An untyped operand has become an array with all dimensions.
    let is_element: Vec<_> =
        kinds.iter().map(|kind| (1..most).contains(&dimensions(kind))).collect();
    Arc::new(move |operands| {
        if operands.iter().all(Datum::is_null) {
            return Ok(Datum::Null);
        }
        let mut elements = Vec::new();
        for (index, operand) in operands.iter().enumerate() {
            match array_arg(operands, index) {
                [] => {}
                // The result would have fewer dimensions than its type.
                _ if is_element[index] && array_arg(operands, 1 - index).is_empty() => {
                    return Err("Adding to an empty array with more dimensions is not supported. \
                                Put the other operand in ARRAY[...]"
                        .to_owned());
                }
                _ if is_element[index] => elements.push(operand.clone()),
                inner => elements.extend_from_slice(inner),
            }
        }
        rectangular(&[Datum::array(elements)])
    })
}

/// Checks an array of arrays. As in PostgreSQL, it is empty if all of them are empty or NULL.
fn rectangular(arguments: &[Datum]) -> CallResult {
    fn lengths(mut value: &Datum) -> Vec<usize> {
        let mut lengths = Vec::new();
        while let Datum::Array(elements) = value
            && let Some(first) = elements.first()
        {
            lengths.push(elements.len());
            value = first;
        }
        lengths
    }
    let mut shapes = array_arg(arguments, 0).iter().map(lengths);
    let first = shapes.next().unwrap_or_default();
    if shapes.any(|shape| shape != first) {
        return Err("The inner arrays must have matching dimensions".to_owned());
    }
    Ok(if first.is_empty() { Datum::array([]) } else { arguments[0].clone() })
}
