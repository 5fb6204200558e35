//! The data of replicas: what ties them to a provider, what stays after a stop, and how volumes move.

mod containers;
mod forecast;
mod idle_data;
pub(crate) mod keep;
mod left_behind;
mod ties;
pub(crate) mod volume_move;
pub(crate) mod volumes;
mod writable_files;
