//! Finds the `VOLUME`s of an image among the mounts of one of its containers.

/// The length of the ids after which containerd and Docker name the folders of such volumes.
const ID_LENGTH: usize = 64;

/// Reports the lines that [`image_volumes`] needs, with nothing but a shell. All lines wouldn't fit into a termination message.
pub(crate) const SCRIPT: &str = r#"while read -r id parent device source path rest; do
    case $source in */volumes/*) printf '%s\n' "$id $parent $device /volumes/${source##*/volumes/} $path" ;; esac
done </proc/self/mountinfo >/dev/termination-log"#;

/// Returns their paths, from the text of `/proc/self/mountinfo`. CRI-O doesn't mount them.
pub(crate) fn image_volumes(mounts: &str) -> Vec<String> {
    let is_id = |name: &str| name.len() == ID_LENGTH && name.bytes().all(|byte| byte.is_ascii_hexdigit());
    let path = |line: &str| {
        let mut fields = line.split(' ').skip(3);
        let source = fields.next()?;
        let path = fields.next()?;
        let name = source.rsplit_once("/volumes/")?.1.trim_end_matches("/_data");
        is_id(name).then(|| path.replace("\\040", " ").replace("\\134", "\\"))
    };
    mounts.lines().filter_map(path).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_volumes_of_the_runtime_count() {
        let id = "a".repeat(ID_LENGTH);
        let mounts = format!(
            "1 0 0:1 / / rw - overlay overlay rw\n\
             2 1 8:1 /var/lib/containerd/io.containerd.grpc.v1.cri/containers/{id}/volumes/{id} /data rw - ext4 /dev/a rw\n\
             3 1 8:1 /var/lib/docker/volumes/{id}/_data /my\\040files rw - ext4 /dev/a rw\n\
             4 1 8:1 /var/lib/kubelet/pods/1/volumes/kubernetes.io~empty-dir/own /.tombolo/bin ro - ext4 /dev/a rw\n"
        );
        assert_eq!(image_volumes(&mounts), ["/data", "/my files"]);

        let script = format!("printf %s \"$0\" | {}", SCRIPT.split_once(" </proc").unwrap().0);
        let report = std::process::Command::new("sh").args(["-c", &script, &mounts]).output().unwrap().stdout;
        assert_eq!(image_volumes(&String::from_utf8(report).unwrap()), ["/data", "/my files"]);
    }
}
