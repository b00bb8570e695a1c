//! Chooses a table's ordering columns and builds the SQL that reads it in chunks. Performs no I/O.

use super::progress::{Key, Range, Request};

/// A table's structure at the time a chunk is read. `E` builds its events.
pub struct Layout<E> {
    /// The table reference for the `FROM` clause.
    pub from: String,
    /// Column names, in cell order.
    pub names: Vec<String>,
    /// SQL expressions for the columns in `names`.
    pub columns: Vec<Column>,
    /// Columns that identify a row both in queries and in the stream; empty if the table has no
    /// key.
    pub key: Vec<String>,
    /// Whether the database can use an index for `(a, b) > (1, 2)`.
    pub compares_rows: bool,
    pub events: E,
}

/// The SQL expressions for a column.
pub struct Column {
    /// Expression that selects the value.
    pub cell: String,
    pub is_required: bool,
    /// `None` if values of this type cannot be used as chunk boundaries.
    pub order: Option<Order>,
}

/// The SQL needed to use a column as part of a key.
pub struct Order {
    /// Expression used in comparisons.
    pub name: String,
    /// Expression that selects the value as text.
    pub text: String,
    /// Converts that text to a SQL literal.
    pub literal: fn(&str) -> String,
}

/// Statements for one table.
pub struct Statements<'a, E> {
    layout: &'a Layout<E>,
    filter: Option<&'a str>,
    /// Names of the columns that order the rows.
    pub columns: Vec<String>,
    orders: Vec<&'a Order>,
    /// SQL names of the nullable ordering columns.
    optional: Vec<&'a str>,
}

impl<'a, E> Statements<'a, E> {
    /// Orders rows by the surrogate key, if any, and then by the table's key.
    ///
    /// # Errors
    /// Returns the reason why the rows cannot be ordered.
    pub fn new(layout: &'a Layout<E>, request: &'a Request) -> Result<Self, String> {
        let filter = request.filter.as_deref();
        let columns = Vec::new();
        let orders = Vec::new();
        let optional = Vec::new();
        let mut statements = Statements { layout, filter, columns, orders, optional };
        for requested in request.surrogate_key.iter().chain(&layout.key) {
            let all = || layout.names.iter().zip(&layout.columns);
            let found = all()
                .find(|(name, _)| *name == requested)
                .or_else(|| all().find(|(name, _)| name.eq_ignore_ascii_case(requested)));
            let (name, column) = found.ok_or_else(|| format!("it has no column {requested}"))?;
            let order = column.order.as_ref().ok_or_else(|| {
                format!("the type of its column {name} cannot be used for chunk boundaries")
            })?;
            if !statements.columns.contains(name) {
                statements.columns.push(name.clone());
                statements.orders.push(order);
                statements.optional.extend((!column.is_required).then_some(order.name.as_str()));
            }
        }
        if statements.columns.is_empty() {
            return Err("it has no key; specify a unique column as surrogate-key".to_owned());
        }
        Ok(statements)
    }

    /// Returns a query for a row with a null key, which no chunk would include, or `None` if no key
    /// column is nullable.
    pub fn null_key(&self) -> Option<String> {
        let tests: Vec<String> =
            self.optional.iter().map(|name| format!("{name} IS NULL")).collect();
        let from = &self.layout.from;
        (!tests.is_empty())
            .then(|| format!("SELECT 1 FROM {from} WHERE {} LIMIT 1", tests.join(" OR ")))
    }

    /// Returns a query for the largest key.
    pub fn largest_key(&self) -> String {
        let texts = self.each(|order| order.text.clone());
        let order = self.each(|order| format!("{} DESC", order.name));
        format!("SELECT {texts} FROM {} ORDER BY {order} LIMIT 1", self.layout.from)
    }

    /// Returns a query for the first `count` rows of a range. It selects the cells followed by the
    /// key.
    pub fn rows(&self, range: &Range, count: usize) -> String {
        let cells: Vec<&str> =
            self.layout.columns.iter().map(|column| column.cell.as_str()).collect();
        let mut conditions = vec![self.bound(&range.largest, "<", "<=")];
        conditions.extend(range.last.as_ref().map(|last| self.bound(last, ">", ">")));
        // The newline terminates any trailing comment in the filter.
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

    /// Builds a lexicographic comparison with `key`, using the operator `last` for the last column
    /// and `before` for the preceding columns.
    fn bound(&self, key: &Key, before: &str, last: &str) -> String {
        let parts =
            self.orders.iter().zip(key).map(|(order, text)| (&order.name, (order.literal)(text)));
        if self.layout.compares_rows {
            let values: Vec<String> = parts.map(|(_, value)| value).collect();
            let names = self.each(|order| order.name.clone());
            return format!("({names}) {last} ({})", values.join(", "));
        }
        parts.rev().fold(String::new(), |rest, (name, value)| {
            if rest.is_empty() {
                format!("{name} {last} {value}")
            } else {
                format!("({name} {before} {value} OR {name} = {value} AND {rest})")
            }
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
        let from = "t".to_owned();
        let columns = names.iter().map(column).collect();
        let key = key.iter().map(|name| (*name).to_owned()).collect();
        Layout { from, names: names.into(), columns, key, compares_rows, events: () }
    }

    #[test]
    fn chunks_are_bounded_by_the_last_and_largest_keys() {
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
            let layout = layout(key, true);
            let request = Request { surrogate_key, ..Request::default() };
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
