//! A program that has the crate as a git dependency.

use quorate::{Agent, Application};

fn main() -> anyhow::Result<()> {
    let health = Application::new("health").provide("/box:health/load", |_| Ok(7.into()));
    let client = health.client();
    let agent = Agent::from_file("quorate.toml")?.application(health).start()?;
    println!("{}", client.get("operational", "/box:health/load")?);
    agent.stop()
}
