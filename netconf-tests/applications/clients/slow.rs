//! Does the same as slow.py, with the library for Rust.

use quorate_client::{Application, Entry, Failure, Rows, RunningCall, current_call};
use serde_json::{Value, json};
use std::process::{Command, Stdio};
use std::time::Duration;

pub(super) fn application() -> Application {
    Application::new("slow")
        .operation("/slow:work", work)
        .provide_ordered("/slow:rows/row", json!({}), rows)
        .commit("/slow:jobs/job", |_: Entry, _| {
            println!("commit");
            loop {
                std::thread::park();
            }
        })
}

fn work(request: &Value) -> Result<Value, Failure> {
    let call = current_call()?;
    let how = request["input"]["how"].as_str().unwrap();
    call.progress(&format!("{how} ü\n"));

    match how {
        "talk" => {
            call.progress(&"€".repeat(2_000_000));
            assert!(!call.wait(Duration::from_millis(1)));
        }
        "ask" => {
            while !call.is_cancelled() {
                std::thread::park_timeout(Duration::from_millis(1));
            }
        }
        "sleep" => assert!(call.wait(Duration::from_secs(3600))),
        "child" => run_child(&call)?,
        _ => {}
    }

    let outcome = if call.is_cancelled() { "cancelled" } else { "done" };
    call.progress("end\n");
    println!("{how} {outcome}");
    Ok(json!({ "outcome": outcome }))
}

fn run_child(call: &RunningCall) -> Result<(), Failure> {
    let mut child = Command::new("cat").stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
    let output = child.stdout.take().unwrap();
    call.on_cancel(move || {
        child.kill().unwrap();
        child.wait().unwrap();
    });

    std::io::read_to_string(output)?;
    Ok(())
}

fn rows(request: &Value, rows: &mut Rows<'_>) -> Result<(), Failure> {
    assert!(current_call().is_err());

    let first = request["after"]["id"].as_u64().map_or(0, |id| id + 1);
    let end = if request["limit"].is_null() { 5 } else { u64::MAX };
    for id in first..end {
        rows.add(&json!({ "id": id }))?;
    }
    Ok(())
}
