//! Applies the decisions of `budgets.rs` to one pod. Unused images give way before anything is refused or stopped.

use std::collections::BTreeMap;
use std::path::PathBuf;

use driver::lifecycle::Ended;
use driver::{Cause, Reason};
use kernel::Quantity;

use super::budgets::{Inputs, Overuse};
use crate::namespace::measure;
use crate::pod::Workload;

/// What a pod already has on this machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Arrival {
    New,
    WithData,
    /// It has outlived an earlier run of the node.
    Running,
}

impl Overuse {
    pub(super) fn reason(self, cause: Cause) -> Reason {
        let text = format!(
            "your data and images take {}Mi at the provider, but your storage limit is {}: delete some data, or ask for a higher limit",
            self.used.div_ceil(1 << 20),
            Quantity::bytes(self.limit)
        );
        Reason::new(cause, text)
    }
}

impl Workload {
    /// Opens the pod's part of its budget before anything is fetched for it.
    ///
    /// # Errors
    /// If the pod is new, and the budget is exceeded.
    pub(crate) async fn enter_budget(&self, arrival: Arrival) -> Result<(), Ended> {
        let Self { spec, engine, data, .. } = self;
        engine.disk.budgets().enter(&spec.id, spec.limits.storage_bytes, data.options().budget);
        if arrival == Arrival::New
            && let Some(overuse) = self.drop_idle_images(&Inputs::default()).await
        {
            return Err(Ended::Failure(overuse.reason(Cause::TooLarge)));
        }
        Ok(())
    }

    /// Counts the pod's library files, and the images that were fetched for it, which are given as ids with sizes. Folders
    /// without a size are measured.
    ///
    /// # Errors
    /// If they don't fit. That is final, because each attempt would download them again.
    pub(crate) async fn charge_inputs(
        &self,
        images: BTreeMap<String, u64>,
        folders: Vec<(PathBuf, Option<u64>)>,
        arrival: Arrival,
    ) -> Result<(), Ended> {
        let Self { spec, engine, .. } = self;
        let mut inputs = Inputs { images, ..Inputs::default() };
        for (folder, size) in folders {
            if let Some(size) = size {
                inputs.folders.insert(folder, size);
                continue;
            }
            let measuring = tokio::task::spawn_blocking(move || (folder.clone(), measure(vec![folder])));
            inputs.folders.extend(measuring.await.ok().filter(|(_, bytes)| *bytes < u64::MAX));
        }
        if arrival == Arrival::Running {
            engine.disk.budgets().reads(&spec.id, inputs);
            return Ok(());
        }
        self.drop_idle_images(&inputs).await;
        engine.disk.budgets().admit(&spec.id, inputs, arrival == Arrival::WithData).map_err(|Overuse { used, limit }| {
            Ended::Final(format!(
                "with this workload's images and files, you would use {}Mi at the provider, but your storage limit is {}: \
                 use a smaller image, delete some data, or ask for a higher limit",
                used.div_ceil(1 << 20),
                Quantity::bytes(limit)
            ))
        })
    }

    /// Brings the images of the pod's budget up to date, before a decision about the pod.
    pub(super) async fn update_budget(&self) {
        let Some(budget) = self.data.options().budget else { return };
        let inputs = self.engine.disk.budgets().inputs(budget.id, &Inputs::default());
        self.engine.images.charge(budget.id, &inputs.images).await;
        self.data.measured_shared(inputs.bytes());
        self.drop_idle_images(&inputs).await;
    }

    /// Releases the images of a pod that has ended. Those for which the budget has no room leave at once.
    pub(crate) async fn release_inputs(&self) {
        let Self { spec, engine, .. } = self;
        let is_blocked = engine.disk.budgets().is_blocked(&spec.id);
        engine.disk.budgets().reads(&spec.id, Inputs::default());
        if self.data.report().is_some() {
            self.data.measured_shared(0);
        }
        for container in spec.pod.all_containers() {
            engine.images.release(&container.image).await;
            if is_blocked {
                engine.images.discard(&container.image).await;
            }
        }
    }

    /// Completes when a pod that its limit has stopped may have room again.
    pub(crate) async fn until_budget_grows(&self) {
        let room = |options: &driver::data::DataOptions| {
            options.budget.map_or(u64::MAX, |budget| budget.limit.saturating_sub(budget.stopped))
        };
        let before = room(&self.data.options());
        let is_blocked = self.engine.disk.budgets().is_blocked(&self.spec.id);
        drop(self.data.follow().wait_for(|options| is_blocked && room(options) > before).await);
    }

    /// Removes unused images until the budget has room for `more`. Returns the overuse that remains.
    async fn drop_idle_images(&self, more: &Inputs) -> Option<Overuse> {
        let budget = self.data.options().budget?.id;
        let overuse = || self.engine.disk.budgets().overuse(&self.spec.id, more);
        let idle = self.engine.disk.budgets().idle_images(budget, more);
        for image in idle {
            overuse()?;
            self.engine.images.uncharge(budget, image).await;
        }
        overuse()
    }
}
