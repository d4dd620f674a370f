//! The lists of revoked SSH keys and certificates, as text and in the binary form of OpenSSH.

#[cfg(test)]
mod fuzz;
mod krl;
pub(crate) mod list;
#[cfg(test)]
mod tests;
