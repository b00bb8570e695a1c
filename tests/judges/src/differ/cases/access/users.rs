//! SCRAM credentials: AlterUserScramCredentials and DescribeUserScramCredentials.

use crate::differ::case::Case;
use crate::differ::cases::terms::text;
use bytes::Bytes;
use ottla_wire::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use ottla_wire::messages::describe_user_scram_credentials_request::UserName;
use ottla_wire::messages::{AlterUserScramCredentialsRequest, DescribeUserScramCredentialsRequest};

/// Numeric mechanism codes.
const SHA_256: i8 = 1;
const SHA_512: i8 = 2;

/// A user and a mechanism.
type Deletion = (&'static str, i8);
/// A user, a mechanism and an iteration count.
type Upsertion = (&'static str, i8, i32);

const CHANGES: &[(&str, &[Deletion], &[Upsertion])] = &[
    ("nothing", &[], &[]),
    ("one", &[], &[("a", SHA_256, 4096)]),
    ("another mechanism of it", &[], &[("a", SHA_512, 8192)]),
    ("it again", &[], &[("a", SHA_256, 16384)]),
    ("several", &[], &[("b", SHA_256, 4096), ("c", SHA_512, 4096)]),
    ("too few iterations", &[], &[("d", SHA_256, 4095)]),
    ("too many iterations", &[], &[("d", SHA_512, 16385)]),
    ("no iterations", &[], &[("d", SHA_256, 0)]),
    ("a good one and a bad one", &[], &[("d", SHA_256, 4096), ("e", SHA_256, 1)]),
    ("an unknown mechanism", &[], &[("f", 0, 4096), ("g", 3, 4096), ("h", -1, 4096)]),
    ("no name", &[], &[("", SHA_256, 4096)]),
    ("a name with a comma", &[], &[("x,y=z", SHA_256, 4096)]),
    ("a user twice", &[], &[("i", SHA_256, 4096), ("i", SHA_512, 4096)]),
    ("a user twice with one mechanism", &[], &[("i", SHA_256, 4096), ("i", SHA_256, 4096)]),
    ("deleted and set", &[("b", SHA_256)], &[("b", SHA_256, 5000)]),
    ("deletes one", &[("b", SHA_256)], &[]),
    ("deletes what is gone", &[("b", SHA_256)], &[]),
    ("deletes the other mechanism", &[("c", SHA_256)], &[]),
    ("deletes what never was", &[("nobody", SHA_512)], &[]),
    ("deletes by an unknown mechanism", &[("a", 0), ("c", 7)], &[]),
    ("deletes without a name", &[("", SHA_256)], &[]),
    ("deletes twice", &[("a", SHA_256), ("a", SHA_512)], &[]),
    ("deletes one and sets another", &[("c", SHA_512)], &[("j", SHA_512, 4096)]),
];

pub fn cases(settings: &'static str) -> Vec<Case> {
    let mut case = Case::with_settings(settings, "users");
    describe(&mut case, "all of none", None);
    for (name, deletions, upsertions) in CHANGES {
        case.request(0, name, move |_| AlterUserScramCredentialsRequest {
            deletions: deletions
                .iter()
                .map(|(name, mechanism)| ScramCredentialDeletion {
                    name: text(name),
                    mechanism: *mechanism,
                    ..Default::default()
                })
                .collect(),
            upsertions: upsertions
                .iter()
                .map(|(name, mechanism, iterations)| ScramCredentialUpsertion {
                    name: text(name),
                    mechanism: *mechanism,
                    iterations: *iterations,
                    salt: Bytes::from_static(b"salt"),
                    salted_password: Bytes::from_static(&[7; 32]),
                    ..Default::default()
                })
                .collect(),
            ..Default::default()
        });
        describe(&mut case, &format!("all after {name}"), None);
    }
    let requested: [(&str, &'static [&str]); 6] = [
        ("no user", &[]),
        ("one", &["a"]),
        ("one that is not there", &["a", "nobody"]),
        ("no name", &[""]),
        ("one twice", &["a", "a", "j"]),
        ("an unknown one twice", &["nobody", "nobody"]),
    ];
    for (name, users) in requested {
        describe(&mut case, name, Some(users));
    }
    vec![case]
}

fn describe(case: &mut Case, name: &str, users: Option<&'static [&'static str]>) {
    case.request(0, &format!("describe {name}"), move |_| DescribeUserScramCredentialsRequest {
        users: users.map(|users| {
            users.iter().map(|name| UserName { name: text(name), ..Default::default() }).collect()
        }),
        ..Default::default()
    });
}
