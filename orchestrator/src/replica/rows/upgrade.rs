//! Completes the rows of earlier versions, which say less about data.

use kernel::Span;
use manager_messages::DataPlace;
use rear_proto::{local::Placement, story::StepNode, workload::Status};

use crate::{
    context::Context,
    replica::{
        data::keep::Stop,
        set::ReplicaSet,
        state::{NOWHERE, Replica, ReplicaData, Volumes},
    },
};

impl Replica {
    /// Takes the place of a replica's data from REAR, unless it is known.
    pub(crate) fn learn_place(&mut self, cx: &mut Context<'_>, place: DataPlace) {
        if let Some(data) = self.data.as_mut().filter(|data| data.place == NOWHERE) {
            data.place = place;
            cx.is_dirty = true;
        }
    }
}

impl ReplicaSet {
    /// Infers what rows before version 14 lack.
    pub(super) fn infer_data(&mut self) {
        for replica in self.replicas.iter_mut().filter(|it| !it.is_slot() && it.workload.keeps_data()) {
            let Some(data) = replica.data.as_mut().filter(|data| data.is_written) else { continue };
            data.volumes =
                if self.timeline.has_run() && !replica.awaits_others { Volumes::Certain } else { Volumes::Likely };
            data.is_in_engine = !replica.awaits_others && replica.workload.needs_compose();
        }
    }

    /// Notes the data of replicas whose row has nothing about it, and sets that of ended ones aside.
    pub(in crate::replica) fn note_earlier_data(&mut self, cx: &mut Context<'_>) {
        for index in 0..self.replicas.len() {
            match &self.replicas[index].exit {
                // Its volumes were deleted with its success.
                Some(exit) if exit.status == Status::Succeeded => self.replicas[index].data = None,
                None if self.is_live() => self.note_unknown_data(cx, index),
                Some(_) | None => self.set_aside(cx, index, self.keep(index, Stop::Release)),
            }
        }
    }

    fn note_unknown_data(&mut self, cx: &mut Context<'_>, index: usize) {
        let replica = &self.replicas[index];
        let has_own_place = self.intent.within.is_none() && self.contract.is_none() && self.was_placed;
        let data = match replica.on().filter(|_| has_own_place && replica.data.is_none() && !replica.is_slot()) {
            None => return,
            Some(Placement::Local(allocation)) => {
                ReplicaData::new(DataPlace::Local(allocation), cx.me, cx.config.keep_data)
            }
            Some(Placement::Remote(_)) => {
                let provider = self.steps.recorded_steps().iter().rev().find_map(|step| match step.node {
                    StepNode::Node(node) if usize::from(step.replica) == index && node != cx.me => Some(node),
                    StepNode::Node(_) | StepNode::Behind(_) => None,
                });
                ReplicaData::new(NOWHERE, provider.unwrap_or(cx.me), Span::ZERO)
            }
        };
        self.replicas[index].data = Some(data);
        if self.replicas[index].has_volumes() {
            self.replicas[index]
                .note_written(cx, if self.timeline.has_run() { Volumes::Certain } else { Volumes::Likely });
        }
    }
}
