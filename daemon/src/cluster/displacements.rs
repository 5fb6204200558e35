//! Tells the agent which contracts have lost their room in the cluster.

use kubernetes::Displacement;
use vfabric::messages::{Instance, RuntimeEvent};

use super::Seller;

impl Seller {
    /// Reports each displacement, and repeats it with the later ones, until the node shuts down.
    pub(super) async fn report_displacements(&self) {
        let mut displacements = self.provider.cluster.displacements();
        loop {
            let event = |(id, displacement): (&String, &Displacement)| {
                let allocation = Instance::parse(id).map(|instance| instance.allocation).or_else(|| id.parse().ok())?;
                match displacement {
                    Displacement::Preempted => Some(RuntimeEvent::Preempted { allocation }),
                    Displacement::Overdue => Some(RuntimeEvent::NoRoom { allocation }),
                    _ => None,
                }
            };
            let events: Vec<_> = displacements.borrow_and_update().iter().filter_map(event).collect();
            for event in events {
                if self.agent.send_event(agent::Event::Runtime(event)).await.is_err() {
                    return;
                }
            }
            tokio::select! {
                changed = displacements.changed() => if changed.is_err() { return },
                () = self.agent.closed() => return,
            }
        }
    }
}
