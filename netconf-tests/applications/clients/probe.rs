//! Does the same as probe.py, with the library for Rust.

use quorate_client::{Application, Client, Edit, Entry, Failure, Rows, Side, Transaction};
use serde::Deserialize;
use serde_json::{Value, json};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

const ROUTES: &str = "/bench-routes:routes/route";
const SYSTEM: &str = "/bench-device:system";
const HEALTH: &str = "/bench-device:health";

#[derive(Deserialize)]
struct Route {
    id: String,
    #[serde(default)]
    description: String,
}

pub(super) fn application() -> Application {
    let application = Application::new("probe");
    let voter = application.client();
    let operator = application.client();

    application
        .priority(3)
        .deadline(Duration::from_secs(20))
        .awaited()
        .state(HEALTH)
        .validate(ROUTES, validate)
        .prepare(ROUTES, move |entry, transaction| prepare(&voter, &entry, transaction))
        .abort(ROUTES, |entry| show("abort", &entry))
        .commit(ROUTES, commit)
        .commit(SYSTEM, |item: Entry, _| {
            if item.path.ends_with("hostname") {
                println!("hostname {}", item.after.unwrap_or_default().as_str().unwrap_or(""));
            }
            Ok(())
        })
        .applied(|transaction| {
            if transaction.parameters().first {
                println!("whole");
            }
            Ok(())
        })
        .connected(|client| client.push(HEALTH, &json!({ "status": "good" })))
        .provide_rows("/bench-device:ports/port", json!({ "deadline-ms": 60_000 }), ports)
        .operation("/bench-device:rename", move |call| rename(&operator, &call["input"]))
}

fn description(route: &Option<Route>) -> &str {
    route.as_ref().map_or("-", |route| &route.description)
}

fn show(phase: &str, Entry { before, after, .. }: &Entry<Route>) {
    let id = &after.as_ref().or(before.as_ref()).unwrap().id;
    println!("{phase} {id} {} {}", description(before), description(after));
}

fn validate(entry: Entry<Route>, _: &Transaction<'_>) -> Result<(), Failure> {
    match description(&entry.after) {
        "invalid" => Err(Failure::new("invalid")),
        text if text.len() > 1000 => Err(Failure::new(text).with_app_tag(text)),
        _ => Ok(()),
    }
}

fn prepare(client: &Client, entry: &Entry<Route>, vote: &Transaction<'_>) -> Result<(), Failure> {
    match description(&entry.after) {
        "refuse" => {
            return Err(Failure::new("no \"room\"").with_app_tag("full").with_path(&entry.path));
        }
        "big" => client.push(HEALTH, &json!({ "status": "x".repeat(5 << 20) })).unwrap(),
        "look" => {
            let data = vote.get(Side::After, SYSTEM)?;
            println!("sees {}", data["bench-device:system"]["hostname"].as_str().unwrap());
        }
        _ => {}
    }

    show("prepare", entry);
    Ok(())
}

fn commit(entry: Entry<Route>, _: &Transaction<'_>) -> Result<(), Failure> {
    static HAS_FAILED: AtomicBool = AtomicBool::new(false);

    match description(&entry.after) {
        "fail" if !HAS_FAILED.swap(true, Ordering::Relaxed) => panic!("the hardware is busy"),
        "broken" => return Err(Failure::new("no file \0").with_app_tag("broken")),
        _ => show("commit", &entry),
    }
    Ok(())
}

fn ports(_request: &Value, rows: &mut Rows<'_>) -> Result<(), Failure> {
    while std::env::var_os("STUCK").is_some() {
        std::thread::park();
    }

    let count: u64 = std::env::var("ROWS").map_or(2, |count| count.parse().unwrap());
    let packets = u64::MAX.to_string();
    for number in 0..count {
        let name = format!("port{number}");
        rows.add(&json!({ "name": name, "up": true, "speed": 1000, "packets": packets }))?;
    }
    Ok(())
}

fn rename(client: &Client, input: &Value) -> Result<Value, Failure> {
    if input["hostname"].is_null() {
        return Err(Failure::new("no name").with_tag("invalid-value"));
    }

    client.edit(&[Edit::merge(SYSTEM, input.clone()).into()])?;
    let item = "/quorate-test-access:box/item[id='renamed']";
    assert!(client.notify(item, &json!({ "changed": {} }))?);

    let ports = client.get("operational", "/bench-device:ports")?;
    let mut output = client.get("running", SYSTEM)?["bench-device:system"].take();
    output["first-port"] = ports["bench-device:ports"]["port"][0]["name"].clone();
    Ok(output)
}
