/* Decides which modules are bridged: those that sysrepo and the agent both implement. */
#include "bridge.h"

#include <fnmatch.h>
#include <poll.h>
#include <string.h>

enum { RETRY_MS = 200 };

static const char *const server_modules[] = {
    "default",
    "yang",
    "sysrepo",
    "sysrepo-factory-default",
    "sysrepo-monitoring",
    "sysrepo-notifications",
    "sysrepo-notifd*",
    "sysrepo-plugind",
    "netopeer*",
    "libnetconf2-*",
    "quorate-sysrepo-*",
    "ietf-netconf",
    "ietf-netconf-*",
    "ietf-restconf*",
    "notifications",
    "nc-notifications",
    "ietf-datastores",
    "ietf-origin",
    "ietf-factory-default",
    "ietf-nmda-compare",
    "ietf-yang-library",
    "ietf-yang-metadata",
    "ietf-yang-patch",
    "ietf-yang-push*",
    "ietf-yang-schema-mount",
    "ietf-yang-structure-ext",
    "ietf-subscribed-notif*",
    "ietf-*-notif-transport",
    "ietf-notification-capabilities",
    "ietf-system-capabilities",
};

int is_of_server(const char *module)
{
    for (size_t i = 0; i < sizeof server_modules / sizeof *server_modules; i++)
        if (!fnmatch(server_modules[i], module, 0))
            return 1;
    return 0;
}

int is_bridged(const struct lys_module *module) { return contains(&bridge.modules, module->name); }

int is_bridged_path(const char *path)
{
    char module[256];
    for (const char *at = path; *at; at++) {
        if (*at == '\'' || *at == '"') {
            const char *end = strchr(at + 1, *at);
            at = end ? end : at;
            continue;
        }

        int length = *at == '/' ? (int)strcspn(at + 1, ":/[") : 0;
        if (!length || at[1 + length] != ':')
            continue;
        snprintf(module, sizeof module, "%.*s", length, at + 1);
        if (!contains(&bridge.modules, module))
            return 0;
    }
    return 1;
}

const char *child_text(const struct lyd_node *parent, const char *name)
{
    for (const struct lyd_node *child = lyd_child(parent); child; child = child->next)
        if (!strcmp(LYD_NAME(child), name))
            return lyd_get_value(child);
    return "";
}

sr_data_t *read_library(sr_session_ctx_t *operational, const struct lyd_node **first)
{
    sr_data_t *library = NULL;
    int result = sr_get_data(operational, "/ietf-yang-library:yang-library/module-set/module", 0, 0, 0, &library);
    if (result || !library)
        die("cannot read the modules of sysrepo: %s", session_error(operational, result));

    const struct lyd_node *set = lyd_child(library->tree);
    *first = lyd_child_no_keys(set);
    return library;
}

static int have_same_features(const struct lyd_node *of_sysrepo, const quorate_value *of_agent)
{
    text_list features = {0};
    EACH(feature, quorate_member(of_agent, "features"))
        append(&features, strdup(quorate_text(feature, NULL)));

    size_t count = 0;
    int are_known = 1;
    for (const struct lyd_node *child = lyd_child(of_sysrepo); child; child = child->next) {
        if (strcmp(LYD_NAME(child), "feature"))
            continue;
        count++;
        are_known &= contains(&features, lyd_get_value(child));
    }

    int are_same = are_known && count == features.count;
    free_list(&features);
    return are_same;
}

static int has_nodes(const char *name)
{
    const struct lys_module *module = ly_ctx_get_module_implemented(sr_acquire_context(bridge.sysrepo), name);
    const struct lysc_module *compiled = module ? module->compiled : NULL;
    int has_any = compiled && (compiled->data || compiled->rpcs || compiled->notifs);
    sr_release_context(bridge.sysrepo);
    return has_any;
}

static void choose_module(const struct lyd_node *module, const quorate_value *served)
{
    const char *name = child_text(module, "name"), *revision = child_text(module, "revision");
    if (is_of_server(name) || contains(&bridge.skipped, name))
        return;

    const quorate_value *found = quorate_first(served);
    while (found && strcmp(quorate_text(found, "name"), name))
        found = quorate_next(found);
    if (!found) {
        if (has_nodes(name))
            say("%s is not bridged, because the agent does not implement it", name);
        return;
    }

    const char *served_revision = quorate_text(found, "revision");
    if (strcmp(served_revision, revision))
        say("%s has the revision \"%s\" in sysrepo, and \"%s\" in the agent", name, revision, served_revision);
    else if (!have_same_features(module, found))
        say("%s has other features in sysrepo than in the agent", name);
    append(&bridge.modules, strdup(name));
}

static int welcomed(quorate_call *call)
{
    const quorate_value *welcome = quorate_parameters(call);
    sr_session_ctx_t *session = start_session(SR_DS_OPERATIONAL);
    const struct lyd_node *module;
    sr_data_t *library = read_library(session, &module);

    text_list installed = {0};
    for (; module; module = module->next) {
        append(&installed, strdup(child_text(module, "name")));
        choose_module(module, quorate_member(welcome, "modules"));
    }
    for (size_t i = 0; i < bridge.skipped.count; i++)
        if (!contains(&installed, bridge.skipped.texts[i]))
            say("--skip %s has no effect: sysrepo has no such module", bridge.skipped.texts[i]);
    for (size_t i = 0; i < bridge.imported.count; i++)
        if (!contains(&bridge.modules, bridge.imported.texts[i]))
            die("--import %s: no such module is bridged", bridge.imported.texts[i]);
    bridge.node = formatted("%s", quorate_text(welcome, "node"));

    free_list(&installed);
    sr_release_data(library);
    sr_session_stop(session);
    return 0;
}

int choose_modules(void)
{
    quorate *agent = quorate_open(bridge.socket, "sysrepo-modules");
    quorate_configure(agent, &(quorate_settings){.connected = welcomed});
    for (int has_told = 0; !bridge.node && !is_stopping();) {
        if (quorate_dispatch(agent) < 0)
            die("%s", quorate_error(agent));
        if (quorate_fd(agent) < 0 && !has_told++)
            say("waiting for the agent: %s", quorate_error(agent));

        struct pollfd wanted = {.fd = quorate_fd(agent), .events = POLLIN};
        poll(&wanted, 1, bridge.node ? 0 : RETRY_MS);
    }
    quorate_close(agent);

    if (bridge.node && !bridge.modules.count)
        die("the agent implements no module of sysrepo: quorate-sysrepo export writes its settings");
    return bridge.node != NULL;
}

text_list configuration_paths(void)
{
    text_list paths = {0};
    const struct ly_ctx *context = sr_acquire_context(bridge.sysrepo);
    for (size_t i = 0; i < bridge.modules.count; i++) {
        const struct lys_module *module = ly_ctx_get_module_implemented(context, bridge.modules.texts[i]);
        for (const struct lysc_node *node = NULL; module && (node = lys_getnext(node, NULL, module->compiled, 0));)
            if (node->flags & LYS_CONFIG_W && !(node->nodetype & (LYS_RPC | LYS_NOTIF)))
                append(&paths, formatted("/%s:%s", module->name, node->name));
    }
    sr_release_context(bridge.sysrepo);
    return paths;
}

text_list configuration_modules(void)
{
    text_list paths = configuration_paths();
    text_list modules = {0};
    for (size_t i = 0; i < paths.count; i++) {
        char *module = paths.texts[i] + 1;
        *strchr(module, ':') = 0;
        if (!contains(&modules, module))
            append(&modules, strdup(module));
    }
    free_list(&paths);
    return modules;
}
