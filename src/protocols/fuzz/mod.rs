//! The fuzz targets for NETCONF and for the files of users.

mod edit;
mod file;
mod framing;
