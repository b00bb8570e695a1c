//! Checks where table functions may be used.
//!
//! A table function is evaluated for every record, before the rest of its expression. In a
//! conditional expression, it would therefore also produce rows for records that do not meet the
//! condition.

use super::{FunctionRegistry, HIGHER_ORDER_FUNCTIONS};
use crate::error::{Result, refuse};
use crate::parser::syntax::Expr;

/// Functions that use some arguments conditionally, with the index of the first such argument.
const CONDITIONAL_FUNCTIONS: [(&str, usize); 3] = [("COALESCE", 1), ("ELT", 1), ("IFNULL", 1)];

impl FunctionRegistry {
    /// Rejects table functions that are nested or evaluated conditionally.
    pub fn check_table_functions(&self, expression: &Expr) -> Result<()> {
        let is_table_function = |part: &Expr| {
            part.any(&|part| matches!(part, Expr::Call(name, _) if self.is_table_function(name)))
        };
        let mut error = None;
        expression.visit(&mut |part| {
            let (context, is_invalid) = match part {
                Expr::Case(..) | Expr::SimpleCase(..) => ("used in CASE", is_table_function(part)),
                Expr::Call(name, arguments) if self.is_table_function(name) => {
                    ("nested", arguments.iter().any(is_table_function))
                }
                Expr::Call(name, arguments) if HIGHER_ORDER_FUNCTIONS.contains(&&name[..]) => {
                    let is_lambda = |argument: &&Expr| matches!(argument, Expr::Lambda(..));
                    ("used in lambdas", arguments.iter().filter(is_lambda).any(is_table_function))
                }
                Expr::Call(name, arguments) => {
                    let first =
                        CONDITIONAL_FUNCTIONS.iter().find(|(conditional, _)| conditional == name);
                    let first = first.map_or(usize::MAX, |(_, first)| *first);
                    (
                        "used in conditional arguments",
                        arguments.iter().skip(first).any(is_table_function),
                    )
                }
                _ => return,
            };
            if is_invalid && error.is_none() {
                error = Some((context, part));
            }
        });
        match error {
            Some((context, part)) => refuse!("Table functions cannot be {context}: {part}"),
            None => Ok(()),
        }
    }
}
