//! The names in the input of a job, as its workers see it.

/// The working folder. Everybody may read its files here, so their own permissions are only in its index.
pub const FOLDER: &str = "files";
/// The [index](crate::Index) of the working folder.
pub const INDEX: &str = "index";
/// The values of the tasks.
pub const VALUES: &str = "values.json";
/// The standard input of the tasks.
pub const STDIN: &str = "stdin";
/// The ending of the archives that have the working folder, if it isn't a tree.
pub const ARCHIVE_ENDING: &str = ".tar";
