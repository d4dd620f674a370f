/* The first import: a new cluster gets the data that only sysrepo has. */
#include "bridge.h"

#include <string.h>

/* A cluster with more revisions is not new. */
enum { REVISIONS_MAX = 100 };

static const char incarnation_path[] = "/quorate-cluster:cluster-state/incarnation";

static int is_in_module(const char *path, const char *module)
{
    size_t length = strlen(module);
    return *path && !strncmp(path + 1, module, length) && path[1 + length] == ':';
}

int has_items_of(const quorate_value *items, const char *module)
{
    EACH(item, items)
        if (is_in_module(quorate_text(item, "path"), module) && strcmp(quorate_text(item, "op"), "default"))
            return 1;
    return 0;
}

static void note_module(text_list *used, const char *path)
{
    for (size_t i = 0; i < bridge.modules.count; i++)
        if (is_in_module(path, bridge.modules.texts[i]) && !contains(used, bridge.modules.texts[i]))
            append(used, strdup(bridge.modules.texts[i]));
}

/* Finds the bridged modules that have ever had data in the cluster. Returns 0 if its history does not tell. */
static int find_used(quorate *agent, const quorate_value *items, long long revision, text_list *used)
{
    if (revision > REVISIONS_MAX)
        return 0;

    for (size_t i = 0; i < bridge.modules.count; i++)
        if (has_items_of(items, bridge.modules.texts[i]))
            append(used, strdup(bridge.modules.texts[i]));

    /* The data of revision 1 are still there, or a later one has changed them. */
    for (; revision > 1; revision--) {
        char *input = formatted("{\"revision\":\"%lld\"}", revision);
        const quorate_value *result = quorate_invoke(agent, "/quorate-cluster:get-changes", input);
        free(input);
        if (!result) {
            say("cannot read the history of the agent: %s", quorate_error(agent));
            return 0;
        }

        EACH(change, quorate_member(quorate_member(result, "output"), "change"))
            note_module(used, quorate_text(change, "target"));
    }
    return 1;
}

static int is_founder(quorate *agent)
{
    const quorate_value *state = quorate_first(quorate_get(agent, "operational", incarnation_path));
    return !strcmp(quorate_text(state, "incarnation"), "1");
}

/* Returns the modules whose data an import may bring. */
static text_list open_modules(const quorate_value *items, long long revision)
{
    quorate *agent = quorate_open(bridge.socket, "sysrepo-history");
    text_list used = {0};
    int may_import = find_used(agent, items, revision, &used) && (!used.count || is_founder(agent));
    quorate_close(agent);

    text_list modules = {0};
    for (size_t i = 0; i < bridge.modules.count; i++) {
        const char *module = bridge.modules.texts[i];
        int is_requested = contains(&bridge.imported, module) && !has_items_of(items, module);
        if (is_requested || (may_import && !contains(&used, module)))
            append(&modules, strdup(module));
    }
    free_list(&used);
    return modules;
}

text_list adopt_data(const quorate_value *items, long long revision)
{
    text_list modules = open_modules(items, revision);
    text_list adopted = {0};
    sr_session_ctx_t *session = start_session(SR_DS_RUNNING);
    growing_text edits;
    begin_text(&edits);
    for (size_t i = 0; i < modules.count; i++) {
        const char *module = modules.texts[i];
        char *path = formatted("/%s:*", module);
        sr_data_t *data = NULL;
        int result = sr_get_data(session, path, 0, 0, 0, &data);
        if (result && result != SR_ERR_NOT_FOUND)
            die("cannot read the data of %s: %s", module, session_error(session, result));

        char *of_module = data ? edits_of_data(data->tree) : NULL;
        if (of_module && *of_module) {
            say("the agent has no data of %s, so it gets those of sysrepo", module);
            fprintf(edits.out, "%s%s", adopted.count ? "," : "", of_module);
            append(&adopted, strdup(module));
        }
        free(of_module);
        sr_release_data(data);
        free(path);
    }
    sr_session_stop(session);
    free_list(&modules);

    if (*end_text(&edits))
        import_soon(edits.bytes, revision);
    free(edits.bytes);
    return adopted;
}

static int send_at_revision(quorate *agent, const char *edits, long long revision, failure *why)
{
    char *parameters = formatted("{\"datastore\":\"operational\",\"path\":\"%s\"}", incarnation_path);
    const quorate_value *result = quorate_request(agent, "get", parameters);
    free(parameters);
    if (!result)
        return fail(why, "%s", quorate_error(agent));
    if (quorate_number(result, "revision") != revision)
        return fail(why, "its configuration has changed meanwhile");
    return send_edits(agent, edits, why);
}

int send_import(const char *edits, long long revision, failure *why)
{
    quorate *agent = quorate_open(bridge.socket, "sysrepo-import");
    int is_locked = quorate_invoke(agent, "/ietf-netconf:lock", "{\"target\":{\"running\":[null]}}") != NULL;
    int has_failed = is_locked ? send_at_revision(agent, edits, revision, why) : fail(why, "%s", quorate_error(agent));
    if (is_locked)
        quorate_invoke(agent, "/ietf-netconf:unlock", "{\"target\":{\"running\":[null]}}");
    quorate_close(agent);
    return has_failed;
}
