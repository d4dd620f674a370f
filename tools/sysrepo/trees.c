/* Makes trees and edits of libyang from the data of the agent. */
#include "bridge.h"

#include <stdarg.h>
#include <string.h>
#include <sysrepo/error_format.h>

int fail(failure *why, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(why->message, sizeof why->message, format, arguments);
    va_end(arguments);
    return 1;
}

static const char *tag_of(int result)
{
    switch (result) {
    case SR_ERR_LOCKED:
        return "in-use";
    case SR_ERR_UNAUTHORIZED:
        return "access-denied";
    case SR_ERR_UNSUPPORTED:
        return "operation-not-supported";
    default:
        return "";
    }
}

int fail_as_session(failure *why, sr_session_ctx_t *session, int result)
{
    const sr_error_info_t *errors = NULL;
    const char *type, *tag = tag_of(result), *app_tag = NULL, *path = NULL;
    const char *message = session_error(session, result), **names = NULL, **values = NULL;
    uint32_t count;
    sr_session_get_error(session, &errors);
    const sr_error_info_err_t *first = errors && errors->err_count ? errors->err : NULL;
    if (first && first->error_format && !strcmp(first->error_format, "NETCONF"))
        sr_err_get_netconf_error(first, &type, &tag, &app_tag, &path, &message, &names, &values, &count);

    snprintf(why->tag, sizeof why->tag, "%s", strcmp(tag, "operation-failed") ? tag : "");
    snprintf(why->app_tag, sizeof why->app_tag, "%s", app_tag ? app_tag : "");
    snprintf(why->path, sizeof why->path, "%s", path ? path : "");
    free(names);
    free(values);
    return fail(why, "%s", message);
}

int refuse_with(quorate_call *call, const failure *why)
{
    quorate_detail(call, "tag", *why->tag ? why->tag : NULL);
    quorate_detail(call, "app-tag", *why->app_tag ? why->app_tag : NULL);
    quorate_detail(call, "path", *why->path ? why->path : NULL);
    return quorate_refuse(call, "%s", why->message);
}

static int fail_at(failure *why, const struct ly_ctx *context, const char *path)
{
    const struct ly_err_item *last = ly_err_last(context);
    if (strstr(path, "=concat("))
        return fail(why, "sysrepo cannot address a key with both kinds of quotes: %s", path);
    return fail(why, "the models of sysrepo do not accept %s: %s", path, last ? last->msg : "no reason given");
}

void print_predicate(FILE *out, const char *name, const char *value)
{
    char quote = strchr(value, '\'') ? '"' : '\'';
    fprintf(out, "[%s=%c%s%c]", name, quote, value, quote);
}

size_t length_without_predicates(const char *path)
{
    const char *first = NULL;
    for (const char *at = path; *at; at++) {
        const char *end = *at == '\'' || *at == '"' ? strchr(at + 1, *at) : NULL;
        if (end)
            at = end;
        else if (*at == '/')
            first = NULL;
        else if (*at == '[' && !first)
            first = at;
    }
    return first ? (size_t)(first - path) : strlen(path);
}

/* Adds the node at a path, which is relative to `parent`, or else absolute. */
static int add_node(const struct ly_ctx *context, struct lyd_node *parent, struct lyd_node **top, const char *path,
                    const char *value, struct lyd_node **added, failure *why)
{
    if (lyd_new_path(parent ? parent : *top, context, path, value, LYD_NEW_PATH_UPDATE, added))
        return fail_at(why, context, path);
    if (!parent)
        *top = lyd_first_sibling(*top ? *top : *added);
    return 0;
}

static int add_instance(const struct lysc_node *schema, struct lyd_node *parent, struct lyd_node **top,
                        const char *name, const quorate_value *value, failure *why)
{
    growing_text path;
    begin_text(&path);
    fputs(name, path.out);
    for (const struct lysc_node *key = lysc_node_child(schema); lysc_is_key(key); key = key->next)
        print_predicate(path.out, key->name, quorate_text(value, key->name));
    end_text(&path);

    const struct ly_ctx *context = schema->module->ctx;
    int is_inner = schema->nodetype & (LYS_CONTAINER | LYS_LIST);
    struct lyd_node *added = NULL;
    int result = add_node(context, parent, top, path.bytes, is_inner ? NULL : quorate_text(value, NULL), &added, why);
    free(path.bytes);
    return result || (is_inner && added && add_members(context, added, top, value, why));
}

int add_members(const struct ly_ctx *context, struct lyd_node *parent, struct lyd_node **top,
                const quorate_value *object, failure *why)
{
    int result = 0;
    for (const quorate_value *member = quorate_first(object); member && !result; member = quorate_next(member)) {
        char *path = formatted("/%s", quorate_name(member));
        if (!is_bridged_path(path)) {
            free(path);
            continue;
        }

        const char *name = parent ? path + 1 : path;
        const struct lysc_node *schema = lys_find_path(context, parent ? parent->schema : NULL, name, 0);
        if (!schema) {
            result = fail_at(why, context, name);
        } else if (schema->nodetype & (LYS_LIST | LYS_LEAFLIST)) {
            EACH(instance, member)
                result = result || add_instance(schema, parent, top, name, instance, why);
        } else if (!lysc_is_key(schema)) {
            result = add_instance(schema, parent, top, name, member, why);
        }
        free(path);
    }
    return result;
}

const struct lysc_node *node_of_item(const struct ly_ctx *context, const quorate_value *item, failure *why)
{
    const char *path = quorate_text(item, "path");
    if (!strcmp(quorate_text(item, "op"), "default") || !is_bridged_path(path))
        return NULL;

    const struct lysc_node *schema = lys_find_path(context, NULL, path, 0);
    if (!schema)
        fail_at(why, context, path);
    return lysc_is_key(schema) ? NULL : schema;
}

/* The path has the value of an entry of a leaf-list. */
static const char *value_of_item(const struct lysc_node *schema, const quorate_value *item)
{
    return schema->nodetype & (LYS_LEAF | LYS_ANYDATA) ? quorate_text(item, "new") : NULL;
}

int tree_of_items(const struct ly_ctx *context, const quorate_value *items, struct lyd_node **top, failure *why)
{
    EACH(item, items) {
        const struct lysc_node *schema = node_of_item(context, item, why);
        struct lyd_node *added;
        if (schema)
            add_node(context, NULL, top, quorate_text(item, "path"), value_of_item(schema, item), &added, why);
        if (*why->message)
            return 1;
    }
    return 0;
}

/* Creates or moves an entry of a list that the user orders. */
static int place(sr_session_ctx_t *session, const struct lysc_node *schema, const char *path, const char *previous)
{
    if (!*previous)
        return sr_move_item(session, path, SR_MOVE_FIRST, NULL, NULL, NULL, 0);

    const char *predicates = previous + length_without_predicates(previous);
    if (schema->nodetype == LYS_LIST)
        return sr_move_item(session, path, SR_MOVE_AFTER, predicates, NULL, NULL, 0);

    int around = strlen("[.='']");
    char *value = formatted("%.*s", (int)strlen(predicates) - around, predicates + strlen("[.='"));
    int result = sr_move_item(session, path, SR_MOVE_AFTER, NULL, value, NULL, 0);
    free(value);
    return result;
}

static int edit_by_item(sr_session_ctx_t *session, const struct lysc_node *schema, const quorate_value *item)
{
    const char *path = quorate_text(item, "path");
    if (!strcmp(quorate_text(item, "op"), "deleted"))
        return sr_delete_item(session, path, 0);
    if (quorate_member(item, "previous") && lysc_is_userordered(schema))
        return place(session, schema, path, quorate_text(item, "previous"));
    return sr_set_item_str(session, path, value_of_item(schema, item), NULL, 0);
}

int edit_by_items(sr_session_ctx_t *session, const quorate_value *items, failure *why)
{
    const struct ly_ctx *context = sr_session_acquire_context(session);
    for (const quorate_value *item = quorate_first(items); item && !*why->message; item = quorate_next(item)) {
        const struct lysc_node *schema = node_of_item(context, item, why);
        int result = schema ? edit_by_item(session, schema, item) : 0;
        if (result)
            fail_as_session(why, session, result);
    }
    sr_session_release_context(session);
    return *why->message != 0;
}
