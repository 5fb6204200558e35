//! Liqo as the fabric of a contract: the borrower creates a ResourceSlice, and the provider accepts it if the contract says the same.
//!
//! | file | contents |
//! |---|---|
//! | `objects.rs` | Liqo's objects and labels |
//! | `provider.rs` | at the provider: observes Liqo's objects, and carries out the decisions |
//! | `verdict.rs`, `usage.rs` | the decisions about slices; the pods that use sold capacity |
//! | `quota.rs` | the pods that Liqo admits |
//! | `bindings.rs` | the cluster that may use each contract |
//! | `survey.rs` | the state of Liqo, for `tombolo doctor` |
//!
//! The borrower's part is in the crate `virtual-node`.

mod bindings;
mod objects;
mod provider;
mod quota;
mod survey;
mod usage;
mod verdict;

pub use rear_proto::liqo::{Answer, ClusterId, Obstacle};

pub use self::{
    bindings::Bindings,
    objects::{Condition, Kind, Slice, TAINT, VIRTUAL_NODE, new_slice, own_cluster, slice_name, tenant_namespace},
    provider::{Observed, Provider},
    quota::refused_container,
    survey::Survey,
    verdict::Sale,
};
pub(crate) use self::{objects::ORIGIN, usage::Usage};
