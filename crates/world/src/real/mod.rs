//! Implementations that call the operating system.
mod disk;
mod lock;
mod open_files;
mod sync;

pub use disk::RealDisk;
pub use open_files::raise_open_files_limit;
pub use ottla_clock::{OsRandom, SystemClock};
pub use sync::{sync_directory, sync_file};
