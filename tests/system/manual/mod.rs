//! The manual and the files of `packaging/`, as they stand there.
//!
//! # Layout
//! - `pages`: files of the tree, their sections and blocks; `shell`: their commands, on addresses of a test's own
//! - `links`: each leads to a file and a heading
//! - `backup`: `docs/backup.md`; `compose`: the three nodes of `docker-compose.yml`
//! - `monitor`: metrics of the page, the dashboard and the alerts
//! - `sql_reference`: its examples, and the part that is made from the code

mod backup;
mod compose;
mod links;
mod monitor;
mod pages;
mod shell;
mod sql_reference;
