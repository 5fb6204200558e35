//! Chooses the amounts that a user has left to the providers: all GPUs of a machine, and the cores and memory of tasks.

use kernel::{Quantity, Resources};
use rear_proto::{Rate, Selector};

use crate::{
    intent::{Component, Intent, selector::selector},
    local_images::suitable_offers,
    survey::{Offer, Provider, eligible, local_build, slot_selector},
};

/// The most that a task gets for each of its GPUs without asking. More data loaders rarely make a training faster, and
/// the memory can still grow.
const MOST_CORES: u64 = 8;
const MOST_MEMORY: u64 = 32 << 30;
/// Shares are rounded down to these steps. No task gets less than one step.
const MILLICORES_STEP: u64 = 250;
const MEMORY_STEP: u64 = 256 << 20;

/// Returns whether [`fit_to_gpus`] has anything to choose.
pub fn depends_on_gpus(intent: &Intent) -> bool {
    intent.workloads.iter().any(|component| !component.all_gpus.is_empty()) || has_open_share(intent)
}

fn has_open_share(intent: &Intent) -> bool {
    intent.job().is_some_and(|(job, tasks)| {
        !job.workload.resources.gpu.is_zero() && (tasks.default_cpu || tasks.default_memory)
    })
}

/// Gives the workloads that ask for all GPUs those of the largest suitable machine, and gives tasks the cores and the
/// memory that come with their GPUs. Without a suitable provider, the amounts stay as they are.
pub fn fit_to_gpus(intent: &mut Intent, providers: &[Provider]) {
    for at in 0..intent.workloads.len() {
        let component = &intent.workloads[at];
        if !component.all_gpus.is_empty() {
            let offers = gpu_offers(intent, component, providers);
            let most = offers.iter().map(|offer| offer.capacity_when_idle().gpu.to_units()).max();
            intent.workloads[at].give_all_gpus(most.unwrap_or_default());
        }
    }
    if !has_open_share(intent) {
        return;
    }

    // The smallest share keeps every provider's cards in use.
    let Some((job, _)) = intent.job() else { return };
    let shares = gpu_offers(intent, job, providers).into_iter().filter_map(|offer| share_at(intent, offer));
    if let Some(share) = shares.reduce(|smallest, share| smallest.min(&share)) {
        *intent = with_share(intent, share);
    }
}

/// Returns the offers that suit a workload and have enough GPUs, whatever their other amounts.
fn gpu_offers<'a>(intent: &Intent, component: &Component, providers: &'a [Provider]) -> Vec<&'a Offer> {
    let selector = match component.tasks {
        Some(_) => slot_selector(intent).unwrap_or_default(),
        None => selector(&component.workload.clone().into(), &intent.place, &[]),
    };
    let gpus = selector.need().gpu;
    let mut offers = suitable_offers(providers, &[selector]);
    offers.retain(|offer| offer.capacity_when_idle().gpu >= gpus);
    offers
}

/// Returns the largest share of an offer that a task can have within the price limit.
fn share_at(intent: &Intent, offer: &Offer) -> Option<Resources> {
    let (job, _) = intent.job()?;
    let gpus = intent.need_of_slot().gpu.to_units();
    let seats = u64::from(job.seats());
    let of_task = |all: &Resources, amount: u64| amount / all.gpu.to_units().max(1) * gpus / seats;

    // A card that is free now shouldn't wait for cores that other workloads are using.
    let idle = offer.capacity_when_idle();
    let free = offer.capacity_now();
    let sources = [idle, free].into_iter().filter(|all| all.gpu.to_units() >= gpus);
    let mut millicores = MOST_CORES * 1000 * gpus;
    let mut memory = MOST_MEMORY * gpus;
    for all in sources {
        let has_room = all == idle || all.holds(&intent.need_of_slot()).is_ok();
        if has_room {
            millicores = millicores.min(of_task(&all, all.cpu.to_millis()));
            memory = memory.min(of_task(&all, all.memory.to_units()));
        }
    }

    let usual = job.workload.resources;
    loop {
        let share = Resources {
            cpu: Quantity::millis(rounded(millicores, MILLICORES_STEP)),
            memory: Quantity::bytes(rounded(memory, MEMORY_STEP)),
            ..usual
        };
        let sized = with_share(intent, share);
        if can_take(offer, &slot_selector(&sized)?, sized.ceiling_with(usual.gpu)) {
            return Some(share);
        }
        if usual.holds(&share).is_ok() {
            return None;
        }
        millicores = millicores.min((millicores / 2).max(usual.cpu.to_millis()));
        memory = memory.min((memory / 2).max(usual.memory.to_units()));
    }
}

fn rounded(amount: u64, step: u64) -> u64 {
    (amount - amount % step).max(step)
}

/// Returns the job with those amounts of a share that its user hasn't chosen.
fn with_share(intent: &Intent, share: Resources) -> Intent {
    let mut sized = intent.clone();
    for Component { workload, tasks, .. } in &mut sized.workloads {
        let Some(tasks) = tasks else { continue };
        if tasks.default_cpu {
            workload.resources.cpu = share.cpu;
        }
        if tasks.default_memory {
            workload.resources.memory = share.memory;
        }
    }
    sized
}

/// Returns the job with twice its memory, if a provider could run that at no more than the `ceiling`.
pub(crate) fn with_more_memory(intent: &Intent, providers: &[Provider], ceiling: Option<Rate>) -> Option<Intent> {
    let resources = intent.job()?.0.workload.resources;
    let larger = with_share(intent, Resources { memory: resources.memory.checked_mul(2)?, ..resources });
    let selector = slot_selector(&larger)?;
    let mut offers = eligible(local_build(intent).is_some(), providers).flat_map(|provider| {
        // This node charges itself nothing.
        provider.offers.iter().map(|offer| (offer, ceiling.filter(|_| !provider.is_this_node)))
    });
    offers.any(|(offer, ceiling)| can_take(offer, &selector, ceiling)).then_some(larger)
}

fn can_take(offer: &Offer, selector: &Selector, ceiling: Option<Rate>) -> bool {
    let is_affordable =
        |price: Rate| price.amount.0 == 0 || ceiling.is_none_or(|most| price.within(&most) == Some(true));
    offer.price_when_idle(selector).is_some_and(is_affordable)
}
