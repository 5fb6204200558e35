//! The queue of inputs that the managers still have to handle.

use std::collections::{BTreeSet, VecDeque};

use kernel::Rng;

use crate::route::ManagerInput;

/// The pending inputs of all managers.
#[derive(Debug, Default)]
pub(crate) struct InputQueue {
    /// All inputs, in order of arrival.
    inputs: VecDeque<ManagerInput>,
    /// In simulations: draws at random which manager is next.
    shuffle: Option<Rng>,
}

impl InputQueue {
    /// Draws the next manager at random from now on. Each manager still gets its own inputs in order of arrival.
    pub(crate) fn shuffle(&mut self, rng: Rng) {
        self.shuffle = Some(rng);
    }

    /// Adds an input.
    pub(crate) fn push(&mut self, input: ManagerInput) {
        self.inputs.push_back(input);
    }

    /// Removes and returns the next input.
    pub(crate) fn pop(&mut self) -> Option<ManagerInput> {
        let Some(rng) = &mut self.shuffle else { return self.inputs.pop_front() };

        // Draw one of the managers that have inputs, and take that manager's oldest input.
        let waiting: BTreeSet<_> = self.inputs.iter().map(ManagerInput::manager).collect();
        let drawn = usize::try_from(rng.below(waiting.len() as u64)).ok()?;
        let manager = *waiting.iter().nth(drawn)?;
        let position = self.inputs.iter().position(|input| input.manager() == manager)?;
        self.inputs.remove(position)
    }

    /// Frees the memory of the empty queue. Inputs come in bursts, so the queue would otherwise stay as large as the
    /// largest burst.
    pub(crate) fn free_memory(&mut self) {
        self.inputs = VecDeque::new();
    }
}
