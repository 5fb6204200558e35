//! What drivers know about container images.

mod config;
mod logins;
mod manifest;
mod registry;
pub mod search_path;
mod variables;

pub use self::config::{HealthCheck, ImageConfig};
pub use self::logins::{Login, logins};
pub use self::manifest::Manifest;
pub use self::registry::{DEFAULT_REGISTRY, full_name, is_same_image, registry_of};
pub use self::variables::{check_variables, is_variable};
