//! Installs a project's packages on this machine, for use in a container of a provider's platform.
//!
//! The user's own tool resolves and downloads them, with her indexes and logins. The result is an ordinary folder and some variables,
//! so providers know nothing about packages. This crate prints nothing, and doesn't talk to a node.
//!
//! | file | purpose |
//! |---|---|
//! | `source.rs` | finds the file that lists the packages |
//! | `project.rs` | reads `pyproject.toml` |
//! | `installation.rs` | decides whether to install them again |
//! | `target.rs` | what they are installed for |
//! | `versions.rs` | the versions in an installation, and the pins that repeat them |
//! | `used.rs` | the files of the project that an installation was made from |
//! | `cache.rs` | keeps the installations |
//! | `usage.rs` | lists and removes them |
//! | `tool.rs` | finds and runs the installers |
//! | `uv.rs`, `plan.rs` | ask uv what it would install, and install that |
//! | `pip.rs`, `poetry.rs` | translate pip's settings and Poetry's lock file for uv |
//! | `venv.rs` | makes a virtual environment use the image's Python |
//! | `conda.rs`, `pixi.rs` | install conda's packages |
//! | `platform.rs` | refuses what wouldn't work on the provider's platform |
//! | `gpu.rs` | what the packages need from a GPU |
//! | `local.rs` | packages that come from folders of this machine, such as the project itself |
//! | `relocation.rs` | makes an installation work at its path in the container |
//! | `error.rs` | why an installation fails |

mod cache;
mod conda;
mod error;
mod gpu;
mod installation;
mod local;
mod pip;
mod pixi;
mod plan;
mod platform;
mod poetry;
mod project;
mod relocation;
mod source;
mod target;
mod tool;
mod usage;
mod used;
mod uv;
mod venv;
mod versions;
mod wheelhouse;

pub use cache::{PROFILE, Record};
pub use error::Error;
pub use gpu::GpuNeeds;
pub use installation::{Event, Installation};
pub use source::{Search, Source, pinned_python};
pub use target::{SentFolder, Target};
pub use tool::{Installer, Tool};
pub use usage::Cached;
pub use versions::Versions;
