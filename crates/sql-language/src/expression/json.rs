//! Compiles the notations that read a part of a JSON document or of a struct.

use super::{Compiler, TypedExpr};
use crate::datum::Datum;
use crate::error::{Result, refuse};
use crate::parser::syntax::Expr;
use crate::types::SqlType;
use crate::{datetime, text_form};

impl Compiler<'_> {
    /// Compiles `value -> 'key'` or `value ->> 'key'` for a struct, as which the objects of an
    /// undeclared topic are read. Returns `None` for any other call.
    pub(super) fn struct_member(
        &self,
        operator: &str,
        expressions: &[Expr],
        operands: &[TypedExpr],
    ) -> Result<Option<TypedExpr>> {
        let ("->" | "->>", [value, key]) = (operator, operands) else { return Ok(None) };
        let (Some(SqlType::Struct(fields)), Some(Datum::String(key))) =
            (&value.kind, key.as_literal())
        else {
            return Ok(None);
        };
        let is_exact = fields.iter().any(|(name, _)| *name == **key);
        let name = if is_exact { key.to_string() } else { key.to_lowercase() };
        let field = self.field(value.clone(), &expressions[0], &name)?;
        match &field.kind {
            _ if operator == "->" => Ok(Some(field)),
            Some(kind) if kind.is_nested() => {
                refuse!(UndefinedFunction, "The field {name} is of type {kind}. Read it with ->.")
            }
            _ => Ok(Some(self.strict_call(SqlType::String, vec![field], |values| {
                Ok(match &values[0] {
                    Datum::Jsonb(part) => part.unquoted().map_or(Datum::Null, Datum::String),
                    Datum::Boolean(value) => Datum::string(value.to_string()),
                    instant @ Datum::Timestamptz(_) => {
                        datetime::record_text(instant).map_or(Datum::Null, Datum::string)
                    }
                    other => Datum::string(text_form::text(other)),
                })
            }))),
        }
    }

    /// Compiles `document[step]`, in which the step is a key or an index.
    pub(super) fn jsonb_subscript(
        &self,
        document: TypedExpr,
        step: TypedExpr,
    ) -> Result<TypedExpr> {
        if let Some(kind) = &step.kind
            && *kind != SqlType::String
            && !kind.is_integer()
        {
            refuse!(
                DatatypeMismatch,
                "A subscript of JSONB is a string or an integer, not {kind}."
            );
        }
        // As in PostgreSQL, the step is not evaluated for a document that is NULL.
        Ok(self.memory_limit.apply_to(TypedExpr::new(SqlType::Jsonb, move |scope| {
            let Datum::Jsonb(document) = (document.eval)(scope)? else { return Ok(Datum::Null) };
            let step = (step.eval)(scope)?;
            let child = document.child(&step.to_string()).filter(|_| !step.is_null());
            Ok(child.cloned().map_or(Datum::Null, Datum::jsonb))
        })))
    }
}
