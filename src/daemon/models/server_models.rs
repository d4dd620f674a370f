//! The modules that the settings `netconf-server` and `[http]` add.

use quorate_model::yang::libyang::CompileOptions;
use quorate_model::yang::libyang::library::ListedModule;
use quorate_model::yang::schema::Schema;

/// The implemented modules, with the features that the agent has.
const MODULES: [(&str, &[&str]); 6] = [
    (
        "ietf-netconf-server",
        &[
            "central-netconf-server-supported",
            "ssh-listen",
            "tls-listen",
            "ssh-call-home",
            "tls-call-home",
        ],
    ),
    (
        "ietf-keystore",
        &["central-keystore-supported", "inline-definitions-supported", "asymmetric-keys"],
    ),
    (
        "ietf-truststore",
        &["central-truststore-supported", "inline-definitions-supported", "certificates"],
    ),
    ("ietf-crypto-types", &["cleartext-private-keys", "one-asymmetric-key-format"]),
    (
        "ietf-tls-server",
        &["server-ident-x509-cert", "client-auth-supported", "client-auth-x509-cert"],
    ),
    ("ietf-x509-cert-to-name", &[]),
];

macro_rules! texts {
    ($($name:literal),*) => { [$(($name, include_str!(concat!("../../../yang/ietf/server/", $name, ".yang")))),*] };
}

/// The texts of these modules and of their imports.
pub(in crate::daemon) const SOURCES: [(&str, &str); 18] = texts![
    "ietf-netconf-server",
    "ietf-keystore",
    "ietf-truststore",
    "ietf-crypto-types",
    "ietf-ssh-server",
    "ietf-ssh-common",
    "ietf-tls-server",
    "ietf-tls-common",
    "ietf-tcp-client",
    "ietf-tcp-server",
    "ietf-tcp-common",
    "ietf-x509-cert-to-name",
    "iana-crypt-hash",
    "iana-tls-cipher-suite-algs",
    "iana-ssh-mac-algs",
    "iana-ssh-encryption-algs",
    "iana-ssh-public-key-algs",
    "iana-ssh-key-exchange-algs"
];

/// Adds the modules. The features of the settings stay, because applications can use the keystore too.
///
/// # Errors
/// A feature would let users configure logins that have no effect.
pub(in crate::daemon) fn add(options: &mut CompileOptions) -> anyhow::Result<()> {
    anyhow::ensure!(
        options.features.iter().all(|it| it.0 != "ietf-ssh-server"),
        "netconf-server has no features of ietf-ssh-server: its endpoints use [[users]], so leave out their client-authentication"
    );
    options.sources.extend(SOURCES.map(|(name, text)| (name.to_owned(), text.into())));
    for (module, features) in MODULES {
        if options.modules.iter().all(|it| it.0 != module) {
            options.modules.push((module.to_owned(), None));
        }
        options.features.extend(features.iter().map(|it| (module.to_owned(), (*it).to_owned())));
    }
    Ok(())
}

/// Takes the modules that `add` adds out of the YANG library of another server, and warns of their
/// features that the agent lacks. Those that the models of a device can use, too, keep theirs.
pub(in crate::daemon) fn take_out_own(listed: &mut Vec<ListedModule>) {
    let mut missing = Vec::new();
    listed.retain_mut(|module| {
        if SOURCES.iter().all(|(name, _)| *name != module.name) {
            return true;
        }
        module.revision = None;
        if ["ietf-keystore", "ietf-truststore", "ietf-crypto-types", "iana-crypt-hash"]
            .contains(&&*module.name)
        {
            return true;
        }

        let own = MODULES.iter().find(|it| it.0 == module.name).map_or(&[][..], |it| it.1);
        let features = module.features.iter().filter(|it| !own.contains(&it.as_str()));
        missing.extend(features.map(|feature| format!("{}:{feature}", module.name)));
        false
    });

    if !missing.is_empty() {
        let features = missing.join(", ");
        tracing::warn!(
            features,
            "netconf-server lacks these features of the YANG library, so they are left out"
        );
    }
}

/// Returns whether the models have the modules as `add` adds them, with the texts in this program.
pub(in crate::daemon) fn are_in(schema: &Schema) -> bool {
    MODULES.iter().all(|(name, features)| {
        schema.module_by_name(name).map(|id| schema.module(id)).is_some_and(|module| {
            module.implemented
                && SOURCES.iter().any(|(own, text)| own == name && module.source.is(text))
                && features
                    .iter()
                    .all(|wanted| module.features.iter().any(|found| **found == **wanted))
        })
    })
}

/// Adds the modules of RESTCONF. They have no configuration, so members can differ in them.
pub(in crate::daemon) fn add_restconf(options: &mut CompileOptions) {
    for (module, text) in [
        ("ietf-restconf", include_str!("../../../yang/ietf/ietf-restconf.yang")),
        (
            "ietf-restconf-monitoring",
            include_str!("../../../yang/ietf/ietf-restconf-monitoring.yang"),
        ),
        ("ietf-yang-patch", include_str!("../../../yang/ietf/ietf-yang-patch.yang")),
    ] {
        options.sources.push((module.to_owned(), text.into()));
        if options.modules.iter().all(|it| it.0 != module) {
            options.modules.push((module.to_owned(), None));
        }
    }
}
