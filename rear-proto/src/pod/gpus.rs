//! Division of a pod's GPUs among its containers.

use std::ops::Range;

use super::Pod;

impl Pod {
    /// Returns the number of GPUs that its containers ask for at the same time.
    pub fn gpus(&self) -> u64 {
        self.asked_gpus().map(|numbers| numbers.end).max().unwrap_or_default()
    }

    /// Returns whether its containers share their GPUs, with each other or with other pods of their contract.
    pub fn shares_gpus(&self) -> bool {
        self.all_containers().any(|container| container.first_gpu.is_some())
    }

    /// Returns for each of [`Self::all_containers`] which of the pod's `total` GPUs it gets, numbered from zero. If no container
    /// asks for any, the first one after the init containers gets all.
    pub fn divide_gpus(&self, total: u64) -> Vec<Range<u64>> {
        let is_open = self.gpus() == 0;
        let first = self.init_containers.len();
        let given = |(number, asked): (usize, Range<u64>)| {
            if is_open && number == first { 0..total } else { asked.start.min(total)..asked.end.min(total) }
        };
        self.asked_gpus().enumerate().map(given).collect()
    }

    /// An init container that is no sidecar ends before the next one starts, and leaves its GPUs to it.
    fn asked_gpus(&self) -> impl Iterator<Item = Range<u64>> {
        self.all_containers().enumerate().scan(0, |taken, (number, container)| {
            let first = container.first_gpu.map_or(*taken, u64::from);
            let numbers = first..first + u64::from(container.gpus);
            if container.sidecar || number >= self.init_containers.len() {
                *taken = numbers.end.max(*taken);
            }
            Some(numbers)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pod::Container;

    fn with(gpus: u32) -> Container {
        Container { gpus, ..Container::default() }
    }

    #[test]
    fn sidecar_that_is_listed_first_gets_no_gpu() {
        let pod = Pod { containers: vec![with(0), with(2), with(1)], ..Pod::default() };
        assert_eq!((pod.gpus(), pod.divide_gpus(3)), (3, vec![0..0, 0..2, 2..3]));
    }

    #[test]
    fn init_container_leaves_its_gpus_and_a_sidecar_keeps_them() {
        let init_containers = vec![Container { sidecar: true, ..with(1) }, with(2)];
        let pod = Pod { init_containers, containers: vec![with(1)], ..Pod::default() };
        assert_eq!((pod.gpus(), pod.divide_gpus(3)), (3, vec![0..1, 1..3, 1..2]));
    }

    #[test]
    fn containers_that_name_their_gpus_share_them() {
        let from = |first, gpus| Container { first_gpu: Some(first), ..with(gpus) };
        let pod = Pod { containers: vec![from(0, 2), from(0, 1), from(1, 1)], ..Pod::default() };
        assert_eq!((pod.gpus(), pod.divide_gpus(2)), (2, vec![0..2, 0..1, 1..2]));
    }

    #[test]
    fn first_container_gets_the_gpus_that_none_asks_for() {
        let pod = Pod { init_containers: vec![with(0)], containers: vec![with(0), with(0)], ..Pod::default() };
        assert_eq!(pod.divide_gpus(2), [0..0, 0..2, 0..0]);
    }
}
