//! Calls to the operating system, which is Linux or macOS. Nothing here depends on `/proc`, which some sandboxes hide.
//!
//! | file | purpose |
//! |---|---|
//! | `program.rs` | finds the running program's file |
//! | `process.rs` | sets the limits of this process |
//! | `other_process.rs` | looks at another process |
//! | `process_group.rs` | ends a command together with the programs that it has started |
//! | `files.rs` | operations on files and file systems |
//! | `text.rs`, `home.rs` | reads text files written by users; expands `~` in paths |
//! | `watch.rs` | learns which files are opened |
//! | `clock.rs` | reads the clocks |
//! | `sockets.rs` | operations on sockets |
//! | `name_lock.rs` | a name that only one process of the machine can hold |
//! | `desktop.rs` | opens links in the user's browser |

pub mod clock;
pub mod desktop;
pub mod files;
pub mod home;
mod name_lock;
pub mod other_process;
pub mod process;
mod process_group;
pub mod program;
pub mod sockets;
pub mod text;
pub mod watch;

pub use name_lock::NameLock;
pub use process_group::ProcessGroup;

/// Whether this is Linux, the only system on which a node can run containers itself.
pub const IS_LINUX: bool = cfg!(target_os = "linux");

/// What to tell a user who wants that on another system.
pub const NEEDS_LINUX: &str = "a node needs Linux to run containers itself: use a Linux machine or virtual machine for \
    that. This machine can still borrow capacity for containers, and run WebAssembly components";

/// Returns this machine's architecture in Kubernetes' naming.
pub fn architecture() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        "x86" => "386",
        other => other,
    }
}

/// Returns the kernel's version and the control groups of this process, as far as the system reports them.
pub fn description() -> String {
    let details = ["/proc/version", "/proc/self/cgroup"].map(|file| std::fs::read_to_string(file).unwrap_or_default());
    format!("{} on {}\n{}", std::env::consts::OS, std::env::consts::ARCH, details.concat())
}
