//! Validates the enum codes shared by the ACL APIs. Performs no I/O.

use ottla_wire::messages::RequestBody;

/// The `UNKNOWN` code in each of Kafka's ACL enums.
const UNKNOWN: i8 = 0;

/// Rejects an ACL or filter whose resource, pattern, operation or permission code is `UNKNOWN`.
/// Kafka fails to parse such a request.
///
/// # Errors
/// Returns the reason for closing the connection.
pub(super) fn check_known(codes: [i8; 4]) -> Result<(), String> {
    if codes.contains(&UNKNOWN) {
        Err(format!("an ACL contains unknown elements: {codes:?}"))
    } else {
        Ok(())
    }
}

/// Applies `check_known` to every ACL or filter in a CreateAcls or DeleteAcls request.
///
/// # Errors
/// Returns the reason for closing the connection.
pub(crate) fn check_acl_codes(request: &RequestBody) -> Result<(), String> {
    match request {
        RequestBody::CreateAcls(request) => request.creations.iter().try_for_each(|rule| {
            let resource = rule.resource_type;
            let pattern = rule.resource_pattern_type;
            check_known([resource, pattern, rule.operation, rule.permission_type])
        }),
        RequestBody::DeleteAcls(request) => request.filters.iter().try_for_each(|filter| {
            let resource = filter.resource_type_filter;
            let pattern = filter.pattern_type_filter;
            check_known([resource, pattern, filter.operation, filter.permission_type])
        }),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::check_known;

    #[test]
    fn unknown_codes_are_rejected() {
        for (codes, expected) in [
            ([2, 3, 3, 3], true),
            ([99, -1, 1, 1], true),
            ([0, 3, 3, 3], false),
            ([2, 0, 3, 3], false),
            ([2, 3, 0, 3], false),
            ([2, 3, 3, 0], false),
        ] {
            assert_eq!(check_known(codes).is_ok(), expected, "{codes:?}");
        }
    }
}
