//! Evaluates a plain view in the time zone in which it was created.
//!
//! The view's expressions merge with those of its reader, so each operation that can depend on the
//! zone is marked with it.

use std::convert::Infallible;

use super::Binder;
use crate::datetime::zone_name;
use crate::datum::Datum;
use crate::parser::syntax::{Expr, IN_ZONE, NamedQuery};
use crate::stack::ensure_stack;
use crate::types::SqlType;

impl Binder<'_> {
    /// Returns the time zone of a plain view, unless all views have that of the session.
    pub(super) fn zone_of(&self, named: &NamedQuery) -> Option<String> {
        let planner = self.graph.planner;
        let views = &planner.catalog.plain_views;
        let view =
            views.get(&named.name).filter(|_| named.is_view && self.graph.is_postgresql())?;
        views
            .values()
            .any(|view| view.zone != zone_name(planner.settings))
            .then(|| view.zone.clone())
    }

    /// Marks the operations of a resolved expression that have no time zone yet.
    pub(super) fn in_zone(&self, expression: &Expr, zone: &str) -> Expr {
        if matches!(expression, Expr::Call(name, _) if name == IN_ZONE) {
            return expression.clone();
        }
        let mut operands = Vec::new();
        let Ok(marked) = expression.replace::<Infallible>(&mut |part| {
            if std::ptr::eq(part, expression) {
                return Ok(None);
            }
            operands.push(self.graph.type_of(part).ok());
            Ok(Some(ensure_stack(|| self.in_zone(part, zone))))
        });
        // A part with an aggregate function or a variable has no type yet.
        let may_have_zone = |kind: &Option<Option<SqlType>>| {
            kind.as_ref().is_none_or(|kind| kind.as_ref().is_some_and(SqlType::has_zone))
        };
        let reads_record_time = || {
            expression.any(&|part| matches!(part, Expr::Resolved(id) | Expr::Outer(id) if self.graph.columns[*id].is_record_time))
        };
        let depends_on_zone = match expression {
            // A join needs to see such an equality.
            Expr::Compare(..) if operands[0].is_some() && operands[0] == operands[1] => false,
            Expr::Call(name, _) if self.graph.planner.functions.is_table_function(name) => false,
            Expr::Aggregate(_) | Expr::Over(_) | Expr::Subquery(_) | Expr::Lambda(..) => false,
            Expr::And(..) | Expr::Or(..) | Expr::Not(_) => false,
            Expr::Call(..) if operands.is_empty() => self
                .graph
                .type_of(expression)
                .is_ok_and(|kind| kind.is_some_and(|kind| kind.is_temporal())),
            _ if operands.is_empty() => false,
            _ => {
                operands.iter().any(may_have_zone)
                    || may_have_zone(&self.graph.type_of(expression).ok())
                    || reads_record_time()
            }
        };
        if depends_on_zone {
            Expr::call(IN_ZONE, [marked, Expr::Literal(Datum::string(zone))])
        } else {
            marked
        }
    }
}
