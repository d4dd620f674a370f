//! The macros of `tracing`, with targets such as `quorate::agent::peers`.
//!
//! By default, a target would begin with the name of this crate. But users filter lines by their
//! target, so it must not depend on how the code is divided into crates.

const THIS_CRATE: &str = "quorate_cluster";
const PRODUCT: &str = "quorate";

/// Returns the number of bytes in the target of a module.
pub(crate) const fn target_length(module: &str) -> usize {
    module.len() - THIS_CRATE.len() + PRODUCT.len()
}

/// Returns the target of a module, which has `N` bytes.
pub(crate) const fn target_bytes<const N: usize>(module: &str) -> [u8; N] {
    let (_, below_crate) = module.as_bytes().split_at(THIS_CRATE.len());

    let mut target = [0; N];
    let (first, rest) = target.split_at_mut(PRODUCT.len());
    first.copy_from_slice(PRODUCT.as_bytes());
    rest.copy_from_slice(below_crate);
    target
}

/// Expands to the target of the calling module, as a constant.
macro_rules! target {
    () => {{
        const LENGTH: usize = $crate::logging::target_length(module_path!());
        const BYTES: [u8; LENGTH] = $crate::logging::target_bytes(module_path!());
        const TARGET: &str = match str::from_utf8(&BYTES) {
            Ok(target) => target,
            Err(_) => module_path!(),
        };
        TARGET
    }};
}

macro_rules! error {
    ($($line:tt)+) => {
        tracing::event!(target: $crate::logging::target!(), tracing::Level::ERROR, $($line)+)
    };
}

macro_rules! warning {
    ($($line:tt)+) => {
        tracing::event!(target: $crate::logging::target!(), tracing::Level::WARN, $($line)+)
    };
}

macro_rules! info {
    ($($line:tt)+) => {
        tracing::event!(target: $crate::logging::target!(), tracing::Level::INFO, $($line)+)
    };
}

macro_rules! debug {
    ($($line:tt)+) => {
        tracing::event!(target: $crate::logging::target!(), tracing::Level::DEBUG, $($line)+)
    };
}

// A macro cannot be defined as `warn` and then imported, because an attribute has that name.
pub(crate) use {debug, error, info, target, warning as warn};

#[cfg(test)]
mod tests {
    #[test]
    fn a_target_names_the_product_and_the_module() {
        assert_eq!(target!(), "quorate::logging::tests");
    }
}
