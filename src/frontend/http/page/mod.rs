//! The files of the web page. They are served as they are, so a build needs no Node.js. `app.js` is
//! the entry point.

const SCRIPT: &str = "text/javascript; charset=utf-8";
const STYLE: &str = "text/css; charset=utf-8";

/// A file that is compiled into the agent.
pub(super) struct PageFile {
    /// The path in its URL.
    pub(super) path: &'static str,
    pub(super) media_type: &'static str,
    pub(super) content: &'static str,
}

const fn file(path: &'static str, media_type: &'static str, content: &'static str) -> PageFile {
    PageFile { path, media_type, content }
}

/// All files of the page.
pub(super) const FILES: &[PageFile] = &[
    file("/", "text/html; charset=utf-8", include_str!("index.html")),
    file("/page/alarms.js", SCRIPT, include_str!("alarms.js")),
    file("/page/api.js", SCRIPT, include_str!("api.js")),
    file("/page/app.js", SCRIPT, include_str!("app.js")),
    file("/page/base.css", STYLE, include_str!("base.css")),
    file("/page/cell.js", SCRIPT, include_str!("cell.js")),
    file("/page/changes-view.js", SCRIPT, include_str!("changes-view.js")),
    file("/page/cluster-view.js", SCRIPT, include_str!("cluster-view.js")),
    file("/page/columns.js", SCRIPT, include_str!("columns.js")),
    file("/page/commit-form.js", SCRIPT, include_str!("commit-form.js")),
    file("/page/configuration-view.js", SCRIPT, include_str!("configuration-view.js")),
    file("/page/control.js", SCRIPT, include_str!("control.js")),
    file("/page/countdown.js", SCRIPT, include_str!("countdown.js")),
    file("/page/counters.js", SCRIPT, include_str!("counters.js")),
    file("/page/difference.js", SCRIPT, include_str!("difference.js")),
    file("/page/discard.js", SCRIPT, include_str!("discard.js")),
    file("/page/dom.js", SCRIPT, include_str!("dom.js")),
    file("/page/draft-data.js", SCRIPT, include_str!("draft-data.js")),
    file("/page/draft.js", SCRIPT, include_str!("draft.js")),
    file("/page/entry-dialogs.js", SCRIPT, include_str!("entry-dialogs.js")),
    file("/page/event-stream.js", SCRIPT, include_str!("event-stream.js")),
    file("/page/event-summary.js", SCRIPT, include_str!("event-summary.js")),
    file("/page/events-view.js", SCRIPT, include_str!("events-view.js")),
    file("/page/excluded.js", SCRIPT, include_str!("excluded.js")),
    file("/page/field.js", SCRIPT, include_str!("field.js")),
    file("/page/files.js", SCRIPT, include_str!("files.js")),
    file("/page/form.js", SCRIPT, include_str!("form.js")),
    file("/page/frame.js", SCRIPT, include_str!("frame.js")),
    file("/page/history-view.js", SCRIPT, include_str!("history-view.js")),
    file("/page/icons.js", SCRIPT, include_str!("icons.js")),
    file("/page/leafref.js", SCRIPT, include_str!("leafref.js")),
    file("/page/list-page.js", SCRIPT, include_str!("list-page.js")),
    file("/page/list-table.js", SCRIPT, include_str!("list-table.js")),
    file("/page/live.js", SCRIPT, include_str!("live.js")),
    file("/page/login-view.js", SCRIPT, include_str!("login-view.js")),
    file("/page/logo.svg", "image/svg+xml", include_str!("logo.svg")),
    file("/page/members.js", SCRIPT, include_str!("members.js")),
    file("/page/node-panel.js", SCRIPT, include_str!("node-panel.js")),
    file("/page/operation-form.js", SCRIPT, include_str!("operation-form.js")),
    file("/page/operations-view.js", SCRIPT, include_str!("operations-view.js")),
    file("/page/overlays.js", SCRIPT, include_str!("overlays.js")),
    file("/page/password-dialog.js", SCRIPT, include_str!("password-dialog.js")),
    file("/page/path.js", SCRIPT, include_str!("path.js")),
    file("/page/pem.js", SCRIPT, include_str!("pem.js")),
    file("/page/permissions.js", SCRIPT, include_str!("permissions.js")),
    file("/page/polling.js", SCRIPT, include_str!("polling.js")),
    file("/page/presence.js", SCRIPT, include_str!("presence.js")),
    file("/page/product.js", SCRIPT, include_str!("product.js")),
    file("/page/progress.js", SCRIPT, include_str!("progress.js")),
    file("/page/schema.js", SCRIPT, include_str!("schema.js")),
    file("/page/secrets.js", SCRIPT, include_str!("secrets.js")),
    file("/page/session.js", SCRIPT, include_str!("session.js")),
    file("/page/sessions.js", SCRIPT, include_str!("sessions.js")),
    file("/page/staged.js", SCRIPT, include_str!("staged.js")),
    file("/page/theme.js", SCRIPT, include_str!("theme.js")),
    file("/page/topology.js", SCRIPT, include_str!("topology.js")),
    file("/page/tree.js", SCRIPT, include_str!("tree.js")),
    file("/page/values.js", SCRIPT, include_str!("values.js")),
    file("/page/views.css", STYLE, include_str!("views.css")),
    file("/page/widgets.js", SCRIPT, include_str!("widgets.js")),
];
