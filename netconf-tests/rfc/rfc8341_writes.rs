//! RFC 8341: write access. `support/access.rs` explains the scripts.

use crate::support::access::check;

/// 3.2.5 and 3.4.5.
#[test]
fn each_kind_of_change_needs_its_own_right() {
    check(
        "data box{name=n item{id=1 x=1} tag=a}
         with permit create /a:box
         ann edit box{name=m} => denied /a:box/a:name
         ann test box{name=m} => denied /a:box/a:name
         ann edit box{tag@remove=a} => denied /a:box/a:tag[.='a']
         ann edit box{item{id=1 y=1} item{id=2 x=1} tag=b} => ok
         with permit update /a:box
         ann edit box{name=m item{id=2}} => denied /a:box/a:item[a:id='2']
         ann edit box{level=low} => denied /a:box/a:level
         ann edit box{item@replace{id=1}} => denied /a:box/a:item[a:id='1']
         ann edit box{name=m item@replace{id=1 x=2}} => ok
         with permit delete /a:box
         ann edit box{tag=b mode=on name=m} => denied /a:box/a:name
         ann edit box@delete => ok
         with deny create,delete /a:box/a:item/a:x; write-default=permit
         ann edit box{item{id=2 x=1}} => denied /a:box/a:item[a:id='2']/a:x
         ann edit box{item@delete{id=1}} => denied /a:box/a:item[a:id='1']
         ann edit box@delete => denied /a:box
         with deny * /; enable-nacm=false
         ann edit box{name=m vault{x=1}} => ok",
    );
}

/// 3.2.5.
#[test]
fn ancestors_unchanged_nodes_and_side_effects_need_no_right() {
    check(
        "data box{name=n mode=on extra=e tcp=1 item{id=1 x=1 y=1}}
         with permit update /a:box/a:item/a:x; permit * /a:box/a:mode; permit * /a:box/a:udp
         ann edit box{name=n item@replace{id=1 x=2 y=1}} => ok
         ann edit box{extra@delete} => denied /a:box/a:extra
         ann edit box{tcp@delete} => denied /a:box/a:tcp
         ann edit box{mode=off udp=1} => ok
         ann read //a:extra | //a:tcp => nothing
         with permit * /a:box/a:mode; permit * /a:box/a:udp
         ann stage box{mode=off udp=1} => ok
         ann commit => ok
         ann read //a:extra | //a:tcp => nothing",
    );
}

#[test]
fn only_a_presence_container_needs_a_right_of_its_own() {
    check(
        "with permit * /a:box/a:inner/a:x; permit * /a:box/a:switch/a:x
         ann edit box{inner{x=1}} => ok
         ann edit box{inner@delete} => ok
         ann edit box{switch{x=1}} => denied /a:box/a:switch",
    );
}

#[test]
fn moving_an_entry_needs_update_of_this_entry() {
    check(
        "data box{step{x=1} step{x=2} step{x=3}}
         with permit create,delete /a:box
         ann edit box{step@first{x=3}} => denied /a:box/a:step[a:x='3']
         ann edit box{step@first{x=4} step@delete{x=2}} => ok
         with permit update /a:box/a:step[a:x='2']
         ann edit box{step@first{x=2}} => ok
         ann edit box{step@first{x=3}} => denied /a:box/a:step[a:x='3']",
    );
}

/// Section 5.
#[test]
fn access_is_checked_before_existence() {
    check(
        "data box{secret=s item{id=1}}
         with deny * /a:box
         ann edit box{item@create{id=1}} => denied
         ann edit box{item@create{id=2}} => denied
         ann edit box{item@delete{id=1}} => denied
         ann edit box{item@delete{id=2}} => denied
         ann stage box{secret@create=s} => denied
         ann stage box{name@delete} => denied
         with permit create /a:box
         ann edit box{item@create{id=1}} => data-exists
         ann edit box{item@delete{id=2}} => denied /a:box/a:item[a:id='2']
         with permit delete /a:box
         ann edit box{item@create{id=1}} => denied /a:box/a:item[a:id='1']
         ann edit box{item@delete{id=2}} => data-missing",
    );
}

/// 3.2.8 and 3.2.9.
#[test]
fn a_commit_is_checked_for_exactly_what_it_changes() {
    check(
        "data box{name=n mode=off vault{x=1}}
         with permit update /a:box/a:name
         guest commit => ok
         ann stage box{mode=on} => denied /a:box/a:mode
         ann stage box{name=m} => ok
         root stage box{mode=on} => ok
         ann commit => denied
         root stage box{mode=off} => ok
         ann commit => ok
         ann stage box{name=o} => ok
         root edit n:nacm{rule-list@delete{name=first}} => ok
         ann commit => denied
         root discard-changes => ok
         root staged /a:box => box{name=m mode=off vault{x=1}}",
    );
}

/// 3.2.6. A copy of running to the candidate only discards the changes.
#[test]
fn a_copy_needs_the_rights_for_its_changes() {
    check(
        "data box{name=n secret=s}
         with deny * /a:box/a:secret; permit * /
         root stage box{secret=t} => ok
         ann copy-config{target{running} source{candidate}} => denied
         ann copy-config{target{candidate} source{running}} => ok
         root staged /a:box => box{name=n secret=s}
         with deny * /a:box/a:secret; deny update /a:box/a:name; permit * /
         ann copy box{name=m} => denied
         with permit * /
         ann copy box{name=m} => ok",
    );
}

/// 3.4.
#[test]
fn the_rules_from_before_a_message_apply_to_all_of_it() {
    check(
        "with permit * /n:nacm
         ann edit n:nacm{write-default=permit} box{name=n} => denied /a:box/a:name
         ann stage n:nacm{write-default=permit} => ok
         ann stage box{name=n} => denied /a:box/a:name
         ann commit => ok
         ann edit n:nacm{write-default=deny} box{name=n} => ok
         ann edit box{name=m} => denied /a:box/a:name",
    );
}

/// 3.4.1.
#[test]
fn without_rules_only_administrators_write() {
    check(
        "with nothing
         ann edit box{name=n} => denied
         boss copy box{vault{x=1}} => ok
         boss read /* => box{vault{x=1}}
         boss edit n:nacm{enable-external-groups=false} => ok
         boss stage box{name=b} => ok
         guest stage n:nacm{enable-nacm=false} => denied
         root edit box{name=n} => ok
         ann read /* => box{name=n}",
    );
}

#[test]
fn the_rollback_of_a_confirmed_commit_is_not_checked() {
    check(
        "with permit create /a:box
         ann stage box{name=n} => ok
         ann commit{confirmed} => ok
         ann cancel-commit => ok
         root read /a:box => nothing",
    );
}

#[test]
fn the_path_of_an_error_ends_at_the_last_readable_node() {
    check(
        "data maze{limit=9 entries{entry{id=1 size=5}}}
         with write-default=permit; deny read /a:maze/a:entries/a:entry/a:size
         ann edit maze{limit=1} => operation-failed /a:maze/a:entries/a:entry[a:id='1']
         with write-default=permit; deny read /a:maze/a:entries
         ann edit maze{limit=1} => operation-failed /a:maze
         guest edit maze{limit=1} => operation-failed /a:maze/a:entries/a:entry[a:id='1']/a:size",
    );
}
