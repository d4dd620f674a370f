//! The settings for a support archive.

use super::{DEFAULT_FILE, Overrides, Settings, read};
use serde_json::{Value, json};
use std::path::Path;

/// The only setting of the file that is a secret. All others are in files of their own.
const SECRET: &str = "password-hash";

impl Settings {
    /// Returns the flags and the content of the file as JSON. Comments and secrets are left out.
    pub(crate) fn without_secrets(&self) -> String {
        let path = self.overrides.file.as_deref().unwrap_or(Path::new(DEFAULT_FILE));
        let mut content =
            read(path).ok().and_then(|text| toml::from_str(&text).ok()).unwrap_or_default();
        hide_secrets(&mut content);

        let flags = format!("{:?}", Overrides { token: None, ..self.overrides.clone() });
        format!(
            "{:#}\n",
            json!({ "file": path.display().to_string(), "content": content, "flags": flags })
        )
    }
}

/// The parser limits the depth of this recursion.
fn hide_secrets(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(hide_secrets),
        Value::Object(table) => {
            table.values_mut().for_each(hide_secrets);
            table.get_mut(SECRET).into_iter().for_each(|secret| *secret = "(hidden)".into());
        }
        _ => {}
    }
}
