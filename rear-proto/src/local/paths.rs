//! Paths between this node and others.

/// News about the path between this node and another.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PathNews {
    /// The first connection with it has opened.
    Connected {
        /// The address of its end, as this node sees it.
        from: String,
    },
    /// That connection is a hole through routers, which a supernode can help to open again.
    Punched,
    /// The last connection has closed.
    Disconnected,
    /// A dial has failed, or an order got no response.
    Unreachable,
    /// A test of its addresses has ended.
    Tested {
        /// The addresses at which this node could not connect.
        failed: Vec<String>,
    },
}
