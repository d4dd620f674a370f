//! The long help of `quorate cluster`.

/// The text below the list of commands.
pub(super) const AFTER_HELP: &str = "\
All commands use the local socket of an agent, and you can run them on any member. Only a few \
depend on the member: `leave`, `takeover`, `rejoin`, `fall-back` and `test-fence` act on it, `status` \
shows its view, `local` and `rollback` mean its node-local data, and `replace` needs the \
leader. The leader has the most complete view.
Commands that change the cluster require root, the account that runs the agent, or the group admin.

Examples:
  Check the cluster:
    quorate cluster status

  Extend one node to a cluster of three. On the first node:
    quorate cluster init --name lab
    quorate cluster token
  `token` prints the command for the second node. Create another token for the third.

  Let each member have its own host name, and show that of n2:
    quorate cluster layout local /ietf-system:system/hostname
    quorate cluster local n2

  Prepare a node for a planned stop:
    quorate cluster transfer-leadership

  Remove a permanently lost member:
    quorate cluster remove n3

  List the last changes, and return to an earlier revision:
    quorate cluster history
    quorate cluster rollback 41";
