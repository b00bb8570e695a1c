//! Overload resolution.

use super::signature::{ArgumentMatch, Bindings, ParamType, Signature};
use super::{Overload, ResolvedFunction, ResultType};
use crate::error::{Error, Result, SqlState};
use crate::rules::Rules;
use crate::types::SqlType;

/// Resolves a function for the given argument types.
pub(super) fn resolve(
    name: &str,
    overloads: &[Overload],
    arguments: &[Option<SqlType>],
    rules: Rules,
) -> Result<ResolvedFunction> {
    let signatures: Vec<_> = overloads.iter().map(|overload| &overload.signature).collect();
    let (index, bindings) = choose_overload(&name.to_lowercase(), &signatures, arguments, rules)?;
    let overload = &overloads[index];
    let params = overload.signature.expand(arguments.len()).unwrap_or_default();
    let converted = params
        .into_iter()
        .zip(arguments)
        .map(|(param, argument)| {
            let target_type = overload.signature.params[param].resolve(&bindings)?;
            let are_decimals =
                target_type.is_decimal() && argument.as_ref().is_some_and(SqlType::is_decimal);
            (Some(&target_type) != argument.as_ref() && !are_decimals).then_some(target_type)
        })
        .collect();
    let result = match &overload.result {
        ResultType::Declared(kind) => kind.resolve(&bindings),
        ResultType::Computed(rule) => rule(arguments),
    };
    let is_strict = overload.is_strict;
    let body = overload.body.clone();
    Ok(ResolvedFunction {
        arguments: converted,
        result,
        is_strict,
        body,
        zoned: overload.zoned.clone(),
    })
}

/// Returns the index of the best-matching signature, preferring a signature that needs no
/// conversions. Under the standard rules, an integer can be narrowed, and no call is ambiguous.
pub fn choose_overload(
    name: &str,
    signatures: &[&Signature],
    arguments: &[Option<SqlType>],
    rules: Rules,
) -> Result<(usize, Bindings)> {
    let mut candidates = Vec::new();
    for (index, signature) in signatures.iter().enumerate() {
        let Some(params) = signature.expand(arguments.len()) else { continue };
        let mut bindings = Bindings::new();
        let fits: Option<Vec<_>> = params
            .iter()
            .zip(arguments)
            .map(|(param, argument)| {
                let param = &signature.params[*param];
                let is_narrowed = || param.narrows(argument.as_ref(), rules);
                let fit = param.match_argument(argument.as_ref(), &mut bindings, rules);
                fit.or_else(|| is_narrowed().then_some(ArgumentMatch::Narrowed))
            })
            .collect();
        let Some(fits) = fits else { continue };
        let is_widened = fits.contains(&ArgumentMatch::Widened);
        let is_narrowed = fits.contains(&ArgumentMatch::Narrowed);
        let rank =
            (is_narrowed, is_widened, signature.variadic.is_some(), signature.generic_count());
        let conversions = fits.iter().filter(|fit| **fit != ArgumentMatch::Exact).count();
        let conversions = if rules == Rules::Postgresql { conversions } else { 0 };
        candidates.push((rank, index, bindings, conversions));
    }
    let list = || {
        let names: Vec<_> = arguments
            .iter()
            .map(|kind| kind.as_ref().map_or_else(|| "null".to_owned(), SqlType::to_string))
            .collect();
        names.join(", ")
    };
    let alternatives = || {
        let overloads: Vec<_> =
            signatures.iter().map(|signature| format!("{name}({signature})")).collect();
        overloads.join("\n")
    };
    let Some(best) = candidates.iter().map(|(rank, ..)| *rank).min() else {
        return Err(Error::new(format!(
            "Function '{name}' does not accept parameters ({}).\nValid alternatives are:\n{}",
            list(),
            alternatives()
        ))
        .with_state(SqlState::UndefinedFunction));
    };
    candidates.retain(|(rank, ..)| *rank == best);
    if rules.is_standard() {
        // An exact type is better than a double, and a timestamp is better than a date.
        let is_lossy =
            |param: &&ParamType| matches!(param, ParamType::Exact(SqlType::Double | SqlType::Date));
        candidates.sort_by_key(|(_, index, _, conversions)| {
            (signatures[*index].params.iter().filter(is_lossy).count(), *conversions)
        });
    } else if candidates.len() > 1 {
        return Err(Error::new(format!(
            "Function '{name}' cannot be resolved due to ambiguous method parameters ({}).\nUse CAST() to explicitly \
             cast your parameters to one of the supported signatures.\nValid alternatives are:\n{}",
            list(),
            alternatives()
        )).with_state(SqlState::AmbiguousFunction));
    }
    let (_, index, mut bindings, _) = candidates.remove(0);
    if rules == Rules::Postgresql {
        // A decimal parameter may have only untyped arguments.
        bindings.entry('#').or_insert(SqlType::Numeric);
    }
    Ok((index, bindings))
}
