//! The trait of all managers: synchronous state machines that decide and do no I/O.

use crate::{ClockCorrection, Time};

/// When a manager wants to be woken, and a word that gives the reason.
pub type Wake = (Time, &'static str);

/// A synchronous state machine: inputs and the current time go in, effects come out.
///
/// The same inputs at the same times, with the same seed, give the same effects. A manager doesn't know the other
/// managers: the agent's route table names the receiver of each effect.
pub trait Manager {
    /// Events and messages that this manager handles.
    type Input;
    /// Actions and messages that this manager can request.
    type Effect;

    /// Handles one input and appends the resulting effects to `out`.
    fn handle(&mut self, now: Time, input: Self::Input, out: &mut Vec<Self::Effect>);

    /// Returns the earliest time at which [`wake`](Self::wake) has work to do.
    fn next_wake(&self) -> Option<Wake>;

    /// Does the work that is due at `now`; does nothing when called early.
    fn wake(&mut self, now: Time, out: &mut Vec<Self::Effect>);

    /// Adjusts to a clock that was set: moves every remembered time of this node's own clock along with it, and writes
    /// the rows that this changes. If the clock was set while the node was down, this call comes before the start.
    ///
    /// The default does nothing, for managers that remember no times.
    fn clock_set(&mut self, set: &ClockCorrection, out: &mut Vec<Self::Effect>) {
        let _ = (set, out);
    }
}

/// The time of a manager's present input, and the effects that it has caused so far. Handlers take it as their first argument.
#[derive(Debug)]
pub struct Context<'a, E> {
    /// The time of the input.
    pub now: Time,
    /// The effects, in their order.
    pub out: &'a mut Vec<E>,
}

impl<'a, E> Context<'a, E> {
    /// Makes a context that appends to `out`.
    pub const fn new(now: Time, out: &'a mut Vec<E>) -> Self {
        Self { now, out }
    }

    /// Appends an effect.
    pub fn emit(&mut self, effect: E) {
        self.out.push(effect);
    }

    /// Appends several effects.
    pub fn emit_all(&mut self, effects: impl IntoIterator<Item = E>) {
        self.out.extend(effects);
    }
}
