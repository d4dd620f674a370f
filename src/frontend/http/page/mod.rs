//! The files of the web page. They are served as they are, so a build needs no Node.js. `app.js` is the entry point.

const SCRIPT: &str = "text/javascript; charset=utf-8";
const STYLE: &str = "text/css; charset=utf-8";

/// The URL path, the media type and the content of each file.
pub(super) const FILES: &[(&str, &str, &str)] = &[
    ("/", "text/html; charset=utf-8", include_str!("index.html")),
    ("/page/api.js", SCRIPT, include_str!("api.js")),
    ("/page/app.js", SCRIPT, include_str!("app.js")),
    ("/page/base.css", STYLE, include_str!("base.css")),
    ("/page/cell.js", SCRIPT, include_str!("cell.js")),
    ("/page/changes-view.js", SCRIPT, include_str!("changes-view.js")),
    ("/page/cluster-view.js", SCRIPT, include_str!("cluster-view.js")),
    ("/page/configuration-view.js", SCRIPT, include_str!("configuration-view.js")),
    ("/page/control.js", SCRIPT, include_str!("control.js")),
    ("/page/countdown.js", SCRIPT, include_str!("countdown.js")),
    ("/page/difference.js", SCRIPT, include_str!("difference.js")),
    ("/page/dom.js", SCRIPT, include_str!("dom.js")),
    ("/page/draft.js", SCRIPT, include_str!("draft.js")),
    ("/page/entry-dialogs.js", SCRIPT, include_str!("entry-dialogs.js")),
    ("/page/form.js", SCRIPT, include_str!("form.js")),
    ("/page/frame.js", SCRIPT, include_str!("frame.js")),
    ("/page/history-view.js", SCRIPT, include_str!("history-view.js")),
    ("/page/icons.js", SCRIPT, include_str!("icons.js")),
    ("/page/leafref.js", SCRIPT, include_str!("leafref.js")),
    ("/page/list-page.js", SCRIPT, include_str!("list-page.js")),
    ("/page/list-table.js", SCRIPT, include_str!("list-table.js")),
    ("/page/live.js", SCRIPT, include_str!("live.js")),
    ("/page/login-view.js", SCRIPT, include_str!("login-view.js")),
    ("/page/logo.svg", "image/svg+xml", include_str!("logo.svg")),
    ("/page/node-panel.js", SCRIPT, include_str!("node-panel.js")),
    ("/page/overlays.js", SCRIPT, include_str!("overlays.js")),
    ("/page/password-dialog.js", SCRIPT, include_str!("password-dialog.js")),
    ("/page/path.js", SCRIPT, include_str!("path.js")),
    ("/page/schema.js", SCRIPT, include_str!("schema.js")),
    ("/page/session.js", SCRIPT, include_str!("session.js")),
    ("/page/theme.js", SCRIPT, include_str!("theme.js")),
    ("/page/topology.js", SCRIPT, include_str!("topology.js")),
    ("/page/tree.js", SCRIPT, include_str!("tree.js")),
    ("/page/values.js", SCRIPT, include_str!("values.js")),
    ("/page/views.css", STYLE, include_str!("views.css")),
    ("/page/widgets.js", SCRIPT, include_str!("widgets.js")),
];
