//! Offers the capacity that a cluster doesn't use: flavours for each machine, so that a pod that fits a flavour fits the
//! machine.

use std::collections::{BTreeMap, BTreeSet};

use agent::Command;
use daemon_files::{
    config::{RUNTIME, add_runtimes},
    measure,
};
use daemon_host::host::AgentHandle;
use kernel::{FlavourId, Quantity, Resources};
use kubernetes::{Machine, VolumeLimits};
use orchestrator::intent::Ability;
use rear::{ClusterId, offer::Offer};
use rear_proto::{
    Kind, Money, Refusal,
    flavour::{DOMAIN_ONLY, FROM_CLUSTER, Location},
    gpu::Share,
    price::Price,
};

use super::{
    BATCH_PAUSE, NAME, Provider, Seller,
    parts::{Limits, Names, Part, Sale, divide},
    placeholders::contract_change,
    sources::Source,
};

/// Takes the offer whose price and rules apply to all machines out of the configuration: the first that runs containers.
pub(crate) fn take_template(offers: &mut Vec<Offer>) -> Offer {
    let runs_containers = |offer: &Offer| match &offer.kind {
        Kind::K8Slice(slice) => slice.runtimes.iter().any(|runtime| runtime == RUNTIME),
        Kind::Vm(_) | Kind::Service(_) | Kind::Sensor(_) => false,
    };
    offers.iter().position(runs_containers).map_or_else(default_template, |place| offers.remove(place))
}

/// Returns such an offer that costs nothing. Its price is for one core with 1 GiB of memory.
pub(crate) fn default_template() -> Offer {
    let one = Quantity::units(1);
    let memory = Quantity::bytes(1 << 30);
    let free = Resources { cpu: one, memory, pods: one, ..Resources::default() };
    let machine = measure::Machine { architecture: "any".to_owned(), free };
    Offer { name: NAME.to_owned(), ..machine.offer(vec![RUNTIME.to_owned()]) }
}

impl Seller {
    /// Keeps the offers up to date until the driver ends.
    pub(super) async fn offer_machines(&self) {
        let Provider { cluster, template, limits, sources, is_isolated, status, .. } = &self.provider;
        let mut template = template.clone();
        ClusterId::of_node(self.node).write(&mut template.properties);
        let mut volume_limits = cluster.volume_limits();
        let mut machines = cluster.machines();
        let mut offered = BTreeMap::new();
        let mut is_isolated = is_isolated.subscribe();
        let mut changes = self.agent.watch();
        let names = Names { template: &template.name, node: self.node };
        let _ = machines.wait_for(Option::is_some).await;
        loop {
            changes = changes.resubscribe();
            let Some(taken) = self.taken().await else { return };
            let found = machines.borrow_and_update().clone();
            if let Some(found) = found {
                let isolates_pods = *is_isolated.borrow();
                let VolumeLimits { lacks_storage, refuses_root, .. } = *volume_limits.borrow_and_update();
                let lacks = [
                    lacks_storage.then_some(Ability::NoVolumes),
                    refuses_root.then_some(Ability::NoRoot),
                    (isolates_pods != Some(true)).then_some(Ability::NoIsolation),
                ];
                let template = &mut template.clone();
                add_runtimes(template, &Vec::from_iter(lacks.into_iter().flatten()));
                let rules = Rules { template, limits: *limits, is_isolated: isolates_pods == Some(true) };
                let mut known = sources.all();
                let offers = rules.offers(&found, &names, &taken, &mut known);
                let Ok(()) = sources.update(|all| *all = known).await else { return };
                if let Err(error) = publish(&offers, &mut offered, &self.agent).await {
                    tracing::warn!(%error, "cannot offer the free capacity of the cluster");
                }
                status.send_modify(|status| status.isolates_pods = isolates_pods);
            }
            tokio::time::sleep(BATCH_PAUSE).await;
            tokio::select! {
                changed = machines.changed() => if changed.is_err() { return },
                Ok(()) = is_isolated.changed() => {}
                Ok(()) = volume_limits.changed() => {}
                () = contract_change(&mut changes) => {}
            }
        }
    }

    /// Returns the allocated capacity of each flavour; `None` if the node shuts down.
    async fn taken(&self) -> Option<BTreeMap<FlavourId, Resources>> {
        let taken = self.agent.read(|managers, _| {
            let mut taken = BTreeMap::<_, Resources>::new();
            for (flavour, allocation) in
                managers.rear.living().filter_map(|allocation| Some((allocation.role.flavour()?, allocation)))
            {
                let sum = taken.entry(flavour).or_default();
                *sum = sum.saturating_add(&allocation.resources);
            }
            taken
        });
        taken.await.ok()
    }
}

/// The rules for the offers of all machines.
struct Rules<'a> {
    template: &'a Offer,
    limits: Limits,
    is_isolated: bool,
}

impl Rules<'_> {
    /// Returns the offers of all machines, and brings the sources of flavours up to date.
    fn offers(
        &self,
        machines: &[Machine],
        names: &Names<'_>,
        taken: &BTreeMap<FlavourId, Resources>,
        sources: &mut BTreeMap<FlavourId, Source>,
    ) -> BTreeMap<FlavourId, Offer> {
        names.complete(sources, machines);
        let mut sales: BTreeMap<&str, Vec<Sale<'_>>> = BTreeMap::new();
        for (flavour, source, taken) in taken.iter().filter_map(|(id, taken)| Some((*id, sources.get(id)?, *taken))) {
            sales.entry(&source.machine).or_default().push(Sale { flavour, resource: source.resource(), taken });
        }
        let mut offers = BTreeMap::new();
        let mut current = BTreeMap::new();
        for machine in &with_time_slicing(machines, sources) {
            let sales = sales.get(machine.name.as_str()).map(Vec::as_slice).unwrap_or_default();
            for part in divide(machine, self.limits, names, sales) {
                let id = names.flavour(&part.name);
                let mut source = Source::new(machine, part.pool);
                // Contracts still need the GPUs of a flavour that has none now, or whose labels are missing.
                let is_described = part.pool.is_some_and(|pool| pool.description.model.is_some());
                let has_sold_gpus = taken.get(&id).is_some_and(|taken| !taken.gpu.is_zero());
                if let Some(known) =
                    sources.get(&id).filter(|source| source.resource().is_some() && has_sold_gpus && !is_described)
                {
                    source = known.clone();
                }
                current.insert(id, source);
                let is_open = self.is_isolated && !part.pool.is_some_and(|pool| self.limits.is_domain_only(pool));
                offers.extend(offer(machine, part, self.template, is_open).map(|offer| (id, offer)));
            }
        }
        sources.retain(|id, _| taken.contains_key(id));
        sources.extend(current);
        offers
    }
}

/// Keeps GPUs time-sliced while their labels are missing, as they are while the program that writes them restarts.
fn with_time_slicing(machines: &[Machine], sources: &BTreeMap<FlavourId, Source>) -> Vec<Machine> {
    let sliced = sources.values().filter(|source| source.is_time_sliced());
    let sliced: BTreeSet<_> = sliced.map(|source| (source.machine.as_str(), source.resource())).collect();
    let mut machines = machines.to_vec();
    for Machine { name, gpus, .. } in &mut machines {
        for pool in gpus.iter_mut().filter(|pool| pool.description.model.is_none()) {
            if sliced.contains(&(name.as_str(), Some(pool.resource.as_str()))) {
                pool.description.share = Share::TimeSliced;
            }
        }
    }
    machines
}

/// Returns the offer for a part of a machine, to partners too if it `is_open`; `None` if it has no room.
fn offer(machine: &Machine, part: Part<'_>, template: &Offer, is_open: bool) -> Option<Offer> {
    let Part { name, pool, base } = part;
    let mut offer = Offer { name, base, ..template.clone() };
    // The template's price is for the template's amounts. Its price for each GPU stays as it is.
    offer.price.amount = whole_price(template, &base)?;
    if let Kind::K8Slice(slice) = &mut offer.kind {
        slice.architecture.clone_from(&machine.architecture);
    }
    let description = pool.map(|pool| pool.description.clone()).unwrap_or_default();
    description.write(&mut offer.kind, &mut offer.properties);
    if let Some(rule) = &mut offer.policies.partitionable {
        let gpu = |is_needed| Quantity::units(u64::from(is_needed));
        rule.step.gpu = gpu(!base.gpu.is_zero());
        rule.min.gpu = gpu(machine.is_for_gpus);
    }
    let region = || machine.region.clone().map(|notes| Location { notes: Some(notes), ..Location::default() });
    offer.location = offer.location.or_else(region);
    let properties = [Some(FROM_CLUSTER), (!is_open).then_some(DOMAIN_ONLY)];
    let properties = properties.into_iter().flatten().map(|(name, value)| (name.to_owned(), value.to_owned()));
    offer.properties.additional.extend(properties);
    offer.check().is_ok().then_some(offer)
}

/// Returns the template's price times the number of times that its amounts fit. A buyer pays for its largest share of an offer,
/// so those amounts then cost the template's price on every machine.
fn whole_price(template: &Offer, base: &Resources) -> Option<Money> {
    let priced = template
        .price
        .priced
        .iter()
        .filter(|resource| !template.base.of(**resource).is_zero() && !base.of(**resource).is_zero());
    let amounts = priced.map(|resource| {
        Some(Price { priced: vec![*resource], ..template.price.clone() }.of(base, &template.base)?.amount)
    });
    amounts.min().unwrap_or(Some(Money(0)))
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
            .filter(|flavour| flavour.properties.is_from_cluster())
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

    use kernel::Resource;
    use rear_proto::gpu::Description;

    use super::{
        super::parts::tests::{ALL, NAMES, keeping, machine, pool},
        *,
    };

    const GPU: &str = "nvidia.com/gpu";

    fn with_gpus(cores: u64, share: Share) -> Machine {
        Machine { region: Some("eu-south-1".to_owned()), ..machine(cores, vec![pool(GPU, 4, 24, share)]) }
    }

    /// Returns the offers of a machine, in the order of their names.
    fn offers(machine: Machine, template: &Offer, limits: Limits, is_isolated: bool) -> Vec<Offer> {
        let rules = Rules { template, limits, is_isolated };
        let offers = rules.offers(&[machine], &NAMES, &BTreeMap::new(), &mut BTreeMap::new());
        let mut offers: Vec<_> = offers.into_values().collect();
        offers.sort_by_key(|offer| offer.name.clone());
        offers
    }

    #[test]
    fn offer_of_a_machine_has_its_amounts_and_the_price_per_core() {
        let mut template = default_template();
        assert_eq!(template.check(), Ok(()));
        template.price.amount = Money(10_000);
        let offer = |cores, percent| offers(with_gpus(cores, Share::Whole), &template, keeping(percent), true).pop();
        let small = offer(5, 20).unwrap();
        assert_eq!((small.base.cpu, small.base.gpu), (Quantity::units(4), Quantity::units(4)));
        assert_eq!(small.price.amount, Money(40_000));
        assert_eq!(small.kind.architecture(), Some("arm64"));
        assert_eq!(Description::read(&small.kind, &small.properties), pool(GPU, 4, 24, Share::Whole).description);
        assert!(small.location.unwrap().is("eu-south-1"));
        assert_eq!(offer(10, 20).unwrap().price.amount, Money(80_000));
        assert_eq!(offer(5, 100), None);
    }

    #[test]
    fn amounts_of_the_template_cost_its_price_on_machines_of_any_shape() {
        let mut template = default_template();
        (template.price.amount, template.price.priced) = (Money(20_000), vec![Resource::Cpu, Resource::Memory]);
        for cores in [2, 1024] {
            let offer = offers(machine(cores, vec![]), &template, ALL, true).remove(0);
            assert_eq!(offer.price.of(&template.base, &offer.base).unwrap().amount, Money(20_000));
        }
    }

    #[test]
    fn price_for_each_gpu_is_the_same_on_all_machines() {
        let template = Offer { gpu_price: Some(Money(600_000)), ..default_template() };
        for cores in [4, 128] {
            assert_eq!(offers(with_gpus(cores, Share::Whole), &template, ALL, true)[0].gpu_price, template.gpu_price);
        }
    }

    #[test]
    fn template_with_a_gpu_prices_machines_by_their_gpus() {
        let mut template = default_template();
        template.base.gpu = Quantity::units(1);
        (template.price.amount, template.price.priced) = (Money(500_000), vec![Resource::Gpu]);
        let price = |machine| offers(machine, &template, ALL, true)[0].price.amount;
        assert_eq!([price(with_gpus(8, Share::Whole)), price(machine(8, vec![]))], [Money(2_000_000), Money(0)]);
    }

    #[test]
    fn machines_without_isolation_are_offered_to_the_own_domain_only() {
        let is_closed = |is_isolated| {
            offers(with_gpus(4, Share::Whole), &default_template(), ALL, is_isolated)[0].properties.is_domain_only()
        };
        assert_eq!([false, true].map(is_closed), [true, false]);
    }

    #[test]
    fn partners_get_a_machine_without_its_time_sliced_gpus() {
        let found = offers(with_gpus(4, Share::TimeSliced), &default_template(), ALL, true);
        let brief = |offer: &Offer| {
            (
                offer.base.gpu.to_units(),
                Description::read(&offer.kind, &offer.properties).share,
                offer.properties.is_domain_only(),
            )
        };
        assert_eq!(
            found.iter().map(brief).collect::<Vec<_>>(),
            [(0, Share::Whole, false), (4, Share::TimeSliced, true)]
        );
    }

    #[test]
    fn partners_get_no_time_sliced_gpus_while_their_labels_are_missing() {
        let template = default_template();
        let mut sources = BTreeMap::new();
        let rules = Rules { template: &template, limits: ALL, is_isolated: true };
        for share in [Share::TimeSliced, Share::Whole, Share::Whole] {
            let offers = rules.offers(&[with_gpus(4, share)], &NAMES, &BTreeMap::new(), &mut sources);
            assert!(offers.values().all(|offer| offer.base.gpu.is_zero() || offer.properties.is_domain_only()));
        }
    }

    #[test]
    fn contract_keeps_its_machine_and_gpus_until_it_ends() {
        let template = default_template();
        let id = NAMES.flavour("cluster-a");
        let rules = Rules { template: &template, limits: ALL, is_isolated: true };
        let taken = BTreeMap::from([(id, Resources { gpu: Quantity::units(1), ..Resources::default() })]);
        let sliced = with_gpus(4, Share::TimeSliced);
        let mut sources = BTreeMap::new();
        for machines in [vec![sliced.clone()], vec![machine(4, vec![])], vec![]] {
            rules.offers(&machines, &NAMES, &taken, &mut sources);
            assert_eq!(sources[&id], Source::new(&sliced, sliced.gpus.first()));
        }
        rules.offers(&[], &NAMES, &BTreeMap::new(), &mut sources);
        assert!(sources.is_empty());
    }
}
