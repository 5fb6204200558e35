//! Takes ended contracts out of the ledger: unused ones by itself, others when an archive has them.

use rear_proto::{Code, Refusal, Row};

use super::Manager;
use crate::{
    archive::Removal,
    messages::{Context, Effect},
};

impl Manager {
    /// Drops the unused contracts that are due.
    pub(crate) fn drop_unused(&mut self, cx: &mut Context<'_>) {
        let (dropped, rows) = self.retention.drop_due(cx.now, &self.config);
        dropped.iter().for_each(|id| self.contracts.forget_ended(id));
        cx.emit_all(rows.into_iter().map(Effect::Keep));
    }

    /// Forgets the contracts of an archive that is safely stored, given its signed manifest. Returns the rows to store.
    ///
    /// # Errors
    /// If this node has not signed the manifest, or one of its contracts is live.
    pub fn remove_archived(&mut self, manifest: &[u8]) -> Result<Vec<Row>, Refusal> {
        let refusal =
            |why: &dyn std::fmt::Display| Refusal::new(Code::Malformed, format!("the archive was rejected: {why}"));
        let removal = Removal::of(manifest, &self.me).map_err(|error| refusal(&error))?;
        if let Some(id) = removal.contracts().find(|id| self.contracts.live(id).is_some()) {
            return Err(refusal(&format_args!("contract {id} has not ended")));
        }
        for id in removal.contracts() {
            self.contracts.forget_ended(id);
            self.retention.forget(id);
        }
        Ok(removal.rows())
    }
}
