//! Tells providers about idle data that its owner has deleted or no longer wants. Without a contract, that takes an order for
//! nothing, under which this node only sends Undeploy.

use kernel::{Key, RequestId, Span};
use manager_messages::{DataPlace, DataTerms, Keep, ToRear, ToVfabric};
use rear_proto::{Mode, Trace, local::Placement};

use super::{
    IntentState,
    backoff::{LONGEST_SEARCH_PAUSE, backoff},
    idle_data::{IdleData, Notice},
};
use crate::{
    context::{Context, TimerKind},
    intent::selector::for_data,
    messages::Effect,
};

/// How long such a contract lasts without contact: enough to delete a large volume.
const AWAY: Span = Span::secs(600);
/// Number of orders for overdue data that follow each other quickly: an hour of them.
const PROMPT_ORDERS: u32 = 120;

/// News of an order for idle data.
#[derive(Debug, Clone, Copy)]
pub(crate) enum OrderNews {
    /// It has led to the data.
    Found(Placement),
    /// The provider doesn't have the data.
    Gone,
    /// The provider has confirmed the instruction.
    Confirmed,
    Failed,
}

impl OrderNews {
    /// Returns the news of a contract with these terms.
    pub(crate) const fn of(on: Placement, terms: Option<DataTerms>) -> Self {
        match terms {
            Some(DataTerms { is_there: true, .. }) => Self::Found(on),
            Some(_) => Self::Gone,
            // A relay of an earlier version doesn't pass on the key to the data.
            None => Self::Failed,
        }
    }
}

impl IdleData {
    /// Returns whether its provider would keep it for too long without an order.
    fn needs_order(&self) -> bool {
        self.notice == Notice::Due
            && (self.keep.deletion().is_some() || self.keep == Keep::Data && self.data.becomes_overdue)
    }

    /// Returns whether its key is of no further use. A provider that was off has wanted data for longer than it has said.
    fn is_over(&self) -> bool {
        let is_settled = self.notice == Notice::Confirmed || self.notice == Notice::Due && !self.needs_order();
        let is_too_late =
            self.is_late && (!self.becomes_overdue() || self.is_of_containers() && self.failures > PROMPT_ORDERS);
        self.keep != Keep::Wanted && (self.is_given_up() && is_settled || self.data.is_gone || is_too_late)
    }

    const fn request(&self) -> Option<RequestId> {
        match self.notice {
            Notice::Ordering(request) | Notice::Sending(request, _) => Some(request),
            Notice::Stopping(..) | Notice::Due | Notice::Confirmed => None,
        }
    }

    /// Gives back whatever an order for it has got.
    pub(super) fn end_order(&mut self, context: &mut Context<'_>) {
        if let Some(request) = self.request() {
            context.emit(Effect::Rear(ToRear::Release { request }));
            context.requests.close(request);
            self.notice = Notice::Due;
        }
    }
}

impl IntentState {
    /// Forgets the idle data that is gone, places the orders that are due, and sets the timer for the next of either.
    pub(crate) fn tend_idle_data(&mut self, context: &mut Context<'_>) {
        for at in (0..self.idle.len()).rev() {
            let idle = &mut self.idle[at];
            let is_late = idle.data.until.is_some_and(|until| until <= context.now);
            self.changed |= std::mem::replace(&mut idle.is_late, is_late) != is_late;
            let idle = &self.idle[at];
            if idle.is_over() {
                self.take_idle(context, at);
            } else if self.is_to_order(idle) && idle.next_order <= context.now {
                self.order_for(context, at);
            }
        }
        let ends = self.idle.iter().filter(|it| !it.is_late).filter_map(|it| it.data.until);
        let orders = self.idle.iter().filter(|it| self.is_to_order(it)).map(|it| it.next_order);
        match ends.chain(orders).min() {
            Some(next) => context.timers.set(self.timer(TimerKind::IdleData), next),
            None => context.timers.cancel(&self.timer(TimerKind::IdleData)),
        }
    }

    /// Returns whether to tell the provider about idle data. That would remove the old files of a container that has moved, which
    /// nobody has asked for, so it waits for the stated time.
    fn is_to_order(&self, idle: &IdleData) -> bool {
        let is_left_behind = idle.is_of_containers() && idle.keep == Keep::Data && !self.is_deleting();
        idle.needs_order() && (idle.is_late || !is_left_behind)
    }

    fn order_for(&mut self, context: &mut Context<'_>, at: usize) {
        let (request, trace, idle) = (context.open(self.id, usize::MAX, 0), Trace::None, &mut self.idle[at]);
        idle.notice = Notice::Ordering(request);
        let selector = for_data(idle.service.as_deref());
        let origin = Key::derive("origin of an order for data", &[self.id.as_bytes(), idle.name.as_bytes()]);
        let used = self.intent.uses.iter().find(|used| used.name == idle.component);
        context.emit(Effect::Rear(match idle.data.place {
            DataPlace::Local(allocation) => ToRear::LookUp { request, selector, data: Some(allocation), origin, trace },
            DataPlace::Remote(data) => ToRear::Acquire {
                request,
                selector,
                mode: Mode::Direct,
                term: self.intent.term,
                away: AWAY,
                data: Some(data),
                ceiling: used.and_then(|used| used.ceiling).or(self.intent.ceiling).or(self.intent.gpu_ceiling),
                origin,
                trace,
            },
        }));
    }

    /// Returns the place of the idle data that a request is for.
    pub(crate) fn ordered_data(&self, request: RequestId) -> Option<DataPlace> {
        self.idle.iter().find(|it| it.request() == Some(request)).map(|it| it.data.place)
    }

    pub(crate) fn order_news(&mut self, context: &mut Context<'_>, request: RequestId, news: OrderNews) {
        let Some(idle) = self.idle.iter_mut().find(|it| it.request() == Some(request)) else { return };
        if let OrderNews::Found(on) = news {
            let (workload, keep) = (idle.name.clone(), idle.keep);
            if idle.notice == Notice::Ordering(request) {
                idle.notice = Notice::Sending(request, keep);
                context.emit(Effect::Vfabric(ToVfabric::Undeploy { request, on, workload, keep }));
            }
            return;
        }
        let is_current = idle.notice == Notice::Sending(request, idle.keep);
        idle.end_order(context);
        match news {
            OrderNews::Confirmed if is_current => {
                (idle.notice, idle.data.until) = (Notice::Confirmed, Some(context.now + idle.data.kept_for));
            }
            OrderNews::Gone => idle.data.is_gone = true,
            OrderNews::Found(_) | OrderNews::Confirmed | OrderNews::Failed => {
                idle.failures = idle.failures.saturating_add(1);
                let pause = backoff(context.config, idle.failures, self.id.0[0]);
                // By then, the provider has probably left for good.
                let is_hopeless = (idle.is_late || idle.is_of_containers()) && idle.failures > PROMPT_ORDERS;
                idle.next_order = context.now + if is_hopeless { LONGEST_SEARCH_PAUSE } else { pause };
                return;
            }
        }
        (self.is_dirty, self.changed) = (true, true);
    }

    /// Handles the release of the place in which a replica has left data.
    pub(super) fn data_released(&mut self, place: Option<Placement>, is_confirmed: bool) {
        for idle in &mut self.idle {
            if let Notice::Stopping(on, sent) = idle.notice
                && Some(on) == place
            {
                idle.notice = if is_confirmed && sent == idle.keep { Notice::Confirmed } else { Notice::Due };
                (self.is_dirty, self.changed) = (true, true);
            }
        }
    }
}
