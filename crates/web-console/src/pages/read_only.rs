//! The read-only mode.
//!
//! Every change is a form submission, and every submission passes [`check_submission`] before it is
//! routed. Only the forms listed there are accepted, so a new form is rejected by default. Hiding
//! the controls is a convenience on which nothing depends.

use ottla_client::admin::AclOperation;
use ottla_cluster_view::authorized_operations::AuthorizedOperations;

use super::queries::{editor, export};
use super::{login, path_segments};
use crate::error::PageError;
use crate::request_context::RequestContext;

/// Rejects a form that may change something, if the console is read-only.
pub(super) fn check_submission(context: &RequestContext) -> Result<(), PageError> {
    if context.is_writable() { Ok(()) } else { check_changes_nothing(context) }
}

/// Returns the error of a read-only console for a form that may change something.
pub(super) fn check_changes_nothing(context: &RequestContext) -> Result<(), PageError> {
    match (&path_segments(context)[..], context.action()) {
        (_, login::SERVICE) => Ok(()),
        (["queries"], editor::RUN | export::EXPORT) => {
            ottla_cluster_view_sql::read_only::check(&editor::script(context)).map_err(|reason| {
                PageError::forbidden(format!("Nothing was run: {reason}.")).hint(
                    "This console is read-only. It runs SELECT, SHOW, DESCRIBE, EXPLAIN and PRINT.",
                )
            })
        }
        _ => Err(read_only_error()),
    }
}

impl RequestContext {
    /// Returns whether the console accepts changes.
    pub(crate) fn is_writable(&self) -> bool {
        !self.config().is_read_only
    }

    /// Returns whether to offer a change that requires `operation`.
    pub(crate) fn may_change(
        &self,
        authorized: AuthorizedOperations,
        operation: AclOperation,
    ) -> bool {
        self.is_writable() && authorized.may_allow(operation)
    }

    /// Fails if the console is read-only. Pages that only prepare a change begin with this check.
    pub(crate) fn check_writable(&self) -> Result<(), PageError> {
        if self.is_writable() { Ok(()) } else { Err(read_only_error()) }
    }
}

fn read_only_error() -> PageError {
    PageError::forbidden("This console is read-only.").hint(
        "Use the command-line tools, or a console without ottla.console.read.only or --read-only.",
    )
}
