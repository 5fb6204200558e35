//! The replicas' part of the stored row.

mod persistence;
mod upgrade;
