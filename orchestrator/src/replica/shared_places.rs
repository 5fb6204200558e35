//! Places that several slots of a job share, because each task needs only a part of a GPU.
//!
//! Each slot makes a request of its own, as if it were alone. The first request for a place goes to REAR, for the whole
//! GPU and for the cores and memory of all its slots. Later requests *join* that one and get copies of REAR's messages,
//! and the place is released when its last *member* leaves. The rest of the orchestrator thus sees ordinary slots that
//! happen to have the same contract.

use std::collections::BTreeSet;

use kernel::{Key, RequestId};
use manager_messages::{DataPlace, ToOrchestrator, ToRear};
use rear_proto::{Code, Refusal, local::Placement};

/// What a request needs of a place. A place has the size that its first request needed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Size {
    /// No resources, only the way to the data there.
    Nothing,
    /// Enough for one slot to hand over its results.
    Collector,
    /// A part of a GPU, which so many slots share.
    Part(u16),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    LookingUp,
    Acquiring,
    Adopting(Placement),
    Ready(Placement),
    /// The last member has left, and waits for REAR's response.
    Releasing(Option<Placement>),
}

#[derive(Debug)]
pub(crate) struct SharedPlace {
    /// The request and the origin that REAR knows. The slot that has made the request may have left.
    request: RequestId,
    origin: Key,
    pub(crate) members: BTreeSet<RequestId>,
    size: Size,
    stage: Stage,
    pub(crate) data: Option<DataPlace>,
    /// The messages with which REAR has granted the place, for later members.
    grant: Vec<ToOrchestrator>,
    /// Whether a member has found the provider unable to run the job.
    is_avoided: bool,
}

#[derive(Debug, Default)]
pub(crate) struct SharedPlaces {
    places: Vec<SharedPlace>,
    /// The origins of the places from before a restart.
    restored: Vec<(Placement, Key)>,
    /// Responses to requests that REAR hasn't seen. The manager handles them after the current event.
    responses: Vec<ToOrchestrator>,
}

impl SharedPlace {
    pub(crate) const fn request(&self) -> RequestId {
        self.request
    }

    /// Returns for how many more slots the place has room.
    pub(crate) fn free_seats(&self) -> usize {
        let seats = if let Size::Part(seats) = self.size { seats.into() } else { 1usize };
        seats.saturating_sub(self.members.len())
    }

    /// Returns whether the place is ready, and could run further tasks.
    pub(crate) const fn runs_tasks(&self) -> bool {
        matches!((self.stage, self.size), (Stage::Ready(_), Size::Part(_))) && !self.is_avoided
    }

    const fn on(&self) -> Option<Placement> {
        match self.stage {
            Stage::Adopting(on) | Stage::Ready(on) => Some(on),
            Stage::Releasing(on) => on,
            Stage::LookingUp | Stage::Acquiring => None,
        }
    }

    /// Returns whether the place answers a search at this stage.
    fn answers(&self, stage: Stage) -> bool {
        match self.on() {
            Some(Placement::Local(_)) => stage == Stage::LookingUp,
            Some(Placement::Remote(_)) => stage == Stage::Acquiring,
            None => stage == self.stage,
        }
    }
}

impl SharedPlaces {
    pub(crate) fn restored(origins: Vec<(Placement, Key)>) -> Self {
        Self { restored: origins, ..Self::default() }
    }

    /// Returns what the intent's row needs to reclaim the places.
    pub(crate) fn origins(&self) -> Vec<(Placement, Key)> {
        let origins = self.places.iter().filter_map(|place| Some((place.on()?, place.origin)));
        origins.chain(self.restored.iter().copied()).collect()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &SharedPlace> {
        self.places.iter()
    }

    pub(crate) fn take_responses(&mut self) -> Vec<ToOrchestrator> {
        std::mem::take(&mut self.responses)
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.places.is_empty()
    }

    /// Returns the requests that REAR knows.
    pub(crate) fn requests(&self) -> impl Iterator<Item = RequestId> {
        self.places.iter().map(SharedPlace::request)
    }

    /// Handles a message for REAR, and returns whether REAR must get it.
    ///
    /// `size_of` returns `None` for a request that shares nothing. `open` has the requests of the places that are ready
    /// and take further slots.
    pub(crate) fn route(
        &mut self,
        message: &mut ToRear,
        size_of: impl Fn(RequestId) -> Option<Size>,
        open: &[RequestId],
    ) -> bool {
        let (request, stage, data, origin) = match message {
            ToRear::LookUp { request, data, origin, .. } => {
                (*request, Stage::LookingUp, data.map(DataPlace::Local), origin)
            }
            ToRear::Acquire { request, data, origin, .. } => {
                (*request, Stage::Acquiring, data.map(DataPlace::Remote), origin)
            }
            ToRear::Adopt { request, on, origin } => (*request, Stage::Adopting(*on), None, origin),
            ToRear::Release { request } | ToRear::GiveUp { request } => return self.leave(request),
            ToRear::Avoid { request } => {
                if let Some(place) = self.places.iter_mut().find(|place| place.members.contains(request)) {
                    place.is_avoided = true;
                    *request = place.request;
                }
                return true;
            }
            _ => return true,
        };
        let Some(size) = size_of(request) else { return true };

        let suits = |place: &&mut SharedPlace| match (stage, data, place.stage) {
            (.., Stage::Releasing(_)) => false,
            (Stage::Adopting(on), ..) => place.on() == Some(on),
            // A second order for the same data would replace the contract that the members are using.
            (_, Some(_), _) => place.data == data,
            (_, None, Stage::Ready(on)) => {
                let is_in_reach = stage == Stage::LookingUp || matches!(on, Placement::Remote(_));
                is_in_reach && place.size == size && open.contains(&place.request)
            }
            (_, None, other) => other == stage && place.data.is_none() && place.size == size && place.free_seats() > 0,
        };
        let Some(place) = self.places.iter_mut().find(suits) else {
            if let Stage::Adopting(on) = stage
                && let Some(at) = self.restored.iter().position(|(restored, _)| *restored == on)
            {
                (_, *origin) = self.restored.swap_remove(at);
            }
            let members = BTreeSet::from([request]);
            let origin = *origin;
            let grant = Vec::new();
            self.places.push(SharedPlace { request, origin, members, size, stage, data, grant, is_avoided: false });
            return true;
        };

        if matches!(stage, Stage::Adopting(_)) {
            place.size = place.size.max(size);
        } else if !place.answers(stage) {
            // The slot then asks other nodes, and joins with that request.
            self.responses.push(ToOrchestrator::LookedUp { request, local: None });
            return false;
        } else if size > place.size || (size != Size::Nothing && place.free_seats() == 0) {
            let refusal = Refusal::new(Code::Unavailable, "the job's other slots are using its place at this provider");
            self.responses.push(ToOrchestrator::Failed { request, refusal });
            return false;
        }
        place.members.insert(request);
        for message in &place.grant {
            let mut copy = addressed(message, request);
            // The place may have been bought before the slot wrote anything there.
            if let ToOrchestrator::Ready { data: Some(terms), .. } = &mut copy {
                terms.is_there |= data.is_some();
            }
            self.responses.push(copy);
        }
        false
    }

    /// Removes a member. If it was the last one, turns its request into that of the place, and returns `true`.
    fn leave(&mut self, request: &mut RequestId) -> bool {
        let Some(at) = self.places.iter().position(|place| place.members.contains(request)) else {
            // REAR would end the place of those that have stayed.
            let is_in_use = self.places.iter().any(|place| place.request == *request);
            return !is_in_use;
        };
        let place = &mut self.places[at];
        if place.members.len() > 1 {
            place.members.remove(request);
            self.responses.push(ToOrchestrator::Released { request: *request });
            return false;
        }

        *request = place.request;
        place.stage = Stage::Releasing(place.on());
        true
    }

    /// Returns a copy of a message from REAR for each member of its place, and a request that REAR must now release.
    pub(crate) fn distribute(&mut self, message: &ToOrchestrator) -> Option<(Vec<ToOrchestrator>, Option<RequestId>)> {
        let request = request_of(message)?;
        let at = self.places.iter().position(|place| place.request == request)?;
        let place = &mut self.places[at];
        let copies = place.members.iter().map(|member| addressed(message, *member)).collect();

        match *message {
            ToOrchestrator::Released { .. } => drop(self.places.remove(at)),
            _ if matches!(place.stage, Stage::Releasing(_)) => {}
            ToOrchestrator::LookedUp { local: Some(allocation), .. } => {
                place.stage = Stage::Ready(Placement::Local(allocation));
                place.data = Some(DataPlace::Local(allocation));
                place.grant.push(message.clone());
            }
            ToOrchestrator::Ready { contract, place: data, .. } => {
                place.stage = Stage::Ready(Placement::Remote(contract));
                place.data = data.or(place.data);
                place.grant.push(message.clone());
            }
            ToOrchestrator::Place { place: data, .. } => place.data = Some(data),
            ToOrchestrator::InCluster { .. } | ToOrchestrator::Lasts { .. } => place.grant.push(message.clone()),
            // Each member continues on its own.
            ToOrchestrator::LookedUp { local: None, .. }
            | ToOrchestrator::Failed { .. }
            | ToOrchestrator::Ended { .. } => {
                let place = self.places.remove(at);
                return Some((copies, Some(request).filter(|request| !place.members.contains(request))));
            }
            _ => {}
        }
        Some((copies, None))
    }
}

/// Returns the request that a message of REAR is about.
pub(crate) fn request_of(message: &ToOrchestrator) -> Option<RequestId> {
    request_in(&mut message.clone()).copied()
}

fn addressed(message: &ToOrchestrator, member: RequestId) -> ToOrchestrator {
    let mut copy = message.clone();
    if let Some(request) = request_in(&mut copy) {
        *request = member;
    }
    copy
}

/// The Virtual Fabric knows each slot, so its messages have no entry here.
const fn request_in(message: &mut ToOrchestrator) -> Option<&mut RequestId> {
    match message {
        ToOrchestrator::GiveWay { request }
        | ToOrchestrator::LookedUp { request, .. }
        | ToOrchestrator::Ready { request, .. }
        | ToOrchestrator::Place { request, .. }
        | ToOrchestrator::InCluster { request, .. }
        | ToOrchestrator::Lasts { request, .. }
        | ToOrchestrator::Outlook { request, .. }
        | ToOrchestrator::Failed { request, .. }
        | ToOrchestrator::Ended { request, .. }
        | ToOrchestrator::Silent { request, .. }
        | ToOrchestrator::Heard { request }
        | ToOrchestrator::Released { request } => Some(request),
        _ => None,
    }
}
