//! Pauses the sale of containers while the container engine is unusable, or its disk is nearly full.
//!
//! Contracts and kept data are unaffected.

use kernel::{FlavourId, Quantity, Resources};
use manager_messages::{Ability, EngineState};
use rear_proto::{Code, Flavour, Kind, Refusal, folders::DATA_SET, lending::LendingTerms};

use super::allocations::Allocations;
use crate::{config::Config, offer::Offer};

/// The name of the runtime for WebAssembly components, which need no container engine.
const COMPONENTS: &str = "wasm";

/// What the runtime has reported about the container engine.
#[derive(Debug)]
pub(crate) struct Engine {
    state: Option<EngineState>,
    is_full: bool,
}

/// The reason for a pause.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Pause {
    /// The engine is unusable. Offers can still sell WebAssembly, since the driver starts no new containers anyway.
    Unusable,
    /// The engine's disk is nearly full. Offers pause as a whole, because an order doesn't say what it will run.
    FullDisk,
}

impl Engine {
    pub(super) fn new(config: &Config) -> Self {
        Self { state: config.engine.clone(), is_full: false }
    }

    pub(crate) const fn state(&self) -> Option<&EngineState> {
        self.state.as_ref()
    }

    pub(crate) const fn is_full(&self) -> bool {
        self.is_full
    }

    pub(crate) fn note_state(&mut self, state: EngineState) {
        self.state = Some(state);
    }

    pub(crate) fn note_disk(&mut self, has_room: bool) {
        self.is_full = !has_room;
    }

    pub(super) const fn pause(&self) -> Option<Pause> {
        if self.is_full {
            return Some(Pause::FullDisk);
        }
        match self.state {
            Some(EngineState::Testing | EngineState::Unusable { .. }) => Some(Pause::Unusable),
            Some(EngineState::Ready { .. }) | None => None,
        }
    }

    /// Returns the pause that applies to an offer. An offer without containers is never paused.
    fn pause_of(&self, offer: &Offer) -> Option<Pause> {
        if offer.runs_containers() { self.pause() } else { None }
    }

    /// Returns an offer as other nodes see it during a pause. An offer with nothing left to sell is only listed if
    /// borrowers have kept data in it.
    pub(super) fn restrict(&self, allocations: &Allocations, offer: &Offer, mut flavour: Flavour) -> Option<Flavour> {
        let Some(pause) = self.pause_of(offer) else { return Some(flavour) };
        if pause == Pause::Unusable
            && runs_components(offer)
            && let Kind::K8Slice(slice) = &mut flavour.kind
        {
            slice.runtimes.retain(|word| {
                word.starts_with(DATA_SET) || Ability::from_word(word).is_some_and(Ability::concerns_components)
            });
            flavour.available.gpu = Quantity::ZERO;
            return Some(flavour);
        }

        // Hide the lending terms, because a buyer would gain nothing by preempting the guests of a paused offer.
        flavour.lending = LendingTerms::default();
        let has_data = allocations.parts_of(&flavour.id).any(|allocation| allocation.kept.is_some());
        if has_data { Some(Flavour { available: Resources::default(), ..flavour }) } else { None }
    }

    /// Refuses a new allocation that a pause excludes.
    pub(super) fn check(&self, id: &FlavourId, offer: &Offer, part: &Resources) -> Result<(), Refusal> {
        let reason = match self.pause_of(offer) {
            None => return Ok(()),
            Some(Pause::Unusable) if runs_components(offer) && part.gpu.is_zero() => return Ok(()),
            Some(Pause::Unusable) => "its container engine is unavailable",
            Some(Pause::FullDisk) => "its disk is nearly full",
        };
        Err(Refusal::new(Code::Unavailable, format!("offer {id}: {reason}")))
    }
}

fn runs_components(offer: &Offer) -> bool {
    matches!(&offer.kind, Kind::K8Slice(slice) if slice.runtimes.iter().any(|word| word == COMPONENTS))
}
