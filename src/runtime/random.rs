//! Random numbers from the operating system.

use rustix::io::Errno;
use rustix::rand::{GetRandomFlags, getrandom};
use std::io;

/// Returns `N` unpredictable bytes.
///
/// # Errors
/// If the operating system provides no random numbers.
pub(crate) fn bytes<const N: usize>() -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    let mut filled = 0;
    while let Some(rest) = bytes.get_mut(filled..).filter(|rest| !rest.is_empty()) {
        match getrandom(rest, GetRandomFlags::empty()) {
            Ok(count) => filled += count,
            Err(Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(bytes)
}

/// Returns an unpredictable number.
///
/// # Errors
/// If the operating system provides no random numbers.
pub(crate) fn number() -> io::Result<u64> {
    bytes().map(u64::from_le_bytes)
}

#[cfg(test)]
mod tests {
    use super::bytes;

    #[test]
    fn two_results_differ() {
        assert_ne!(bytes::<32>().unwrap(), bytes::<32>().unwrap());
    }

    #[test]
    fn zero_bytes_can_be_requested() {
        assert_eq!(bytes::<0>().unwrap(), [0_u8; 0]);
    }
}
