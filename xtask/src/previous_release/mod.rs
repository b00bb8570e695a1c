//! Compares this build with the previous release: the examples in that release's manual, and the
//! interfaces of its public crates. The changelog must announce each difference.

mod differences;
pub mod interfaces;
pub mod manual;
