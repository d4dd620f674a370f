/* Edits and makes a confirmed commit with libnetconf2. Before it confirms, it is idle, and its
 * session keys expire. Arguments: IDLE_SECONDS PORT USER PASSWORD */

#include <assert.h>
#include <libssh/callbacks.h>
#include <libssh/libssh.h>
#include <libyang/libyang.h>
#include <nc_client.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { PATIENCE_MS = 60000 };

static int exchanges;

/* libssh reports a key exchange only in its log. */
static void count_exchanges(int priority, const char *function, const char *line, void *data) {
    exchanges += strstr(line, "Received SSH_MSG_NEWKEYS") != NULL;
}

static void ok(struct nc_session *session, struct nc_rpc *rpc) {
    uint64_t id;
    struct lyd_node *reply, *output;
    assert(nc_send_rpc(session, rpc, PATIENCE_MS, &id) == NC_MSG_RPC);
    assert(nc_recv_reply(session, rpc, id, PATIENCE_MS, &reply, &output) == NC_MSG_REPLY);
    assert(strcmp(LYD_NAME(lyd_child(reply)), "ok") == 0);
}

int main(int count, char **arguments) {
    assert(count == 5);
    uint32_t idle_s = atoi(arguments[1]);
    nc_client_init();
    ssh_session ssh = ssh_new();
    ssh_options_set(ssh, SSH_OPTIONS_HOST, "127.0.0.1");
    ssh_options_set(ssh, SSH_OPTIONS_PORT_STR, arguments[2]);
    ssh_options_set(ssh, SSH_OPTIONS_USER, arguments[3]);
    ssh_options_set(ssh, SSH_OPTIONS_REKEY_TIME, &idle_s);
    assert(ssh_connect(ssh) == SSH_OK);
    assert(ssh_userauth_password(ssh, NULL, arguments[4]) == SSH_AUTH_SUCCESS);
    struct nc_session *session = nc_connect_libssh(ssh, NULL);
    assert(session);

    const char *edit = "<server xmlns=\"urn:quorate:test\"><name>libnetconf2</name></server>";
    ok(session, nc_rpc_edit(NC_DATASTORE_CANDIDATE, 0, 0, 0, edit, NC_PARAMTYPE_CONST));
    ok(session, nc_rpc_commit(1, 600, NULL, NULL, NC_PARAMTYPE_CONST));
    sleep(idle_s + 1);
    ssh_set_log_callback(count_exchanges);
    ssh_set_log_level(SSH_LOG_TRACE);
    ok(session, nc_rpc_commit(0, 0, NULL, NULL, NC_PARAMTYPE_CONST));
    assert(exchanges > 0);
    nc_session_free(session, NULL);
}
