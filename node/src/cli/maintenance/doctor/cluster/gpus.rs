//! The GPUs of a cluster: those on offer, and the obstacles of the others.

use daemon::cluster::Limits;
use kubernetes::{GpuObstacle, GpuSurvey, UnusableGpus};
use rear_proto::gpu::Description;

use super::Check;

pub(super) const ID: &str = "cluster-gpus";
/// Most machines that one line names.
const MAX_NAMED: usize = 3;

/// GPUs with the same state, on any machines.
#[derive(Default)]
struct Group<'a> {
    /// `None` for an unknown number.
    counts: Vec<(&'a Description, Option<u64>)>,
    machines: Vec<&'a str>,
}

/// Returns one line about all GPUs, and a warning for each obstacle.
pub(super) fn checks(survey: &GpuSurvey, limits: Limits) -> Vec<Check> {
    let (mut offered, mut own, mut used, mut kept) = <(Group, Group, Group, Group)>::default();
    let (mut unhealthy, mut closed) = <(Group, Group)>::default();
    let mut unusable: Vec<(&GpuObstacle, Group)> = Vec::new();
    for machine in &survey.open {
        for pool in &machine.gpus {
            let count = limits.offered_gpus(pool);
            for (group, count) in [
                (if limits.is_domain_only(pool) { &mut own } else { &mut offered }, count),
                (&mut used, pool.all.saturating_sub(pool.free)),
                (&mut kept, pool.free.saturating_sub(count)),
                (&mut unhealthy, pool.unhealthy),
            ] {
                group.add(&machine.name, &pool.description, Some(count));
            }
        }
        for UnusableGpus { description, count, obstacle } in &machine.unusable_gpus {
            if !unusable.iter().any(|(known, _)| *known == obstacle) {
                unusable.push((obstacle, Group::default()));
            }
            for (_, group) in unusable.iter_mut().filter(|(known, _)| *known == obstacle) {
                group.add(&machine.name, description, *count);
            }
        }
    }
    for machine in &survey.closed {
        let pools = machine.gpus.iter().map(|pool| (&pool.description, Some(pool.all.saturating_add(pool.unhealthy))));
        for (description, count) in
            pools.chain(machine.unusable_gpus.iter().map(|pool| (&pool.description, pool.count)))
        {
            closed.add(&machine.name, description, count);
        }
    }
    let states = [
        ("offered", &offered),
        (
            "offered to this domain only (to include partners, set `runtime.time-sliced-for-partners = true`, \
             or `timeSlicedForPartners` in the chart)",
            &own,
        ),
        ("used by the cluster's own pods", &used),
        ("kept by `runtime.keep-percent`", &kept),
    ];
    let states = states.iter().filter_map(|(state, group)| Some(format!("{state}: {}", group.gpus()?)));
    let states = states.collect::<Vec<_>>().join("; ");
    let mut checks = vec![match (survey.open.is_empty() && survey.closed.is_empty(), survey.hides_slices) {
        (true, false) => Check::skipped(ID, "no machine in the cluster reports a GPU"),
        (true, true) => Check::skipped(
            ID,
            "no device plugin reports a GPU, and this node lacks permission to list GPUs that a DRA driver manages; to \
             grant it, apply the ClusterRoles of `deploy/kubernetes` again, or update the chart",
        ),
        (false, _) if states.is_empty() => Check::skipped(ID, "no GPU is offered"),
        (false, _) => Check::ok(ID, states),
    }];
    checks.extend(unhealthy.warning(
        "their driver reports them as unhealthy",
        "read the log of the vendor's device plugin or DRA driver on those machines",
    ));
    checks.extend(closed.warning(
        "their machines are cordoned, aren't ready, or have a taint that isn't named after a GPU resource",
        "`kubectl describe node` shows the cause; to reserve a machine for GPU workloads, name the taint after the \
         GPU resource, such as `nvidia.com/gpu`",
    ));
    checks.extend(unusable.iter().filter_map(|(obstacle, group)| {
        let (cause, remedy) = explain(obstacle, survey.hides_slices);
        group.warning(&cause, &remedy)
    }));
    checks
}

/// Returns the cause and the remedy.
fn explain(obstacle: &GpuObstacle, hides_slices: bool) -> (String, String) {
    let plugin = "install the vendor's device plugin";
    match obstacle {
        GpuObstacle::NoPlugin if hides_slices => (
            "no device plugin reports them, and this node's service account isn't allowed to read ResourceSlices"
                .to_owned(),
            format!(
                "{plugin}; if you use a DRA driver instead, let this node read ResourceSlices: apply the ClusterRoles \
                 of `deploy/kubernetes` again, or update the chart"
            ),
        ),
        GpuObstacle::NoPlugin => {
            ("they only appear in node labels, so pods can't request them".to_owned(), plugin.to_owned())
        }
        GpuObstacle::NoResource { driver } => (
            format!(
                "the DRA driver {driver} manages these GPUs, but no DeviceClass lets pods request them as a resource"
            ),
            format!(
                "set `spec.extendedResourceName: {}/gpu` in their DeviceClass (this needs Kubernetes 1.36 or the \
                 feature gate DRAExtendedResource), or {plugin}",
                driver.trim_start_matches("gpu.")
            ),
        ),
        GpuObstacle::UnknownSelector { class } => (
            format!("this node can't tell which devices the DeviceClass {class} gives to a pod"),
            format!(
                "make the DeviceClass select devices only by `device.driver` and the attribute `type`, and remove \
                 any `config` from it; alternatively, {plugin}"
            ),
        ),
        GpuObstacle::SeveralKinds { class } => (
            format!("the DeviceClass {class} may give a pod a different kind of device than it asked for"),
            format!(
                "make the DeviceClass select one `type` of device, and use only one GPU model in each machine; \
                alternatively, {plugin}"
            ),
        ),
    }
}

impl<'a> Group<'a> {
    fn add(&mut self, machine: &'a str, description: &'a Description, count: Option<u64>) {
        if count == Some(0) {
            return;
        }
        // The text has no driver.
        match self.counts.iter_mut().find(|(known, _)| known.counted(1) == description.counted(1)) {
            Some((_, sum)) => *sum = sum.zip(count).map(|(sum, count)| sum.saturating_add(count)),
            None => self.counts.push((description, count)),
        }
        if !self.machines.contains(&machine) {
            self.machines.push(machine);
        }
    }

    /// Describes its GPUs; `None` if it has none.
    fn gpus(&self) -> Option<String> {
        let texts =
            self.counts.iter().map(|(kind, count)| count.map_or_else(|| kind.name(), |count| kind.counted(count)));
        texts.reduce(|all, text| format!("{all} and {text}"))
    }

    fn warning(&self, cause: &str, remedy: &str) -> Option<Check> {
        let mut machines = self.machines.iter().take(MAX_NAMED).copied().collect::<Vec<_>>().join(", ");
        if self.machines.len() > MAX_NAMED {
            machines = format!("{machines} and {} more", self.machines.len() - MAX_NAMED);
        }
        Some(Check::warning(ID, format!("not offered on {machines}: {}; {cause}", self.gpus()?), remedy))
    }
}

#[cfg(test)]
mod tests {
    use daemon::config::Config;
    use kernel::Quantity;
    use kubernetes::{GpuPool, Machine};
    use rear_proto::gpu::Share;

    use super::{super::super::Outcome, *};

    fn l4() -> Description {
        let model = Some("NVIDIA-L4".to_owned());
        let memory = Some(Quantity::bytes(24 << 30));
        Description { model, memory, ..Description::default() }
    }

    fn with(pool: GpuPool) -> Machine {
        Machine { name: "a".to_owned(), gpus: vec![pool], ..Machine::default() }
    }

    fn lines(survey: &GpuSurvey) -> Vec<(Outcome, String)> {
        let checks = checks(survey, Limits::of(&Config::default().runtime));
        checks.into_iter().map(|check| (check.result, check.found)).collect()
    }

    #[test]
    fn each_gpu_is_offered_or_has_a_reason() {
        let pool = GpuPool { description: l4(), all: 7, free: 5, unhealthy: 1, ..GpuPool::default() };
        let states = "offered: 4 × NVIDIA-L4, 24 GiB each; used by the cluster's own pods: 2 × NVIDIA-L4, 24 GiB each; \
                      kept by `runtime.keep-percent`: 1 × NVIDIA-L4, 24 GiB";
        let warning = "not offered on a: 1 × NVIDIA-L4, 24 GiB; their driver reports them as unhealthy";
        assert_eq!(
            lines(&GpuSurvey { open: vec![with(pool)], ..GpuSurvey::default() }),
            [(Outcome::Ok, states.to_owned()), (Outcome::Warning, warning.to_owned())]
        );
    }

    #[test]
    fn line_for_time_sliced_gpus_names_the_setting() {
        let description = Description { share: Share::TimeSliced, ..l4() };
        let open = vec![with(GpuPool { description, all: 4, free: 4, ..GpuPool::default() })];
        let found = lines(&GpuSurvey { open, ..GpuSurvey::default() });
        assert!(found.len() == 1, "{found:?}");
        assert!(found[0].1.contains("runtime.time-sliced-for-partners"), "{found:?}");
    }

    #[test]
    fn missing_rights_for_slices_warn_only_if_labels_name_gpus() {
        let mut survey = GpuSurvey { hides_slices: true, ..GpuSurvey::default() };
        assert_eq!(lines(&survey).iter().map(|line| &line.0).collect::<Vec<_>>(), [&Outcome::Skipped]);
        let unusable_gpus = vec![UnusableGpus { description: l4(), count: None, obstacle: GpuObstacle::NoPlugin }];
        survey.open.push(Machine { name: "a".to_owned(), unusable_gpus, ..Machine::default() });
        let found = lines(&survey);
        assert!(found[1].0 == Outcome::Warning, "{found:?}");
        assert!(found[1].1.ends_with("isn't allowed to read ResourceSlices"), "{found:?}");
    }
}
