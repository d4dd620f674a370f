//! Subscriptions, filters and replay (RFC 5277).

use crate::support::access::{People, operation, settings};
use crate::support::agent::{Agent, Settings};
use crate::support::alarms::{await_alarm, await_no_alarm};
use crate::support::clock::FakeClock;
use crate::support::events::{
    ALL, CHANGES, Notification, SlowReader, revisions, since, subscription,
};
use crate::support::eventually;
use crate::support::session::Session;
use crate::support::small_disk::{SmallDisk, disk_usage};
use crate::support::socket::account;
use crate::support::timer::with_short_timer;
use crate::support::xml::Element;
use std::path::PathBuf;
use std::process::Command;

fn agent() -> Agent {
    Agent::start_with(settings())
}

#[track_caller]
fn change(session: &mut Session, number: usize) {
    session.ok(&operation(&format!("edit box{{name={number}}}")));
}

/// Makes a change whose event has about 30 KiB.
#[track_caller]
fn long_change(session: &mut Session, number: usize) {
    let tags: Vec<String> =
        (0..50).map(|at| format!("tag={number}-{at}-{}", "x".repeat(250))).collect();
    session.ok(&operation(&format!("edit box@replace{{{}}}", tags.join(" "))));
}

#[track_caller]
fn stream(agent: &Agent) -> Element {
    let filter = "<netconf xmlns='urn:ietf:params:xml:ns:netmod:notification'><streams/></netconf>";
    let reply = agent.session().request(&format!("<get><filter>{filter}</filter></get>"));
    reply.data().child("netconf").child("streams").child("stream").clone()
}

#[test]
fn the_stream_netconf_is_announced_and_sends_xml_in_both_framings() {
    let agent = agent();
    let mut sessions = [agent.session(), agent.session_10()];
    for capability in ["notification:1.0", "interleave:1.0"] {
        assert!(sessions[0].has(&format!("urn:ietf:params:netconf:capability:{capability}")));
    }
    let stream = stream(&agent);
    assert_eq!(
        [&stream.child("name").text, &stream.child("replaySupport").text],
        ["NETCONF", "true"]
    );
    change(&mut agent.session(), 0);
    for session in &mut sessions {
        session.ok(&subscription(&format!("<stream>NETCONF</stream>{CHANGES}")));
    }
    agent.session().ok(&operation("edit box{tag=]]&gt;]]&gt;}"));
    let [first, second] = sessions.map(|mut session| session.notification());
    assert_eq!(first.edits(), ["create /a:box/a:tag[.=']]>]]>']"]);
    assert_eq!(first, second);
}

#[test]
fn a_session_with_a_subscription_answers_requests_and_can_be_closed() {
    let agent = agent();
    let mut session = agent.session().subscribed(CHANGES);
    let fault = session.request(&subscription("")).fails_with("operation-failed");
    assert_eq!((&*fault.error_type, fault.info), ("protocol", None));
    (0..20)
        .for_each(|number| drop(session.send(&operation(&format!("edit box{{name={number}}}")))));
    let messages: Vec<String> = (0..40).map(|_| session.read_message().unwrap()).collect();
    let (replies, events): (Vec<_>, Vec<_>) =
        messages.into_iter().partition(|it| it.contains("<ok/>"));
    let events: Vec<Notification> = events.into_iter().map(Notification::parse).collect();
    assert_eq!((replies.len(), revisions(&events)), (20, (1..=20).collect()));
    let own = format!("get //ncm:session[ncm:session-id={}]/ncm:out-notifications", session.id);
    assert!(session.request(&operation(&own)).raw.contains("<out-notifications>20<"));
    session.close();
}

#[test]
fn wrong_parameters_have_the_errors_of_the_rfc() {
    let agent = agent();
    let mut session = agent.session();
    let stop = |time| format!("<stopTime>{time}</stopTime>");
    for (parameters, tag, element) in [
        (stop("2020-01-01T00:00:00Z"), "missing-element", "startTime"),
        (since("2999-01-01T00:00:00Z"), "bad-element", "startTime"),
        (since("yesterday"), "bad-element", "startTime"),
        (
            since("2020-01-01T00:00:00Z") + &stop("2020-01-01T00:30:00+01:00"),
            "bad-element",
            "stopTime",
        ),
        ("<colour/>".to_owned(), "unknown-element", "colour"),
        ("<filter type='regex'/>".to_owned(), "bad-attribute", "filter"),
    ] {
        let fault = session.request(&subscription(&parameters)).fails_with(tag);
        assert_eq!(
            (&*fault.error_type, fault.info("bad-element").as_deref()),
            ("protocol", Some(element))
        );
    }
    let fault =
        session.request(&subscription("<stream>syslog</stream>")).fails_with("invalid-value");
    assert!(fault.error_type == "application" && fault.path.unwrap().ends_with(":stream"));
    session
        .request(&subscription("<filter type='xpath' select='/['/>"))
        .fails_with("invalid-value");
    let long = format!("<filter>{}</filter>", "<alarm/>".repeat(2 << 10));
    session.request(&subscription(&long)).fails_with("too-big");
    session.ok(&subscription(""));
}

#[test]
fn a_filter_lets_an_event_pass_as_a_whole_or_not_at_all() {
    let agent = agent();
    let mut people = People::at(&agent);
    people.check("root edit box{name=a} => ok\nboss edit box{tag=b} => ok");
    let all = agent.session().replay(&format!("{CHANGES}{ALL}"));
    let xpath = |select: &str| {
        let n = "xmlns:n='urn:ietf:params:xml:ns:yang:ietf-netconf-notifications'";
        format!("<filter {n} type='xpath' select=\"{select}\"/>")
    };
    let subtree = |content: &str| {
        format!("<filter><netconf-config-change>{content}</netconf-config-change></filter>")
    };
    let base = "xmlns='urn:ietf:params:xml:ns:netconf:base:1.0'";
    for (filter, expected) in [
        (subtree("<changed-by><username>boss</username></changed-by>"), &all[1..]),
        (subtree("<revision>1</revision>"), &all[..1]),
        (subtree("<revision>3</revision><revision>2</revision>"), &all[1..]),
        (subtree("<revision>3</revision>"), &[]),
        (subtree("<revision>1</revision><changed-by><username>boss</username></changed-by>"), &[]),
        (subtree("<revision>2</revision><edit><absent>1</absent></edit>"), &[]),
        (subtree("<revision>2</revision><first-revision/>"), &all[1..]),
        (
            subtree(
                &["delete", "create"]
                    .map(|it| format!("<edit><operation>{it}</operation></edit>"))
                    .concat(),
            ),
            &all,
        ),
        (subtree("<first-revision/>"), &[]),
        (format!("<filter {base} type='subtree'><netconf-config-change/><absent/></filter>"), &all),
        ("<filter><netconf-config-change xmlns='urn:other'/></filter>".to_owned(), &[]),
        ("<filter/>".to_owned(), &[]),
        (
            xpath(&format!("/n:netconf-config-change[n:changed-by/n:username='{}']", account())),
            &all[..1],
        ),
        (xpath("//n:edit[contains(n:target, 'tag')]"), &all[1..]),
        (xpath("/*/revision = 2"), &all[1..]),
        (xpath("/n:netconf-capability-change | /n:netconf-config-change"), &all),
        (xpath("/n:absent"), &[]),
    ] {
        assert_eq!(agent.session().replay(&format!("{filter}{ALL}")), expected, "{filter}");
    }
}

#[test]
fn a_replay_continues_after_an_event_and_then_sends_new_ones() {
    let agent = agent();
    let mut session = agent.session();
    (0..5).for_each(|number| change(&mut agent.session(), number));
    let mut first = agent.session().subscribed(ALL);
    let all = first.notifications_before("replayComplete");
    for (at, event) in all.iter().enumerate() {
        let rest = agent.session().replay(&since(&event.time));
        assert_eq!(rest[..all.len() - at - 1], all[at + 1..]);
    }
    let changes = agent.session().replay(&format!("{CHANGES}{ALL}"));
    let mut late = agent.session().subscribed(&format!("{CHANGES}{}", since(&changes[4].time)));
    assert_eq!(late.notification().content.namespace, "urn:ietf:params:xml:ns:netmod:notification");
    change(&mut session, 5);
    assert_eq!(late.notification().number("revision"), 6);
}

#[test]
#[ignore = "slow"]
fn a_subscription_ends_at_its_stop_time_and_the_session_can_subscribe_again() {
    let agent = agent();
    (0..3).for_each(|number| change(&mut agent.session(), number));
    let all = agent.session().replay(&format!("{CHANGES}{ALL}"));
    let until = |time: &str| format!("{CHANGES}{ALL}<stopTime>{time}</stopTime>");
    let mut session = agent.session().subscribed(&until(&all[1].time));
    assert_eq!(session.notifications_before("replayComplete"), all[..2]);
    assert_eq!(session.notification().text(), "notificationComplete");
    let soon = Command::new("date").args(["-uIns", "-d+1 second"]).output().unwrap();
    let soon = String::from_utf8(soon.stdout).unwrap().trim().replace(',', ".");
    session.ok(&subscription(&until(&soon)));
    assert_eq!(session.notifications_before("replayComplete"), all);
    let end = session.notification();
    assert!(end.text() == "notificationComplete" && end.time[..23] >= soon[..23], "{end:?}");
    change(&mut session, 3);
    session.close();
}

#[test]
#[ignore = "slow"]
fn a_subscriber_is_never_idle() {
    with_short_timer(1, |timer| {
        let mut settings = settings();
        settings.file += &format!("[sessions]\nidle-timeout-s = {}\n", timer.seconds);
        let agent = Agent::start_with(settings);
        let filter = "<filter><netconf-session-end/></filter>";
        let mut subscriber = timer.before_end(|| SlowReader::subscribe(&agent, filter))?;
        let idle = agent.session();
        let expected =
            format!("username={} session-id={} termination-reason=timeout", account(), idle.id);
        assert_eq!(
            subscriber.read_up_to(1)[0].text(),
            format!("netconf-session-end{{{expected}}}")
        );
        Some(())
    });
}

#[test]
#[ignore = "slow"]
fn the_replay_log_and_its_creation_time_survive_crashes_and_snapshots() {
    let mut settings = settings();
    settings.file += "[storage]\nsnapshot-log-mib = 1\n";
    let mut agent = Agent::start_with(settings);
    let created = stream(&agent).child("replayLogCreationTime").text.clone();
    let mut told = Vec::new();
    for round in 0..3 {
        let mut subscriber = agent.session().subscribed(CHANGES);
        let mut session = agent.session();
        (0..40).for_each(|number| long_change(&mut session, round * 100 + number));
        told.extend((0..40).map(|_| subscriber.notification()));
        agent.crash();
    }
    assert!(agent.session().replay(&format!("{CHANGES}{}", since(&created))) == told);
    assert_eq!(revisions(&told), Vec::from_iter(1..=120));
    let stream = stream(&agent);
    assert_eq!(
        (stream.value("replayLogCreationTime"), stream.value("replayLogAgedTime")),
        (Some(created), None)
    );
}

fn event_files(agent: &Agent) -> Vec<PathBuf> {
    let files = std::fs::read_dir(agent.path("data")).unwrap().map(|file| file.unwrap().path());
    let mut files: Vec<_> =
        files.filter(|file| file.to_string_lossy().contains("/events-")).collect();
    files.sort();
    files
}

#[test]
#[ignore = "slow"]
fn a_replay_and_verify_report_damaged_events_and_the_replay_goes_on() {
    let mut agent = agent();
    (0..10).for_each(|number| long_change(&mut agent.session(), number));
    let told = agent.session().replay(&format!("{CHANGES}{ALL}"));
    assert!(agent.terminate().success());
    let file = event_files(&agent).remove(1);
    let mut bytes = std::fs::read(&file).unwrap();
    bytes[20_000] ^= 1;
    std::fs::write(&file, bytes).unwrap();
    let report = agent.verify(&agent.path("data"), &[]);
    let name = file.file_name().unwrap().to_string_lossy();
    assert!(report.status.success() && String::from_utf8_lossy(&report.stdout).contains(&*name));
    agent.run();
    let got = agent.session().replay(&format!("{CHANGES}{ALL}"));
    let gap = got.iter().position(|it| it.text() == "events-missing").unwrap();
    assert!(told.starts_with(&got[..gap]) && told.ends_with(&got[gap + 1..]) && got.len() > 7);
    assert!(agent.session().replay(&format!("{CHANGES}{}", since(&got[gap].time))) == got[gap..]);
}

#[test]
#[ignore = "slow"]
fn events_that_are_newer_than_restored_data_do_not_hide_new_changes() {
    let mut agent = agent();
    let copy = |from, to| {
        let mut command = Command::new("cp");
        assert!(command.arg("-aT").args([from, to]).status().unwrap().success());
    };
    change(&mut agent.session(), 1);
    assert!(agent.terminate().success());
    copy(agent.path("data"), agent.path("backup"));
    agent.run();
    (2..9).for_each(|number| long_change(&mut agent.session(), number));
    assert!(agent.terminate().success());
    for file in event_files(&agent) {
        std::fs::copy(&file, agent.path("backup").join(file.file_name().unwrap())).unwrap();
    }
    std::fs::remove_dir_all(agent.path("data")).unwrap();
    copy(agent.path("backup"), agent.path("data"));
    agent.run();
    change(&mut agent.session(), 2);
    assert_eq!(revisions(&agent.session().replay(&format!("{CHANGES}{ALL}"))), [1, 2]);
}

#[test]
fn a_clock_that_jumps_back_raises_an_alarm_and_repeats_no_event() {
    let clock = FakeClock::at("+3600");
    let agent = Agent::start_with(Settings { variables: clock.variables(), ..settings() });
    for (number, offset) in ["+3600", "+3599.2", "+3599.2", "+0"].into_iter().enumerate() {
        clock.set(offset);
        (0..4).for_each(|_| agent.session().close());
        change(&mut agent.session(), number);
    }
    let changes = agent.session().replay(&format!("{CHANGES}{ALL}"));
    assert!(changes.len() == 4 && changes.is_sorted_by(|earlier, later| earlier.time < later.time));
    for (at, event) in changes.iter().enumerate() {
        assert_eq!(agent.session().replay(&(since(&event.time) + CHANGES)), changes[at + 1..]);
    }
    let text = "minor *: The last change is dated *, which is in the future for this node. Notifications \
                about further changes get this time until the clocks reach it.\n\
                Set the clocks of all members. If they are right, wait until this time.";
    await_alarm(&agent, "clock-jumped", text);
    clock.set("+3600");
    await_no_alarm(&agent, "clock-jumped");
}

#[test]
#[ignore = "slow"]
fn a_subscriber_that_does_not_read_does_not_hold_up_a_shutdown() {
    let mut agent = agent();
    let (mut slow, mut session) = (SlowReader::subscribe(&agent, CHANGES), agent.session());
    (0..30).for_each(|number| long_change(&mut session, number));
    assert!(agent.terminate().success() && slow.read_up_to(30).len() < 30);
    agent.run();
    // Both sessions end at the signal. After the time for open requests, they would be 10 seconds apart.
    let ends = agent.session().replay(&format!("<filter><netconf-session-end/></filter>{ALL}"));
    let seconds = |at: usize| ends[at].time[17..19].parse::<u32>().unwrap();
    assert!((seconds(1) + 60 - seconds(0)) % 60 < 9, "{ends:?}");
}

/// The events of the last second before a power failure may not be on the disk.
#[test]
#[ignore = "slow"]
fn lost_events_are_made_again_from_the_log() {
    let mut agent = agent();
    (0..10).for_each(|number| change(&mut agent.session(), number));
    let told = agent.session().replay(&format!("{CHANGES}{ALL}"));
    agent.kill();
    let file = event_files(&agent).pop().unwrap();
    let mut bytes = std::fs::read(&file).unwrap();
    bytes[2000..2512].fill(0);
    std::fs::write(&file, bytes).unwrap();
    agent.run();
    assert_eq!(agent.session().replay(&format!("{CHANGES}{ALL}")), told);
}

fn on_small_disk(disk: &SmallDisk) -> Agent {
    let arguments = vec!["--data-dir".to_owned(), disk.data().display().to_string()];
    Agent::start_with(Settings { arguments, ..settings() })
}

#[test]
#[ignore = "slow, needs mounts"]
fn a_small_disk_keeps_fewer_events_and_says_which_have_aged() {
    let disk = SmallDisk::mount();
    let agent = on_small_disk(&disk);
    let mut subscriber = agent.session().subscribed(CHANGES);
    let mut session = agent.session();
    let mut change = |number| {
        long_change(&mut session, number);
        subscriber.notification()
    };
    let told: Vec<Notification> = (0..60).map(&mut change).collect();
    let aged = stream(&agent).child("replayLogAgedTime").text.clone();
    let mut kept = agent.session().replay(&format!("{CHANGES}{}", since(&told[0].time)));
    assert_eq!(kept.remove(0).text(), "events-missing");
    assert!(agent.session().replay(&format!("{CHANGES}{}", since(&aged))) == kept);
    assert!((10..60).contains(&kept.len()) && told.ends_with(&kept), "{}", kept.len());
    assert_eq!(aged, told[59 - kept.len()].time);
    let files = std::fs::read_dir(disk.data()).unwrap().map(Result::unwrap);
    let events = files.filter(|file| file.file_name().to_string_lossy().starts_with("events-"));
    assert!(events.map(|file| file.metadata().unwrap().len()).sum::<u64>() <= 512 << 10);
    // The event log reuses its own space.
    disk.fill();
    let before = disk_usage(&disk.data());
    let mut ends = agent.session().subscribed("<filter><netconf-session-end/></filter>");
    for _ in 0..200 {
        let session = agent.session();
        let id = session.id;
        session.close();
        eventually("the end", || {
            (ends.notification().number("session-id") == u64::from(id)).then_some(())
        });
    }
    assert!(
        disk_usage(&disk.data()) <= before && !agent.log().contains("event log"),
        "{}",
        agent.log()
    );
}

/// RFC 5277 cannot tell a client of a gap.
#[test]
#[ignore = "needs mounts"]
fn a_subscriber_that_falls_behind_the_log_loses_its_session() {
    let disk = SmallDisk::mount();
    let agent = on_small_disk(&disk);
    let mut slow = SlowReader::subscribe(&agent, CHANGES);
    // This one is not concerned by the events that it has missed.
    let mut asleep = agent.session().subscribed("<filter><netconf-confirmed-commit/></filter>");
    let mut session = agent.session();
    (0..100).for_each(|number| long_change(&mut session, number));
    let got = slow.read_up_to(100);
    assert!(
        !got.is_empty()
            && revisions(&got) == Vec::from_iter(1..=got.len() as u64)
            && got.len() < 100
    );
    eventually("the reason in the log", || agent.log().find("its next events were deleted"));
    session.ok(&operation("stage box{name=n}"));
    session.ok(&operation("commit{confirmed}"));
    assert_eq!(asleep.notification().content.child("confirm-event").text, "start");
}

#[test]
#[ignore = "slow"]
fn a_session_answers_requests_between_the_events_of_a_costly_replay() {
    let mut settings = settings();
    settings.file += "[sessions]\nfilter-budget-ms = 20000\n";
    let agent = Agent::start_with(settings);
    let mut session = agent.session();
    (0..40).for_each(|number| change(&mut session, number));
    let select = ["count(//*[//*[//*[//*[. = 0]]]])"; 3].join(" + ");
    let filter = format!("<filter type='xpath' select='{select} >= 0'/>");
    session.send(&subscription(&format!("{filter}{ALL}")));
    assert!(session.reply().is_ok());
    session.send(&operation("read /a:absent"));
    let before = std::iter::repeat_with(|| session.read_message().unwrap())
        .take_while(|it| !it.contains("<rpc-reply"));
    assert!(before.count() < 20);
}

#[test]
fn a_costly_filter_ends_only_its_own_session() {
    let mut settings = settings();
    settings.file += "[sessions]\nfilter-budget-ms = 50\n";
    let agent = Agent::start_with(settings);
    let mut costly = agent
        .session()
        .subscribed("<filter type='xpath' select='//*[//*[//*[//*[//*[. = 0]]]]]'/>");
    let mut other = agent.session().subscribed(CHANGES);
    long_change(&mut agent.session(), 0);
    assert_eq!((other.notification().edits().len(), costly.read_message()), (50, None));
    eventually("the reason in the log", || {
        agent.log().find("closing a session whose subscription has failed")
    });
}

#[test]
fn a_subscriber_gets_no_content_that_it_may_not_read() {
    let agent = agent();
    let mut people = People::at(&agent);
    people.reset("deny read /a:box/a:item[a:id='hidden']; deny read /a:box/a:secret", "");
    people.session("ann").ok(&subscription(CHANGES));
    let guess =
        "<filter type='xpath' select=\"//target[contains(., 'hidden') or contains(., 'last')]\"/>";
    people.session("bob").ok(&subscription(guess));
    people.check(
        "root edit box{name=n secret=s item{id=hidden} item{id=open} vault{x=1}} login{password=$0$a} => ok
         root edit box{item{id=hidden x=1}} => ok
         root edit box{tag=last} => ok",
    );
    let ann = people.session("ann");
    assert_eq!(
        ann.notification().edits(),
        ["create /a:box/a:name", "create /a:box/a:item[a:id='open']"]
    );
    assert_eq!((ann.notification().edits().len(), ann.notification().edits().len()), (0, 1));
    assert_eq!(people.session("bob").notification().edits(), ["create /a:box/a:tag[.='last']"]);
}
