//! `ottla load`, `ottla tail` and profiles. The unit tests of `load` cover the file formats.

mod load;
mod profiles;
mod tail;
mod targets;
