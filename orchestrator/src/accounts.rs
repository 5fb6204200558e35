//! Fetches the accounts at the services that an intent uses.

use std::collections::BTreeMap;

use kernel::{
    RequestId, Span, Time,
    planted::{self, Bug},
};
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
        let mut open = std::collections::BTreeMap::new();
        for (request, on, workload) in missing_accounts(set) {
            let earlier = self.account_requests.get(&request).copied().filter(|again| *again > cx.now);
            let again = earlier.unwrap_or_else(|| {
                cx.emit(Effect::FetchAccount(AccountRequest { request, on, workload, deadline: ACCOUNT_TIMEOUT }));
                cx.now + ACCOUNT_TIMEOUT + ACCOUNT_RETRY_PAUSE
            });
            open.insert(request, again);
        }
        match open.values().min() {
            Some(again) => cx.set_timer(TimerKind::Accounts, *again),
            None => cx.cancel_timer(TimerKind::Accounts),
        }
        self.account_requests = open;
    }

    /// Notes that a seller has not sent an account.
    pub(crate) fn account_failed(&mut self, now: Time, request: RequestId) {
        if let Some(again) = self.account_requests.get_mut(&request) {
            *again = now + if planted::is(Bug::FetchOnce) { Span::secs(86_400) } else { ACCOUNT_RETRY_PAUSE };
        }
    }
}

/// Returns the services whose accounts this node lacks: the request, the place and the name of each.
fn missing_accounts(set: &ReplicaSet) -> impl Iterator<Item = (RequestId, Placement, String)> {
    set.replicas.used_services().filter_map(|replica| {
        let (on, run) = replica.sold()?;
        let is_missing = run.status == Status::Running && run.ports.is_none();
        is_missing.then_some((replica.request()?, on, replica.workload().name.clone()))
    })
}
