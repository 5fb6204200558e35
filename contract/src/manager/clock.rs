//! Changes of the system clock: adjusts every time that this manager stores. Signed times stay as they are.

use kernel::{ClockCorrection, Rebase as _};

use super::Manager;
use crate::{
    messages::{Context, Effect},
    timers::{Expiry, Task},
};

impl Manager {
    /// Adjusts all stored times to the new clock, and stores the rows that change.
    pub(crate) fn rebase_times(&mut self, cx: &mut Context<'_>, set: &ClockCorrection) {
        let (holds, contracts) = (self.holds.rebase_times(set), self.contracts.rebase_times(set));
        let rows = holds.into_iter().chain(contracts).chain(self.keys.rebase_times(set));
        cx.emit_all(rows.map(Effect::Keep));
        cx.emit_all(self.retention.rebase_times(set).map(Effect::Keep));
        self.started.rebase(set);
        self.no_expiry_before.rebase(set);
        self.sales.rebase(set);
        self.own_orders.rebase(set);
        self.renewing.rebase(set);
        self.pending_requests.rebase(set);
        self.promises.rebase(set);
        self.standby_rates.rebase(set);
        self.lapses.rebase(set);
        self.standbys.rebase(set);
        self.tasks.rebase(set);
        self.expiries.rebase(set);
        self.recompute_terms(set);
    }

    /// Recomputes the ends of terms from the contracts' starts. They may lie too far ahead for `ClockSet` to adjust
    /// them correctly.
    fn recompute_terms(&mut self, set: &ClockCorrection) {
        let live: Vec<_> = self.contracts.iter().filter(|it| it.is_live()).map(|it| (it.id, it.ends())).collect();
        for (id, ends) in live {
            if self.expiries.has(&Expiry::Term(id)) {
                self.expiries.set(Expiry::Term(id), ends);
            }
            if self.tasks.has(&Task::Renew(id)) {
                self.plan_renewal(set.after, id);
            }
        }
    }
}
