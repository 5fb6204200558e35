//! Compiles only if the public API of every release still does.
