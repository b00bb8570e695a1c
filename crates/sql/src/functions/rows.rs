//! Checks where table functions may be used.
//!
//! A table function is evaluated for every record, before the rest of its expression. In a
//! conditional expression, it would therefore also produce rows for records that do not meet the
//! condition.

use super::{Functions, WITH_LAMBDAS};
use crate::error::{Result, refuse};
use crate::parser::syntax::Expr;

/// Functions that use some arguments conditionally, with the index of the first such argument.
const CONDITIONAL_FUNCTIONS: [(&str, usize); 3] = [("COALESCE", 1), ("ELT", 1), ("IFNULL", 1)];

impl Functions {
    /// Rejects table functions that are nested or evaluated conditionally.
    pub fn check_rows(&self, expression: &Expr) -> Result<()> {
        let makes_rows = |part: &Expr| {
            part.has(&|part| matches!(part, Expr::Call(name, _) if self.is_table_function(name)))
        };
        let mut refused = None;
        expression.visit(&mut |part| {
            let (place, is_wrong) = match part {
                Expr::Case(..) | Expr::SimpleCase(..) => ("used in CASE", makes_rows(part)),
                Expr::Call(name, arguments) if self.is_table_function(name) => {
                    ("nested", arguments.iter().any(makes_rows))
                }
                Expr::Call(name, arguments) if WITH_LAMBDAS.contains(&&name[..]) => {
                    let is_lambda = |argument: &&Expr| matches!(argument, Expr::Lambda(..));
                    ("used in lambdas", arguments.iter().filter(is_lambda).any(makes_rows))
                }
                Expr::Call(name, arguments) => {
                    let first = CONDITIONAL_FUNCTIONS.iter().find(|(choosing, _)| choosing == name);
                    let first = first.map_or(usize::MAX, |(_, first)| *first);
                    ("used in conditional arguments", arguments.iter().skip(first).any(makes_rows))
                }
                _ => return,
            };
            if is_wrong && refused.is_none() {
                refused = Some((place, part));
            }
        });
        match refused {
            Some((place, part)) => refuse!("Table functions cannot be {place}: {part}"),
            None => Ok(()),
        }
    }
}
