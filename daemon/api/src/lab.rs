//! How a lab's node manages the jobs of its members, so that these run while a laptop sleeps.
//!
//! The member's daemon calls the API of the lab's node over their own connection, with the rights of its user. Such a
//! job is an ordinary intent of that user there, and the member's manager `handover` only keeps a copy of its entry in the list.
//!
//! | file | side | purpose |
//! |---|---|---|
//! | `calling.rs` | member | sends a call to the lab's node |
//! | `figures.rs` | member | reads the lab's queue, usage and users |
//! | `forwarding.rs` | member | chooses the calls that go there |
//! | `following.rs` | both | brings the changes of the user's intents there to the copy |
//! | `intents.rs` | member | shows the copy |
//! | `ports.rs` | both | carries the connections to a job's ports, which open at the member |
//! | `stream.rs` | both | compresses the stream of a call |
//! | `serving.rs` | lab | answers the calls of members |

pub(crate) mod calling;
pub(crate) mod figures;
pub(crate) mod following;
pub(crate) mod forwarding;
pub(crate) mod intents;
pub(crate) mod ports;
pub(crate) mod serving;
mod stream;
