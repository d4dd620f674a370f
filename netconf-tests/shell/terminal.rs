//! OpenSSH and `quorate cli` in tmux: keys go in, and the screen comes out.

use super::{Logins, cli, script};
use crate::support::access::{People, settings};
use crate::support::agent::{Agent, Settings};
use crate::support::needs;
use crate::support::{RandomNumbers, eventually};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::Command;

/// A program on the screen of a tmux server of its own.
pub(super) struct Terminal(tempfile::TempDir);

impl Terminal {
    /// Starts a command line, and waits for its prompt.
    pub(super) fn open(command: &Command, columns: u32, rows: u32) -> Self {
        needs::program("tmux");

        let terminal = Self(tempfile::tempdir().unwrap());
        let line = format!("{command:?}; echo status $?; cat");
        terminal.tmux(&[
            "new-session",
            "-d",
            "-x",
            &columns.to_string(),
            "-y",
            &rows.to_string(),
            &line,
        ]);
        terminal.ends_with(">");
        terminal
    }

    fn tmux(&self, words: &[&str]) -> String {
        let mut command = Command::new("tmux");
        command
            .env("LC_ALL", "C.UTF-8")
            .args(["-u", "-f", "/dev/null", "-S"])
            .arg(self.0.path().join("tmux"));
        String::from_utf8(command.args(words).output().expect("tmux").stdout).unwrap()
    }

    pub(super) fn types(&self, text: &str) -> &Self {
        self.tmux(&["send-keys", "-l", "--", text]);
        self
    }

    /// Presses keys with the names that tmux has for them.
    pub(super) fn presses(&self, keys: &str) -> &Self {
        self.tmux(&Vec::from_iter(["send-keys"].into_iter().chain(keys.split(' '))));
        self
    }

    pub(super) fn pastes(&self, text: &str) -> &Self {
        self.tmux(&["set-buffer", "--", text, ";", "paste-buffer", "-p"]);
        self
    }

    /// Waits for a screen that fits, and returns it.
    #[track_caller]
    pub(super) fn awaits(&self, expected: &str, fits: impl Fn(&str) -> bool) -> String {
        let mut screen = String::new();
        let found = catch_unwind(AssertUnwindSafe(|| {
            eventually(expected, || {
                screen = self.tmux(&["capture-pane", "-p"]).trim_end().to_owned();
                fits(&screen).then_some(())
            });
        }));
        assert!(found.is_ok(), "expected {expected:?}, but the screen is:\n{screen}");
        screen
    }

    #[track_caller]
    pub(super) fn ends_with(&self, expected: &str) -> String {
        self.awaits(expected, |screen| screen.ends_with(expected))
    }

    #[track_caller]
    pub(super) fn shows(&self, expected: &str) -> String {
        // Keys that come between an error and the next prompt count as pasted text.
        let awaits_keys =
            |screen: &str| screen.lines().last().is_some_and(|it| !it.starts_with("error: "));
        self.awaits(expected, |screen| screen.contains(expected) && awaits_keys(screen))
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        self.tmux(&["kill-server"]);
    }
}

#[test]
#[ignore = "slow"]
fn a_module_with_random_names_can_be_set_completed_and_shown() {
    let mut random = RandomNumbers::new(std::process::id().into());
    let mut name = || String::from_iter((0..12).map(|_| char::from(b'a' + random.below(26) as u8)));
    let [module, top, leaf, value, help] = [(); 5].map(|()| format!("x{}", name()));
    let logins = Logins::new();
    let text = format!(
        "module {module} {{ namespace 'urn:{module}'; prefix p; container {top} {{ leaf {leaf} {{
            type enumeration {{ enum {value}; enum other; }} description 'Chooses {help}. Not this.'; }} }} }}"
    );
    std::fs::write(logins.0.path().join(format!("{module}.yang")), text).unwrap();
    let settings = Settings { modules: Some(vec![module]), ..logins.settings() };
    let mut agent =
        Agent::stopped(settings).with_arguments(&["--yang-dir", logins.0.path().to_str().unwrap()]);
    agent.run();
    let terminal = Terminal::open(&logins.ssh(&agent, "olga", "-t"), 120, 24);
    terminal
        .types(&format!("conf\t\rset {}\t?", &top[..4]))
        .shows(&format!("  {leaf}   Chooses {help}.\n"));
    terminal.types("\tx\t").ends_with(&format!("# set {top} {leaf} {value}"));
    terminal.types("\rcommit\rshow\r").shows(&format!("{top} {{\n    {leaf} {value};\n}}"));
    logins
        .script(&agent, "olga", &format!("configure; set {top} {leaf} wrong; commit"))
        .fails_with("wrong");
    assert!(agent.session().read("running").contains(&value));
    terminal.presses("C-d C-d").ends_with("status 0");
}

#[test]
#[ignore = "slow"]
fn a_line_can_be_edited_and_recalled() {
    let logins = Logins::new();
    let agent = Agent::start_with(logins.settings());
    let terminal = Terminal::open(&logins.ssh(&agent, "olga", "-t"), 80, 24);
    terminal.types("configure\rbox nam 漢字x").presses("BSpace Left Left Left").types("e");
    terminal.presses("Home").types("set ").presses("End").ends_with("# set box name 漢字");
    terminal.types("\rset box mode wrong").presses("C-w").types("on\rjunk").presses("C-c Up Up");
    terminal.ends_with("# set box name 漢字");
    terminal.presses("C-u C-r").types("mode").ends_with("(search) mode: set box mode on");
    let screen = terminal.presses("C-c").types("set maze limit 300\r").shows("error: ");
    let lines: Vec<&str> = screen.lines().skip_while(|line| !line.ends_with("limit 300")).collect();
    assert_eq!(lines[0].find("300"), lines[1].find('^'), "{screen}");
    terminal.types("exit\r").ends_with("Discard the changes? [yes/no]");
    terminal.types("no\rcommit\r").shows("Committed");
    People::at(&agent).check("root read /a:box => box{name=漢字 mode=on}");
}

#[test]
#[ignore = "slow"]
fn a_small_screen_gets_pages_and_a_line_that_scrolls() {
    let logins = Logins::new();
    let agent = Agent::start_with(logins.settings());
    script(&agent, "configure; set box tag [ a b c d e f g h i j k l m n o p ]; commit").ok();
    for command in [logins.ssh(&agent, "olga", "-t"), cli(&agent)] {
        let terminal = Terminal::open(&command, 20, 5);
        let screen = terminal.types("show configuration box tag").ends_with("tag");
        assert!(screen.lines().last().unwrap().contains("> <"), "{screen}");
        terminal.types("\r").ends_with("tag a;\ntag b;\ntag c;\ntag d;\n--More--");
        terminal.types("\r").ends_with("tag e;\n--More--");
        terminal.types(" ").ends_with("tag i;\n--More--");
        terminal.types("q").ends_with(">");
        terminal.types("show configuration box tag").ends_with("tag");
        terminal.tmux(&["resize-window", "-x", "90", "-y", "30"]);
        terminal.awaits("the whole line", |screen| {
            // If ssh gets the signal just before it sleeps, it reports the size with the next key.
            if command.get_program() == "ssh" {
                terminal.presses("C-e");
            }
            screen.ends_with("> show configuration box tag")
        });
        assert!(!terminal.types("\r").shows("tag p;").contains("More"));
        terminal.tmux(&["resize-window", "-x", "1", "-y", "1"]);
        terminal.types("show ?").presses("C-c C-c").tmux(&["resize-window", "-x", "40", "-y", "9"]);
        terminal.types("exit\r").ends_with("status 0");
    }
}

#[test]
#[ignore = "slow"]
fn no_value_can_control_the_terminal() {
    let logins = Logins::new();
    let agent = Agent::start_with(logins.settings());
    let hostile = "a&#13;b&#10;c&#155;2J&#8238;d";
    People::at(&agent).reset("permit * /", &format!("box{{item{{id={hostile}}} name={hostile}}}"));
    let terminal = Terminal::open(&logins.ssh(&agent, "olga", "-t"), 120, 30);
    let shown = r#""a\rb\nc\u{9b}2J\u{202e}d""#;
    terminal.types("configure\rshow box\r").shows(&format!("name {shown};\nitem {shown};"));
    terminal.types("edit box item \t\r").shows(&format!("[edit box item {shown}]"));
    assert!(
        terminal
            .types("delete x\r")
            .shows(&format!("error: box item {shown} x: "))
            .starts_with("Quorate ")
    );
}

#[test]
#[ignore = "slow"]
fn pasted_text_asks_for_no_help_and_stops_at_an_error() {
    let logins = Logins::new();
    let agent = Agent::start_with(logins.settings());
    let terminal = Terminal::open(&logins.ssh(&agent, "olga", "-t"), 80, 24);
    terminal
        .pastes("configure\nset box\tname why?\nset box wrong 1\ncommit\n")
        .shows("was not carried out");
    terminal.presses("C-l").types("set box wrong 2\rcommit\r");
    terminal.awaits("no marks", |screen| {
        !screen.contains("wrong 1") && screen.contains("was not carried out")
    });
    terminal.types("load merge\r").shows("Ctrl-D");
    terminal.pastes("box {\n\tmode on;\n}\n").presses("C-d");
    terminal.types("compare\r").shows("[box]\n+  name \"why?\";\n+  mode on;\n");
}

#[test]
#[ignore = "slow"]
fn completion_offers_only_the_entries_that_the_user_may_read() {
    let logins = Logins::new();
    let agent = Agent::start_with(logins.settings());
    let data = "box{item{id=eth0} item{id=eth1} item{id=ethereal}} maze{targets{target{x=north}}}";
    People::at(&agent).reset("deny * /a:box/a:item[a:id='ethereal']", data);
    let terminal = Terminal::open(&logins.ssh(&agent, "sam", "-t"), 80, 24);
    assert!(
        !terminal
            .types("configure\rshow box item e\t\t")
            .shows("  eth0\n  eth1\n")
            .contains("ethereal")
    );
    terminal.presses("C-u").types("set maze entries entry 1 target \t").ends_with("target north");
}

#[test]
#[ignore = "slow"]
fn a_pasted_exit_that_asks_a_question_stops_the_text() {
    let agent = Agent::start_with(settings());
    let terminal = Terminal::open(&cli(&agent), 100, 30);
    terminal
        .pastes("configure\nset box name a\nexit\nset box mode on\ncommit\n")
        .shows("was not carried out");
    assert_eq!(script(&agent, "show configuration | match name.a").ok(), "");
}
