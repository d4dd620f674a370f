/* Turns a diff of sysrepo into edits for the agent. */
#include "bridge.h"

#include <string.h>

typedef struct {
    FILE *out;
    const char *separator;
    tally *sum;
} edit_writer;

/* Their addresses mark the nodes of a diff that the agent knows: the node itself, or also all below it. */
static char known_node, known_subtree;

static void mark(const struct lyd_node *diff, const quorate_value *item)
{
    const char *op = quorate_text(item, "op"), *value = quorate_text(item, "new");
    struct lyd_node *node;
    if (!strcmp(op, "default") || !is_bridged_path(quorate_text(item, "path")) ||
        lyd_find_path(diff, quorate_text(item, "path"), 0, &node))
        return;

    if (!strcmp(op, "deleted"))
        node->priv = &known_subtree;
    else if (node->schema->nodetype != LYS_LEAF ||
             !lyd_value_compare((struct lyd_node_term *)node, value, (uint32_t)strlen(value)))
        node->priv = &known_node;
}

static void print_place(FILE *out, const struct lyd_node *node, const char *path)
{
    int is_list = node->schema->nodetype == LYS_LIST;
    const char *previous = metadata(node, "yang", is_list ? "key" : "value");
    if (!previous)
        return;
    if (!*previous) {
        fputs(",\"insert\":\"first\"", out);
        return;
    }

    growing_text point;
    begin_text(&point);
    fwrite(path, 1, length_without_predicates(path), point.out);
    if (is_list)
        fputs(previous, point.out);
    else
        print_predicate(point.out, ".", previous);

    fputs(",\"insert\":\"after\",\"point\":", out);
    print_string(out, end_text(&point));
    free(point.bytes);
}

typedef enum { REMOVE, WRITE, MOVE } edit_kind;

static void print_edit(edit_writer *writer, const struct lyd_node *node, edit_kind kind)
{
    char *path = lyd_path(node, LYD_PATH_STD, NULL, 0);
    if (!path)
        die("out of memory");

    fprintf(writer->out, "%s{\"path\":", writer->separator);
    writer->separator = ",";
    print_string(writer->out, path);
    if (kind == REMOVE) {
        fputs(",\"op\":\"remove\"", writer->out);
        if (writer->sum)
            writer->sum->deletions++;
    } else if (kind == WRITE) {
        fputs(",\"value\":", writer->out);
        print_value(writer->out, node, EXPLICIT, writer->sum);
    }
    if (kind != REMOVE && lysc_is_userordered(node->schema))
        print_place(writer->out, node, path);
    putc('}', writer->out);
    free(path);
}

static void print_edits(edit_writer *writer, const struct lyd_node *first, const char *inherited);

static void print_edits_of_node(edit_writer *writer, const struct lyd_node *node, const char *operation)
{
    int is_default = node->flags & LYD_DEFAULT, is_known = node->priv == &known_node;
    int is_inner = node->schema->nodetype & LYD_NODE_INNER;
    if (!strcmp(operation, "delete")) {
        /* The agent has no container without presence whose content is gone. */
        if (lysc_is_np_cont(node->schema))
            print_edits(writer, lyd_child(node), operation);
        else if (!is_default)
            print_edit(writer, node, REMOVE);
    } else if (!strcmp(operation, "create")) {
        if (is_known || lysc_is_np_cont(node->schema))
            print_edits(writer, lyd_child_no_keys(node), operation);
        else if (!is_default)
            print_edit(writer, node, WRITE);
    } else if (!strcmp(operation, "replace") && lysc_is_userordered(node->schema)) {
        if (!is_known)
            print_edit(writer, node, MOVE);
        print_edits(writer, lyd_child_no_keys(node), "none");
    } else if (is_inner) {
        print_edits(writer, lyd_child_no_keys(node), "none");
    } else if (!is_known) {
        /* With the operation "none", a value has become the default or has ceased to be it. */
        const char *was_default = metadata(node, "yang", "orig-default");
        if (!is_default && (was_default || strcmp(operation, "none")))
            print_edit(writer, node, WRITE);
        else if (is_default && was_default && !strcmp(was_default, "false"))
            print_edit(writer, node, REMOVE);
    }
}

static void print_edits(edit_writer *writer, const struct lyd_node *first, const char *inherited)
{
    for (const struct lyd_node *node = first; node; node = node->next) {
        const char *operation = metadata(node, "yang", "operation");
        if (node->schema && node->priv != &known_subtree && is_bridged(node->schema->module))
            print_edits_of_node(writer, node, operation ? operation : inherited);
    }
}

static char *edits_of(const struct lyd_node *first, const char *operation, tally *sum)
{
    growing_text edits;
    begin_text(&edits);
    print_edits(&(edit_writer){edits.out, "", sum}, first, operation);
    return end_text(&edits);
}

char *edits_of_diff(const struct lyd_node *diff, const quorate_value *known, tally *sum)
{
    EACH(item, known)
        mark(diff, item);
    return edits_of(diff, "none", sum);
}

char *edits_of_data(const struct lyd_node *first) { return edits_of(first, "create", NULL); }

int send_edits(quorate *agent, const char *edits, failure *why)
{
    char *parameters = formatted("{\"edits\":[%s]}", edits);
    const quorate_value *result = quorate_request(agent, "edit", parameters);
    free(parameters);
    return result ? 0 : fail(why, "%s", quorate_error(agent));
}
