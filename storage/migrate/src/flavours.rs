//! Rewrites the offers of this node.

use rear_proto::wire::codec;

/// The number of the kind `K8Slice`.
const SLICE: u32 = 0;

/// The first fields of a row with a slice: the offer's name, its kind, and the architecture, GPU model and runtimes.
type SliceHead = (String, u32, String, Option<String>, Vec<String>);

/// Turns version 3 into version 4, whose runtimes don't list the allowed hosts. The node takes those from its settings.
pub(crate) fn remove_hosts(bytes: &[u8]) -> Result<Vec<u8>, String> {
    let (_name, kind): (String, u32) = codec::decode_fields(bytes).map_err(|error| error.to_string())?;
    if kind != SLICE {
        return Ok(bytes.to_vec());
    }
    let mut head: SliceHead = codec::decode_fields(bytes).map_err(|error| error.to_string())?;
    let rest = bytes.get(codec::size(&head)..).ok_or("the offer is incomplete")?;
    let (.., runtimes) = &mut head;
    runtimes.retain(|word| !word.starts_with("reach:") && !word.starts_with("own-reach:"));
    Ok([&codec::encode(&head), rest].concat())
}
