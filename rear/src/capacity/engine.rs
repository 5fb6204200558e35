//! Pauses the sale of containers while their engine is unusable, or its disk is below the floor.
//!
//! Contracts and kept data are unaffected.

use kernel::{FlavourId, Quantity, Resources};
use manager_messages::EngineState;
use rear_proto::{Code, Flavour, Kind, Refusal, lending::LendingTerms, library};

use super::Capacity;
use crate::messages::Context;

const COMPONENTS: &str = "wasm";

/// What the runtime has reported about the container engine.
#[derive(Debug)]
pub(crate) struct Engine {
    pub(crate) state: Option<EngineState>,
    pub(crate) is_full: bool,
}

/// The reason for a pause.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Pause {
    /// Offers still sell WebAssembly, since the driver starts no new containers.
    Unusable,
    /// Offers pause as a whole: an order doesn't say what it will run.
    FullDisk,
}

impl Engine {
    const fn pause(&self) -> Option<Pause> {
        match self.state {
            _ if self.is_full => Some(Pause::FullDisk),
            Some(EngineState::Testing | EngineState::Unusable { .. }) => Some(Pause::Unusable),
            Some(EngineState::Ready { .. }) | None => None,
        }
    }
}

impl Capacity {
    /// Applies a report, and announces the offers that it changes.
    pub(crate) fn change_engine(&mut self, cx: &mut Context<'_>, change: impl FnOnce(&mut Engine)) {
        let before = self.engine.pause();
        change(&mut self.engine);
        if self.engine.pause() == before {
            return;
        }
        let offered = self.own.iter().filter(|(_, own)| !own.withdrawn && own.offer.runs_containers());
        for id in offered.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.changed(cx, id);
        }
    }

    pub(super) fn pause_of(&self, id: &FlavourId) -> Option<Pause> {
        self.engine
            .pause()
            .filter(|_| self.own.get(id).is_some_and(|own| !own.withdrawn && own.offer.runs_containers()))
    }

    /// Returns a paused offer as others see it. If it has nothing to sell, it is only listed for the owners of kept data.
    pub(super) fn paused(&self, mut flavour: Flavour, pause: Pause) -> Option<Flavour> {
        if pause == Pause::Unusable
            && self.runs_components(&flavour.id)
            && let Kind::K8Slice(slice) = &mut flavour.kind
        {
            slice.runtimes.retain(|word| word == COMPONENTS || word == library::FILES);
            flavour.available.gpu = Quantity::ZERO;
            return Some(flavour);
        }
        // Preempting guests would gain nothing.
        LendingTerms::default().write(&mut flavour.properties);
        let has_data = self.parts_of(&flavour.id).any(|allocation| allocation.kept.is_some());
        has_data.then(|| Flavour { available: Resources::default(), ..flavour })
    }

    /// Refuses a new allocation that a pause excludes.
    pub(super) fn check_engine(&self, id: &FlavourId, part: &Resources) -> Result<(), Refusal> {
        let reason = match self.pause_of(id) {
            None => return Ok(()),
            Some(Pause::Unusable) if self.runs_components(id) && part.gpu.is_zero() => return Ok(()),
            Some(Pause::Unusable) => "its container engine is unavailable",
            Some(Pause::FullDisk) => "its disk is nearly full",
        };
        Err(Refusal::new(Code::Unavailable, format!("offer {id}: {reason}")))
    }

    fn runs_components(&self, id: &FlavourId) -> bool {
        let kind = self.own.get(id).map(|own| &own.offer.kind);
        matches!(kind, Some(Kind::K8Slice(slice)) if slice.runtimes.iter().any(|word| word == COMPONENTS))
    }
}

impl crate::Manager {
    /// Returns whether the offers with containers pause, because the disk of the container engine is below its floor.
    pub const fn is_engine_full(&self) -> bool {
        self.capacity.engine.is_full
    }

    /// Returns the state of Docker or Podman, if this node uses one of them.
    pub const fn engine(&self) -> Option<&EngineState> {
        self.capacity.engine.state.as_ref()
    }
}
