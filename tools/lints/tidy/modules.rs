//! The top-level modules of our crates, and the dependencies that each may have.

/// The folders of `src` that are crates of their own.
pub(crate) const CRATES: &[&str] = &["model", "cluster", "protocols"];

/// Small modules that any other one may use, if its crate has access to them.
pub(crate) const COMMON: &[&str] = &["level", "limits", "logging", "rules", "shelf"];

/// The kind of a module.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Makes decisions. Uses no clock, random numbers, sockets, files, or order of a hash table.
    Pure,
    /// Does I/O, and decides as little as possible.
    Shell,
}

/// A module, with the modules on which it may depend.
pub(crate) struct Module {
    pub(crate) name: &'static str,
    pub(crate) kind: Kind,
    pub(crate) dependencies: &'static [&'static str],
}

const fn pure(name: &'static str, dependencies: &'static [&'static str]) -> Module {
    Module { name, kind: Kind::Pure, dependencies }
}

const fn shell(name: &'static str, dependencies: &'static [&'static str]) -> Module {
    Module { name, kind: Kind::Shell, dependencies }
}

pub(crate) const MODULES: &[Module] = &[
    pure("base", &[]),
    pure("admission", &["base"]),
    pure("attend", &["base"]),
    pure("xml", &["base"]),
    pure("yang", &["base", "xml"]),
    pure("datastore", &["base", "yang"]),
    pure("nacm", &["base", "yang", "datastore"]),
    pure("management", &["base", "attend", "yang", "datastore", "nacm"]),
    pure("document", &["base", "xml", "yang", "datastore", "management"]),
    pure("netconf", &["base", "xml", "yang", "datastore", "nacm", "management", "document"]),
    pure("restconf", &["base", "xml", "yang", "datastore", "management", "document"]),
    pure("push", &["base", "xml", "yang", "datastore", "nacm", "management", "document"]),
    pure("gnmi", &["base", "yang", "datastore", "management", "push"]),
    pure("level", &[]),
    pure("limits", &["base"]),
    pure("logging", &[]),
    pure("rules", &["datastore"]),
    pure("shelf", &[]),
    pure("misfits", &["base", "yang", "datastore", "document", "api"]),
    pure("raft", &["base"]),
    pure("replication", &["base", "yang", "datastore", "nacm", "raft"]),
    pure("notification", &["base", "yang", "datastore", "nacm", "management", "replication"]),
    pure("storage", &["base", "raft"]),
    pure("api", &["base", "yang", "datastore"]),
    pure(
        "application",
        &[
            "base",
            "xml",
            "yang",
            "datastore",
            "nacm",
            "management",
            "document",
            "notification",
            "api",
        ],
    ),
    pure("credentials", &["base", "admission", "yang", "datastore", "management", "application"]),
    pure("policy", &["base", "yang", "datastore", "nacm", "management", "document", "credentials"]),
    pure("kit", &["base", "xml", "yang", "management", "document", "application"]),
    pure("shell", &["base", "xml", "yang", "datastore", "management", "document"]),
    pure(
        "agent",
        &[
            "base",
            "attend",
            "yang",
            "datastore",
            "nacm",
            "management",
            "raft",
            "replication",
            "notification",
            "api",
        ],
    ),
    pure(
        "sim",
        &[
            "base",
            "attend",
            "yang",
            "datastore",
            "management",
            "document",
            "raft",
            "replication",
            "notification",
            "storage",
            "api",
            "agent",
        ],
    ),
    // Only for the repetition of recordings.
    pure("replay", &["base", "yang", "agent"]),
    // Programs that do not use the library.
    shell("bin", &["base"]),
    // Only for measurements.
    shell("measure", &["base", "yang"]),
    // Only for tests.
    shell("fuzz", &["yang", "datastore", "management", "document", "netconf"]),
    shell(
        "runtime",
        &["base", "admission", "management", "notification", "storage", "agent", "policy"],
    ),
    shell(
        "peer",
        &[
            "base",
            "admission",
            "yang",
            "management",
            "raft",
            "replication",
            "storage",
            "agent",
            "runtime",
        ],
    ),
    shell(
        "device",
        &[
            "base",
            "yang",
            "datastore",
            "management",
            "replication",
            "api",
            "application",
            "agent",
            "runtime",
        ],
    ),
    shell(
        "service",
        &[
            "base",
            "admission",
            "attend",
            "xml",
            "yang",
            "datastore",
            "nacm",
            "management",
            "document",
            "push",
            "replication",
            "notification",
            "storage",
            "api",
            "application",
            "policy",
            "shell",
            "agent",
            "runtime",
            "peer",
            "credentials",
            "device",
        ],
    ),
    shell(
        "transport",
        &[
            "base",
            "admission",
            "yang",
            "management",
            "agent",
            "runtime",
            "service",
            "credentials",
            "device",
        ],
    ),
    shell(
        "frontend",
        &[
            "base",
            "attend",
            "yang",
            "datastore",
            "management",
            "document",
            "netconf",
            "restconf",
            "push",
            "gnmi",
            "notification",
            "application",
            "policy",
            "shell",
            "agent",
            "runtime",
            "service",
            "credentials",
            "device",
        ],
    ),
    shell(
        "daemon",
        &[
            "base",
            "admission",
            "xml",
            "yang",
            "datastore",
            "nacm",
            "management",
            "netconf",
            "raft",
            "replication",
            "notification",
            "storage",
            "api",
            "application",
            "agent",
            "document",
            "runtime",
            "peer",
            "service",
            "misfits",
            "transport",
            "frontend",
            "credentials",
            "device",
        ],
    ),
    shell(
        "cli",
        &[
            "base",
            "attend",
            "shell",
            "xml",
            "yang",
            "application",
            "kit",
            "management",
            "netconf",
            "runtime",
            "service",
            "daemon",
            "credentials",
        ],
    ),
];

/// The files in `src/service` that add methods to `ClientSession`. This list only shrinks: a new
/// decision belongs in `policy`, and new state in a type of its own.
pub(crate) const SESSION_FILES: &[&str] = &[
    "access.rs",
    "audit.rs",
    "cluster_rights.rs",
    "exports.rs",
    "operations.rs",
    "own_password.rs",
    "passwords.rs",
    "publisher/configured/check.rs",
    "publisher/configured/owner.rs",
    "publisher/memory.rs",
    "publisher/places.rs",
    "publisher/sample.rs",
    "publisher/watch.rs",
    "read/compare.rs",
    "read/consistency.rs",
    "read/excluded.rs",
    "read/history.rs",
    "read/reads.rs",
    "relay.rs",
    "revocation.rs",
    "session.rs",
    "subscription.rs",
    "support/mod.rs",
    "trusted.rs",
    "web_logins.rs",
    "write/attempts.rs",
    "write/candidate.rs",
    "write/commit.rs",
    "write/files.rs",
    "write/partial_lock.rs",
    "write/requests.rs",
    "write/resources.rs",
    "write/startup.rs",
    "write/transfers.rs",
];
