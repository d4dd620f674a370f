//! The rights for earlier revisions and for the operations of the cluster.

use super::Logins;
use crate::support::access::People;
use crate::support::agent::Agent;

#[test]
#[ignore = "slow"]
fn the_group_admin_and_rules_grant_history_rollback_and_operations() {
    let logins = Logins::new();
    let mut settings = logins.settings();
    // This puts sam into the group.
    settings.file = settings.file.replacen("['staff']", "['admin']", 1);
    let agent = Agent::start_with(settings);
    let mut people = People::at(&agent);
    people.reset("permit *", "box{name=a}");

    let commands =
        ["show history 2", "configure; rollback revision 1; commit", "request replace-cookie-key"];
    for (user, rules, expected) in [
        ("sue", "permit *", [false; 3]),
        ("sue", "permit exec rpc-name=get-changes; permit *", [true, false, false]),
        ("sue", "permit exec rpc-name=rollback-to-revision; permit *", [true, true, false]),
        ("sue", "permit *; groups{group{name=admin user-name=sue}}", [true; 3]),
        ("sam", "for admin; permit *", [true; 3]),
        ("sam", "for admin; permit *; enable-external-groups=false", [false; 3]),
    ] {
        for (command, is_permitted) in commands.into_iter().zip(expected) {
            people.reset(rules, "box{name=b}");
            let result = logins.script(&agent, user, command).result();
            assert_eq!(result.is_ok(), is_permitted, "{user} with {rules}: {command}: {result:?}");
        }
    }

    people.reset("for *; permit *", "box{name=b}");
    logins.script(&agent, "sue", "show log").result().unwrap_err();
    logins.script(&agent, "sam", "show log").ok();
    logins.script(&agent, "olga", "configure; set box name c; commit confirmed").result().unwrap();
    logins.script(&agent, "sue", "configure; commit cancel").result().unwrap_err();
    logins.script(&agent, "sam", "configure; commit cancel").result().unwrap();
    people.check("root read /a:box => box{name=b}");
}
