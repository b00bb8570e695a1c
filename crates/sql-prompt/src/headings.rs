//! Column headings for a terminal, which show an expression instead of its generated name.

use ottla_sql_language::parser::syntax::{Expr, FromBody, Query, SelectItem, UNNAMED};
use ottla_sql_language::parser::without_needless_quotes;

/// The prefix of the names that ksqlDB's language generates.
const GENERATED_PREFIX: &str = "KSQL_COL_";
/// A longer heading is truncated.
const HEADING_CHARACTERS_MAX: usize = 40;

/// Replaces each generated name with the expression of its column.
///
/// Only the server knows how many columns a `*` has, so the items before the first `*` are counted
/// from the left, and the items after the last `*` from the right.
pub(crate) fn headings(query: &Query, mut names: Vec<String>) -> Vec<String> {
    let items = select_list(query);
    let is_one_column = |item: &&SelectItem| matches!(item, SelectItem::Expression(..));
    if items.iter().all(|item| is_one_column(&item)) && items.len() != names.len() {
        return names;
    }
    for (item, name) in items.iter().take_while(is_one_column).zip(&mut names) {
        rename(name, item);
    }
    for (item, name) in items.iter().rev().take_while(is_one_column).zip(names.iter_mut().rev()) {
        rename(name, item);
    }
    names
}

/// Returns the items that name the result's columns. In a set operation, the first branch has them.
fn select_list(query: &Query) -> &[SelectItem] {
    match &query.from.body {
        FromBody::Set(_, branches) => branches.first().map_or(&[], select_list),
        _ => &query.items,
    }
}

fn rename(name: &mut String, item: &SelectItem) {
    if let SelectItem::Expression(expression, alias) = item
        && !matches!(expression, Expr::Column(..) | Expr::Field(..))
        && (name.starts_with(UNNAMED)
            || name.starts_with(GENERATED_PREFIX)
                && !alias.as_ref().is_some_and(|alias| alias.eq_ignore_ascii_case(name)))
    {
        *name = heading(expression);
    }
}

fn heading(expression: &Expr) -> String {
    let text = without_needless_quotes(expression.to_string());
    // Operators are printed in parentheses, and subqueries on several lines.
    let text = text.strip_prefix('(').and_then(|inner| inner.strip_suffix(')')).unwrap_or(&text);
    let text = text.lines().map(str::trim).collect::<Vec<_>>().join(" ");
    if text.chars().count() <= HEADING_CHARACTERS_MAX {
        return text;
    }
    text.chars().take(HEADING_CHARACTERS_MAX - 1).chain(['…']).collect()
}

#[cfg(test)]
mod tests {
    use ottla_sql_language::parser::parse;
    use ottla_sql_language::parser::syntax::Statement;

    use super::*;

    fn headings_of(text: &str, names: &str) -> Vec<String> {
        let parsed = parse(text, &mut Default::default()).expect("a valid query");
        let Statement::Select(query) = &parsed[0].statement else { panic!("not a query") };
        headings(query, names.split(' ').map(str::to_owned).collect())
    }

    #[test]
    fn generated_names_become_expressions() {
        assert_eq!(
            headings_of(
                "SELECT k, count(*), sum(a) + 1 FROM s EMIT CHANGES;",
                "K KSQL_COL_0 KSQL_COL_1"
            ),
            ["K", "COUNT(*)", "SUM(A) + 1"]
        );
        assert_eq!(
            headings_of("SELECT k, count(*), sum(a) + 1 FROM s;", "k count ?column?"),
            ["k", "count", "SUM(a) + 1"]
        );
        assert_eq!(
            headings_of("SELECT -MAX(a) FROM s UNION ALL SELECT MIN(a) FROM s;", "?column?"),
            ["-MAX(a)"]
        );
        let long = headings_of(&format!("SELECT '{}';", "x".repeat(100)), "?column?");
        assert_eq!(long, [format!("'{}…", "x".repeat(38))]);
    }

    #[test]
    fn columns_of_a_source_and_aliases_keep_their_names() {
        assert_eq!(
            headings_of(
                "SELECT -a, *, a * 2 FROM s EMIT CHANGES;",
                "KSQL_COL_1 A KSQL_COL_0 KSQL_COL_2"
            ),
            ["-A", "A", "KSQL_COL_0", "A * 2"]
        );
        assert_eq!(
            headings_of(
                "SELECT s.ksql_col_0, 1 AS ksql_col_1 FROM s EMIT CHANGES;",
                "KSQL_COL_0 KSQL_COL_1"
            ),
            ["KSQL_COL_0", "KSQL_COL_1"]
        );
    }

    #[test]
    fn alias_in_a_pull_query_keeps_its_name() {
        assert_eq!(headings_of("SELECT 1 AS ksql_col_1 FROM s;", "KSQL_COL_1"), ["KSQL_COL_1"]);
    }
}
