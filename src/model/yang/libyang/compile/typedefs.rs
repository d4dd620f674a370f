//! The typedefs of RFC 9911, OpenConfig and `tailf-common` whose meaning is only in their description.
//!
//! A compiled type does not say from which typedefs it is derived, but it inherits their patterns. So these
//! typedefs get a pattern that accepts every value, and serves as a mark.

use crate::yang::libyang::confd;
use crate::yang::libyang::rewrite::outline::{OutlineStatement, TextPatch, appended, local_name};
use crate::yang::libyang::rewrite::patterns;
use crate::yang::schema::StringForm;

/// The revision of both modules of RFC 9911.
pub(in crate::yang::libyang) const REVISION: &std::ffi::CStr = c"2025-12-22";
const INET: &str = "ietf-inet-types";
const YANG: &str = "ietf-yang-types";
const OPENCONFIG: &str = "openconfig-types";
const OPENCONFIG_AAA: &str = "openconfig-aaa-types";

/// Each name that RFC 9911 adds has one of these endings, and none of RFC 6991 has.
const NEW_ENDINGS: [&str; 14] = [
    "protocol-number",
    "-link-local",
    "-and-prefix",
    ":host-name",
    ":email-address",
    ":date",
    ":date-no-zone",
    ":time",
    ":time-no-zone",
    ":hours32",
    ":minutes32",
    "seconds32",
    "seconds64",
    ":language-tag",
];

const MARKED: [(&str, &str, StringForm); 13] = [
    (OPENCONFIG, "routing-password", StringForm::Hidden),
    (OPENCONFIG_AAA, "crypt-password-type", StringForm::Hidden),
    (INET, "ipv6-address-and-prefix", StringForm::Ipv6AndLength),
    (INET, "email-address", StringForm::Email),
    (YANG, "language-tag", StringForm::Lowercase),
    (YANG, "date-and-time", StringForm::DateAndTime),
    (YANG, "date", StringForm::Date),
    (YANG, "time", StringForm::Time),
    (confd::MODULE, "des3-cbc-encrypted-string", StringForm::Secret),
    (confd::MODULE, "aes-cfb-128-encrypted-string", StringForm::Secret),
    (confd::MODULE, "aes-256-cfb-128-encrypted-string", StringForm::Secret),
    (confd::MODULE, "md5-digest-string", StringForm::Secret),
    (confd::MODULE, "ipv6-address-and-length", StringForm::Ipv6AndLength),
];

/// Returns false if `adapt` has certainly nothing to do for RFC 9911 and OpenConfig.
pub(in crate::yang::libyang) fn may_concern(name: &str, text: &str) -> bool {
    let mut statements =
        memchr::memchr2_iter(b';', b'{', text.as_bytes()).filter_map(|end| text.get(..end));
    matches!(name, INET | YANG | OPENCONFIG | OPENCONFIG_AAA)
        || statements.any(|it| is_new(it.trim_ascii_end().trim_end_matches(['"', '\''])))
}

fn is_new(name: &str) -> bool {
    NEW_ENDINGS.iter().any(|ending| name.ends_with(ending))
}

/// Marks the typedefs of a module. If it uses a type of RFC 9911, it gets that revision: libyang would import
/// RFC 6991, which it has built in.
pub(in crate::yang::libyang) fn adapt(
    text: &str,
    module: &OutlineStatement,
    patches: &mut Vec<TextPatch>,
) {
    let revision = REVISION.to_string_lossy();
    let is_current = matches!(&*module.argument, confd::MODULE | OPENCONFIG | OPENCONFIG_AAA)
        || module.all("revision").any(|it| *it.argument == *revision);
    for typedef in module.all("typedef").filter(|_| is_current) {
        if MARKED.iter().any(|(of, name, _)| module.argument == *of && typedef.argument == *name) {
            let mark = format!("pattern '{}{}';", patterns::MARK, typedef.argument);
            patches.extend(
                typedef
                    .all("type")
                    .filter(|it| local_name(&it.argument) == "string")
                    .map(|it| appended(text, it, &mark)),
            );
        }
    }
    let new = module.flattened().filter(|it| it.keyword == "type" && is_new(&it.argument));
    for import in new.filter_map(|it| module.import_of(&it.argument)) {
        if matches!(&*import.argument, INET | YANG) && import.first("revision-date").is_none() {
            patches.push(appended(text, import, &format!("revision-date {revision};")));
        }
    }
}

/// Returns the meaning of a pattern that is a mark.
pub(in crate::yang::libyang) fn form_of(pattern: &str) -> Option<StringForm> {
    let name = pattern.strip_prefix(patterns::MARK)?;
    MARKED.iter().find(|it| it.1 == name).map(|it| it.2)
}
