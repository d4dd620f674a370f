/* Prints trees of libyang as JSON for the agent. The printer of libyang cannot select nodes, and gives
 * anydata another form. The agent takes any value as a string. */
#include "bridge.h"

#include <string.h>

void count_value(tally *sum, const char *value)
{
    unsigned long long hash = 14695981039346656037ull; /* FNV-1a */
    while (*value)
        hash = (hash ^ (unsigned char)*value++) * 1099511628211ull;
    if (sum)
        sum->values += hash;
}

const char *metadata(const struct lyd_node *node, const char *module, const char *name)
{
    for (const struct lyd_meta *meta = node->meta; meta; meta = meta->next)
        if (!strcmp(meta->name, name) && !strcmp(meta->annotation->module->name, module))
            return lyd_get_meta_value(meta);
    return NULL;
}

/* Returns the origin of a node of the configuration, or NULL if it comes from running. */
static const char *other_origin(const struct lyd_node *node)
{
    const char *origin = NULL;
    for (; node && !origin; node = lyd_parent(node))
        origin = metadata(node, "ietf-origin", "origin");

    int is_of_running = !origin || !strcmp(origin, "ietf-origin:intended") || !strcmp(origin, "ietf-origin:default");
    return is_of_running ? NULL : origin;
}

int is_selected(const struct lyd_node *node, selection wanted)
{
    const struct lyd_node *parent = lyd_parent(node);
    if (!node->schema || (node->flags & LYD_DEFAULT))
        return 0;
    if ((!parent || parent->schema->module != node->schema->module) && !is_bridged(node->schema->module))
        return 0;
    if (wanted == EXPLICIT || !(node->schema->flags & LYS_CONFIG_W))
        return 1;

    for (const struct lyd_node *child = lyd_child_no_keys(node); child; child = child->next)
        if (is_selected(child, wanted))
            return 1;
    return !lysc_is_np_cont(node->schema) && other_origin(node);
}

void print_string(FILE *out, const char *text)
{
    putc('"', out);
    for (; *text; text++) {
        if ((unsigned char)*text < ' ' || *text == '"' || *text == '\\')
            fprintf(out, "\\u%04x", *text);
        else
            putc(*text, out);
    }
    putc('"', out);
}

/* Prints the XML between the tags of anydata. */
static void print_content(FILE *out, const struct lyd_node *node)
{
    char *xml = NULL;
    lyd_print_mem(&xml, node, LYD_XML, LYD_PRINT_SHRINK);
    char *start = xml ? strchr(xml, '>') : NULL, *end = xml ? strrchr(xml, '<') : NULL;
    if (start && end > start)
        *end = 0;
    print_string(out, start && end > start ? start + 1 : "");
    free(xml);
}

void print_value(FILE *out, const struct lyd_node *node, selection wanted, tally *sum)
{
    const struct lysc_node *schema = node->schema;
    if (schema->nodetype & LYS_ANYDATA) {
        print_content(out, node);
        return;
    }
    if (!(schema->nodetype & LYD_NODE_TERM)) {
        putc('{', out);
        print_members(out, node, wanted, sum);
        putc('}', out);
        return;
    }

    if (((const struct lyd_node_term *)node)->value.realtype->basetype == LY_TYPE_EMPTY)
        fputs("[null]", out);
    else
        print_string(out, lyd_get_value(node));
    if (!lysc_is_key(schema))
        count_value(sum, lyd_get_value(node));
}

static void print_name(FILE *out, const char *mark, const struct lyd_node *node)
{
    const struct lysc_node *schema = node->schema;
    if (schema->module == lyd_parent(node)->schema->module)
        fprintf(out, "\"%s%s\":", mark, schema->name);
    else
        fprintf(out, "\"%s%s:%s\":", mark, schema->module->name, schema->name);
}

/* Returns the origin that the agent is to show. sysrepo says "unknown" for all that a provider leaves open. */
static const char *stated_origin(const struct lyd_node *node, selection wanted)
{
    int may_have_one = wanted == OBSERVED && (node->schema->flags & LYS_CONFIG_W) && !lysc_is_key(node->schema);
    const char *origin = may_have_one ? other_origin(node) : NULL;
    return origin && strcmp(origin, "ietf-origin:unknown") ? origin : NULL;
}

void print_members(FILE *out, const struct lyd_node *node, selection wanted, tally *sum)
{
    const char *separator = "", *origin = stated_origin(node, wanted);
    if (origin) {
        fprintf(out, "\"@\":{\"ietf-origin:origin\":\"%s\"}", origin);
        separator = ",";
    }

    const struct lysc_node *open_array = NULL;
    for (const struct lyd_node *child = lyd_child(node); child; child = child->next) {
        if (!lysc_is_key(child->schema) && !is_selected(child, wanted))
            continue;
        if (open_array && child->schema != open_array) {
            putc(']', out);
            open_array = NULL;
        }

        fputs(separator, out);
        separator = ",";
        if (!open_array)
            print_name(out, "", child);
        if (!open_array && (child->schema->nodetype & (LYS_LIST | LYS_LEAFLIST))) {
            putc('[', out);
            open_array = child->schema;
        }
        print_value(out, child, wanted, sum);

        if (child->schema->nodetype == LYS_LEAF && (origin = stated_origin(child, wanted))) {
            putc(',', out);
            print_name(out, "@", child);
            fprintf(out, "{\"ietf-origin:origin\":\"%s\"}", origin);
        }
    }
    if (open_array)
        putc(']', out);
}
