//! RFC 8341: read access. `support/access.rs` explains the scripts.

use crate::support::access::check;

/// 3.2.4.
#[test]
fn filters_see_only_readable_data() {
    check(
        "data box{name=n secret=s item{id=1 x=200}}
         with deny read /a:box/a:secret; deny read /a:box/a:item/a:x
         ann get-config{source{running}} => box{name=n item{id=1}}
         ann get /a:box => box{name=n item{id=1}}
         root stage box{name=m secret=t} => ok
         ann staged /* => box{name=m item{id=1}}
         root read //a:item[a:x>100] => something
         ann read //a:item[a:x>100] => nothing
         ann read /a:box[contains(., '200')] => nothing
         ann read /a:box[not(a:secret)]/a:name => box{name=n}
         ann filter box{secret=s name} => nothing
         ann filter box{item{x=200}} => nothing
         root edit box{item{id=2 x=1 y=2} item@delete{id=1}} => ok
         ann read //a:item => box{item{id=2 y=2}}",
    );
}

/// 3.4.5, steps 1 to 7.
#[test]
#[ignore = "slow"]
fn the_first_matching_rule_of_the_groups_of_the_user_decides() {
    check(
        "data box{name=n}
         with for *; deny read /
         ann read /a:box => nothing
         guest read /a:box => something
         root read /a:box => something
         with for *; deny read /; enable-nacm=false
         ann read /a:box => something
         ann read /n:nacm => something
         with for *; deny read /; enable-external-groups=false; groups{group{name=g user-name=bob}}
         ann read /a:box => something
         bob read /a:box => nothing
         with for g; permit read /a:box; for staff; deny read; groups{group{name=g user-name=bob}}
         ann read /a:box => nothing
         bob read /a:box => something
         with permit read /a:box; deny read /a:box/a:name
         ann read /a:box => box{name=n}
         with deny create,update,delete /; deny read rpc-name=*; deny * notification-name=*
         ann read /a:box => box{name=n}",
    );
}

/// 3.4.5, step 6.
#[test]
fn a_node_belongs_to_the_module_that_defines_it() {
    check(
        "data box{name=n b:added=b}
         with deny read module-name=quorate-test-access-more
         ann read /* => box{name=n}
         with read-default=deny; permit * module-name=quorate-test-access /a:box
         ann read /* => box{name=n}
         ann edit box{name=m} => ok
         ann edit box{b:added=c} => denied /a:box/b:added",
    );
}

/// 3.4.5, steps 9 and 10.
#[test]
fn the_deny_extensions_cover_all_descendants() {
    check(
        "data box{vault{x=1 b:added=2} fixed{x=3 b:added=4}}
         with write-default=permit
         ann read /* => box{fixed{x=3 b:added=4}}
         ann edit box{vault{x=5}} => denied
         ann edit box{vault{b:added=5}} => denied
         ann edit box{fixed{y=5}} => denied /a:box/a:fixed/a:y
         ann edit box{fixed{b:added=5}} => denied /a:box/a:fixed/b:added
         ann edit n:nacm{enable-nacm=false} => denied
         with permit * /a:box
         ann edit box{vault{x=5} fixed{x=6}} => ok
         ann read //a:vault => box{vault{x=5 b:added=2}}",
    );
}

/// 3.5.2, `node-instance-identifier`.
#[test]
#[ignore = "slow"]
fn paths_can_name_the_user_and_leave_out_keys() {
    check(
        "data box{item{id=ann} item{id=bob} pair{x=1 y=1} pair{x=1 y=2} pair{x=2 y=2} tag=a tag=b}
         with permit * /a:box/a:item[a:id=$USER]; deny * /a:box/a:item
         ann read //a:item => box{item{id=ann}}
         bob read //a:item => box{item{id=bob}}
         ann edit box{item{id=ann x=1}} => ok
         bob edit box{item{id=ann x=2}} => denied
         with deny read /a:box/a:item[a:id='$USER']
         ann read //a:item => box{item{id=ann} item{id=bob}}
         with deny read /a:box/a:pair[a:y='2']; deny read /a:box/a:tag[.='a']
         ann read //a:pair | //a:tag => box{pair{x=1 y=1} tag=b}
         with permit read /a:box/a:pair[a:x='1'][a:y='2']; deny read /a:box/a:pair[a:x='1']
         ann read //a:pair => box{pair{x=1 y=2} pair{x=2 y=2}}",
    );
}

#[test]
fn a_path_covers_only_the_node_that_it_names() {
    check(
        "data box{item{id=1}} box-two{x=1}
         with deny read /a:box
         ann read /* => box-two{x=1}
         with deny * /a:box/a:item/a:reset; deny * /a:box/a:item[a:id='1']/a:changed
         ann read /* => box{item{id=1}} box-two{x=1}
         with deny read /ncm:netconf-state/ncm:sessions
         ann get /ncm:netconf-state[ncm:sessions] => nothing
         ann get /ncm:netconf-state/ncm:statistics => something",
    );
}

#[test]
fn ancestors_are_shown_unless_a_rule_or_an_extension_denies_them() {
    check(
        "data box{name=n item{id=1 x=1 y=2} item{id=2 y=2} vault{x=1}}
         with read-default=deny; permit read /a:box/a:item/a:x
         ann get /* => box{item{id=1 x=1}}
         with permit read /a:box/a:item/a:x; deny read /a:box
         ann read /* => nothing
         with permit read /a:box/a:vault/a:x
         ann read //a:vault => nothing
         with deny read /a:box/a:item[a:id='1']/a:id
         ann read //a:item => box{item{id=2 y=2}}",
    );
}

#[test]
fn a_hidden_leaf_does_not_appear_with_its_default() {
    check(
        "data box{name=n level=high item{id=1 colour=blue} item{id=2}}
         with deny read /a:box/a:level; deny read /a:box/a:item[a:id='1']/a:colour
         ann read /a:box[a:level='low'] => nothing
         ann report-all /a:box => box{name=n item{id=1} item{id=2 colour=red}}
         ann report-all //a:item[a:colour='red']/a:id => box{item{id=2}}",
    );
}
