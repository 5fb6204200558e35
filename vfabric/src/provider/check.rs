//! Checks of a customer's workload, before it uses any resources.

use kernel::{Resource, Resources};
use manager_messages::{Deployment, Program};
use rear_proto::{
    Code, Refusal,
    limits::{MAX_ARGUMENTS, MAX_LABEL, MAX_PORTS, port_name},
};

/// Limit for environment variables.
const MAX_ENV: usize = 256;
/// Limit for outside hosts that the workload may reach.
const MAX_REACH: usize = 32;
/// Limit for the bytes of text in all of them together: half of Linux's limit for one program.
const MAX_TEXT: usize = 64 << 10;

/// Checks that a workload is well formed and of a reasonable size.
///
/// # Errors
/// A sentence that names the invalid part and the problem.
pub(crate) fn well_formed(workload: &Deployment) -> Result<(), Refusal> {
    let Deployment { name, ports, args, env, reach, .. } = workload;
    let malformed = |text: String| Err(Refusal::new(Code::Malformed, text));
    // Workloads are named by the same rule as ports.
    if port_name(name).is_err() {
        let name: String = name.chars().take(MAX_LABEL).collect();
        return malformed(format!(
            "invalid workload name '{name}': use at most {MAX_LABEL} lower-case letters, digits and '-'"
        ));
    }
    for (what, count, most) in [
        ("ports", ports.len(), MAX_PORTS),
        ("arguments", args.len(), MAX_ARGUMENTS),
        ("variables", env.len(), MAX_ENV),
        ("hosts to reach", reach.len(), MAX_REACH),
    ] {
        if count > most {
            let text = format!("workload '{name}' has {count} {what}, over the limit of {most}");
            return Err(Refusal::new(Code::TooLarge, text));
        }
    }
    let reference = match workload.program() {
        // The size of a pod was checked on arrival.
        Program::Component { .. } | Program::Pod(_) | Program::InvalidPod(_) => "",
        Program::Container(reference) => reference,
        Program::Account { service } => service,
    };
    let texts = || {
        let variables = env.iter().flat_map(|(name, value)| [name, value]);
        args.iter().chain(variables).chain(reach).map(String::as_str).chain([reference])
    };
    if texts().map(str::len).sum::<usize>() > MAX_TEXT {
        let text = format!("arguments and variables of workload '{name}' exceed the limit of {MAX_TEXT} bytes");
        return Err(Refusal::new(Code::TooLarge, text));
    }
    if texts().any(|text| text.contains('\0')) || env.keys().any(|key| key.is_empty() || key.contains('=')) {
        return malformed(format!(
            "workload '{name}' has an argument or variable that contains a zero byte, or a variable \
            with an invalid name"
        ));
    }
    for (at, port) in ports.iter().enumerate() {
        let again = ports[..at].iter().any(|other| other.name == port.name);
        if again || port.port == 0 || port_name(&port.name).is_err() {
            return malformed(format!(
                "port {} of workload '{name}' needs a port number other than 0 and a valid, unique name",
                at + 1
            ));
        }
    }
    Ok(())
}

/// Checks that a workload fits into a partition beside the others there. `most` is the limit for their number if the
/// partition has no number of pods.
///
/// # Errors
/// `TooLarge`, with the name of the resource.
pub(crate) fn fits<'a>(
    workload: &Deployment,
    others: impl Iterator<Item = &'a Deployment>,
    partition: &Resources,
    most: u32,
) -> Result<(), Refusal> {
    let refused =
        |why: String| Refusal::new(Code::TooLarge, format!("workload '{}' does not fit: {why}", workload.name));
    let pods = partition.pods.to_units();
    let most = if pods == 0 { u64::from(most) } else { pods };
    let (mut left, mut count) = (*partition, 0);
    for other in others {
        count += 1;
        // The others did fit, but the data of stopped workloads may have taken their storage since.
        left = left.saturating_sub(&takes(other, partition));
    }
    if count >= most {
        return Err(refused(format!("the limit of {most} pods has been reached")));
    }
    left.holds(&takes(workload, partition)).map_err(|shortage| refused(shortage.to_string()))
}

/// Returns the resources of a partition that a workload can take. If it names no cores or no memory, it can take all,
/// because nothing limits it to less.
fn takes(workload: &Deployment, partition: &Resources) -> Resources {
    let mut takes = workload.resources;
    for resource in [Resource::Cpu, Resource::Memory] {
        if takes.of(resource).is_zero() {
            *takes.of_mut(resource) = partition.of(resource);
        }
    }
    takes
}
