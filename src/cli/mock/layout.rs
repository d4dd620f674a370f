//! The addresses, directories and settings of the devices of a mock.

use super::MockArguments;
use super::ports::{HOST, MockPorts};
use crate::daemon::configuration::Settings;
use crate::daemon::models::folder::SETTINGS_FILE;
use crate::runtime::files::operator_file;
use crate::runtime::random;
use crate::service::auth::hashing;
use quorate_model::base::text::table::Table;
use serde::Serialize;
use serde_json::{Value, json};
use std::fs::{self, File};
use std::path::{Path, PathBuf};

pub(super) const LOG_FILE: &str = "agent.log";
const USER: &str = "admin";
const MEMBERS: u16 = 3;

/// The information that a client needs to reach a device. `--json` prints it.
#[derive(Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct DeviceInfo {
    pub(super) name: String,
    host: &'static str,
    ssh_port: u16,
    https_port: Option<u16>,
    user: &'static str,
    password: String,
    /// It has the settings, the sockets and the log.
    pub(super) directory: PathBuf,
    pub(super) process: u32,
}

/// Chooses the ports for SSH, HTTPS and, in a cluster, the other members.
pub(super) fn ports(arguments: &MockArguments) -> anyhow::Result<MockPorts> {
    let count = if arguments.cluster { 3 * MEMBERS } else { 2 * arguments.count };
    MockPorts::choose(arguments.port, count)
}

/// Creates a directory with settings for each device.
pub(super) fn prepare(
    arguments: &MockArguments,
    ports: &MockPorts,
    models: &Settings,
    root: &Path,
) -> anyhow::Result<Vec<DeviceInfo>> {
    let count = if arguments.cluster { MEMBERS } else { arguments.count };
    let first = ports.first;
    let password = arguments.password.clone().unwrap_or(format!("{:016x}", random::number()?));
    let common = common_settings(&arguments.folder, models, &password)?;

    let address = |block: u16, at: u16| format!("{HOST}:{}", first + block * count + at);
    let secret = root.join("secret");
    fs::write(&secret, format!("{:032x}", u128::from_le_bytes(random::bytes()?)))?;

    let mut devices = Vec::new();
    for at in 0..count {
        let name = format!("n{}", at + 1);
        let directory = root.join(&name);
        let https_port = cfg!(feature = "http").then_some(first + count + at);

        let mut settings = common.clone();
        let https = https_port.map_or("off".to_owned(), |_| address(1, at));
        merge(
            &mut settings,
            json!({ "ssh": { "listen": address(0, at) }, "http": { "listen": https } }),
        );
        let mut cluster = json!({ "node-name": name });
        if arguments.cluster {
            let seeds = Vec::from_iter((0..count).map(|member| address(2, member)));
            merge(
                &mut cluster,
                json!({ "listen": address(2, at), "seeds": seeds, "secret-file": secret }),
            );
        }
        merge(&mut settings, json!({ "cluster": cluster }));

        fs::create_dir_all(&directory)?;
        fs::write(directory.join(SETTINGS_FILE), toml::to_string(&settings)?)?;
        let (ssh_port, password) = (first + at, password.clone());
        devices.push(DeviceInfo {
            name,
            host: HOST,
            ssh_port,
            https_port,
            user: USER,
            password,
            directory,
            process: 0,
        });
    }
    Ok(devices)
}

/// Returns the settings of the folder, with those that make a mock.
fn common_settings(folder: &Path, models: &Settings, password: &str) -> anyhow::Result<Value> {
    let mut settings = json!({ "storage": { "log-segment-kib": 256, "reserve-mib": 1 } });
    if let Ok(file) = File::open(folder.join(SETTINGS_FILE)) {
        merge(&mut settings, toml::from_str(&operator_file::read(file)?)?);
    }

    // The settings are written to another directory.
    if let Some(Value::String(logo)) = settings.pointer_mut("/product/logo") {
        *logo = std::path::absolute(folder.join(&*logo))?.to_string_lossy().into_owned();
    }

    let mut users = settings.get("users").and_then(Value::as_array).cloned().unwrap_or_default();
    users.retain(|user| user.get("name").is_none_or(|name| name != USER));
    users.push(json!({ "name": USER, "password-hash": hashing::new_hash(password)?.as_str(), "admin": true }));

    let own = json!({
        "data-dir": "data",
        "yang-dirs": serde_json::to_value(&models.yang_dirs)?,
        "yang-library": serde_json::to_value(&models.yang_library)?,
        "initial-config": serde_json::to_value(Some(&models.initial_config).filter(|it| !it.is_empty()))?,
        "modules": models.modules,
        "features": models.features,
        "users": users,
        "unix": { "path": "netconf.sock" },
        "applications": { "path": null, "group": null },
        // With the settings of a real device, a mock must not join its cluster.
        "cluster": null,
    });
    merge(&mut settings, own);
    Ok(settings)
}

/// Applies a merge patch (RFC 7396).
fn merge(target: &mut Value, patch: Value) {
    let Value::Object(changes) = patch else { return *target = patch };
    let mut members = target.as_object_mut().map(std::mem::take).unwrap_or_default();
    for (name, value) in changes {
        merge(members.entry(name).or_insert(Value::Null), value);
    }
    members.retain(|_, value| !value.is_null());
    *target = members.into();
}

/// Returns the text that says how to connect.
pub(super) fn explanation(devices: &[&DeviceInfo]) -> String {
    let Some(DeviceInfo { name, ssh_port, https_port, password, directory, .. }) = devices.first()
    else {
        return String::new();
    };
    let directory = directory.display();
    let mut text =
        format!("The mock runs on {HOST} until Ctrl-C. User: {USER}   Password: {password}\n\n");

    if devices.len() > 1 {
        let mut table = Table::new(&["NAME", "SSH", "HTTPS", "PROCESS"]);
        for it in devices {
            let https = it.https_port.map(|port| port.to_string()).unwrap_or_default();
            table.line([it.name.clone(), it.ssh_port.to_string(), https, it.process.to_string()]);
        }
        text += &format!("{table}\nFor {name}:\n");
    }

    // Each mock has a new host key.
    let ssh = format!("ssh -o NoHostAuthenticationForLocalhost=yes -p {ssh_port} {USER}@{HOST}");
    text += &format!("  command line  {ssh}\n  NETCONF       {ssh} -s netconf\n");
    if let Some(port) = https_port {
        let url = format!("https://{HOST}:{port}");
        text += &format!("  RESTCONF      curl --insecure -u {USER} {url}/restconf/data\n");
        text += &format!("  web page      {url}/\n");
        if cfg!(feature = "gnmi") {
            text += &format!("  gNMI          {HOST}:{port}\n");
        }
    }
    text + &format!(
        "  log           {directory}/{LOG_FILE}\n\nFor applications and the commands of quorate:\n  \
         export QUORATE_SOCKET={directory}/applications.sock QUORATE_UNIX={directory}/netconf.sock\n"
    )
}

impl DeviceInfo {
    pub(super) fn last_log_line(&self) -> String {
        let log = fs::read_to_string(self.directory.join(LOG_FILE)).unwrap_or_default();
        log.lines().last().unwrap_or("it gave no reason").trim_start_matches("quorate: ").to_owned()
    }
}
