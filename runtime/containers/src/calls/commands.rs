//! The calls of a pod's owner that a kubelet doesn't have: commands with options, and the restart of one container.

use std::sync::Arc;

use driver::{CallError, text_answer};
use pod_streams::{Purpose, serve_command};
use rear_proto::pod::{Container, PodCommand, PodRequest};

use super::{Answer, one_off, upgraded};
use crate::container::Member;
use crate::pod::current_runs::Run;

pub(crate) fn answer(run: Option<Arc<Run>>, request: PodRequest) -> Answer {
    let Some(run) = run else {
        return Ok(text_answer(503, "the workload isn't running: run `tombolo intents show` to see why"));
    };
    let member =
        |name: &str| run.members.iter().find(|member| member.container.name == name).cloned().ok_or(CallError::Invalid);
    match request {
        PodRequest::Restart(name) => {
            if run.workload.spec.pod.init_containers.iter().any(|init| init.name == name && !init.sidecar) {
                let text = format!(
                    "'{name}' is a one-shot service that runs before other services start: run it again with `tombolo exec --new`"
                );
                return Ok(text_answer(400, text));
            }
            member(&name)?.wants_restart.send_replace(true);
            Ok(text_answer(200, ""))
        }
        PodRequest::Command(command) => {
            let member = member(&command.container)?;
            serve(run, member, command)
        }
        _ => Err(CallError::Unsupported),
    }
}

fn serve(run: Arc<Run>, member: Arc<Member>, mut command: PodCommand) -> Answer {
    if let Some(reason) = refusal(&member.container, &command) {
        return Ok(text_answer(400, reason));
    }
    upgraded(command.upgrade.take(), Purpose::Command, move |stream, accepted| {
        serve_command(stream, accepted, command.streams, move |console| async move {
            if command.one_off {
                return one_off::run(run, member, command, console).await;
            }
            run.workload.engine.exec(&member.name, command.command, command.user, command.streams, console).await
        })
    })
}

fn refusal(container: &Container, command: &PodCommand) -> Option<&'static str> {
    // Any name may stand for root in the container's own files.
    let may_be_root = |user: &str| !user.split(':').next().is_some_and(|id| id.parse().is_ok_and(|id: i32| id > 0));
    if container.non_root && command.user.as_deref().is_some_and(may_be_root) {
        Some("the pod forbids running as root: give a numeric user id other than 0")
    } else if command.one_off && container.worker {
        Some("one-off containers aren't available for jobs: use `tombolo job run`")
    } else if command.entry_point.is_some() && !command.one_off {
        Some("only a one-off container can override the entry point: add --new")
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn container_that_forbids_root_accepts_only_other_numeric_users() {
        let accepts = |non_root, user: &str| {
            let command = PodCommand { user: Some(user.to_owned()), ..PodCommand::default() };
            refusal(&Container { non_root, ..Container::default() }, &command).is_none()
        };
        for user in ["0", "00", "-0", "0:1000", ":1000", "", "root", "toor", "4294967296"] {
            assert!(!accepts(true, user), "{user}");
            assert!(accepts(false, user), "{user}");
        }
        assert!(accepts(true, "1000"));
        assert!(accepts(true, "1000:staff"));
    }
}
