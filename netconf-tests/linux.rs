//! `quorate-linux` with the real kernel, in network namespaces.

mod cluster;
mod device;
mod single;
mod telemetry;
