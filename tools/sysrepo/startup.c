/* Keeps sysrepo's startup a copy of its running, and refuses the writes that the next copy would undo. */
#include "bridge.h"

#include <stdatomic.h>
#include <string.h>

static const char reset_path[] = "/ietf-factory-default:factory-reset";

static pthread_mutex_t saving = PTHREAD_MUTEX_INITIALIZER;
static sr_subscription_ctx_t *subscription;
/* sysrepo's factory reset writes startup first, and running after it. */
static atomic_llong reset_until_ms;

static FILE *open_checksum(const char *mode)
{
    char *path = formatted("%s/quorate-sysrepo.sum", sr_get_repo_path());
    FILE *file = fopen(path, mode);
    free(path);
    return file;
}

int is_as_saved(const sr_data_t *startup)
{
    /* Earlier releases have written no checksum. */
    FILE *file = open_checksum("r");
    if (!file)
        return 1;

    unsigned long long saved;
    int is_same = fscanf(file, "%llx", &saved) == 1 && saved == checksum(startup, is_replaced);
    fclose(file);
    return is_same;
}

static void write_checksum(const sr_data_t *startup)
{
    unsigned long long sum = checksum(startup, is_replaced);
    FILE *file = open_checksum("w");
    if (file)
        fprintf(file, "%llx\n", sum);
    if (!file || fclose(file))
        say("cannot write quorate-sysrepo.sum in %s", sr_get_repo_path());
}

static int save(sr_session_ctx_t *session)
{
    sr_data_t *running = NULL;
    sr_data_t *startup = NULL;
    int result = read_datastore(SR_DS_RUNNING, &running);
    if (!result)
        result = read_datastore(SR_DS_STARTUP, &startup);

    if (!result && running && checksum(running, is_replaced) != checksum(startup, is_replaced)) {
        sr_release_data(startup);
        startup = NULL;
        result = replace_bridged(session, &running->tree);
        if (!result)
            result = read_datastore(SR_DS_STARTUP, &startup);
    }
    if (!result)
        write_checksum(startup);

    sr_release_data(running);
    sr_release_data(startup);
    return result;
}

void save_now(void)
{
    sr_session_ctx_t *session = start_session(SR_DS_STARTUP);
    set_originator(session, NULL);
    pthread_mutex_lock(&saving);
    int result = save(session);
    pthread_mutex_unlock(&saving);

    if (result && !strcmp(session_error(session, result), BUSY_MESSAGE))
        save_soon();
    else if (result)
        say("cannot save running to the startup of sysrepo: %s", session_error(session, result));
    sr_session_stop(session);
}

static const struct lyd_node *explicit_node(const sr_data_t *data, const struct lyd_node *node)
{
    const struct lyd_node *found = counterpart(data ? data->tree : NULL, node);
    return found && !(found->flags & LYD_DEFAULT) && !lyd_is_default(found) ? found : NULL;
}

static const struct lyd_node *previous_entry(const struct lyd_node *node)
{
    int has_one = node && lysc_is_userordered(node->schema) && node->prev->next && node->prev->schema == node->schema;
    return has_one ? node->prev : NULL;
}

static int are_equal(const struct lyd_node *one, const struct lyd_node *other)
{
    return one && other ? !lyd_compare_single(one, other, 0) : one == other;
}

/* Returns whether a write leaves each node that it changes as it is in running. Other nodes may be unsaved. */
static int follows_running(sr_session_ctx_t *event, const char *module)
{
    char *tops = formatted("/%s:*", module);
    char *nodes = formatted("%s//.", tops);
    sr_session_ctx_t *session = start_session(SR_DS_RUNNING);
    sr_data_t *running = NULL;
    sr_data_t *written = NULL;
    sr_change_iter_t *changes = NULL;
    int follows = !sr_get_data(session, tops, 0, 0, 0, &running) && !sr_get_data(event, tops, 0, 0, 0, &written) &&
                  !sr_get_changes_iter(event, nodes, &changes);

    sr_change_oper_t operation;
    const struct lyd_node *node;
    while (follows && !sr_get_change_tree_next(event, changes, &operation, &node, NULL, NULL, NULL)) {
        const struct lyd_node *wanted = explicit_node(written, node);
        const struct lyd_node *present = explicit_node(running, node);
        follows = lysc_is_np_cont(node->schema) ||
                  (are_equal(wanted, present) && are_equal(previous_entry(wanted), previous_entry(present)));
    }

    sr_free_change_iter(changes);
    sr_release_data(running);
    sr_release_data(written);
    sr_session_stop(session);
    free(nodes);
    free(tops);
    return follows;
}

static int at_startup(sr_session_ctx_t *event, uint32_t id, const char *module, const char *xpath, sr_event_t kind,
                      uint32_t operation, void *data)
{
    (void)id, (void)xpath, (void)operation, (void)data;
    int is_gate = !contains(&bridge.modules, module);
    if (is_own_event(event))
        return kind == SR_EV_CHANGE && is_gate ? check_replacement(event) : SR_ERR_OK;
    if (kind == SR_EV_DONE) {
        reset_until_ms = 0;
        save_soon();
    }
    if (kind != SR_EV_CHANGE || is_gate || now_ms() < reset_until_ms || follows_running(event, module))
        return SR_ERR_OK;

    sr_session_set_error_message(event, "With Quorate, the startup of %s is a copy of running. Write to running instead.",
                                 module);
    return SR_ERR_OPERATION_FAILED;
}

static int at_reset(sr_session_ctx_t *event, uint32_t id, const char *path, const struct lyd_node *input, sr_event_t kind,
                    uint32_t operation, struct lyd_node *output, void *data)
{
    (void)event, (void)id, (void)path, (void)operation, (void)output, (void)data;
    struct lyd_node *datastores = NULL;
    lyd_find_path(input, "sysrepo-factory-default:datastores", 0, &datastores);

    int resets_running = !lyd_child(datastores);
    for (const struct lyd_node *child = lyd_child(datastores); child; child = child->next)
        resets_running |= !strcmp(lyd_get_value(child), "ietf-datastores:running");
    reset_until_ms = kind == SR_EV_RPC && resets_running ? now_ms() + bridge.timeout_ms : 0;
    return SR_ERR_OK;
}

void guard_startup(void)
{
    sr_session_ctx_t *session = start_session(SR_DS_STARTUP);
    text_list modules = configuration_modules();
    for (int gate = 0; gate < GATES; gate++)
        append(&modules, strdup(gate_module(gate)));

    for (size_t i = 0; i < modules.count; i++) {
        int result = sr_module_change_subscribe(session, modules.texts[i], NULL, at_startup, NULL, FIRST_PRIORITY,
                                                WATCHING, &subscription);
        if (result)
            die("cannot subscribe to the startup of %s: %s", modules.texts[i], session_error(session, result));
    }
    free_list(&modules);

    int result = sr_rpc_subscribe_tree(session, reset_path, at_reset, NULL, FIRST_PRIORITY, 0, &subscription);
    if (result)
        say("cannot subscribe to %s, so it will be refused: %s", reset_path, session_error(session, result));
}

void release_startup(void) { sr_unsubscribe(subscription); }
