//! What people are told about replicas.

mod conditions;
mod notes;
