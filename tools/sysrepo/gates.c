/* The gates: modules with one leaf, whose subscribers are asked last. So the callback of a gate runs when
 * all applications have agreed to a change, and can hold the change until the agent has decided. */
#include "bridge.h"

#include <stdatomic.h>
#include <string.h>

/* Applications read the user from the data of this originator. sysrepo expects exactly two pieces, so our
 * mark follows the end of the name of the user. */
static const char originator[] = "netopeer2";
static const char own_mark[] = "quorate-sysrepo";
enum { USER_INDEX = 1, TEXT_BYTES = 64 };

static const char *const modules[GATES] = {"quorate-sysrepo-gate-0", "quorate-sysrepo-gate-1",
                                           "quorate-sysrepo-gate-2"};

const char *gate_module(int gate) { return modules[gate]; }

int gate_of(const struct lys_module *module)
{
    for (int gate = 0; gate < GATES; gate++)
        if (!strcmp(module->name, modules[gate]))
            return gate;
    return -1;
}

static void install(const char *directory, const char *name)
{
    char *path = formatted("%s/%s.yang", directory, name);
    FILE *file = fopen(path, "w");
    if (!file)
        die("cannot write %s", path);
    fprintf(file,
            "module %s {\n  namespace \"urn:quorate:%s\";\n  prefix gate;\n"
            "  description \"quorate-sysrepo changes this leaf to take part in a change last.\";\n"
            "  leaf change { type string; }\n}\n",
            name, name);
    fclose(file);

    /* The write of any application changes a gate, with the rights of that application. */
    sr_log_stderr(SR_LL_ERR);
    int result = sr_install_module2(bridge.sysrepo, path, NULL, NULL, NULL, NULL, NULL, 0666, NULL, NULL, 0);
    sr_log_stderr(SR_LL_NONE);
    unlink(path);
    free(path);
    if (result) {
        rmdir(directory);
        die("cannot install the module %s: %s. Stop the applications for the first start", name, sr_strerror(result));
    }
}

/* The gates have the order 0, and the higher order comes first. The maker's own order stays. */
static void put_gates_last(void)
{
    const struct ly_ctx *context = sr_acquire_context(bridge.sysrepo);
    const struct lys_module *module;
    uint32_t order, raise = 0;
    for (uint32_t at = 0; (module = ly_ctx_get_module_iter(context, &at));)
        if (module->implemented && is_bridged(module) &&
            !sr_module_change_get_order(bridge.sysrepo, module->name, SR_DS_RUNNING, &order) && !order)
            raise = 1;

    for (uint32_t at = 0; raise && (module = ly_ctx_get_module_iter(context, &at));) {
        if (!module->implemented || gate_of(module) >= 0)
            continue;
        int result = sr_module_change_get_order(bridge.sysrepo, module->name, SR_DS_RUNNING, &order);
        if (!result && order < UINT32_MAX)
            result = sr_module_change_set_order(bridge.sysrepo, module->name, SR_DS_RUNNING, order + 1);
        if (result && is_bridged(module))
            die("cannot set the order of %s: %s", module->name, sr_strerror(result));
    }
    sr_release_context(bridge.sysrepo);
}

void install_gates(void)
{
    for (int gate = 0; gate < GATES; gate++) {
        int is_installed = ly_ctx_get_module_implemented(sr_acquire_context(bridge.sysrepo), modules[gate]) != NULL;
        sr_release_context(bridge.sysrepo);
        if (is_installed)
            continue;

        char directory[] = "/tmp/quorate-sysrepo-XXXXXX";
        if (!mkdtemp(directory))
            die("cannot make a directory in /tmp");
        install(directory, modules[gate]);
        rmdir(directory);
    }
    put_gates_last();
}

/* Writes the path of a gate, and a value that it has never had. */
static void new_value(int gate, char path[TEXT_BYTES], char value[TEXT_BYTES])
{
    static atomic_uint count;
    snprintf(path, TEXT_BYTES, "/%s:change", modules[gate]);
    snprintf(value, TEXT_BYTES, "%lld.%ld.%u", (long long)time(NULL), (long)getpid(), count++);
}

int touch_gate(sr_session_ctx_t *session, int gate)
{
    char path[TEXT_BYTES], value[TEXT_BYTES];
    new_value(gate, path, value);
    return sr_set_item_str(session, path, value, NULL, 0);
}

void add_gate(const struct ly_ctx *context, struct lyd_node **top)
{
    char path[TEXT_BYTES], value[TEXT_BYTES];
    struct lyd_node *leaf;
    new_value(OWN_GATE, path, value);
    if (lyd_new_path(NULL, context, path, value, 0, &leaf) || lyd_insert_sibling(*top, leaf, top))
        die("the module %s is no longer installed", modules[OWN_GATE]);
}

int has_run_before(void)
{
    sr_session_ctx_t *session = start_session(SR_DS_RUNNING);
    sr_data_t *data = NULL;
    char *path = formatted("/%s:change", modules[OWN_GATE]);
    sr_get_data(session, path, 0, 0, 0, &data);
    int has_value = data != NULL;

    free(path);
    sr_release_data(data);
    sr_session_stop(session);
    return has_value;
}

void set_originator(sr_session_ctx_t *session, const quorate_value *parameters)
{
    uint32_t id = (uint32_t)quorate_number(parameters, "session");
    const char *user = quorate_text(parameters, "user");
    sr_session_set_orig_name(session, originator);
    sr_session_push_orig_data(session, sizeof id, &id);

    char *marked = formatted("%s%c%s", user, 0, own_mark);
    sr_session_push_orig_data(session, (uint32_t)(strlen(user) + 1 + sizeof own_mark), marked);
    free(marked);
}

int is_own_event(sr_session_ctx_t *event)
{
    uint32_t size;
    const void *data;
    return !sr_session_get_orig_data(event, USER_INDEX, &size, &data) && size > sizeof own_mark &&
           !memcmp((const char *)data + size - sizeof own_mark, own_mark, sizeof own_mark) &&
           !((const char *)data)[size - sizeof own_mark - 1];
}
