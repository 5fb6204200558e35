//! Passes the messages between REAR and the slots that [share places](crate::replica::shared_places).

use manager_messages::{ToOrchestrator, ToRear};

use super::Manager;
use crate::{messages::Effect, replica::shared_places::request_of};

impl Manager {
    /// Handles a message from another manager of this node. One about a shared place concerns each of its members.
    pub(super) fn receive(&mut self, cx: &mut kernel::Context<'_, Effect>, message: ToOrchestrator) {
        let request = if self.shared_requests.is_empty() { None } else { request_of(&message) };
        let Some((request, intent)) = request.and_then(|request| Some((request, *self.shared_requests.get(&request)?)))
        else {
            return self.handle_message(cx, message);
        };

        let mut places = self.intents.get_mut(&intent).map(|state| &mut state.set.shared_places);
        let distributed = places.as_mut().and_then(|places| places.distribute(&message));
        if places.is_none_or(|places| places.requests().all(|known| known != request)) {
            self.shared_requests.remove(&request);
        }
        let Some((copies, to_release)) = distributed else { return self.handle_message(cx, message) };
        if let Some(request) = to_release {
            cx.emit(Effect::Rear(ToRear::Release { request }));
        }
        for copy in copies {
            self.handle_message(cx, copy);
        }
    }
}
