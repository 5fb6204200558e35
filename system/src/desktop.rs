//! Opens links in the user's browser.

use std::{
    env,
    process::{Command, Stdio},
};

/// Returns whether programs can open windows.
pub fn has_screen() -> bool {
    cfg!(target_os = "macos") || ["DISPLAY", "WAYLAND_DISPLAY"].iter().any(|name| env::var_os(name).is_some())
}

/// Opens a link, and returns whether that has worked.
pub fn open(url: &str) -> bool {
    let mut command = Command::new(if cfg!(target_os = "macos") { "open" } else { "xdg-open" });
    command.arg(url).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    command.status().is_ok_and(|status| status.success())
}
