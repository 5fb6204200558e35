//! Completes the rows of earlier versions, which say less about data.

use kernel::Span;
use manager_messages::DataPlace;
use rear_proto::{
    local::Placement,
    story::StepNode,
    workload::{Restart, Status},
};

use super::{
    IntentState, TargetState,
    keep::Stop,
    replica::{NOWHERE, ReplicaData, Volumes},
};
use crate::{
    context::Context,
    intent::{Intent, Workload},
};

impl IntentState {
    /// Infers what rows before version 14 lack.
    pub(super) fn infer_data(&mut self) {
        for replica in self.replicas.iter_mut().filter(|it| it.slot.is_none() && it.workload.image.keeps_data()) {
            let Some(data) = replica.data.as_mut().filter(|data| data.is_written) else { continue };
            data.volumes = if self.has_run && !replica.awaits_others { Volumes::Certain } else { Volumes::Likely };
            data.is_in_engine = !replica.awaits_others && replica.workload.image.needs_compose();
        }
    }

    /// Notes the data of replicas whose row has nothing about it, and sets that of ended ones aside.
    pub(super) fn note_earlier_data(&mut self, context: &Context<'_>) {
        for index in 0..self.replicas.len() {
            match &self.replicas[index].exit {
                // Its volumes were deleted with its success.
                Some(exit) if exit.status == Status::Succeeded => self.replicas[index].data = None,
                None if self.target == TargetState::Live => self.note_unknown_data(context, index),
                Some(_) | None => self.set_aside(context.now, index, self.keep(index, Stop::Release)),
            }
        }
    }

    fn note_unknown_data(&mut self, context: &Context<'_>, index: usize) {
        let replica = &self.replicas[index];
        let has_own_place = self.intent.within.is_none() && self.contract.is_none() && self.was_placed;
        let data = match replica.on().filter(|_| has_own_place && replica.data.is_none() && replica.slot.is_none()) {
            None => return,
            Some(Placement::Local(allocation)) => {
                ReplicaData::new(DataPlace::Local(allocation), context.me, context.config.keep_data)
            }
            Some(Placement::Remote(_)) => {
                let provider = self.steps.recorded_steps().iter().rev().find_map(|step| match step.node {
                    StepNode::Node(node) if usize::from(step.replica) == index && node != context.me => Some(node),
                    StepNode::Node(_) | StepNode::Behind(_) => None,
                });
                ReplicaData::new(NOWHERE, provider.unwrap_or(context.me), Span::ZERO)
            }
        };
        self.replicas[index].data = Some(data);
        if self.replicas[index].has_volumes() {
            self.note_written(index, if self.has_run { Volumes::Certain } else { Volumes::Likely });
        }
    }

    /// Takes the place of a replica's data from REAR, unless it is known.
    pub(crate) fn learn_place(&mut self, index: usize, place: DataPlace) {
        if let Some(data) = self.replicas[index].data.as_mut().filter(|data| data.place == NOWHERE) {
            data.place = place;
            self.is_dirty = true;
        }
    }

    /// Returns a submitted intent as the version that stored this one would have read it, so that the same file replaces nothing.
    pub(crate) fn as_stored(&self, mut intent: Intent) -> Intent {
        intent.keep_image_needs(&self.intent);
        intent.keep_stored_privileges(&self.intent);
        let mut inferred = intent.clone();
        inferred.infer_data_rules();
        for (workload, inferred) in intent.workloads.iter_mut().map(|it| &mut it.workload).zip(inferred.workloads) {
            let Some(stored) = self.intent.component(&workload.name).map(|it| &it.workload) else { continue };
            if self.implied_restarts.contains(&workload.name)
                && (workload.data.resumes, workload.restart) == (true, Restart::OnFailure)
                && stored.comparable() == (Workload { restart: Restart::Always, ..workload.comparable() })
            {
                workload.restart = Restart::Always;
            }
            if workload.data.is_default() && inferred.workload.data == stored.data {
                workload.data = stored.data;
            }
            // An image that is not on this machine any more is no newer one.
            if workload.image == stored.image {
                workload.images = workload.images.or(stored.images);
            }
        }
        intent.without_new_defaults(&self.intent)
    }
}
