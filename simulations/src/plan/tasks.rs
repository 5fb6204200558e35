//! Jobs with tasks: their intents, and the program that stands for a task in a simulated world.

use kernel::{Quantity, Rng, Span};
use orchestrator::intent::{Deployment, Image, Intent, Tasks, Worker};
use rear_proto::{
    pod::{Container, Pod},
    workload::{Cause, Restart},
};

use crate::scenario::{Range, TaskLoad};

/// The first argument of a task; its shortest and longest time and its failures follow.
const TASK: &str = "task";
/// The storage of a slot with a worker.
const SLOT_BYTES: u64 = 1 << 20;

/// The program of a task, which only takes time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct TaskProgram {
    pub(crate) duration: Range<Span>,
    /// The attempts in a thousand that fail.
    failures: u64,
}

impl TaskProgram {
    /// Returns the program of a workload; `None` if it runs no tasks.
    pub(crate) fn of(workload: &Deployment) -> Option<Self> {
        match workload.pod() {
            Some(pod) => Self::parse(&pod.containers.first()?.args),
            None => Self::parse(&workload.args),
        }
    }

    fn parse(args: &[String]) -> Option<Self> {
        let [first, least, most, failures] = args else { return None };
        let duration = Range { least: Span(least.parse().ok()?), most: Span(most.parse().ok()?) };
        (first == TASK).then_some(Self { duration, failures: failures.parse().ok()? })
    }

    fn args(self) -> Vec<String> {
        let numbers = [self.duration.least.0, self.duration.most.0, self.failures];
        [TASK.to_owned()].into_iter().chain(numbers.map(|number| number.to_string())).collect()
    }

    /// Draws the duration of an attempt, and its failure.
    pub(crate) fn draw(&self, rng: &mut Rng) -> (Span, Option<Cause>) {
        (self.duration.draw(rng), (rng.below(1000) < self.failures).then_some(Cause::Exited(1)))
    }
}

impl TaskLoad {
    /// Gives these tasks to the workloads of an intent with components.
    pub fn apply_to(&self, intent: &mut Intent) {
        let args = TaskProgram { duration: self.duration, failures: self.failures.into() }.args();
        intent.priority = self.priority;
        for component in &mut intent.workloads {
            let workload = &mut component.workload;
            workload.ports.clear();
            workload.restart = if self.once { Restart::Never } else { Restart::OnFailure };
            workload.retries = Some(self.retries);
            workload.resources.gpu = self.gpu;
            if self.worker {
                let name = "task".to_owned();
                let image = "task:1".to_owned();
                let container = Container { name, image, args: args.clone(), ..Container::default() };
                workload.image = Image::Pod(Box::new(Pod::single(container)));
                workload.resources.storage = Quantity::bytes(SLOT_BYTES);
            } else {
                workload.args.clone_from(&args);
            }
            component.replicas = self.at_once;
            component.tasks =
                Some(Tasks { count: self.count, worker: self.worker.then(Worker::default), ..Tasks::default() });
        }
    }
}
