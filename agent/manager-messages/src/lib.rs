//! Messages between the managers of one node.
