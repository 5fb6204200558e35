//! Callers that wait for the same response: the first request and its repeats.

use kernel::Ticket;
use rear_proto::{Code, Refusal, Response};

use crate::messages::{Context, Effect};

/// Maximum number of callers that wait for one response.
const MOST: usize = 8;

/// Maximum number of RELEASEs of one order that wait for its capacity to be free. They are repeats of one request, so
/// answering the latest is enough.
const MOST_RELEASES: usize = 4;

/// The callers that wait for one response, oldest first.
#[derive(Debug, Default)]
pub(crate) struct Waiters(Vec<Ticket>);

impl From<Ticket> for Waiters {
    fn from(ticket: Ticket) -> Self {
        Self(vec![ticket])
    }
}

impl Waiters {
    /// Adds a repeat of the request, or refuses it if too many callers are waiting already.
    pub(crate) fn add_repeat(&mut self, ticket: Ticket) -> Result<(), Refusal> {
        if self.0.len() >= MOST {
            return Err(Code::Overloaded.into());
        }
        self.0.push(ticket);
        Ok(())
    }

    /// Adds a RELEASE. If there are too many, this removes the oldest and returns it, for the caller to answer.
    pub(crate) fn add_release(&mut self, ticket: Ticket) -> Option<Ticket> {
        let oldest = if self.0.len() >= MOST_RELEASES { Some(self.0.remove(0)) } else { None };
        self.0.push(ticket);
        oldest
    }

    /// Adds a caller, without any limit.
    pub(crate) fn add(&mut self, ticket: Ticket) {
        self.0.push(ticket);
    }

    /// Sends the same response to all callers.
    pub(crate) fn respond_all(self, cx: &mut Context<'_>, answer: &Response) {
        cx.emit_all(self.0.into_iter().map(|ticket| Effect::Reply { ticket, answer: answer.clone() }));
    }

    /// Sends a refusal to all callers.
    pub(crate) fn refuse(self, cx: &mut Context<'_>, refusal: Refusal) {
        self.respond_all(cx, &refusal.into());
    }
}
