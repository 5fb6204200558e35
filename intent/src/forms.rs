//! Converts workloads to the messages that their providers get.

use rear_proto::workload::{self as message, Program, Purpose};

use super::{Deployment, Image, Port, Workload};

impl From<Image> for Program {
    fn from(image: Image) -> Self {
        match image {
            Image::Wasm { digest, size, mounts } => Self::Component { digest, size, mounts },
            Image::Oci(reference) => Self::Container(reference),
            Image::Pod(pod) => Self::Pod(pod.into()),
        }
    }
}

impl Workload {
    /// Returns it as the replica with this name.
    pub(crate) fn deploy(self, name: String) -> Deployment {
        Self { name, ..self }.into()
    }
}

impl From<Workload> for Deployment {
    fn from(workload: Workload) -> Self {
        // This node counts the failures, and names the protocol in each stream. `Component::replica` opens all ports.
        let Workload {
            name,
            image,
            resources,
            ports,
            all_ports: _,
            args,
            env,
            restart,
            wall,
            reach,
            retries: _,
            images: _,
            image_needs: _,
            data: _,
            kind: _,
        } = workload;
        let ports = ports
            .into_iter()
            .map(|Port { name, port, protocol: _, optional: _ }| message::Port { name, port })
            .collect();
        Self { name, program: image.into(), resources, ports, args, env, restart, wall, reach, purpose: Purpose::Other }
    }
}

#[cfg(test)]
mod tests;
