//! The names in the message `Settings` (PROTOCOL G5). A member ignores those that it does not know.

use super::message::CommonSettings;
use quorate_model::management::member_facts::MemberFacts;

/// The prefix of the settings whose difference raises no alarm.
pub const NOTED: &str = "noted ";

/// The prefix of the statements that are not compared.
pub(crate) const FACT: &str = "fact ";

/// The virtual addresses, in brackets.
pub(crate) const ADDRESSES: &str = "virtual addresses";

const SITE: &str = "fact site";
const CAUGHT_UP: &str = "fact caught up";
const PASSWORD_LEAF: &str = "fact password leaf";
const GIVEN_ADDRESSES: &str = "fact given addresses";
const CAN_HOLD: &str = "fact can hold addresses";

/// Returns the name for a setting whose difference is only noted.
pub fn noted(setting: &str) -> String {
    format!("{NOTED}{setting}")
}

/// Returns the facts that are set, except `addresses`, which is a compared setting.
pub fn statements_of(facts: MemberFacts) -> impl Iterator<Item = (String, String)> {
    let all = [
        (SITE, facts.site),
        (CAUGHT_UP, facts.is_caught_up.then(String::new)),
        (PASSWORD_LEAF, facts.password_leaf),
        (GIVEN_ADDRESSES, facts.given_addresses),
        (CAN_HOLD, facts.can_hold_addresses.then(String::new)),
    ];
    all.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?)))
}

pub(crate) fn facts_in(settings: &CommonSettings) -> MemberFacts {
    let addresses = settings.get(ADDRESSES).map(|list| list.trim_matches(['[', ']']));
    MemberFacts {
        site: settings.get(SITE).cloned(),
        is_caught_up: settings.contains_key(CAUGHT_UP),
        password_leaf: settings.get(PASSWORD_LEAF).cloned(),
        addresses: addresses.filter(|list| !list.is_empty()).map(str::to_owned),
        given_addresses: settings.get(GIVEN_ADDRESSES).cloned(),
        can_hold_addresses: settings.contains_key(CAN_HOLD),
    }
}
