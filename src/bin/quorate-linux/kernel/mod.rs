//! Reads and changes the links, addresses, neighbours, routes and settings of the kernel.

pub(crate) mod addresses;
pub(crate) mod dropped_routes;
pub(crate) mod links;
pub(crate) mod neighbours;
pub(crate) mod netlink;
pub(crate) mod routes;
pub(crate) mod settings;
pub(crate) mod static_routes;
pub(crate) mod unusable_addresses;
pub(crate) mod virtual_links;
