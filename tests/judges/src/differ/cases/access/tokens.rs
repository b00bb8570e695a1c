//! Creating, renewing, describing and expiring delegation tokens, as authorized and unauthorized
//! users.

use crate::differ::case::Case;
use crate::differ::cases::terms::{some, text};
use crate::differ::variables::Variables;
use bytes::Bytes;
use ottla_wire::messages::create_delegation_token_request::CreatableRenewers;
use ottla_wire::messages::describe_delegation_token_request::DescribeDelegationTokenOwner;
use ottla_wire::messages::{
    CreateDelegationTokenRequest, DescribeDelegationTokenRequest, ExpireDelegationTokenRequest,
    RenewDelegationTokenRequest,
};

const HOUR_MS: i64 = 60 * 60 * 1_000;
const VERSION: i16 = 3;

pub fn cases(settings: &'static str) -> Vec<Case> {
    vec![created(settings), lifecycle(settings)]
}

fn create(
    case: &mut Case,
    user: &str,
    name: &str,
    max_lifetime_ms: i64,
    renewer: Option<(&'static str, &'static str)>,
) {
    let request = move |_: &Variables| CreateDelegationTokenRequest {
        renewers: renewer
            .into_iter()
            .map(|(kind, name)| CreatableRenewers {
                principal_type: text(kind),
                principal_name: text(name),
                ..Default::default()
            })
            .collect(),
        max_lifetime_ms,
        ..Default::default()
    };
    case.request(VERSION, &format!("{name}, by {user}"), request).on(&format!("{user}@main"));
}

fn created(settings: &'static str) -> Case {
    let mut case = Case::with_settings(settings, "tokens that are created");
    for (name, lifetime_ms) in [
        ("for an hour", HOUR_MS),
        ("for ever", i64::MAX),
        ("for as long as may be", -1),
        ("for no time", 0),
    ] {
        create(&mut case, "nobody", name, lifetime_ms, None);
    }
    create(&mut case, "nobody", "with a renewer", -1, Some(("User", "viewer")));
    create(&mut case, "nobody", "with a group for a renewer", -1, Some(("Group", "viewer")));
    for user in ["nobody", "main"] {
        for owner in [("User", "owner"), ("Group", "owner"), ("User", "")] {
            let request = move |_: &Variables| CreateDelegationTokenRequest {
                owner_principal_type: some(owner.0),
                owner_principal_name: some(owner.1),
                max_lifetime_ms: -1,
                ..Default::default()
            };
            case.request(VERSION, &format!("for {owner:?} by {user}"), request)
                .on(&format!("{user}@main"));
        }
    }
    describe(&mut case, "main");
    describe(&mut case, "owner");
    case
}

fn describe(case: &mut Case, user: &str) {
    let requested: [(&str, Option<&'static [(&str, &str)]>); 5] = [
        ("all", None),
        ("of nobody at all", Some(&[])),
        ("those of the owner", Some(&[("User", "owner")])),
        ("those of a stranger", Some(&[("User", "stranger")])),
        ("those of two", Some(&[("User", "owner"), ("User", "viewer")])),
    ];
    for (name, owners) in requested {
        let request = move |_: &Variables| DescribeDelegationTokenRequest {
            owners: owners.map(|owners| {
                let owner = |(kind, name): &(&str, &str)| DescribeDelegationTokenOwner {
                    principal_type: text(kind),
                    principal_name: text(name),
                    ..Default::default()
                };
                owners.iter().map(owner).collect()
            }),
            ..Default::default()
        };
        case.request(VERSION, &format!("describe {name} to {user}"), request)
            .on(&format!("{user}@main"));
    }
}

fn renew(
    case: &mut Case,
    user: &str,
    period_ms: i64,
    hmac: impl Fn(&Variables) -> Bytes + 'static,
) {
    let request = move |variables: &Variables| RenewDelegationTokenRequest {
        hmac: hmac(variables),
        renew_period_ms: period_ms,
        ..Default::default()
    };
    case.request(2, &format!("renewed for {period_ms} ms by {user}"), request)
        .on(&format!("{user}@main"));
}

fn expire(
    case: &mut Case,
    user: &str,
    period_ms: i64,
    hmac: impl Fn(&Variables) -> Bytes + 'static,
) {
    let request = move |variables: &Variables| ExpireDelegationTokenRequest {
        hmac: hmac(variables),
        expiry_time_period_ms: period_ms,
        ..Default::default()
    };
    case.request(2, &format!("expires in {period_ms} ms by {user}"), request)
        .on(&format!("{user}@main"));
}

fn lifecycle(settings: &'static str) -> Case {
    let mut case = Case::with_settings(settings, "life of a token");
    create(
        &mut case,
        "viewer",
        "a token that the owner renews",
        48 * HOUR_MS,
        Some(("User", "owner")),
    );
    if let Some(step) = case.steps.last_mut() {
        step.learn("token", "hmac");
    }
    let token = |variables: &Variables| variables.bytes("token");
    // The broker learns about a new token shortly after the response.
    describe(&mut case, "viewer");
    for user in ["viewer", "owner", "nobody", "main"] {
        for period_ms in [-1, HOUR_MS, 72 * HOUR_MS, 0] {
            renew(&mut case, user, period_ms, token);
        }
    }
    for unknown in [Bytes::new(), Bytes::from_static(b"no such token")] {
        let other = unknown.clone();
        renew(&mut case, "viewer", -1, move |_| other.clone());
        expire(&mut case, "viewer", -1, move |_| unknown.clone());
    }
    // Only Ottla lets the super user `main` expire the token.
    for user in ["nobody", "owner"] {
        expire(&mut case, user, HOUR_MS, token);
    }
    expire(&mut case, "viewer", 72 * HOUR_MS, token);
    expire(&mut case, "viewer", -1, token);
    describe(&mut case, "viewer");
    case
}
