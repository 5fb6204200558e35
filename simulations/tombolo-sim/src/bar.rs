//! The progress bar, shown on standard error if that is a terminal.

use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};
use simulations::{run::Progress, search::SearchProgress};

/// The bar's length in steps.
const PARTS: u64 = 10_000;
/// Update interval of the remaining time.
const TICK: Duration = Duration::from_millis(200);

/// A progress bar; prints nothing if standard error is no terminal.
#[derive(Debug)]
pub(super) struct Bar(ProgressBar);

impl Bar {
    /// Creates a bar for a search through `seeds` seeds.
    pub(super) fn searching(seeds: u64) -> Self {
        let bar = ProgressBar::new(PARTS);
        let text = if seeds == 1 {
            "{bar:40} {percent:>3} %  {msg}  {eta} left"
        } else {
            "{bar:40} {percent:>3} %  {prefix}  {msg}  {eta} left"
        };
        bar.set_style(style(text));
        bar.enable_steady_tick(TICK);
        Self(bar)
    }

    /// Creates a bar for the run without digests.
    pub(super) fn comparing() -> Self {
        let bar = Self::searching(1);
        bar.0.set_style(style("{bar:40} {percent:>3} %  running again without digests, for comparison  {eta} left"));
        bar
    }

    /// Creates a spinner for shrinking, whose duration is unknown.
    pub(super) fn shrinking() -> Self {
        let bar = ProgressBar::new_spinner();
        bar.set_style(style("{spinner} found a failure; looking for a smaller run that reproduces it, {elapsed}"));
        bar.enable_steady_tick(TICK);
        Self(bar)
    }

    /// Updates the bar for a search.
    #[allow(clippy::cast_precision_loss, clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a bar")]
    pub(super) fn show(&self, progress: &SearchProgress) {
        self.0.set_position((progress.share.clamp(0.0, 1.0) * PARTS as f64) as u64);
        let seconds = self.0.elapsed().as_secs_f64().max(0.001);
        let rate = progress.events as f64 / seconds;
        self.0.set_prefix(format!("{} of {} seeds passed", progress.passed, progress.of));
        self.0.set_message(format!("{} events/s", super::show::thousands(rate as u64)));
    }

    /// Updates the bar for a single run.
    pub(super) fn show_one(&self, progress: &Progress) {
        self.0.set_position(progress.age.0.saturating_mul(PARTS) / progress.of.0.max(1));
        self.0.set_message(format!("{} events", super::show::thousands(progress.events)));
    }

    /// Removes the bar.
    pub(super) fn clear(self) {
        self.0.finish_and_clear();
    }
}

/// Returns the style of a template, or the default style if the template is invalid; a test rules that out.
fn style(template: &str) -> ProgressStyle {
    ProgressStyle::with_template(template).unwrap_or_else(|_| ProgressStyle::default_bar())
}
