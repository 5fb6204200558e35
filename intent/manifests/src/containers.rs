//! Containers.

use k8s_openapi::api::core::v1::Container as Written;
use rear_proto::pod::Container;

use crate::{
    probes,
    report::At,
    scope::Scope,
    security::{self, Inherited},
    variables, volumes,
};

/// Reads a container.
pub(crate) fn read(container: &Written, inherited: Inherited, at: &At, scope: &mut Scope<'_>) -> Container {
    let Written {
        args,
        command,
        image,
        image_pull_policy,
        lifecycle,
        liveness_probe,
        name,
        readiness_probe,
        restart_policy,
        restart_policy_rules,
        security_context,
        startup_probe,
        stdin,
        tty,
        volume_devices,
        volume_mounts,
        working_dir,
        // `variables.rs`, `ports.rs` and `resources.rs` read these.
        env: _,
        env_from: _,
        ports: _,
        resources: _,
        // No changes of the resources while the pod runs, no messages in files.
        resize_policy: _,
        stdin_once: _,
        termination_message_path: _,
        termination_message_policy: _,
    } = container;
    let Some(image) = image.clone().filter(|image| !image.is_empty()) else {
        at.field("image").refuse("the image is missing");
        return Container::default();
    };
    let has_devices = volume_devices.as_ref().is_some_and(|devices| !devices.is_empty());
    at.refuse_if(has_devices, "volumeDevices", "block devices are not supported: mount a volume");
    let has_rules = restart_policy_rules.as_ref().is_some_and(|rules| !rules.is_empty());
    at.refuse_if(has_rules, "restartPolicyRules", "exit codes can't decide about restarts: remove this field");
    let limits = scope.shares.limits_of(name);
    let probe = |probe: &Option<_>, field: &str| {
        probe.as_ref().and_then(|probe| probes::read(probe, scope.ports, &at.field(field)))
    };
    let mut read = Container {
        name: name.clone(),
        image,
        // Kubernetes also asks for each `latest`, but people run images that only their own machine has.
        always_pull: image_pull_policy.as_deref() == Some("Always"),
        command: command.clone().unwrap_or_default(),
        args: args.clone().unwrap_or_default(),
        working_dir: working_dir.clone().filter(|folder| !folder.is_empty()),
        cpu: limits.cpu,
        memory: limits.memory,
        gpus: scope.shares.gpus_of(name),
        startup_probe: probe(startup_probe, "startupProbe"),
        readiness_probe: probe(readiness_probe, "readinessProbe"),
        liveness_probe: probe(liveness_probe, "livenessProbe"),
        pre_stop: lifecycle.as_ref().and_then(|lifecycle| probes::pre_stop(lifecycle, &at.field("lifecycle"))),
        stop_signal: lifecycle.as_ref().and_then(|lifecycle| lifecycle.stop_signal.clone()),
        mounts: volumes::mounts(volume_mounts.as_deref().unwrap_or_default(), at, scope),
        // There is no terminal, but programs that wait for one don't end.
        stdin: *stdin == Some(true) || *tty == Some(true),
        worker: false,
        sidecar: restart_policy.as_deref() == Some("Always"),
        ..Container::default()
    };
    read.env = variables::read(container, at, scope);
    read.read_ulimits();
    security::read(security_context.as_ref(), inherited, &mut read, &at.field("securityContext"));
    read
}
