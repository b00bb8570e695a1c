//! The columns that order a table, and the SQL that reads it chunk by chunk. Pure.

use super::progress::{Key, Range, Request};

/// A table as it is while a chunk is read. `E` makes its events.
pub struct Layout<E> {
    /// The table in SQL.
    pub from: String,
    /// Names of the cells of a row.
    pub names: Vec<String>,
    /// The same columns in SQL.
    pub columns: Vec<Column>,
    /// Columns that tell rows apart, in the stream too; none for a table without a key.
    pub key: Vec<String>,
    /// The database uses an index for `(a, b) > (1, 2)`.
    pub compares_rows: bool,
    pub events: E,
}

/// A column in SQL.
pub struct Column {
    /// Expression of its cell.
    pub cell: String,
    pub is_required: bool,
    /// `None` for a type whose values cannot be bounds of chunks.
    pub order: Option<Order>,
}

/// A column as part of a key.
pub struct Order {
    /// The column in comparisons.
    pub name: String,
    /// Expression of its value as text.
    pub text: String,
    /// Writes that text as a value in SQL.
    pub literal: fn(&str) -> String,
}

/// Statements for one table.
pub struct Statements<'a, E> {
    layout: &'a Layout<E>,
    filter: Option<&'a str>,
    /// Names of the columns that order the rows.
    pub columns: Vec<String>,
    orders: Vec<&'a Order>,
    /// Columns among them that may be null, in SQL.
    optional: Vec<&'a str>,
}

impl<'a, E> Statements<'a, E> {
    /// Orders rows by the surrogate key, and by the table's key where that is the same.
    ///
    /// # Errors
    /// The reason why they have no order.
    pub fn new(layout: &'a Layout<E>, request: &'a Request) -> Result<Self, String> {
        let filter = request.filter.as_deref();
        let (columns, orders, optional) = (Vec::new(), Vec::new(), Vec::new());
        let mut statements = Statements { layout, filter, columns, orders, optional };
        for wanted in request.surrogate_key.iter().chain(&layout.key) {
            let all = || layout.names.iter().zip(&layout.columns);
            let found = all().find(|(name, _)| *name == wanted);
            let found = found.or_else(|| all().find(|(name, _)| name.eq_ignore_ascii_case(wanted)));
            let (name, column) = found.ok_or_else(|| format!("it has no column {wanted}"))?;
            let order = column.order.as_ref().ok_or_else(|| {
                format!("values of the type of its column {name} cannot be bounds of chunks")
            })?;
            if !statements.columns.contains(name) {
                statements.columns.push(name.clone());
                statements.orders.push(order);
                statements.optional.extend((!column.is_required).then_some(order.name.as_str()));
            }
        }
        if statements.columns.is_empty() {
            return Err("it has no key; name a unique column as surrogate-key".to_owned());
        }
        Ok(statements)
    }

    /// Finds a row with null in its key, which no chunk would have; `None` where there can be none.
    pub fn null_key(&self) -> Option<String> {
        let tests: Vec<String> =
            self.optional.iter().map(|name| format!("{name} IS NULL")).collect();
        let from = &self.layout.from;
        (!tests.is_empty())
            .then(|| format!("SELECT 1 FROM {from} WHERE {} LIMIT 1", tests.join(" OR ")))
    }

    /// Reads the largest key.
    pub fn largest_key(&self) -> String {
        let texts = self.each(|order| order.text.clone());
        let order = self.each(|order| format!("{} DESC", order.name));
        format!("SELECT {texts} FROM {} ORDER BY {order} LIMIT 1", self.layout.from)
    }

    /// Reads the first rows of a range: their cells, then their keys.
    pub fn rows(&self, range: &Range, count: usize) -> String {
        let cells: Vec<&str> =
            self.layout.columns.iter().map(|column| column.cell.as_str()).collect();
        let mut conditions = vec![self.bound(&range.largest, "<", "<=")];
        conditions.extend(range.last.as_ref().map(|last| self.bound(last, ">", ">")));
        // The line ends a comment in the filter.
        conditions.extend(self.filter.map(|filter| format!("({filter}\n)")));
        format!(
            "SELECT {}, {} FROM {} WHERE {} ORDER BY {} LIMIT {count}",
            cells.join(", "),
            self.each(|order| order.text.clone()),
            self.layout.from,
            conditions.join(" AND "),
            self.each(|order| order.name.clone())
        )
    }

    /// Compares keys with one: by `before` in the first column that differs, by `last` in the last column.
    fn bound(&self, key: &Key, before: &str, last: &str) -> String {
        let parts = self.orders.iter().zip(key);
        let parts = parts.map(|(order, text)| (&order.name, (order.literal)(text)));
        if self.layout.compares_rows {
            let values: Vec<String> = parts.map(|(_, value)| value).collect();
            let names = self.each(|order| order.name.clone());
            return format!("({names}) {last} ({})", values.join(", "));
        }
        parts.rev().fold(String::new(), |rest, (name, value)| match rest.is_empty() {
            true => format!("{name} {last} {value}"),
            false => format!("({name} {before} {value} OR {name} = {value} AND {rest})"),
        })
    }

    fn each(&self, part: impl Fn(&Order) -> String) -> String {
        self.orders.iter().map(|order| part(order)).collect::<Vec<_>>().join(", ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn layout(key: &[&str], compares_rows: bool) -> Layout<()> {
        let names = ["a", "b", "c"].map(str::to_owned);
        let column = |name: &String| Column {
            cell: name.clone(),
            is_required: name != "c",
            order: Some(Order { name: name.clone(), text: name.clone(), literal: str::to_owned }),
        };
        let (from, columns) = ("t".to_owned(), names.iter().map(column).collect());
        let key = key.iter().map(|name| (*name).to_owned()).collect();
        Layout { from, names: names.into(), columns, key, compares_rows, events: () }
    }

    #[test]
    fn chunks_lie_between_the_last_key_and_the_largest() {
        let request = Request { filter: Some("c > 0".to_owned()), ..Request::default() };
        let key = |values: [&str; 2]| Vec::from(values.map(str::to_owned));
        let range = Range {
            columns: key(["b", "a"]),
            last: Some(key(["1", "2"])),
            largest: key(["8", "9"]),
        };
        for (compares_rows, bounds) in [
            (true, "(b, a) <= (8, 9) AND (b, a) > (1, 2)"),
            (false, "(b < 8 OR b = 8 AND a <= 9) AND (b > 1 OR b = 1 AND a > 2)"),
        ] {
            let layout = layout(&["b", "a"], compares_rows);
            let statements = Statements::new(&layout, &request).expect("a key");
            assert_eq!(
                statements.rows(&range, 5),
                format!(
                    "SELECT a, b, c, b, a FROM t WHERE {bounds} AND (c > 0\n) ORDER BY b, a LIMIT 5"
                )
            );
            assert_eq!(statements.null_key(), None);
        }
    }

    #[test]
    fn surrogate_keys_come_before_the_key_of_the_table() {
        let order = |key: &[&str], surrogate: Option<&str>| {
            let surrogate_key = surrogate.map(str::to_owned);
            let (layout, request) =
                (layout(key, true), Request { surrogate_key, ..Request::default() });
            let statements = Statements::new(&layout, &request).ok();
            statements
                .map(|statements| (statements.columns.concat(), statements.null_key().is_some()))
        };
        assert_eq!(order(&["a", "b"], Some("C")), Some(("cab".to_owned(), true)));
        assert_eq!(order(&["a", "b"], Some("b")), Some(("ba".to_owned(), false)));
        assert_eq!(order(&[], Some("a")), Some(("a".to_owned(), false)));
        assert_eq!(order(&["a"], Some("x")), None);
        assert_eq!(order(&[], None), None);
    }
}
