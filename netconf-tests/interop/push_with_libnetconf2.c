/* Subscribes with libnetconf2, which loads the modules through get-schema and parses the updates.
 * Arguments: PORT USER PASSWORD */

#include <assert.h>
#include <libssh/libssh.h>
#include <libyang/libyang.h>
#include <nc_client.h>
#include <stdio.h>
#include <string.h>

enum { PATIENCE_MS = 60000 };

static struct nc_session *session;

static struct lyd_node *ask(struct nc_rpc *rpc) {
    uint64_t id;
    struct lyd_node *reply, *output;
    NC_MSG_TYPE type;
    assert(nc_send_rpc(session, rpc, PATIENCE_MS, &id) == NC_MSG_RPC);
    do {
        type = nc_recv_reply(session, rpc, id, PATIENCE_MS, &reply, &output);
    } while (type == NC_MSG_NOTIF);
    assert(type == NC_MSG_REPLY);
    lyd_print_file(stderr, reply, LYD_XML, 0);
    assert(output || strcmp(LYD_NAME(lyd_child(reply)), "ok") == 0);
    return output;
}

static uint32_t id_of(struct lyd_node *parent) {
    return ((struct lyd_node_term *)lyd_child(parent))->value.uint32;
}

static void expect(uint32_t id, const char *name, const char *content) {
    struct lyd_node *envelope, *update;
    char *text;
    assert(nc_recv_notif(session, PATIENCE_MS, &envelope, &update) == NC_MSG_NOTIF);
    assert(lyd_print_mem(&text, update, LYD_JSON, LYD_PRINT_SHRINK) == LY_SUCCESS);
    fprintf(stderr, "%s\n", text);
    assert(strcmp(update->schema->name, name) == 0 && id_of(update) == id && strstr(text, content));
}

int main(int count, char **arguments) {
    assert(count == 4);
    nc_client_init();
    ssh_session ssh = ssh_new();
    ssh_options_set(ssh, SSH_OPTIONS_HOST, "127.0.0.1");
    ssh_options_set(ssh, SSH_OPTIONS_PORT_STR, arguments[1]);
    ssh_options_set(ssh, SSH_OPTIONS_USER, arguments[2]);
    assert(ssh_connect(ssh) == SSH_OK);
    assert(ssh_userauth_password(ssh, NULL, arguments[3]) == SSH_AUTH_SUCCESS);
    session = nc_connect_libssh(ssh, NULL);
    assert(session);

    uint32_t id = id_of(ask(nc_rpc_establishpush_onchange(
        "ietf-datastores:running", "/quorate-test:server", NULL, NULL, 0, 1, NULL,
        NC_PARAMTYPE_CONST)));
    expect(id, "push-update", "");
    const char *edit = "<server xmlns=\"urn:quorate:test\"><name>pushed</name></server>";
    ask(nc_rpc_edit(NC_DATASTORE_RUNNING, 0, 0, 0, edit, NC_PARAMTYPE_CONST));
    expect(id, "push-change-update", "\"target\":\"/quorate-test:server=pushed\"");
    ask(nc_rpc_resyncsub(id));
    expect(id, "push-update", "\"name\":\"pushed\"");
    ask(nc_rpc_deletesub(id));

    id = id_of(ask(nc_rpc_establishpush_periodic(
        "ietf-datastores:operational", "<server xmlns=\"urn:quorate:test\"/>", NULL, "encode-xml",
        100, NULL, NC_PARAMTYPE_CONST)));
    expect(id, "push-update", "\"name\":\"pushed\"");
    expect(id, "push-update", "\"name\":\"pushed\"");
    ask(nc_rpc_deletesub(id));
    nc_session_free(session, NULL);
}
