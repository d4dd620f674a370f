//! One change in the words of each front end: the name of the shop goes from `old` to `new`.

use crate::gnmi;
use crate::private_candidates::private;
use crate::shell::{quorate, script};
use crate::support::access::operation;
use crate::support::agent::{Agent, Settings};
use crate::support::eventually;
use crate::support::http::{self, JSON};
use crate::support::session::{Session, edit_config};
use crate::support::socket::{Socket, account};
use serde_json::{Value, json};
use std::process::{Child, Stdio};
use std::sync::Mutex;

const OLD: &str = "<shop xmlns='urn:shop'><name>old</name></shop>";
const NEW: &str = "<shop xmlns='urn:shop'><name>new</name></shop>";
const RESOURCE: &str = "/restconf/data/shop:shop/name";
const VALUE: &str = r#"{"shop:name":"new"}"#;

/// A way to commit.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum FrontEnd {
    NetconfEdit,
    NetconfCommit,
    NetconfPrivateCommit,
    CommandLine,
    CommandLineRollback,
    Import,
    RestconfEdit,
    /// With the parameters of a commit, as the web page has them.
    RestconfTransaction,
    RestconfCommit,
    RestconfRollback,
    Gnmi,
    ApplicationEdit,
    ApplicationCommit,
    ClusterLocalEdit,
    ClusterRollback,
}

impl FrontEnd {
    /// Returns the user, the source and the interface in audit lines.
    pub(super) fn client(self) -> String {
        let local = |transport| format!("user={} source=local transport={transport}", account());
        let remote = |transport| format!("user=boss source=127.0.0.1 transport={transport}");
        match self {
            Self::RestconfEdit
            | Self::RestconfTransaction
            | Self::RestconfCommit
            | Self::RestconfRollback => remote("restconf"),
            Self::Gnmi => remote("gnmi"),
            Self::CommandLine | Self::CommandLineRollback | Self::Import => local("unix-cli"),
            _ => local("unix"),
        }
    }

    pub(super) fn saves(self) -> bool {
        !matches!(self, Self::NetconfEdit | Self::NetconfCommit | Self::NetconfPrivateCommit)
    }
}

/// An agent with all front ends.
pub(super) struct Device {
    pub(super) agent: Agent,
    https: http::Client,
    gnmi: Mutex<gnmi::Client>,
    /// A revision that has the change.
    revision: String,
}

impl Device {
    pub(super) fn start() -> Self {
        let agent = Agent::start_with(Settings {
            file: http::settings().file + "[datastores]\nstartup = true\n",
            modules: Some(vec!["shop".to_owned()]),
            ..Settings::default()
        });
        quorate(&agent, "cluster layout local /shop:shop").ok();
        std::fs::write(agent.path("new.xml"), NEW).unwrap();

        let https = http::Client::at(&agent);
        let response = https.request("PUT", RESOURCE, &[], VALUE);
        let revision = response.header("quorate-revision").unwrap().to_owned();
        Self { gnmi: Mutex::new(gnmi::Client::at(&agent)), agent, https, revision }
    }

    pub(super) fn front_ends(&self) -> Vec<FrontEnd> {
        vec![
            FrontEnd::NetconfEdit,
            FrontEnd::NetconfCommit,
            FrontEnd::NetconfPrivateCommit,
            FrontEnd::CommandLine,
            FrontEnd::CommandLineRollback,
            FrontEnd::Import,
            FrontEnd::RestconfEdit,
            FrontEnd::RestconfTransaction,
            FrontEnd::RestconfCommit,
            FrontEnd::RestconfRollback,
            FrontEnd::Gnmi,
            FrontEnd::ApplicationEdit,
            FrontEnd::ApplicationCommit,
            FrontEnd::ClusterLocalEdit,
            FrontEnd::ClusterRollback,
        ]
    }

    /// Returns the log as soon as it has the lines of all earlier requests.
    pub(super) fn settled_log(&self) -> String {
        let session = self.agent.session();
        let logout = format!(" session={} result=", session.id);
        session.close();
        eventually("the logout", || Some(self.agent.log()).filter(|log| log.contains(&logout)))
    }

    /// Removes the change from all datastores.
    pub(super) fn reset(&self) {
        let mut session = self.agent.session();
        session.ok("<discard-changes/>");
        session.edit("running", OLD).ok();
        session.ok(&operation("copy-config{target{startup} source{running}}"));
    }

    /// Returns whether a datastore has the change. For startup, the file counts.
    pub(super) fn has_change(&self, datastore: &str) -> bool {
        let content = match datastore {
            "startup" => std::fs::read_to_string(self.agent.path("data/startup.xml")).unwrap(),
            _ => self.agent.session().read(datastore),
        };
        content.contains("new")
    }

    /// Commits the change. The error is what the client has received.
    pub(super) fn commit(&self, front_end: FrontEnd) -> Result<(), String> {
        let Self { agent, revision, .. } = self;
        let staged = |mut session: Session| {
            session.edit("candidate", NEW).ok();
            session
        };

        match front_end {
            FrontEnd::NetconfEdit => netconf(agent.session(), &edit_config("running", "", NEW)),
            FrontEnd::NetconfCommit => netconf(staged(agent.session()), "<commit/>"),
            FrontEnd::NetconfPrivateCommit => {
                netconf(staged(private(agent.connect())), "<commit/>")
            }
            FrontEnd::CommandLine => script(agent, "configure; set shop name new; commit").result(),
            FrontEnd::CommandLineRollback => {
                script(agent, &format!("request rollback-to-revision revision {revision}")).result()
            }
            FrontEnd::Import => quorate(agent, "import --merge new.xml").result(),
            FrontEnd::RestconfEdit => self.restconf("PUT", RESOURCE, VALUE),
            FrontEnd::RestconfTransaction => {
                self.restconf("PUT", &format!("{RESOURCE}?comment=renamed"), VALUE)
            }
            FrontEnd::RestconfCommit => {
                staged(agent.session());
                self.restconf("POST", "/restconf/operations/ietf-netconf:commit", "")
            }
            FrontEnd::RestconfRollback => {
                let input = json!({ "quorate-cluster:input": { "revision": revision } });
                let path = "/restconf/operations/quorate-cluster:rollback-to-revision";
                self.restconf("POST", path, &input.to_string())
            }
            FrontEnd::Gnmi => {
                let mut client = self.gnmi.lock().unwrap();
                let answer = client.ask("set update /shop:shop/name new");
                if answer == "ok" { Ok(()) } else { Err(answer) }
            }
            FrontEnd::ApplicationEdit => {
                let edit = json!({ "path": "/shop:shop/name", "value": "new" });
                self.application("edit", json!({ "edits": [edit] }))
            }
            FrontEnd::ApplicationCommit => {
                staged(agent.session());
                self.application("call", json!({ "path": "/ietf-netconf:commit" }))
            }
            FrontEnd::ClusterLocalEdit => quorate(agent, "cluster local --edit new.xml").result(),
            FrontEnd::ClusterRollback => {
                quorate(agent, &format!("cluster rollback {revision}")).result()
            }
        }
    }

    /// Begins the change over RESTCONF.
    pub(super) fn spawn_curl(&self) -> Child {
        let mut curl = self.https.command(RESOURCE);
        curl.args(["-X", "PUT", "-H", &format!("Content-Type: {JSON}"), "-d", VALUE]);
        curl.stdout(Stdio::null()).spawn().unwrap()
    }

    fn restconf(&self, method: &str, path: &str, body: &str) -> Result<(), String> {
        let response = self.https.try_request(method, path, &[], body)?;
        if response.status < 300 { Ok(()) } else { Err(response.body) }
    }

    fn application(&self, method: &str, params: Value) -> Result<(), String> {
        let mut socket = Socket::attach(&self.agent, "editor", json!({}));
        socket.send_request(method, params);
        let response = socket.next().ok_or("the connection has ended")?;
        if response["result"].is_object() { Ok(()) } else { Err(response.to_string()) }
    }
}

fn netconf(mut session: Session, request: &str) -> Result<(), String> {
    let reply = session.try_request(request).ok_or("the session has ended")?;
    if reply.is_ok() { Ok(()) } else { Err(reply.raw) }
}
