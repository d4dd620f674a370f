//! `quorate-linux` with the real kernel, in network namespaces.

mod adopt;
mod cluster;
mod device;
mod links;
mod single;
mod system;
mod telemetry;
