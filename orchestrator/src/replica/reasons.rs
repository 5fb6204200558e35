//! The sentences that explain the phase of an intent.

use super::{list::Replicas, state::Replica};
use crate::{context::Context, view::Obstacle};

/// Continues a sentence that begins with the name of a replica whose data is missing.
pub(super) const DATA_GONE: &str = "can't start, because its provider no longer has the workload's data. To use a backup, run \
    `tombolo stop` and then `tombolo volume restore`";

/// Tells how to give up the data of a replica that waits.
pub(super) const EMPTY_START: &str = "To start with empty volumes, submit it again with --delete-data";
/// Tells how to let a replica that has lost a free loan move to a paid offer.
pub(super) const PAYING_REMEDY: &str = "to allow paid offers, submit it again with a maximum price";

/// The reason for the phase of an intent: a text for people, and its cause for programs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Why {
    pub(super) text: String,
    pub(super) obstacle: Option<Obstacle>,
}

impl From<String> for Why {
    fn from(text: String) -> Self {
        Self { text, obstacle: None }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Reasons {
    /// Why the intent has failed, or lacks a place.
    main: Option<Why>,
    /// Why a provider restarts or restarted a replica. Not written to disk, since it soon recurs or is over.
    restart: Option<String>,
    /// Why a replica waits for other workloads.
    order: Option<String>,
}

impl Reasons {
    /// Sets the main reason.
    pub(crate) fn explain(&mut self, why: impl Into<Why>) {
        self.main = Some(why.into());
    }

    /// Removes the main reason, and returns it.
    pub(crate) const fn clear(&mut self) -> Option<Why> {
        self.main.take()
    }

    /// Replaces the main reason, and returns whether it has changed.
    pub(crate) fn replace(&mut self, text: Option<String>) -> bool {
        let old = std::mem::replace(&mut self.main, text.map(Why::from));
        old != self.main
    }

    pub(super) fn main(&self) -> Option<&str> {
        self.main.as_ref().map(|why| &*why.text)
    }

    /// Returns why the intent has failed, or why a replica hasn't started.
    pub(crate) fn text(&self) -> Option<&str> {
        self.main().or(self.order.as_deref())
    }

    /// Returns the cause for which the intent lacks a place.
    pub(crate) fn obstacle(&self) -> Option<Obstacle> {
        self.main.as_ref()?.obstacle
    }

    pub(crate) fn restart(&self) -> Option<&str> {
        self.restart.as_deref()
    }

    pub(crate) fn update_restart(&mut self, replicas: &Replicas) {
        self.restart = replicas.iter().find_map(Replica::restart_reason);
    }

    pub(super) fn clear_restart(&mut self) {
        self.restart = None;
    }

    /// Returns whether a reason says that a replica waits for other workloads.
    pub(super) const fn awaits_order(&self) -> bool {
        self.order.is_some()
    }

    pub(super) fn update_order(&mut self, cx: &mut Context<'_>, reason: Option<String>) {
        cx.changed |= reason != self.order;
        self.order = reason;
    }
}
