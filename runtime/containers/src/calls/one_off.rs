//! A one-off container: runs a command with the image, settings, volumes and network of one of a pod's containers.
//!
//! It is removed when its command ends, its client leaves, or the pod's run ends; after a crash, by the node's next run.

mod limits;

use std::sync::Arc;
use std::time::Duration;

use bollard::errors::Error;
use bollard::models::{ContainerCreateBody, HealthConfig, HostConfigLogConfig};
use bollard::query_parameters::ResizeContainerTTYOptionsBuilder;
use pod_streams::{Console, Size};
use rear_proto::pod::PodCommand;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::{attach_terminal, copy};
use crate::container::Member;
use crate::cpu::weights::Weight;
use crate::engine::errors::public_message;
use crate::engine::{Engine, Exit};
use crate::pod::current_runs::Run;

/// Time for an interrupted command to finish. The stop of its pod waits for it.
const STOP_GRACE: Duration = Duration::from_secs(3);
/// How long a command waits for the previous one, which may have just been interrupted.
const TURN_TIMEOUT: Duration = Duration::from_secs(15);
/// A quarter of the usual weight: other containers come first, but it doesn't starve on a busy machine.
const CPU_WEIGHT: i64 = 256;
const STOPPED: &str = "the workload, or its provider's daemon, has stopped";

struct OneOff {
    run: Arc<Run>,
    /// The container whose settings it has.
    member: Arc<Member>,
    command: PodCommand,
    /// Its name in the engine.
    name: String,
}

/// Runs the command, and returns its exit code. The container is also removed if this is dropped.
pub(crate) async fn run(
    run: Arc<Run>,
    member: Arc<Member>,
    command: PodCommand,
    console: Console,
) -> Result<i64, String> {
    let turn = timeout(TURN_TIMEOUT, Arc::clone(&run.one_off).lock_owned()).await;
    let turn =
        turn.map_err(|_| "the workload already has a one-off container: end the command in that container first")?;
    let stop = run.ended.child_token();
    let _stop_on_drop = stop.clone().drop_guard();
    let workload = Arc::clone(&run.workload);
    let one_off = OneOff { name: workload.engine.one_off(&workload.spec.id), run, member, command };
    let task = workload.creations.clone().spawn(async move {
        let _turn = turn;
        if stop.is_cancelled() {
            return Err(STOPPED.to_owned());
        }
        let result = one_off.run_until(&stop, console).await;
        workload.engine.remove_one_off(&workload.spec.id).await;
        result
    });
    task.await.map_err(|error| error.to_string())?
}

impl OneOff {
    async fn run_until(&self, stop: &CancellationToken, console: Console) -> Result<i64, String> {
        let Self { run, member, command, name } = self;
        let engine = &run.workload.engine;
        engine.remove(name).await.map_err(refused)?;
        engine.create(name, self.settings().await?, engine.defaults_for(&run.workload.spec)).await.map_err(refused)?;
        let streams = command.streams;
        let attached =
            if streams.tty { attach_terminal(name, streams).await } else { engine.attach_pipes(name, streams).await };
        let attached = attached.map_err(refused)?;
        let started_at = engine.start(name, !member.gpus.is_empty()).await.map_err(refused)?;
        let client = console.output.clone();
        let resize = |Size { width, height }| {
            let size = ResizeContainerTTYOptionsBuilder::default().w(width.into()).h(height.into()).build();
            engine.docker.resize_container_tty(name, size)
        };
        let running = async {
            copy(attached, streams, console, resize).await;
            engine.wait(name, started_at.as_deref()).await
        };
        let exit = tokio::select! {
            exit = running => Some(exit.map_err(refused)?),
            reason = limits::enforce(run, member, name) => return Err(reason),
            () = stop.cancelled() => None,
            () = client.until_gone() => None,
        };
        match exit {
            Some(Exit::Ended { code: 1.., out_of_memory: true, .. }) => Err(limits::out_of_memory(member.limits)),
            Some(Exit::Ended { code, .. }) => Ok(code),
            Some(Exit::Restarted) | None => {
                let _ = engine.stop(name, STOP_GRACE).await;
                Err(STOPPED.to_owned())
            }
        }
    }

    async fn settings(&self) -> Result<ContainerCreateBody, String> {
        let Self { run, member, command, name } = self;
        let plan = member.plan(&run.workload)?;
        let mut body = run.workload.engine.container_settings(name, plan, &run.volumes).await.map_err(refused)?;
        if let Some(program) = &command.entry_point {
            let words = [program].into_iter().filter(|program| !program.is_empty()).chain(&command.command);
            body.entrypoint = Some(words.cloned().collect());
            body.cmd = None;
        } else if !command.command.is_empty() {
            body.cmd = Some(command.command.clone());
        }
        let host = body.host_config.get_or_insert_default();
        (host.cpu_shares, host.blkio_weight) = if run.workload.is_guest {
            run.workload.engine.weights(Weight::Low, member.limits)
        } else {
            (Some(CPU_WEIGHT), None)
        };
        // Its output may be the dump of a database.
        host.log_config = Some(HostConfigLogConfig { typ: Some("none".to_owned()), config: None });
        Ok(ContainerCreateBody {
            user: command.user.clone().or(body.user),
            tty: Some(command.streams.tty),
            open_stdin: Some(command.streams.stdin),
            stdin_once: Some(command.streams.stdin),
            healthcheck: Some(HealthConfig { test: Some(vec!["NONE".to_owned()]), ..HealthConfig::default() }),
            ..body
        })
    }
}

impl Engine {
    /// After a failure, the container goes with the next one-off command, or with the pod's stop.
    pub(crate) async fn remove_one_off(&self, id: &str) {
        if let Err(error) = self.remove(&self.one_off(id)).await {
            tracing::warn!(id, %error, "cannot remove a one-off container");
        }
    }
}

fn refused(error: Error) -> String {
    tracing::debug!(%error, "cannot run a one-off container");
    public_message(&error)
}
