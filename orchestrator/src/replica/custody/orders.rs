//! Tells providers about idle data that its owner has deleted or no longer wants.
//!
//! Idle data has no contract under which to tell its provider. This node therefore places an *order for nothing*: it
//! buys a contract without resources that leads to the data, and only sends Undeploy under it.

use kernel::{IntentId, Key, RequestId, Span};
use manager_messages::{DataPlace, DataTerms, SearchOptions, ToRear, ToVfabric};
use rear_proto::{Mode, Trace, local::Placement};

use super::Custody;
use crate::{
    context::{Context, TimerKind},
    intent::{Intent, selector::for_data},
    messages::Effect,
    replica::{
        backoff::{LONGEST_SEARCH_PAUSE, backoff},
        idle::{Notice, PROMPT_ORDERS},
    },
};

/// How long the contract from an order for nothing lasts without contact: long enough to delete a large volume.
const AWAY: Span = Span::secs(600);

/// News of an order for idle data.
#[derive(Debug, Clone, Copy)]
pub(crate) enum OrderNews {
    /// The order has led to the data. If the provider is another node, it also says how long it will keep the data.
    Found(Placement, Option<Span>),
    /// The provider doesn't have the data.
    Gone,
    /// The provider has confirmed the instruction about what should stay.
    Confirmed,
    Failed,
}

impl OrderNews {
    /// Returns the news of a contract with these terms.
    pub(crate) const fn of(on: Placement, terms: Option<DataTerms>) -> Self {
        match terms {
            Some(DataTerms { is_there: true, kept_for, .. }) => Self::Found(on, Some(kept_for)),
            Some(_) => Self::Gone,
            // A provider that has stopped keeping data doesn't say what it has.
            None => Self::Failed,
        }
    }
}

impl Custody {
    /// Forgets the idle data that is gone, places the orders that are due, and sets the timer for the next of either.
    ///
    /// `is_visited` says whether an executor is accessing the data in a place, in which case an order must wait.
    pub(in crate::replica) fn tend(
        &mut self,
        cx: &mut Context<'_>,
        intent: &Intent,
        is_deleting: bool,
        is_visited: impl Fn(DataPlace) -> bool,
    ) {
        // Go backwards, so that removing an entry doesn't shift the entries that are still to come.
        for at in (0..self.idle.len()).rev() {
            let idle = &mut self.idle[at];
            let is_late = idle.data.until.is_some_and(|until| until <= cx.now);
            if idle.is_late != is_late {
                idle.is_late = is_late;
                cx.changed = true;
            }

            if idle.is_over() {
                self.take_idle(cx, at);
            } else if idle.is_to_order(is_deleting) && idle.next_order <= cx.now && !is_visited(idle.data.place) {
                self.order_for(cx, intent, at);
            }
        }

        let expiries = self.idle.iter().filter(|idle| !idle.is_late).filter_map(|idle| idle.data.until);
        let orders = self
            .idle
            .iter()
            .filter(|idle| idle.is_to_order(is_deleting) && !is_visited(idle.data.place))
            .map(|idle| idle.next_order);
        match expiries.chain(orders).min() {
            Some(next) => cx.set_timer(TimerKind::IdleData, next),
            None => cx.cancel_timer(TimerKind::IdleData),
        }
    }

    fn order_for(&mut self, cx: &mut Context<'_>, intent: &Intent, at: usize) {
        let idle = &mut self.idle[at];
        idle.notice = Notice::Ordering(order_nothing(cx, intent, idle.data.place, &idle.name, idle.service.as_deref()));
    }

    /// Returns the place of the data that a request is for.
    pub(crate) fn ordered_data(&self, request: RequestId) -> Option<DataPlace> {
        self.idle.iter().find(|idle| idle.request() == Some(request)).map(|idle| idle.data.place)
    }

    /// Handles news of an order for idle data.
    pub(crate) fn order_news(&mut self, cx: &mut Context<'_>, request: RequestId, news: OrderNews) {
        let Some(idle) = self.idle.iter_mut().find(|idle| idle.request() == Some(request)) else { return };

        if let OrderNews::Found(on, kept_for) = news {
            if let Some(kept_for) = kept_for {
                idle.data.kept_for = kept_for;
            }
            if idle.notice == Notice::Ordering(request) {
                let workload = idle.name.clone();
                let keep = idle.keep;
                idle.notice = Notice::Sending(request, keep);
                cx.emit(Effect::Vfabric(ToVfabric::Undeploy { request, on, workload, keep }));
            }
            return;
        }

        // The owner may have given up more of the data while the instruction was on its way. That takes another order.
        let is_current = idle.notice == Notice::Sending(request, idle.keep);
        idle.end_order(cx);
        match news {
            OrderNews::Confirmed if is_current => {
                idle.notice = Notice::Confirmed;
                idle.data.until = Some(cx.now + idle.data.kept_for);
                idle.data.contract_end = None;
                cx.mark_changed();
            }
            OrderNews::Gone => {
                idle.data.is_gone = true;
                cx.mark_changed();
            }
            OrderNews::Found(..) | OrderNews::Confirmed | OrderNews::Failed => {
                idle.failures = idle.failures.saturating_add(1);
                // After this many failures, the provider has probably left permanently.
                let is_hopeless = (idle.is_late || idle.is_of_containers()) && idle.failures > PROMPT_ORDERS;
                let IntentId([spread, ..]) = cx.intent;
                let pause = if is_hopeless { LONGEST_SEARCH_PAUSE } else { backoff(cx.config, idle.failures, spread) };
                idle.next_order = cx.now + pause;
            }
        }
    }

    /// Handles the release of the place in which a replica has left data. Unless the provider has confirmed a stop with
    /// the latest instruction about what should stay, it still has to be told.
    pub(in crate::replica) fn data_released(
        &mut self,
        cx: &mut Context<'_>,
        place: Option<Placement>,
        is_confirmed: bool,
    ) {
        for idle in &mut self.idle {
            if let Notice::Stopping(on, sent) = idle.notice
                && Some(on) == place
            {
                idle.notice = if is_confirmed && sent == idle.keep { Notice::Confirmed } else { Notice::Due };
                cx.mark_changed();
            }
        }
    }
}

/// Orders a contract that only leads to the volumes of the named replica, or to its account at a service.
pub(in crate::replica) fn order_nothing(
    cx: &mut Context<'_>,
    intent: &Intent,
    place: DataPlace,
    name: &str,
    service: Option<&str>,
) -> RequestId {
    let request = cx.open(usize::MAX, 0);
    let trace = Trace::None;
    let options = SearchOptions { user: intent.user, ..SearchOptions::default() };
    let selector = for_data(service);
    let origin = Key::derive("origin of an order for data", &[cx.intent.as_bytes(), name.as_bytes()]);
    let used = intent.uses.iter().find(|used| used.name == name);

    cx.emit(Effect::Rear(match place {
        DataPlace::Local(allocation) => {
            ToRear::LookUp { request, selector, data: Some(allocation), options, origin, trace }
        }
        DataPlace::Remote(data) => ToRear::Acquire {
            request,
            selector,
            mode: Mode::Direct,
            term: intent.term,
            away: AWAY,
            data: Some(data),
            ceiling: used.and_then(|used| used.ceiling).or(intent.ceiling).or(intent.gpu_ceiling),
            options,
            origin,
            trace,
            preferences: Box::default(),
        },
    }));
    request
}
