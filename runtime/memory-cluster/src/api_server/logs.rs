//! The output of containers. Of the parameters, it knows `follow`, `timestamps`, `sinceTime` and `tailLines`.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures::stream;
use http_body_util::{BodyExt as _, StreamBody};
use hyper::{
    Response,
    body::{Bytes, Frame},
};
use k8s_openapi::jiff::Timestamp;
use serde_json::Value;

use super::{ApiServer, Body};
use crate::{admission::Refusal, kubelet::status_of, selectors::Query};

/// The output of all containers.
#[derive(Default)]
pub(super) struct Logs {
    /// The lines with their times, by the uid of the pod and the name of the container.
    lines: BTreeMap<(String, String), Vec<(Timestamp, String)>>,
    /// How often the server has closed all streams.
    closings: usize,
    /// The time that the server takes for each line.
    delay: Option<Duration>,
}

impl ApiServer {
    /// Adds a line to the output of a container.
    pub fn print(&self, pod: &str, container: &str, text: &str) {
        let key = key(&self.find(pod).unwrap(), container);
        self.logs.send_modify(|logs| {
            let lines = logs.lines.entry(key).or_default();
            // The clock may stand still.
            let after_last = lines.last().map(|(last, _)| *last + Duration::from_micros(1));
            lines.push((after_last.unwrap_or_default().max(self.now()), text.to_owned()));
        });
    }

    /// Closes all streams of output, as API servers do from time to time.
    pub fn close_logs(&self) {
        self.logs.send_modify(|logs| logs.closings += 1);
    }

    /// Makes each line of output take some time, as at a busy kubelet.
    pub fn delay_logs(&self, delay: Duration) {
        self.logs.send_modify(|logs| logs.delay = Some(delay));
    }

    pub(super) fn log(self: Arc<Self>, path: &str, query: &Query) -> Result<Response<Body>, Refusal> {
        let path = path.strip_suffix("/log").unwrap().to_owned();
        let pod = self.find(&path).ok_or(404_u16)?;
        let container = query["container"].clone();
        let has_run = |status: &Value| status["state"]["waiting"].is_null() || !status["lastState"].is_null();
        if !status_of(&pod, &container).is_some_and(has_run) {
            return Err(Refusal(400, format!("container \"{container}\" in {path} is waiting to start")));
        }
        let is_set = |name: &str| query.get(name).is_some_and(|value| value == "true");
        let follows = is_set("follow");
        let has_times = is_set("timestamps");
        let key = key(&pod, &container);
        let since: Timestamp = query.get("sinceTime").map(|time| time.parse().unwrap()).unwrap_or_default();
        let tail = query.get("tailLines").map_or(usize::MAX, |count| count.parse().unwrap());
        let first = self.logs.borrow().lines.get(&key).map_or(0, Vec::len).saturating_sub(tail);
        let closings = self.logs.borrow().closings;
        let lines = stream::unfold(first, move |mut next| {
            let server = Arc::clone(&self);
            let path = path.clone();
            let key = key.clone();
            async move {
                let mut changes = server.changes();
                let mut logs = server.logs.subscribe();
                while logs.borrow().closings == closings {
                    let line = logs.borrow().lines.get(&key).and_then(|lines| lines.get(next).cloned());
                    if let Some((time, text)) = line {
                        next += 1;
                        if time < since {
                            continue;
                        }
                        let delay = logs.borrow().delay;
                        if let Some(delay) = delay {
                            tokio::time::sleep(delay).await;
                        }
                        let line = if has_times { format!("{time:.9} {text}\n") } else { format!("{text}\n") };
                        return Some((Ok(Frame::data(Bytes::from(line))), next));
                    }
                    // The stream ends with the container.
                    status_of(&server.find(&path)?, &key.1)?["state"].get("running").filter(|_| follows)?;
                    tokio::select! {
                        changed = changes.changed() => changed.ok()?,
                        changed = logs.changed() => changed.ok()?,
                    }
                }
                None
            }
        });
        Ok(Response::new(StreamBody::new(lines).boxed_unsync()))
    }
}

fn key(pod: &Value, container: &str) -> (String, String) {
    (pod["metadata"]["uid"].to_string(), container.to_owned())
}
