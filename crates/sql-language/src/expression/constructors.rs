//! Compiles the constructors of arrays, maps and structs.

use std::sync::Arc;

use super::{Compiler, Scope, TypedExpr, is_enabled};
use crate::datum::Datum;
use crate::error::{Result, refuse};
use crate::parser::syntax::Expr;
use crate::types::SqlType;

impl Compiler<'_> {
    /// Converts the items of an array to their common type, which it also returns.
    pub(super) fn array_items(&mut self, items: &[Expr]) -> Result<(SqlType, Vec<TypedExpr>)> {
        if items.is_empty() {
            refuse!(
                "Array constructor cannot be empty. Please supply at least one element (see \
                 https://github.com/confluentinc/ksql/issues/4239)."
            );
        }
        let (kind, typed) = self.coerce_to_common_type(&items.iter().collect::<Vec<_>>())?;
        let Some(kind) = kind else {
            refuse!(
                "Cannot construct an array with all NULL elements (see \
                 https://github.com/confluentinc/ksql/issues/4239). As a workaround, you may cast a NULL value to the \
                 desired type."
            );
        };
        Ok((kind, typed))
    }

    /// Wraps an element of an array, map or struct so that, by default, an error sets only that
    /// element to null.
    fn element(&self, part: TypedExpr) -> TypedExpr {
        if is_enabled(self.settings, "ksql.nested.error.set.null") {
            self.null_on_error(part)
        } else {
            part
        }
    }

    pub(super) fn build_array(&self, kind: SqlType, items: Vec<TypedExpr>) -> TypedExpr {
        let items: Vec<_> = items.into_iter().map(|item| self.element(item)).collect();
        self.memory_limit.apply_to(TypedExpr::new(kind, move |scope| {
            let values = items.iter().map(|item| (item.eval)(scope));
            Ok(Datum::Array(values.collect::<std::result::Result<Arc<[Datum]>, _>>()?))
        }))
    }

    pub(super) fn map(&mut self, entries: &[(Expr, Expr)]) -> Result<TypedExpr> {
        if entries.is_empty() {
            refuse!(
                "Map constructor cannot be empty. Please supply at least one key value pair (see \
                 https://github.com/confluentinc/ksql/issues/4239)."
            );
        }
        let (key, keys) =
            self.coerce_to_common_type(&entries.iter().map(|(key, _)| key).collect::<Vec<_>>())?;
        let (value, values) = self
            .coerce_to_common_type(&entries.iter().map(|(_, value)| value).collect::<Vec<_>>())?;
        let (Some(key), Some(value)) = (key, value) else {
            refuse!(
                "Cannot construct a map with all NULL values (see https://github.com/confluentinc/ksql/issues/4239). As \
                 a workaround, you may cast a NULL value to the desired type."
            );
        };
        Ok(self.build_map(SqlType::map(key, value), keys.into_iter().zip(values).collect()))
    }

    pub(super) fn build_map(
        &self,
        kind: SqlType,
        entries: Vec<(TypedExpr, TypedExpr)>,
    ) -> TypedExpr {
        let entries: Vec<_> = entries
            .into_iter()
            .map(|(key, value)| (self.element(key), self.element(value)))
            .collect();
        self.memory_limit.apply_to(TypedExpr::new(kind, move |scope: Scope<'_>| {
            let mut values = Vec::with_capacity(entries.len());
            for (key, value) in &entries {
                values.push(((key.eval)(scope)?, (value.eval)(scope)?));
            }
            Ok(Datum::map(values))
        }))
    }

    pub(super) fn structure(&mut self, fields: &[(String, Expr)]) -> Result<TypedExpr> {
        let mut parts: Vec<(String, TypedExpr)> = Vec::new();
        let mut kinds = Vec::new();
        for (name, value) in fields {
            if parts.iter().any(|(other, _)| other == name) {
                refuse!("Duplicate field names found in STRUCT: '{value} AS {name}'");
            }
            let typed = self.compile_item(value)?;
            let Some(kind) = &typed.kind else {
                refuse!(
                    "The field {name} of a STRUCT has no type. As a workaround, you may cast a NULL value to the desired type."
                );
            };
            kinds.push((name.clone(), kind.clone()));
            parts.push((name.clone(), typed));
        }
        Ok(self.build_struct(SqlType::Struct(kinds), parts))
    }

    pub(super) fn build_struct(
        &self,
        kind: SqlType,
        fields: Vec<(String, TypedExpr)>,
    ) -> TypedExpr {
        let fields: Vec<(Arc<str>, TypedExpr)> =
            fields.into_iter().map(|(name, value)| (name.into(), self.element(value))).collect();
        self.memory_limit.apply_to(TypedExpr::new(kind, move |scope| {
            let values =
                fields.iter().map(|(name, value)| Ok((name.clone(), (value.eval)(scope)?)));
            Ok(Datum::Struct(values.collect::<std::result::Result<Arc<[_]>, String>>()?))
        }))
    }
}
