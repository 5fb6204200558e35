//! Extensions: the optional, numbered fields through which the messages in its list grow.
//!
//! Each message has a module with its extensions. The message reads and writes them through [`Extended`]:
//! `hello.set(hello::RUN, &7)` adds one, and `hello.get(hello::RUN)` returns `Some(7)`. Using an extension with another type of
//! message or value doesn't compile.

mod declaration;
mod extended;
mod extension;
mod format;
mod list;
mod status;
#[cfg(test)]
mod tests;

pub use extended::Extended;
pub use extension::Extension;
pub use list::*;
