//! Shows the progress of a long transfer, if standard error is a terminal.

use indicatif::{ProgressBar, ProgressStyle};

const STYLE: &str = "{msg} {bar:30} {bytes} of {total_bytes}, {bytes_per_sec}, {eta} left";

/// Returns the counter of a transfer whose size is unknown.
pub(crate) fn stream(name: &'static str) -> ProgressBar {
    let style = ProgressStyle::with_template("{msg} {bytes}, {bytes_per_sec}");
    ProgressBar::no_length().with_style(style.unwrap_or_else(|_| ProgressStyle::default_spinner())).with_message(name)
}

/// Returns the bar of a transfer of this many bytes.
pub(crate) fn transfer(name: &str, bytes: u64) -> ProgressBar {
    let style = ProgressStyle::with_template(STYLE).unwrap_or_else(|_| ProgressStyle::default_bar());
    ProgressBar::new(bytes).with_style(style).with_message(super::escape_controls(name))
}
