//! The fuzz targets for NETCONF, the command line and the files of users.

mod cli;
mod device;
mod edit;
mod file;
mod framing;
mod keys;
mod messages;
