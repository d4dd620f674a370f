//! Does the same as card.py, with the library for Rust.

use quorate_client::{Application, Edit, Entry, Failure, Transaction};
use serde_json::json;

const PORT: &str = "/box:ports/port[name='a']";
const LOAD: &str = "/box:health/load";
const SESSION_END: &str = "ietf-netconf-notifications:netconf-session-end";

pub(super) fn application() -> Application {
    Application::new("users")
        .replicated_state(LOAD)
        .amend(PORT, amend)
        .provide(format!("{PORT}/counters"), |_| Ok(json!({ "in": "7" })))
        .connected(|client| client.push(LOAD, &json!(5)))
        .password(|user, password| {
            (user == "olga" && password == "secret").then(|| vec!["admin".to_owned()])
        })
        .notification(format!("/{SESSION_END}"), |received| {
            println!("ended {}", received["event"][SESSION_END]["username"].as_str().unwrap());
        })
}

fn amend(entry: Entry, _: &Transaction<'_>) -> Result<Vec<Edit>, Failure> {
    let speed = entry.after.unwrap()["speed"].take();
    if speed == 13 {
        return Err(Failure::new("no such speed").with_tag("invalid-value"));
    }
    Ok(vec![Edit::merge(format!("{PORT}/mtu"), speed), Edit::remove("/box:ports/port[name='b']")])
}
