//! Finds the values that members compare, by the classes in `classes.toml`.

use super::{CommonSettings, fingerprint};
use quorate_cluster::agent::setting_names::no_alarm_name;
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::Path;

/// It has the default of each setting.
const SAMPLE: &str = include_str!("../../../conf/quorate.toml");

/// A longer value is replaced by its checksum.
const SHOWN_BYTES_MAX: usize = 48;

/// Returns the settings of each class.
pub(super) fn classes() -> BTreeMap<String, Vec<String>> {
    toml::from_str(include_str!("classes.toml")).unwrap_or_default()
}

/// Returns the compared values of a valid configuration file.
pub(super) fn compared(path: &Path, text: &str) -> CommonSettings {
    let [mut file, defaults]: [Value; 2] =
        [text, SAMPLE].map(|text| toml::from_str(text).unwrap_or_default());
    if let Some(Value::Array(users)) = file.get_mut("users") {
        users.sort_by_key(|user| user.get("name").map(ToString::to_string));
        users.iter_mut().for_each(|user| normalize_user(user, path));
    }

    let mut values = CommonSettings::new();
    for (class, names) in classes() {
        for name in names {
            let pointer = format!("/{}", name.replace('.', "/"));
            let value = file.pointer(&pointer).or(defaults.pointer(&pointer));
            let value = value.filter(|value| !is_empty_list(value));
            values.extend(match &*class {
                "equal" => Some((name, comparable_text(value))),
                "noted" => Some((no_alarm_name(&name), comparable_text(value))),
                "noted-if-off" => Some((
                    no_alarm_name(&name),
                    set_or_not(value.is_some_and(|value| value != "off")),
                )),
                _ => None,
            });
        }
    }
    values
}

fn set_or_not(is_set: bool) -> String {
    if is_set { "set" } else { "not set" }.to_owned()
}

fn is_empty_list(value: &Value) -> bool {
    value.as_array().is_some_and(Vec::is_empty)
}

/// Leaves out the defaults, and replaces the local path of the keys by their content.
fn normalize_user(user: &mut Value, settings_path: &Path) {
    let Value::Object(user) = user else { return };
    user.retain(|_, value| *value != false && !is_empty_list(value));

    if let Some(Value::String(keys)) = user.get_mut("authorized-keys-file") {
        let content = std::fs::read_to_string(settings_path.with_file_name(&*keys));
        *keys = content.unwrap_or_default().trim().to_owned();
    }
}

/// A table can hold a password hash, so only its checksum leaves this member. That confirms no
/// guess, because the salt stays here.
fn comparable_text(value: Option<&Value>) -> String {
    let Some(mut value) = value.cloned() else { return "not set".to_owned() };
    value.sort_all_objects();

    let text = value.to_string();
    if text.len() > SHOWN_BYTES_MAX || text.contains('{') {
        return format!("checksum {:.6}", fingerprint(text.as_bytes()).to_string());
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn from_text(text: &str) -> CommonSettings {
        compared(Path::new("quorate.toml"), text)
    }

    #[test]
    fn defaults_order_and_local_values_make_no_difference() {
        assert_eq!(from_text(""), from_text("dialect = 'standard'\nstreams = []\ndata-dir = 'x'"));
        assert_eq!(from_text("http.listen = '[::]:1'"), from_text("http.listen = '[::]:2'"));
        assert_ne!(from_text("http.listen = '[::]:1'"), from_text(""));
        assert_eq!(
            from_text("users = [{name = 'a', admin = true}, {name = 'b'}]"),
            from_text("users = [{name = 'b', admin = false}, {admin = true, name = 'a'}]")
        );
    }

    #[test]
    fn a_password_is_compared_but_not_disclosed() {
        let [one, other] = ["$6$x", "$6$y"]
            .map(|hash| from_text(&format!("users = [{{password-hash = '{hash}'}}]")));

        assert_ne!(one, other);
        assert!(one.values().all(|value| !value.contains('$')));
    }
}
