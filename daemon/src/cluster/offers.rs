//! Offers the capacity that a cluster doesn't use: one flavour for each machine, so that a pod that fits the flavour fits
//! the machine.

use std::collections::BTreeMap;

use agent::Command;
use daemon_files::{config::RUNTIME, measure};
use daemon_host::host::AgentHandle;
use kernel::{FlavourId, NodeId, Quantity, Resource, Resources};
use rear::offer::Offer;
use rear_proto::{
    Kind, Refusal,
    flavour::{DOMAIN_ONLY, FROM_CLUSTER, Location},
};
use runtime::Machine;

use super::{BATCH_PAUSE, NAME, Provider, Seller};

/// Takes the offer whose price and rules apply to all machines out of the configuration: the first that runs containers.
pub(super) fn take_template(offers: &mut Vec<Offer>) -> Offer {
    let runs_containers = |offer: &Offer| match &offer.kind {
        Kind::K8Slice(slice) => slice.runtimes.iter().any(|runtime| runtime == RUNTIME),
        Kind::Vm(_) | Kind::Service(_) | Kind::Sensor(_) => false,
    };
    offers.iter().position(runs_containers).map_or_else(default_template, |place| offers.remove(place))
}

/// Returns such an offer that costs nothing. Its price is for one core with 1 GiB of memory.
pub(crate) fn default_template() -> Offer {
    let (one, memory) = (Quantity::units(1), Quantity::bytes(1 << 30));
    let free = Resources { cpu: one, memory, pods: one, ..Resources::default() };
    let machine = measure::Machine { architecture: "any".to_owned(), free };
    Offer { name: NAME.to_owned(), ..machine.offer(vec![RUNTIME.to_owned()]) }
}

/// Returns the id of a machine's flavour.
pub(super) fn flavour_of(machine: &str, template: &str, node: &NodeId) -> FlavourId {
    Offer::flavour_named(&name_of(machine, template), node)
}

fn name_of(machine: &str, template: &str) -> String {
    format!("{template}-{machine}")
}

impl Seller {
    /// Keeps the offers up to date until the driver ends.
    pub(super) async fn offer_machines(&self) {
        let (mut machines, mut offered) = (self.provider.cluster.machines(), BTreeMap::new());
        let mut is_isolated = self.provider.is_isolated.subscribe();
        let _ = machines.wait_for(Option::is_some).await;
        loop {
            let found = machines.borrow_and_update().clone();
            if let Some(found) = found {
                let offers = found.iter().filter_map(|machine| self.offer(machine));
                let offers: BTreeMap<_, _> = offers.map(|offer| (offer.flavour(&self.node), offer)).collect();
                if let Err(error) = publish(&offers, &mut offered, &self.agent).await {
                    tracing::warn!(%error, "cannot offer the free capacity of the cluster");
                }
            }
            tokio::time::sleep(BATCH_PAUSE).await;
            tokio::select! {
                changed = machines.changed() => if changed.is_err() { return },
                Ok(()) = is_isolated.changed() => {}
            }
        }
    }

    /// Returns the offer of one machine; `None` if it has no room.
    fn offer(&self, machine: &Machine) -> Option<Offer> {
        let Provider { template, keep_percent, is_isolated, .. } = &self.provider;
        offer(machine, template, *keep_percent, *is_isolated.borrow() == Some(true))
    }
}

fn offer(machine: &Machine, template: &Offer, keep_percent: u8, is_isolated: bool) -> Option<Offer> {
    let mut free = machine.free;
    for resource in Resource::ALL {
        let kept = machine.all.of(resource).nanos() / 100 * u128::from(keep_percent);
        let mut kept = Quantity::from_nanos(kept).unwrap_or(Quantity::MAX);
        if resource == Resource::Gpu {
            // Accelerators are indivisible: 20 % of two is none.
            kept = Quantity::units(kept.to_units());
        }
        *free.of_mut(resource) = machine.free.of(resource).saturating_sub(kept);
    }
    let base = measure::rounded(&free);
    let mut offer = Offer { name: name_of(&machine.name, &template.name), base, ..template.clone() };
    // The template's price is for the template's amounts.
    offer.price.amount = template.price.of(&base, &template.base)?.amount;
    if let Kind::K8Slice(slice) = &mut offer.kind {
        slice.architecture.clone_from(&machine.architecture);
        slice.gpu_model = machine.gpu.as_ref().and_then(|gpu| gpu.model.clone());
    }
    if let Some(rule) = &mut offer.policies.partitionable {
        let gpu = |is_needed| Quantity::units(u64::from(is_needed));
        rule.step.gpu = gpu(!base.gpu.is_zero());
        rule.min.gpu = gpu(machine.is_for_gpus);
    }
    let region = || machine.region.clone().map(|notes| Location { notes: Some(notes), ..Location::default() });
    offer.location = offer.location.or_else(region);
    let properties = [Some(FROM_CLUSTER), (!is_isolated).then_some(DOMAIN_ONLY)];
    let properties = properties.into_iter().flatten().map(|(name, value)| (name.to_owned(), value.to_owned()));
    offer.properties.additional.extend(properties);
    offer.check().is_ok().then_some(offer)
}

/// Offers everything that has changed, and withdraws the rest.
async fn publish(
    offers: &BTreeMap<FlavourId, Offer>,
    offered: &mut BTreeMap<FlavourId, Offer>,
    agent: &AgentHandle,
) -> anyhow::Result<()> {
    let refused = |refusal: Refusal| anyhow::anyhow!("{refusal}");
    let own = agent.read(|managers, _| {
        managers
            .rear
            .flavours()
            .filter(|it| it.properties.is_from_cluster())
            .map(|flavour| flavour.id)
            .collect::<Vec<_>>()
    });
    for id in own.await?.iter().filter(|id| !offers.contains_key(id)) {
        agent.command(Command::Withdraw(*id)).await.map_err(refused)?;
        offered.remove(id);
    }
    for (id, offer) in offers {
        if offered.get(id) != Some(offer) {
            agent.command(Command::Offer(Box::new(offer.clone()))).await.map_err(refused)?;
            offered.insert(*id, offer.clone());
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use rear_proto::Money;
    use runtime::Gpu;

    use super::*;

    fn machine(cores: u64) -> Machine {
        let all = Resources {
            cpu: Quantity::units(cores),
            memory: Quantity::bytes(cores << 30),
            pods: Quantity::units(110),
            gpu: Quantity::units(4),
            storage: Quantity::ZERO,
        };
        Machine {
            name: "a".to_owned(),
            architecture: "arm64".to_owned(),
            region: Some("eu-south-1".to_owned()),
            gpu: Some(Gpu { resource: "nvidia.com/gpu".to_owned(), model: Some("L4".to_owned()) }),
            is_for_gpus: false,
            all,
            free: all,
        }
    }

    #[test]
    fn offer_of_a_machine_has_its_amounts_and_the_price_per_core() {
        let mut template = default_template();
        assert_eq!(template.check(), Ok(()));
        template.price.amount = Money(10_000);
        let small = offer(&machine(5), &template, 20, true).unwrap();
        assert_eq!((small.base.cpu, small.base.gpu), (Quantity::units(4), Quantity::units(4)));
        assert_eq!(small.price.amount, Money(40_000));
        assert_eq!(small.kind.architecture(), Some("arm64"));
        assert!(small.location.unwrap().is("eu-south-1"));
        assert_eq!(offer(&machine(10), &template, 20, true).unwrap().price.amount, Money(80_000));
        assert_eq!(offer(&machine(5), &template, 100, true), None);
    }

    #[test]
    fn machines_without_isolation_are_offered_to_the_own_domain_only() {
        let properties = |is_isolated| {
            let offer = offer(&machine(4), &default_template(), 0, is_isolated).unwrap();
            offer.properties.additional.contains_key(DOMAIN_ONLY.0)
        };
        assert_eq!([false, true].map(properties), [true, false]);
    }
}
