/* Answers the agent's reads of state, and its calls of operations, through sysrepo.
 *
 * All state and all operations of the bridged modules are offered. So an application can start at any time. */
#include "bridge.h"

#include <string.h>

/* A slow application delays only the paths that share a thread with it. */
enum { THREADS_MIN = 4, DEADLINE_MARGIN_MS = 1000, OPERATION_FACTOR = 3 };

static text_list state_paths, operation_paths;

static void put_instance(quorate_call *call, const struct lyd_node *node)
{
    int is_entry = node->schema->nodetype == LYS_LIST;
    growing_text json;
    begin_text(&json);
    if (is_entry)
        print_members(json.out, node, OBSERVED, NULL);
    else
        print_value(json.out, node, OBSERVED, NULL);

    if (is_entry)
        quorate_row(call);
    quorate_put_json(call, NULL, end_text(&json));
    free(json.bytes);
}

static void put_instances(quorate_call *call, const struct lyd_node *tree, const char *path)
{
    struct ly_set *found = NULL;
    if (lyd_find_xpath(tree, path, &found))
        die("out of memory");

    if (found->count && found->dnodes[0]->schema->nodetype == LYS_LEAFLIST)
        quorate_array(call, NULL);
    for (uint32_t i = 0; i < found->count; i++)
        if (is_selected(found->dnodes[i], OBSERVED))
            put_instance(call, found->dnodes[i]);
    ly_set_free(found, NULL);
}

static int read_state(quorate_call *call)
{
    const quorate_value *parameters = quorate_parameters(call);
    const char *path = quorate_text(parameters, "path");
    growing_text xpath;
    begin_text(&xpath);
    fputs(path, xpath.out);
    EACH(key, quorate_member(parameters, "keys")) {
        const char *value = quorate_text(key, NULL);
        if (!strchr(value, '\'') || !strchr(value, '"'))
            print_predicate(xpath.out, quorate_name(key), value);
    }

    sr_session_ctx_t *session = start_session(SR_DS_OPERATIONAL);
    sr_data_t *data = NULL;
    failure why = {0};
    set_originator(session, parameters);
    int result = sr_get_data(session, end_text(&xpath), 0, (uint32_t)bridge.timeout_ms, SR_OPER_WITH_ORIGIN, &data);
    if (result && result != SR_ERR_NOT_FOUND)
        fail_as_session(&why, session, result);
    else if (data && data->tree)
        put_instances(call, data->tree, path);

    sr_release_data(data);
    sr_session_stop(session);
    free(xpath.bytes);
    return *why.message ? refuse_with(call, &why) : 0;
}

static int send_operation(quorate_call *call, sr_session_ctx_t *session, struct lyd_node *input, failure *why)
{
    sr_data_t *output = NULL;
    int result = sr_rpc_send_tree(session, input, OPERATION_FACTOR * (uint32_t)bridge.timeout_ms, &output);
    if (result)
        return fail_as_session(why, session, result);

    if (output && output->tree) {
        growing_text json;
        begin_text(&json);
        print_value(json.out, output->tree, EXPLICIT, NULL);
        quorate_put_json(call, NULL, end_text(&json));
        free(json.bytes);
    }
    sr_release_data(output);
    return 0;
}

static int run_operation(quorate_call *call)
{
    const quorate_value *parameters = quorate_parameters(call);
    const char *path = quorate_text(parameters, "path");
    sr_session_ctx_t *session = start_session(SR_DS_RUNNING);
    const struct ly_ctx *context = sr_session_acquire_context(session);
    set_originator(session, parameters);

    struct lyd_node *tree = NULL, *operation;
    failure why = {0};
    if (lyd_new_path(NULL, context, path, NULL, 0, &tree) || lyd_find_path(tree, path, 0, &operation))
        fail(&why, "the models of sysrepo do not have %s", path);
    else if (!add_members(context, operation, &tree, quorate_member(parameters, "input"), &why))
        send_operation(call, session, operation, &why);

    lyd_free_all(tree);
    sr_session_release_context(session);
    sr_session_stop(session);
    return *why.message ? refuse_with(call, &why) : 0;
}

#define EACH_CHILD(child, parent) \
    for (const struct lysc_node *child = NULL; (child = lys_getnext(child, parent, NULL, 0));)

static int is_data(const struct lysc_node *node)
{
    return !(node->nodetype & (LYS_RPC | LYS_ACTION | LYS_NOTIF)) && is_bridged(node->module);
}

static int has_state(const struct lysc_node *node)
{
    if (!is_data(node) || (node->flags & LYS_CONFIG_R))
        return is_data(node);
    if (node->nodetype & (LYS_CONTAINER | LYS_LIST))
        EACH_CHILD(child, node)
            if (has_state(child))
                return 1;
    return 0;
}

/* Returns the deepest node that has all the state of `node`. Only the provider of a list gets the keys of a read. */
static const struct lysc_node *provided_node(const struct lysc_node *node)
{
    if (!lysc_is_np_cont(node))
        return node;

    const struct lysc_node *only = NULL;
    EACH_CHILD(child, node) {
        if (has_state(child) && only)
            return node;
        only = has_state(child) ? child : only;
    }
    return only && (only->nodetype & (LYS_CONTAINER | LYS_LIST)) ? provided_node(only) : node;
}

static void append_path(text_list *paths, const struct lysc_node *node)
{
    append(paths, lysc_path(node, LYSC_PATH_DATA, NULL, 0));
}

static void find_operations(const struct lysc_node *node)
{
    if (!is_bridged(node->module))
        return;
    if (node->nodetype & (LYS_RPC | LYS_ACTION))
        append_path(&operation_paths, node);
    else if (node->nodetype & (LYS_CONTAINER | LYS_LIST))
        EACH_CHILD(child, node)
            find_operations(child);
}

typedef void offer_function(quorate *, const char *, quorate_callback *, const quorate_options *);

static void offer(const char *subject, const text_list *paths, offer_function *add, quorate_callback *callback,
                  int timeout_ms)
{
    size_t threads = paths->count / PATHS_MAX + THREADS_MIN;
    for (size_t thread = 0; thread < threads && thread < paths->count; thread++) {
        char *name = formatted("sysrepo-%s-%zu", subject, thread + 1);
        quorate *agent = quorate_open(bridge.socket, name);
        for (size_t i = thread; i < paths->count; i += threads)
            add(agent, paths->texts[i], callback, &(quorate_options){.deadline_ms = timeout_ms + DEADLINE_MARGIN_MS});
        serve_in_worker(agent);
        free(name);
    }
}

void offer_state_and_operations(void)
{
    const struct ly_ctx *context = sr_acquire_context(bridge.sysrepo);
    for (size_t i = 0; i < bridge.modules.count; i++) {
        const struct lys_module *module = ly_ctx_get_module_implemented(context, bridge.modules.texts[i]);
        for (const struct lysc_node *node = NULL; module && (node = lys_getnext(node, NULL, module->compiled, 0));) {
            if (has_state(node))
                append_path(&state_paths, provided_node(node));
            find_operations(node);
        }
    }
    sr_release_context(bridge.sysrepo);

    offer("state", &state_paths, quorate_provide, read_state, bridge.timeout_ms);
    offer("operations", &operation_paths, quorate_operation, run_operation, OPERATION_FACTOR * bridge.timeout_ms);
}
