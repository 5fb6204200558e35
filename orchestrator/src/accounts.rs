//! Fetches the accounts at the services that an intent uses.

use std::collections::BTreeMap;

use kernel::{RequestId, Span, Time, planted::Bug};
use rear_proto::{local::Placement, workload::Status};

use crate::{
    context::{Context, TimerKind},
    messages::{AccountRequest, Effect},
    replica::set::ReplicaSet,
};

/// How long a seller may take to send an account.
const ACCOUNT_TIMEOUT: Span = Span::secs(10);

/// Pause after a seller did not send an account.
const ACCOUNT_RETRY_PAUSE: Span = Span::secs(1);

#[derive(Debug, Default)]
pub(crate) struct Accounts {
    /// For each missing account, when to ask its seller again.
    account_requests: BTreeMap<RequestId, Time>,
}

kernel::rebase!(Accounts: account_requests);

impl Accounts {
    /// Asks the sellers for the missing accounts, unless an earlier request is still open or has just failed.
    pub(crate) fn request_accounts(&mut self, cx: &mut Context<'_>, set: &ReplicaSet) {
        if set.intent().uses.is_empty() && self.account_requests.is_empty() {
            return;
        }

        // Building a new map forgets the accounts that are no longer missing.
        let mut retries = BTreeMap::new();
        for (request, on, workload) in missing_accounts(set) {
            let retry_at = match self.account_requests.get(&request) {
                Some(&retry_at) if retry_at > cx.now => retry_at,
                _ => {
                    cx.emit(Effect::FetchAccount(AccountRequest { request, on, workload, deadline: ACCOUNT_TIMEOUT }));
                    cx.now + ACCOUNT_TIMEOUT + ACCOUNT_RETRY_PAUSE
                }
            };
            retries.insert(request, retry_at);
        }

        match retries.values().min() {
            Some(earliest) => cx.set_timer(TimerKind::Accounts, *earliest),
            None => cx.cancel_timer(TimerKind::Accounts),
        }
        self.account_requests = retries;
    }

    /// Notes that a seller has not sent an account.
    pub(crate) fn account_failed(&mut self, now: Time, request: RequestId) {
        if let Some(retry_at) = self.account_requests.get_mut(&request) {
            let pause = if Bug::FetchOnce.is_active() { Span::secs(86_400) } else { ACCOUNT_RETRY_PAUSE };
            *retry_at = now + pause;
        }
    }
}

/// Returns the services whose accounts this node lacks: the request, the place and the name of each.
fn missing_accounts(set: &ReplicaSet) -> impl Iterator<Item = (RequestId, Placement, String)> {
    set.replicas.used_services().filter_map(|replica| {
        let (on, run) = replica.sold()?;
        let is_missing = run.status == Status::Running && run.ports.is_none();
        if !is_missing {
            return None;
        }
        let request = replica.request()?;
        Some((request, on, replica.workload().name.clone()))
    })
}
