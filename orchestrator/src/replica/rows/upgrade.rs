//! Completes the rows of earlier versions, which say less about data.

use kernel::Span;
use manager_messages::DataPlace;
use rear_proto::{local::Placement, story::StepNode, workload::Status};

use crate::{
    context::Context,
    replica::{
        data::keep::Stop,
        set::ReplicaSet,
        state::{Replica, ReplicaData, UNKNOWN_PLACE, Volumes},
    },
};

impl Replica {
    /// Takes the place of the replica's data from REAR, if the row didn't have it.
    pub(crate) fn learn_place(&mut self, cx: &mut Context<'_>, place: DataPlace) {
        if let Some(data) = self.data.as_mut().filter(|data| data.place == UNKNOWN_PLACE) {
            data.place = place;
            cx.is_dirty = true;
        }
    }
}

impl ReplicaSet {
    /// Infers the details of data that rows before version 14 lack.
    pub(super) fn infer_data(&mut self) {
        for replica in self.replicas.iter_mut() {
            if replica.is_slot() || !replica.workload.keeps_data() {
                continue;
            }
            let Some(data) = replica.data.as_mut().filter(|data| data.is_written) else { continue };
            let has_run = self.timeline.has_run() && !replica.awaits_others;
            data.volumes = if has_run { Volumes::Certain } else { Volumes::Likely };
            data.is_in_engine = !replica.awaits_others && replica.workload.needs_compose();
        }
    }

    /// Notes the data of the replicas whose row says nothing about it, and turns the data of ended replicas
    /// into idle data.
    pub(in crate::replica) fn note_earlier_data(&mut self, cx: &mut Context<'_>) {
        for index in 0..self.replicas.len() {
            match &self.replicas[index].exit {
                // Earlier versions deleted a replica's volumes when it succeeded.
                Some(exit) if exit.status == Status::Succeeded => self.replicas[index].data = None,
                None if self.is_live() => self.note_unknown_data(cx, index),
                Some(_) | None => self.set_aside(cx, index, self.keep(index, Stop::Release)),
            }
        }
    }

    /// Describes the data of a replica that has a place, if its row doesn't.
    fn note_unknown_data(&mut self, cx: &mut Context<'_>, index: usize) {
        let replica = &self.replicas[index];
        let has_own_place = self.intent.within.is_none() && self.contract.is_none() && self.was_placed;
        if !has_own_place || replica.data.is_some() || replica.is_slot() {
            return;
        }

        let data = match replica.on() {
            None => return,
            Some(Placement::Local(allocation)) => {
                ReplicaData::new(DataPlace::Local(allocation), cx.me, cx.config.keep_data)
            }
            Some(Placement::Remote(_)) => {
                // Take the last other node in the replica's story for its provider.
                let provider = self.steps.recorded_steps().iter().rev().find_map(|step| match step.node {
                    StepNode::Node(node) if usize::from(step.replica) == index && node != cx.me => Some(node),
                    StepNode::Node(_) | StepNode::Behind(_) => None,
                });
                ReplicaData::new(UNKNOWN_PLACE, provider.unwrap_or(cx.me), Span::ZERO)
            }
        };

        let replica = &mut self.replicas[index];
        replica.data = Some(data);
        if replica.has_volumes() {
            let certainty = if self.timeline.has_run() { Volumes::Certain } else { Volumes::Likely };
            replica.note_written(cx, certainty);
        }
    }
}
