//! The modules of subscriptions. Unless `yang-push` is "configured", deviations remove their configuration, so that
//! members with and without them have the same `schema-id`.

use super::server_models;
use quorate_model::state::server::YangPush;
use quorate_model::yang::libyang::{CompileError, CompileOptions, ModelTexts, compile};
use quorate_model::yang::schema::{
    CONFIGURED_SUBSCRIPTIONS, ENVELOPE, SUBSCRIPTIONS, SUSPENSIONS, Schema, YANG_PUSH,
};

const DEVIATIONS: &str = "quorate-subscriptions";
const OVER_RESTCONF: &str = "ietf-restconf-subscribed-notifications";

macro_rules! text {
    ($folder:literal, $name:literal) => {
        ($name, include_str!(concat!("../../../yang/", $folder, $name, ".yang")))
    };
}

static MODULES: [(&str, &str); 6] = [
    text!("ietf/push/", "ietf-subscribed-notifications"),
    text!("ietf/push/", "ietf-yang-push"),
    text!("ietf/push/", "ietf-system-capabilities"),
    text!("ietf/push/", "ietf-notification-capabilities"),
    text!("ietf/push/", "ietf-restconf-subscribed-notifications"),
    text!("", "quorate-subscriptions"),
];

/// The further modules for configured subscriptions.
static CONFIGURED: [(&str, &str); 4] = [
    text!("ietf/push/", "ietf-subscribed-notif-receivers"),
    text!("ietf/push/", "ietf-udp-notif-transport"),
    text!("", "quorate-configured-subscriptions"),
    text!("", "quorate-suspensions"),
];

/// The further modules for the notification envelope.
static ENVELOPED: [(&str, &str); 3] = [
    text!("", "ietf-yp-notification"),
    text!("", "ietf-yang-push-revision"),
    text!("", "quorate-envelope"),
];

/// The files of the device come before these texts.
static IMPORTS: [(&str, &str); 7] = [
    text!("ietf/push/", "ietf-tls-client"),
    text!("ietf/push/", "ietf-udp-client"),
    text!("ietf/push/", "ietf-interfaces"),
    text!("ietf/push/", "ietf-ip"),
    text!("ietf/push/", "ietf-network-instance"),
    text!("ietf/", "ietf-restconf"),
    text!("ietf/", "ietf-yang-patch"),
];

/// Returns whether the agent adds a module here.
pub(in crate::daemon) fn has(module: &str) -> bool {
    [CONFIGURED_SUBSCRIPTIONS, SUSPENSIONS, ENVELOPE].contains(&module)
        || MODULES.iter().any(|it| it.0 == module)
}

/// Compiles the models with the subscriptions that the settings ask for.
pub(in crate::daemon) fn compile_with_push(
    options: &CompileOptions,
    yang_push: YangPush,
    has_http: bool,
) -> Result<Schema, CompileError> {
    match yang_push {
        YangPush::Dynamic => compile_dynamic(options, has_http),
        YangPush::Configured => compile(&with_configured(options, has_http)),
        YangPush::Enveloped => {
            let mut options = with_configured(options, has_http);
            for (name, text) in ENVELOPED {
                // The device may have other revisions of these drafts.
                options.modules.retain(|it| it.0 != name);
                options.features.retain(|it| it.0 != name);
                add_module(&mut options, name, text);
            }

            let (module, feature) = ("ietf-yang-push-revision", "yang-push-revision-supported");
            options.features.push((module.to_owned(), feature.to_owned()));
            compile(&options)
        }
        YangPush::Off => compile(options),
    }
}

fn with_configured(options: &CompileOptions, has_http: bool) -> CompileOptions {
    let mut options = extended(options, |it| it != DEVIATIONS && (has_http || it != OVER_RESTCONF));
    for (name, text) in CONFIGURED {
        add_module(&mut options, name, text);
    }

    let features = ["configured", "encode-json"];
    options.features.extend(features.map(|it| (SUBSCRIPTIONS.to_owned(), it.to_owned())));

    // The module of UDP-notif imports these for DTLS.
    let imports = server_models::SOURCES.map(|(name, text)| (name.to_owned(), text));
    options.fallbacks.extend(imports);
    options
}

/// If the models need RFC 8639 themselves, its configuration stays, because running may have some.
fn compile_dynamic(options: &CompileOptions, has_http: bool) -> Result<Schema, CompileError> {
    let names =
        options.modules.iter().map(|it| &it.0).chain(options.features.iter().map(|it| &it.0));
    let attempt = |deviates| {
        compile(&extended(options, |it| {
            (deviates || it != DEVIATIONS) && (has_http || it != OVER_RESTCONF)
        }))
    };
    if !names.into_iter().any(|it| has(it) && it != "ietf-system-capabilities")
        && let Some(schema) = attempt(true).ok().filter(|it| !is_extended(it))
    {
        return Ok(schema);
    }

    let is_named = options.modules.iter().any(|it| it.0 == SUBSCRIPTIONS);
    let has_configuration = is_named || implements(&compile(options)?, SUBSCRIPTIONS);

    let mut warnings = Vec::from_iter(has_configuration.then(|| {
        format!(
            "the agent serves the configuration of {SUBSCRIPTIONS} only with yang-push = \"configured\""
        )
    }));
    let mut schema = attempt(!has_configuration).or_else(|error| {
        warnings
            .push(format!("YANG push is off, because its modules do not fit the others: {error}"));
        compile(options)
    })?;

    // Later starts do not compile, but must warn too.
    schema.warnings.extend(warnings.iter().map(|text| CompileError::without_location(text)));
    Ok(schema)
}

fn extended(options: &CompileOptions, is_wanted: impl Fn(&str) -> bool) -> CompileOptions {
    let mut options = options.clone();
    let owned = |(one, other): (&str, &str)| (one.to_owned(), other.to_owned());
    for (name, text) in MODULES.into_iter().filter(|it| is_wanted(it.0)) {
        add_module(&mut options, name, text);
    }
    let json = is_wanted(OVER_RESTCONF).then_some("encode-json");
    let features = ["encode-xml", "replay", "subtree", "xpath"].into_iter().chain(json);
    options.features.extend(
        features.map(|it| (SUBSCRIPTIONS, it)).chain([(YANG_PUSH, "on-change")]).map(owned),
    );
    options.fallbacks.extend(IMPORTS.map(|(name, text)| (name.to_owned(), text)));
    options
}

fn add_module(options: &mut CompileOptions, name: &str, text: &str) {
    options.sources.push((name.to_owned(), text.into()));
    if options.modules.iter().all(|it| it.0 != name) {
        options.modules.push((name.to_owned(), None));
    }
}

/// Returns whether a module of the device has a path into the configuration of RFC 8639.
fn is_extended(schema: &Schema) -> bool {
    let mut others = schema.modules.iter().filter(|it| it.implemented && !has(&it.name));
    others.any(|it| {
        let text = it.source.text();
        text.contains(SUBSCRIPTIONS)
            && [":subscriptions", ":filters"].iter().any(|top| text.contains(top))
    })
}

fn implements(schema: &Schema, module: &str) -> bool {
    schema.module_by_name(module).is_some_and(|it| schema.module(it).implemented)
}

/// Gives stored models the modules of `own`, unless they have configuration in either.
pub(in crate::daemon) fn refresh(texts: &mut ModelTexts, own: &Schema) {
    if implements(own, DEVIATIONS)
        && (texts.implements(DEVIATIONS) || !texts.implements(SUBSCRIPTIONS))
    {
        texts.refresh(&MODULES.map(|it| it.0), own);
    }
}
