//! IPv6 addresses with the name of their interface (RFC 4007, 11).

use core::net::SocketAddrV6;

/// Linux would cut off the rest of a longer name.
const INTERFACE_BYTES_MAX: usize = 15;

/// Splits `[ADDRESS%NAME]:PORT` into the address and the name. Returns `None` for all other texts,
/// also for an address with the index of an interface.
pub fn split_zone(text: &str) -> Option<(SocketAddrV6, &str)> {
    let (host, rest) = text.split_once('%')?;
    let (name, port) = rest.split_once(']')?;
    let address = format!("{host}]{port}").parse().ok()?;

    let is_name = (1..=INTERFACE_BYTES_MAX).contains(&name.len())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-@+".contains(&byte))
        && !name.bytes().all(|byte| byte.is_ascii_digit());
    is_name.then_some((address, name))
}

#[cfg(test)]
mod tests {
    use super::split_zone;

    #[test]
    fn only_the_name_of_an_interface_is_split_off() {
        let expected = ("[fe80::a]:830".parse().unwrap(), "bond0.17");
        assert_eq!(split_zone("[fe80::a%bond0.17]:830"), Some(expected));

        for text in [
            "[fe80::a%9]:830",
            "[fe80::a%]:830",
            "[fe80::a%eth0]",
            "[fe80::a%a b]:830",
            "[fe80::a%sixteen-bytes-01]:830",
            "[192.0.2.1%eth0]:830",
            "fe80::a%eth0:830",
        ] {
            assert_eq!(split_zone(text), None, "{text}");
        }
    }
}
