//! Converts workloads to the messages that their providers get.

use rear_proto::workload as message;

use super::{Deployment, Image, Port, Workload};

impl From<Image> for message::Image {
    fn from(image: Image) -> Self {
        match image {
            Image::Wasm { digest, size, mounts } if mounts.is_empty() => Self::Wasm { digest, size },
            Image::Wasm { digest, size, mounts } => {
                Self::Component { digest, size, mounts, extensions: Default::default() }
            }
            Image::Oci(reference) => Self::Oci(reference),
            Image::Pod(pod) => Self::Pod(pod.to_json()),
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
        message::Workload::from(workload).into()
    }
}

impl From<Workload> for message::Workload {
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
        Self { name, image: image.into(), resources, ports, args, env, restart, wall, reach }
    }
}

#[cfg(test)]
mod tests;
