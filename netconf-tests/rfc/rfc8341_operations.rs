//! RFC 8341: access to protocol operations, and the examples of appendix A.
//! `support/access.rs` explains the scripts.

use crate::support::access::check;

/// The groups of A.1.
const GROUPS: &str = "groups{group{name=admin user-name=admin user-name=andy} \
                      group{name=limited user-name=wilma user-name=bam-bam} \
                      group{name=guest user-name=guest user-name=guest@example.com}}";

/// 3.4.4.
#[test]
#[ignore = "slow"]
fn every_operation_is_authorized() {
    check(
        "with exec-default=deny; write-default=permit
         ann get /* => forbidden /nc:rpc/nc:get
         ann read /* => forbidden /nc:rpc/nc:get-config
         ann edit box{name=n} => forbidden /nc:rpc/nc:edit-config
         ann copy box{name=n} => forbidden /nc:rpc/nc:copy-config
         ann validate box{name=n} => forbidden /nc:rpc/nc:validate
         ann lock{target{running}} => forbidden /nc:rpc/nc:lock
         ann unlock{target{running}} => forbidden /nc:rpc/nc:unlock
         ann commit => forbidden /nc:rpc/nc:commit
         ann cancel-commit => forbidden /nc:rpc/nc:cancel-commit
         ann discard-changes => forbidden /nc:rpc/nc:discard-changes
         ann ncm:get-schema{identifier=ietf-netconf} => forbidden /nc:rpc/ncm:get-schema
         ann c:get-outcome{transaction-id=1.1.1} => forbidden /nc:rpc/c:get-outcome
         with deny *; enable-nacm=false
         ann commit => ok
         with deny * /; deny read rpc-name=commit; deny exec module-name=other rpc-name=commit
         ann commit => ok
         with permit exec rpc-name=commit; for *; deny exec rpc-name=*
         ann commit => ok
         ann discard-changes => forbidden
         guest commit => ok
         ann close-session => ok",
    );
}

/// This deviates from 3.4.4, step 12.
#[test]
fn a_reader_locks_and_discards_only_by_a_rule_with_that_name() {
    let copy = "copy-config{target{candidate} source{running}}";
    check(&format!(
        "with exec-default=permit; permit exec module-name=ietf-netconf; permit exec rpc-name=*
         root stage box{{name=n}} => ok
         ann discard-changes => forbidden /nc:rpc/nc:discard-changes
         ann {copy} => forbidden
         ann lock{{target{{running}}}} => forbidden /nc:rpc/nc:lock
         ann lock{{target{{candidate}}}} => forbidden /nc:rpc/nc:lock
         ann pl:partial-lock{{select=/*}} => forbidden
         ann stage box{{name@remove}} => denied
         root commit => ok
         root read /a:box => box{{name=n}}
         with permit exec rpc-name=lock
         ann lock{{target{{running}}}} => ok
         ann unlock{{target{{running}}}} => ok
         ann discard-changes => forbidden
         with permit exec rpc-name=discard-changes
         ann discard-changes => ok
         ann {copy} => ok
         with permit update /a:box/a:name
         ann lock{{target{{candidate}}}} => ok
         ann discard-changes => ok"
    ));
}

/// 3.4.4, step 11.
#[test]
fn kill_session_and_delete_config_need_a_rule() {
    check(
        "with exec-default=permit
         ann kill-session{session-id=999} => forbidden /nc:rpc/nc:kill-session
         ann delete-config{target{candidate}} => forbidden /nc:rpc/nc:delete-config
         with permit exec module-name=ietf-netconf
         ann kill-session{session-id=999} => invalid-value
         ann delete-config{target{candidate}} => operation-not-supported",
    );
}

#[test]
#[ignore = "slow"]
fn operations_of_the_cluster_need_an_administrator_and_no_denying_rule() {
    check(
        "with for admin; permit *; groups{group{name=admin user-name=ann}}
         ann c:remove-member{name=nobody} => invalid-value
         ann c:take-snapshot => forbidden
         bob c:remove-member{name=nobody} => forbidden /nc:rpc/c:remove-member
         boss c:remove-member{name=nobody} => invalid-value
         with enable-nacm=false
         ann c:remove-member{name=nobody} => forbidden
         with permit read /
         boss c:remove-member{name=nobody} => invalid-value
         boss c:rollback-to-revision{revision=1} => denied
         with for *; deny exec module-name=quorate-cluster; permit *
         boss c:cluster-init{name=lab} => forbidden /nc:rpc/c:cluster-init
         boss c:create-join-token => forbidden
         boss c:remove-member{name=nobody} => forbidden
         boss c:transfer-leadership{to=nobody} => forbidden
         boss c:set-policy{policy=majority} => forbidden
         boss c:finish-upgrade => forbidden
         boss c:rollback-to-revision{revision=1} => forbidden
         root c:remove-member{name=nobody} => invalid-value",
    );
}

#[test]
fn only_a_rule_that_names_it_or_its_module_grants_an_operation_of_the_cluster() {
    check(
        "with permit *
         ann c:create-join-token => forbidden
         ann c:get-changes{revision=1} => forbidden /nc:rpc/c:get-changes
         ann c:replace-cookie-key => forbidden
         with permit exec rpc-name=*; permit read module-name=quorate-cluster; permit * /
         ann c:create-join-token => forbidden
         with permit exec module-name=ietf-netconf rpc-name=create-join-token
         ann c:create-join-token => forbidden
         with permit *; permit exec rpc-name=replace-cookie-key
         ann c:replace-cookie-key => ok
         ann c:create-join-token => forbidden
         guest c:replace-cookie-key => forbidden
         with deny exec rpc-name=create-join-token; permit exec module-name=quorate-cluster
         ann c:replace-cookie-key => ok
         ann c:create-join-token => forbidden
         ann c:take-snapshot => forbidden
         with deny exec; permit exec module-name=quorate-cluster
         ann c:replace-cookie-key => forbidden
         with enable-nacm=false; permit exec module-name=quorate-cluster
         ann c:replace-cookie-key => forbidden",
    );
}

/// A single node has nothing to join, so a permitted request fails for that reason.
#[test]
fn rejoin_needs_unlimited_rights_or_a_rule_with_its_name() {
    check(
        "with nothing
         boss c:rejoin{test-only=true} => operation-failed
         ann c:rejoin{test-only=true} => forbidden /nc:rpc/c:rejoin
         with for admin; permit *
         boss c:rejoin{test-only=true} => operation-failed
         with for admin; deny update /a:box; permit *
         boss c:rejoin{test-only=true} => forbidden /nc:rpc/c:rejoin
         root c:rejoin{test-only=true} => operation-failed
         with permit exec module-name=quorate-cluster
         ann c:rejoin{test-only=true} => forbidden
         with permit exec rpc-name=rejoin
         ann c:rejoin{test-only=true} => operation-failed
         with deny exec; permit exec rpc-name=rejoin
         ann c:rejoin{test-only=true} => forbidden
         with enable-nacm=false
         ann c:rejoin{test-only=true} => forbidden",
    );
}

#[test]
fn rules_grant_history_and_rollback() {
    check(
        "with permit exec rpc-name=get-changes; permit *
         ann edit box{name=a} => ok
         ann c:get-changes{revision=2} => ok
         ann c:rollback-to-revision{revision=1} => forbidden
         with permit exec rpc-name=rollback-to-revision; permit * /a:box
         ann edit box{name=b} => ok
         ann c:get-changes{revision=4} => ok
         ann c:rollback-to-revision{revision=3} => ok
         ann c:rollback-to-revision{revision=1} => denied",
    );
}

/// A.2 and A.3.
#[test]
#[ignore = "slow"]
fn the_examples_of_rules_for_modules_and_operations_work() {
    check(
        &"with GROUPS; for guest; deny * module-name=ietf-netconf-monitoring; \
             for limited; permit read module-name=ietf-netconf-monitoring; \
             permit exec module-name=*; for admin; permit * module-name=*
         guest get /ncm:netconf-state => nothing
         guest ncm:get-schema{identifier=ietf-netconf} => forbidden
         wilma get /ncm:netconf-state => something
         wilma kill-session{session-id=999} => invalid-value
         wilma edit box{name=n} => denied
         andy edit box{vault{x=1}} => ok
         with GROUPS; exec-default=deny; write-default=permit; for limited guest; \
             deny exec module-name=ietf-netconf rpc-name=kill-session; \
             deny exec module-name=ietf-netconf rpc-name=delete-config; \
             for limited; permit exec module-name=ietf-netconf rpc-name=edit-config
         wilma kill-session{session-id=999} => forbidden
         guest delete-config{target{candidate}} => forbidden
         guest edit box{name=n} => forbidden
         wilma edit box{name=n} => ok"
            .replace("GROUPS", GROUPS),
    );
}

/// A.4 and A.5.
#[test]
#[ignore = "slow"]
fn the_examples_of_rules_for_data_and_notifications_work() {
    check(
        &"data interfaces{interface{name=dummy x=1} interface{name=eth0 x=1}}
         with GROUPS; for guest; deny * /n:nacm; \
             for limited; permit read,create,update,delete /a:acme-netconf/a:config-parameters; \
             for guest limited; permit read,update /a:interfaces/a:interface[a:name='dummy']; \
             for admin; permit * /a:interfaces/a:interface
         guest get /n:nacm => nothing
         guest edit acme-netconf{config-parameters{x=1}} => denied
         wilma edit acme-netconf{config-parameters{x=1}} => ok
         guest edit interfaces{interface{name=dummy x=2}} => ok
         guest edit interfaces{interface{name=eth0 x=2}} => denied
         wilma edit interfaces{interface@delete{name=dummy}} => denied
         andy edit interfaces{interface@delete{name=dummy}} => ok
         wilma edit interfaces{interface{name=dummy}} => denied
         with GROUPS; for limited guest; \
             deny read module-name=acme-system notification-name=sys-config-change
         guest read /a:interfaces => something"
            .replace("GROUPS", GROUPS),
    );
}
