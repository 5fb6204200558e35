//! Callers that wait for the same response: the first request and its repeats.

use kernel::Ticket;
use rear_proto::{Code, Refusal, Response};

use crate::messages::{Context, Effect};

/// Limit for callers that wait for one response.
const MOST: usize = 8;

/// Limit for RELEASEs of one order that wait for its capacity: they are repeats, and answering the last is enough.
const MOST_RELEASES: usize = 4;

/// The callers that wait for one response, oldest first.
#[derive(Debug, Default)]
pub(crate) struct Waiters(Vec<Ticket>);

impl From<Ticket> for Waiters {
    fn from(ticket: Ticket) -> Self {
        Self(vec![ticket])
    }
}

impl Extend<Ticket> for Waiters {
    fn extend<T: IntoIterator<Item = Ticket>>(&mut self, tickets: T) {
        self.0.extend(tickets);
    }
}

impl Waiters {
    /// Adds a repeat of the request, unless too many wait.
    pub(crate) fn add_repeat(&mut self, ticket: Ticket) -> Result<(), Refusal> {
        if self.0.len() >= MOST {
            return Err(Code::Overloaded.into());
        }
        self.0.push(ticket);
        Ok(())
    }

    /// Adds a RELEASE; if there are too many, removes and returns the oldest.
    pub(crate) fn add_release(&mut self, ticket: Ticket) -> Option<Ticket> {
        let oldest = (self.0.len() >= MOST_RELEASES).then(|| self.0.remove(0));
        self.0.push(ticket);
        oldest
    }

    /// Sends the same response to all.
    pub(crate) fn respond_all(self, cx: &mut Context<'_>, answer: &Response) {
        cx.emit_all(self.0.into_iter().map(|ticket| Effect::Reply { ticket, answer: answer.clone() }));
    }

    /// Sends a refusal to all.
    pub(crate) fn refuse(self, cx: &mut Context<'_>, refusal: Refusal) {
        self.respond_all(cx, &refusal.into());
    }
}
