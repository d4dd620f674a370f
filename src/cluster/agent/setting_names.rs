//! The names in the message `Settings` (PROTOCOL G5). A member ignores those that it does not know.

use crate::level::{FeatureLevel, ONE_CANDIDATE};
use crate::replication::message::CommonSettings;
use quorate_model::state::view::member_info::MemberInfo;

/// The prefix of the settings whose difference raises no alarm.
pub const NO_ALARM_PREFIX: &str = "noted ";

/// The prefix of the entries that are not compared.
pub(crate) const INFO_PREFIX: &str = "fact ";

/// The virtual addresses, in brackets.
pub(crate) const ADDRESSES: &str = "virtual addresses";

/// See `MemberInfo::taken_addresses`.
pub const TAKEN_ADDRESSES: &str = "fact taken addresses";

/// The settings under `[datastores]`, as one text.
pub const DATASTORES: &str = "datastores";

/// The part of that text for `candidate-scope = "cluster"`.
pub const CLUSTER_SCOPE: &str = ", candidate-scope cluster";

const SITE: &str = "fact site";
const CAUGHT_UP: &str = "fact caught up";
const PASSWORD_LEAF: &str = "fact password leaf";
const GIVEN_ADDRESSES: &str = "fact given addresses";
const CAN_HOLD: &str = "fact can hold addresses";
const MISSES_ADDRESSES: &str = "fact misses addresses";

/// Returns the name for a setting whose difference raises no alarm.
pub fn no_alarm_name(setting: &str) -> String {
    format!("{NO_ALARM_PREFIX}{setting}")
}

/// Returns the part of a text for `DATASTORES` that must be equal at this feature level.
pub fn compared_datastores(text: &str, level: FeatureLevel) -> String {
    if level >= ONE_CANDIDATE { text.replace(CLUSTER_SCOPE, "") } else { text.to_owned() }
}

/// Encodes the fields that are set, except `addresses`, which is a compared setting.
pub fn encode_member_info(info: MemberInfo) -> impl Iterator<Item = (String, String)> {
    let all = [
        (SITE, info.site),
        (CAUGHT_UP, info.is_caught_up.then(String::new)),
        (PASSWORD_LEAF, info.password_leaf),
        (GIVEN_ADDRESSES, info.given_addresses),
        (TAKEN_ADDRESSES, info.taken_addresses),
        (CAN_HOLD, info.can_hold_addresses.then(String::new)),
        (MISSES_ADDRESSES, info.misses_addresses.then(String::new)),
    ];
    all.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?)))
}

pub(crate) fn decode_member_info(settings: &CommonSettings) -> MemberInfo {
    let addresses = settings.get(ADDRESSES).map(|list| list.trim_matches(['[', ']']));
    MemberInfo {
        site: settings.get(SITE).cloned(),
        is_caught_up: settings.contains_key(CAUGHT_UP),
        password_leaf: settings.get(PASSWORD_LEAF).cloned(),
        addresses: addresses.filter(|list| !list.is_empty()).map(str::to_owned),
        given_addresses: settings.get(GIVEN_ADDRESSES).cloned(),
        taken_addresses: settings.get(TAKEN_ADDRESSES).cloned(),
        can_hold_addresses: settings.contains_key(CAN_HOLD),
        misses_addresses: settings.contains_key(MISSES_ADDRESSES),
    }
}
