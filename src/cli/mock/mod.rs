//! `quorate mock`: runs agents for a folder of models, and is their application for the files in it.

mod cache;
mod device;
mod files;
mod layout;
mod models;
mod ports;
mod processes;
pub(super) mod repairing;
mod report;
mod selection;

use self::device::MockDevice;
use self::files::WatchedFiles;
use self::layout::DeviceInfo;
use self::models::MockModels;
use self::processes::Processes;
use self::report::StartReport;
use crate::daemon;
use crate::daemon::configuration::{Overrides, Settings};
use crate::daemon::models::folder::SETTINGS_FILE;
use crate::limits::MOCK_DEVICES_MAX;
use crate::runtime::descriptors;
use anyhow::{anyhow, bail, ensure};
use clap::{Args, value_parser};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Signal, set_parent_process_death_signal};
use serde_json::json;
use std::io::{self, Write};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

/// The agents that start at the same time. The members of a cluster need each other.
const STARTING_MAX: usize = 4;
/// The time between two looks at the agents while they start, and at the files afterwards.
const START_PAUSE: Duration = Duration::from_millis(10);
const WATCH_PAUSE: Duration = Duration::from_millis(200);

const AFTER_HELP: &str = "\
The folder and its subfolders have the YANG modules. All of them are served, with all features,
unless a saved <hello> or YANG library in the folder selects some. These files are optional:
  *.xml, *.json  configuration and state, such as a saved reply to <get>
  NAME.xml       the output of the rpc or action NAME; also NAME.json
  quorate.toml   further settings, such as modules and features
The files with data are read again when they change. Nothing is written into the folder.
The compiled models are kept in ~/.cache/quorate/mock, so the next start is quick.

Examples:
  quorate mock models
  quorate mock models --count 100 --port 20000 --password secret";

/// Serve a folder of YANG modules on loopback, with temporary data, until Ctrl-C.
#[derive(Debug, Args)]
#[command(after_long_help = AFTER_HELP)]
pub(super) struct MockArguments {
    /// The folder with the models and the data.
    #[arg(value_name = "DIR")]
    folder: PathBuf,
    /// The SSH port of the first device. Those of the others follow, and then those for HTTPS. With 0,
    /// any free ports are used. The default is 8300, if it is free.
    #[arg(long)]
    port: Option<u16>,
    /// The password of the user admin. By default, it is random.
    #[arg(long, value_parser = clap::builder::NonEmptyStringValueParser::new())]
    password: Option<String>,
    /// The number of devices.
    #[arg(long, default_value_t = 1, value_parser = value_parser!(u16).range(1..=i64::from(MOCK_DEVICES_MAX)))]
    count: u16,
    /// Start a cluster of three members.
    #[arg(long, conflicts_with = "count")]
    cluster: bool,
    /// Print the addresses as one line of JSON when all devices are ready.
    #[arg(long)]
    json: bool,
}

/// A running mock.
struct Mock<'a> {
    arguments: &'a MockArguments,
    processes: Processes,
    files: WatchedFiles<'a>,
    devices: Vec<MockDevice>,
}

/// Runs one of the agents.
pub(super) fn run_agent(settings: PathBuf) -> anyhow::Result<ExitCode> {
    // So no agent is left, even after `kill -9` of the mock.
    set_parent_process_death_signal(Some(Signal::KILL))?;
    let overrides = Overrides { file: Some(settings), ..Overrides::default() };
    daemon::run_program(&Settings::load(overrides)?)
}

fn warn(text: &str) {
    super::report(&anyhow!(Vec::from_iter(text.lines().map(str::trim)).join(" ")));
}

impl MockArguments {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        ensure!(self.folder.is_dir(), "{} is not a directory", self.folder.display());

        // With the usual limit, it still serves some hundred devices.
        drop(descriptors::raise_limit());
        let processes = Processes::new()?;
        let report = StartReport::new(processes.directory());
        let mut models = MockModels::select(&self.folder, processes.directory())?;

        let ports = layout::ports(&self)?;
        let prepare =
            |settings: &Settings| layout::prepare(&self, &ports, settings, processes.directory());
        let (schema, info) = match models.take_from_cache(&report)? {
            Some(schema) => (schema, prepare(&models.settings)?),
            None => models.compile(&processes, &report, &prepare)?,
        };

        let files = WatchedFiles::read(&self.folder, &models, schema, &report)?;
        processes.end_preparation();

        report.progress("waiting for the agents");
        let mut mock = Mock { arguments: &self, processes, files, devices: Vec::new() };

        let started = mock.start(info);
        drop(report);

        match started.and_then(|()| mock.serve()) {
            Err(error) if !mock.processes.is_stopped() => Err(error),
            _ => Ok(ExitCode::SUCCESS),
        }
    }
}

impl Mock<'_> {
    /// Starts the agents, and waits until they have the data of the files.
    fn start(&mut self, mut waiting: Vec<DeviceInfo>) -> anyhow::Result<()> {
        let voters = if self.arguments.cluster { waiting.len() } else { 1 };
        waiting.reverse();

        loop {
            let starting = self.devices.iter().filter(|device| !device.is_ready()).count();
            if let Some(mut info) = waiting.pop_if(|_| starting < STARTING_MAX) {
                info.process = self.processes.start(&info.directory)?;
                self.devices.push(MockDevice::new(info, voters));
                continue;
            }
            if starting == 0 {
                self.files.release_large_schema();
                return Ok(());
            }

            if let Some(info) = self.ended() {
                bail!("{} could not start: {}", info.name, info.last_log_line());
            }
            self.step(START_PAUSE)?;
        }
    }

    /// Serves the files. It ends only with an error, also after a signal.
    fn serve(&mut self) -> anyhow::Result<()> {
        let info = Vec::from_iter(self.devices.iter().map(|device| &device.info));
        match self.arguments.json {
            true => writeln!(io::stdout(), "{}", json!({ "devices": info }))?,
            false => write!(io::stdout(), "{}", layout::explanation(&info))?,
        }

        loop {
            while let Some(DeviceInfo { name, directory, .. }) = self.ended() {
                let settings = directory.join(SETTINGS_FILE);
                let command = format!("quorate run --config {}", settings.display());
                warn(&format!("{name} has ended. To start it again: {command}"));
            }

            for name in self.step(WATCH_PAUSE)? {
                let text = format!("{name} has the data of the files.");
                let line =
                    if self.arguments.json { json!({ "ready": name }).to_string() } else { text };
                // A script may have read only the first line.
                drop(writeln!(io::stdout(), "{line}"));
            }
        }
    }

    /// Answers calls, and hands out changed files. Returns the devices that have got all data now.
    fn step(&mut self, pause: Duration) -> anyhow::Result<Vec<String>> {
        ensure!(!self.processes.is_stopped(), "stopped");
        let connections = self.devices.iter().filter_map(MockDevice::connection);
        let mut watched = Vec::from_iter(connections.map(|it| PollFd::new(it, PollFlags::IN)));
        // A signal only shortens the pause.
        poll(&mut watched, Some(&Timespec::try_from(pause)?)).unwrap_or_default();

        if pause == WATCH_PAUSE {
            self.files.refresh()?.iter().for_each(|error| warn(error));
        }

        let mut updated = Vec::new();
        for (at, device) in self.devices.iter_mut().enumerate() {
            // The members of a cluster share their configuration.
            let datastore = if self.arguments.cluster { 0 } else { at };
            if device.serve(&mut self.files, datastore) {
                updated.push(device.info.name.clone());
            }
        }
        Ok(updated)
    }

    fn ended(&self) -> Option<&DeviceInfo> {
        let process = self.processes.take_ended()?;
        self.devices.iter().map(|device| &device.info).find(|info| info.process == process)
    }
}
