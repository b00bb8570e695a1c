//! The expected results, computed only from the input.

use std::collections::BTreeMap;
use std::fmt::Display;

use crate::life::application::WINDOW_MS;
use crate::life::writer::{Order, Writer, name_of};

/// The expected contents of all result topics.
pub struct Expected {
    /// Each order once, with its customer's name.
    pub named: Vec<String>,
    /// One count per customer and window.
    pub closed: Vec<String>,
    /// Visit count per customer.
    pub visited: BTreeMap<String, String>,
    /// Order count and total per customer.
    pub sums: BTreeMap<String, String>,
    /// Each line of the file once.
    pub lines: Vec<String>,
}

impl Expected {
    pub fn from_writer(writer: &Writer) -> Expected {
        let visits = writer.visits.iter();
        Expected {
            named: named(&writer.orders),
            closed: closed(&writer.orders),
            visited: visits
                .map(|(customer, count)| (customer.clone(), count.to_string()))
                .collect(),
            sums: sums(&writer.orders),
            lines: (0..writer.lines).map(|number| format!("null line-{number}")).collect(),
        }
    }
}

fn named(orders: &[Order]) -> Vec<String> {
    let line =
        |order: &Order| format!("{0} {1} {2}", order.customer, order.id, name_of(&order.customer));
    orders.iter().map(line).collect()
}

/// Returns the counts for windows closed by later orders in the same partition.
fn closed(orders: &[Order]) -> Vec<String> {
    let mut times: BTreeMap<i32, i64> = BTreeMap::new();
    let mut counts: BTreeMap<(i32, &str, i64), u64> = BTreeMap::new();
    for order in orders {
        let window = order.at - order.at % WINDOW_MS;
        *counts.entry((order.partition, &order.customer, window)).or_default() += 1;
        let time = times.entry(order.partition).or_default();
        *time = (*time).max(order.at);
    }
    let is_closed = |partition: i32, window: i64| window + WINDOW_MS <= times[&partition];
    let closed =
        counts.into_iter().filter(|((partition, _, window), _)| is_closed(*partition, *window));
    closed.map(|((_, customer, window), count)| format!("{customer}@{window} {count}")).collect()
}

fn sums(orders: &[Order]) -> BTreeMap<String, String> {
    let mut sums: BTreeMap<&str, (u64, i64)> = BTreeMap::new();
    for order in orders {
        let (count, sum) = sums.entry(&order.customer).or_default();
        *count += 1;
        *sum += order.amount;
    }
    let row = |(customer, (count, total)): (&str, _)| (customer.to_owned(), sum(count, total));
    sums.into_iter().map(row).collect()
}

/// Formats the count and total of a customer's orders as the SQL server does.
pub fn sum(count: impl Display, total: impl Display) -> String {
    format!(r#"{{"N":{count},"TOTAL":{total}}}"#)
}
