//! Drives the bridges or the ports of the module `plant`, as the variable `DRIVER` says.
//!
//! The directory `HARDWARE` outlives the program. Below `slots`, a bridge is a directory, and a port is a
//! link in it, which has the name of the slot and points to the name of the port. So a port needs its
//! bridge and a free slot, and only an empty bridge can be deleted. The files `fail-NAME` and `hang-NAME`
//! are faults of a driver or an entry. The file `lost-DRIVER` has a path that the hardware has lost; the
//! driver deletes it when it has said so.
//!
//! Without the lines that are marked as newer, the three drivers work with the libraries of 0.1.6.

use quorate_client::{Application, Entry, Failure, Side, Transaction};
use serde_json::Value;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::Duration;

fn list() -> String {
    std::env::var("DRIVER").unwrap()
}

fn name(entry: &Value) -> &str {
    entry["name"].as_str().unwrap()
}

fn place(entry: &Value) -> PathBuf {
    match entry["bridge"].as_str().zip(entry["slot"].as_str()) {
        Some((bridge, slot)) => Path::new("slots").join(bridge).join(slot),
        None => Path::new("slots").join(name(entry)),
    }
}

fn is_owner(entry: &Value) -> bool {
    fs::read_link(place(entry)).is_ok_and(|owner| owner == Path::new(name(entry)))
}

fn say(call: &str, Entry { before, after, previous, .. }: &Entry) {
    let change = match (before, after) {
        (_, None) => "delete",
        (None, _) => "create",
        _ => "modify",
    };
    let previous = previous.clone().flatten().filter(|_| call == "commit");
    let behind = previous.map(|path| format!(" behind {}", path.split('\'').nth(1).unwrap()));
    println!(
        "{call} {change} {}{}",
        name(after.as_ref().or(before.as_ref()).unwrap()),
        behind.unwrap_or_default()
    );
}

fn check_faults(entry: &str) -> Result<(), Failure> {
    let has = |fault: &str, name: &str| Path::new(&format!("{fault}-{name}")).exists();
    while has("hang", &list()) {
        std::thread::sleep(Duration::from_millis(20));
    }
    if has("fail", &list()) || has("fail", entry) {
        Err(Failure::new("the bus is busy"))
    } else {
        Ok(())
    }
}

fn remove(path: &Path) -> io::Result<()> {
    match if list() == "bridge" { fs::remove_dir(path) } else { fs::remove_file(path) } {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        result => result,
    }
}

fn apply(entry: Entry, _: &Transaction<'_>) -> Result<(), Failure> {
    let (before, after, is_bridge) =
        (entry.before.as_ref(), entry.after.as_ref(), list() == "bridge");
    check_faults(name(after.or(before).unwrap()))?;

    if let Some(before) = before.filter(|it| is_bridge && after.is_none() || is_owner(it)) {
        remove(&place(before))?;
    }
    match after {
        Some(after) if is_bridge => fs::create_dir_all(place(after))?,
        Some(after) if !is_owner(after) => std::os::unix::fs::symlink(name(after), place(after))?,
        _ => {}
    }
    say("commit", &entry);
    Ok(())
}

fn sweep(change: &Transaction<'_>) -> Result<(), Failure> {
    check_faults("sweep")?;
    let data = change.get(Side::After, &format!("/plant:plant/{}", list()))?;
    let entries = data["plant:plant"][list()].as_array().cloned().unwrap_or_default();

    let children =
        |path: PathBuf| fs::read_dir(path).into_iter().flatten().flatten().map(|it| it.path());
    let mut found: Vec<PathBuf> = children("slots".into()).collect();
    if list() == "port" {
        found = found.into_iter().flat_map(children).collect();
    }
    for path in found {
        if !entries.iter().any(|it| place(it) == path && (list() == "bridge" || is_owner(it))) {
            remove(&path)?;
        }
    }
    Ok(())
}

fn report_losses(client: &quorate_client::Client) {
    let file = format!("lost-{}", list());
    loop {
        if let Ok(path) = fs::read_to_string(&file) {
            client.lost(&path).unwrap();
            fs::remove_file(&file).unwrap();
        }
        std::thread::sleep(Duration::from_millis(20));
    }
}

pub(crate) fn main() {
    std::env::set_current_dir(std::env::var("HARDWARE").unwrap()).unwrap();
    let path = &*format!("/plant:plant/{}", list());

    let mut driver = Application::new(list()).deadline(Duration::from_secs(1)).commit(path, apply);
    let has = |name| std::env::var_os(name).is_some();
    driver = if has("SEND") { driver.leftovers(quorate_client::Leftovers::Send) } else { driver };
    driver = if has("SEND") || has("PLAIN") { driver } else { driver.sweep(sweep) };
    if list() == "port" {
        driver = driver.after("bridge");
    }
    if std::env::var_os("VOTES").is_some() {
        let prepare = |entry: Entry, _: &Transaction<'_>| {
            say("prepare", &entry);
            Ok(())
        };
        driver = driver.prepare(path, prepare).abort(path, |entry: Entry| say("abort", &entry));
    }
    let client = driver.client();
    std::thread::spawn(move || report_losses(&client));
    driver.run().unwrap();
}
