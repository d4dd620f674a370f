//! Keeps libyang from loading plugins from the directory in which it was built.
//!
//! `cargo install --git` builds in `/tmp`, where any user could create that directory again.
//! `tools/build/cmake` sets another one, but only builds with our settings use it.
#![allow(unsafe_code, reason = "libyang takes the directory only from the environment")]

/// A directory that exists, and never has a plugin.
const THREADS: &str = "/proc/self/task";

/// Points libyang to a directory without plugins. This works only before a second thread starts.
pub(crate) fn ignore_plugin_files() {
    let has_fixed_directory =
        option_env!("CMAKE").is_some_and(|it| it.ends_with("tools/build/cmake"));
    if has_fixed_directory || !std::fs::read_dir(THREADS).is_ok_and(|threads| threads.count() == 1)
    {
        return;
    }

    for variable in ["LIBYANG_TYPES_PLUGINS_DIR", "LIBYANG_EXTENSIONS_PLUGINS_DIR"] {
        if std::env::var_os(variable).is_none() {
            // SAFETY: No other thread can read the environment meanwhile.
            unsafe { std::env::set_var(variable, THREADS) };
        }
    }
}
