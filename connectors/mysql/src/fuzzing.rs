//! Entry point for fuzzing the DDL parser.

use crate::source::catalog::Catalog;
use crate::source::ddl::{Dialect, Statement};

/// Applies MySQL statements to an empty catalog. Returns true if any of them changes a schema.
pub fn mysql_ddl<'a>(statements: impl Iterator<Item = &'a str>, is_mariadb: bool) -> bool {
    let dialect = Dialect { is_mariadb, ..Dialect::default() };
    let mut catalog = Catalog::default();
    let changes =
        statements.map(|sql| catalog.apply(Statement::parse(sql, "d", dialect), sql).len());
    changes.sum::<usize>() > 0
}
