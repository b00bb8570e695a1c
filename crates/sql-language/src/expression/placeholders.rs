//! Infers the types of a prepared statement's parameters from the operands next to them.

use super::Compiler;
use crate::error::Result;
use crate::parser::Placeholder;
use crate::parser::syntax::{Arithmetic, Expr, LIST};
use crate::types::SqlType;

impl Compiler<'_> {
    /// Gives a type to the placeholders among the expression's direct operands.
    pub(super) fn infer_placeholders(&mut self, expression: &Expr) -> Result<()> {
        match expression {
            Expr::Compare(_, left, right) => self.infer_alike([&**left, right].into_iter())?,
            Expr::Between(value, low, high) => {
                self.infer_alike([&**value, low, high].into_iter())?;
            }
            Expr::In(value, items) => self.infer_alike(std::iter::once(&**value).chain(items))?,
            Expr::Array(items) => self.infer_alike(items.iter())?,
            Expr::Call(name, items) if name == LIST => self.infer_alike(items.iter())?,
            Expr::Arithmetic(operator, left, right) => {
                self.infer_operand(*operator, left, right)?;
                self.infer_operand(*operator, right, left)?;
            }
            Expr::And(left, right) | Expr::Or(left, right) => {
                infer(left, &SqlType::Boolean);
                infer(right, &SqlType::Boolean);
            }
            Expr::Not(inner) => infer(inner, &SqlType::Boolean),
            Expr::Like(value, pattern, _) => {
                infer(value, &SqlType::String);
                infer(pattern, &SqlType::String);
            }
            Expr::Cast(inner, SqlType::Array(element)) if let Expr::Array(items) = &**inner => {
                items.iter().for_each(|item| infer(item, element));
            }
            Expr::Cast(inner, kind) => infer(inner, kind),
            Expr::Subscript(collection, index) if untyped(index).is_some() => {
                match self.compile_expression(collection)?.kind {
                    Some(SqlType::Map(key, _)) => infer(index, &key),
                    _ => infer(index, &SqlType::Integer),
                }
            }
            Expr::Case(whens, otherwise) => {
                whens.iter().for_each(|(condition, _)| infer(condition, &SqlType::Boolean));
                self.infer_alike(whens.iter().map(|(_, then)| then).chain(otherwise.as_deref()))?;
            }
            Expr::SimpleCase(value, whens, otherwise) => {
                let compared = whens.iter().map(|(when, _)| when);
                self.infer_alike(std::iter::once(&**value).chain(compared))?;
                self.infer_alike(whens.iter().map(|(_, then)| then).chain(otherwise.as_deref()))?;
            }
            Expr::Call(name, arguments) => self.infer_arguments(name, arguments)?,
            _ => {}
        }
        Ok(())
    }

    /// Gives placeholders the type of the first operand that has one.
    fn infer_alike<'e>(&mut self, operands: impl Iterator<Item = &'e Expr> + Clone) -> Result<()> {
        if operands.clone().all(|operand| untyped(operand).is_none()) {
            return Ok(());
        }
        for operand in operands.clone() {
            if let Some(kind) = self.compile_expression(operand)?.kind {
                operands.for_each(|operand| infer(operand, &kind));
                break;
            }
        }
        Ok(())
    }

    fn infer_operand(&mut self, operator: Arithmetic, operand: &Expr, other: &Expr) -> Result<()> {
        if untyped(operand).is_none() {
            return Ok(());
        }
        let kind = match (self.compile_expression(other)?.kind, operator) {
            (Some(SqlType::Interval), Arithmetic::Multiply | Arithmetic::Divide) => SqlType::Double,
            (Some(kind), Arithmetic::Add) if kind.is_temporal() => SqlType::Interval,
            (Some(SqlType::Jsonb), _) => SqlType::String,
            (Some(kind), _) => kind,
            (None, _) => return Ok(()),
        };
        infer(operand, &kind);
        Ok(())
    }

    fn infer_arguments(&mut self, name: &str, arguments: &[Expr]) -> Result<()> {
        if arguments.iter().all(|argument| untyped(argument).is_none()) {
            return Ok(());
        }
        if name == "NUMERIC" {
            infer(&arguments[0], &SqlType::Numeric);
            return Ok(());
        }
        let mut kinds = Vec::new();
        for argument in arguments {
            kinds.push(self.compile_expression(argument)?.kind);
        }
        let function = self.functions.resolve(name, &kinds, self.rules)?;
        for (argument, kind) in arguments.iter().zip(function.arguments) {
            if let Some(kind) = kind {
                infer(argument, &kind);
            }
        }
        Ok(())
    }
}

fn untyped(expression: &Expr) -> Option<&Placeholder> {
    match expression {
        Expr::Placeholder(placeholder) if placeholder.kind().is_none() => Some(placeholder),
        _ => None,
    }
}

fn infer(expression: &Expr, kind: &SqlType) {
    if let Expr::Placeholder(placeholder) = expression {
        placeholder.infer(kind);
    }
}
