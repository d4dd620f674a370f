//! An active-only application. Its hardware is the file `$HARDWARE`, with a line for each step.

use quorate_client::{Application, Entry, Failure, Role, Side, Transaction};
use quorate_client::typed::Value;
use std::fmt::Display;
use std::io::Write;
use std::time::Duration;

const FAN: &str = "/rack:shelf/fan";

fn variable(name: &str) -> String {
    std::env::var(name).unwrap()
}

fn note(step: &str, text: &str, number: impl Display) {
    let mut file = std::fs::File::options().append(true).open(variable("HARDWARE")).unwrap();
    let line = format!("{} {step} {text} {number}\n", variable("CARD"));
    file.write_all(line.as_bytes()).unwrap();
}

fn sweep(change: &Transaction<'_>) -> Result<(), Failure> {
    let (data, request) = (change.get(Side::After, FAN)?, change.parameters());
    note("sweep", request.lineage.as_ref().unwrap(), request.term.unwrap());
    for shelf in data["rack:shelf"].as_array().into_iter().flatten() {
        for fan in shelf["fan"].as_array().unwrap() {
            note("keep", shelf["name"].as_str().unwrap(), &fan["name"]);
        }
    }
    Ok(())
}

fn check(fan: Entry<Value>, _: &Transaction<'_>) -> Result<(), Failure> {
    let speed = fan.after.map(|it| it["max-rpm"].as_str().unwrap().parse::<u64>().unwrap());
    if speed > Some(100) {
        return Err(Failure::new(format!("too fast for {}", variable("CARD"))));
    }
    Ok(())
}

fn apply(fan: Entry<Value>, _: &Transaction<'_>) -> Result<(), Failure> {
    let (shelf, name) = (fan.keys["shelf/name"].as_str().unwrap(), fan.after.or(fan.before).unwrap());
    note("begin", shelf, &name["name"]);
    while std::fs::exists(variable("BRAKE")).unwrap() {
        std::thread::park_timeout(Duration::from_millis(10));
    }
    note("end", shelf, &name["name"]);
    Ok(())
}

fn main() -> Result<(), Failure> {
    Application::new("rack")
        .awaited()
        .deadline(Duration::from_millis(variable("DEADLINE_MS").parse().unwrap()))
        .active_only(|role| note("role", if role == Role::Active { "active" } else { "standby" }, 0))
        .sweep(sweep)
        .validate(FAN, check)
        .commit(FAN, apply)
        .run()
}
