/* Reads and replaces whole datastores of sysrepo. */
#include "bridge.h"

#include <stdatomic.h>

/* The checksums of startup and of running, as replace_bridged has read them. */
static atomic_ullong read_sums[SR_DS_COUNT];

int read_datastore(sr_datastore_t datastore, sr_data_t **data)
{
    sr_session_ctx_t *session = start_session(datastore);
    int result = sr_get_data(session, "/*", 0, 0, 0, data);
    sr_session_stop(session);
    return result;
}

int is_replaced(const struct lys_module *module) { return is_bridged(module) || gate_of(module) >= 0; }

char *xml_of(const sr_data_t *data, module_filter *is_wanted)
{
    growing_text xml;
    begin_text(&xml);
    for (const struct lyd_node *node = data ? data->tree : NULL; node; node = node->next)
        if (!(node->flags & LYD_DEFAULT) && (!is_wanted || is_wanted(lyd_owner_module(node))))
            lyd_print_file(xml.out, node, LYD_XML, 0);
    return end_text(&xml);
}

unsigned long long checksum(const sr_data_t *data, module_filter *is_wanted)
{
    tally sum = {0};
    char *xml = xml_of(data, is_wanted);
    count_value(&sum, xml);
    free(xml);
    return sum.values;
}

/* Moves the top-level nodes that are replaced, or the others, from one tree to another. */
static void move_nodes(struct lyd_node **from, struct lyd_node **to, int are_replaced)
{
    for (struct lyd_node *node = *from, *next; node; node = next) {
        next = node->next;
        if (is_replaced(lyd_owner_module(node)) != are_replaced)
            continue;
        if (node == *from)
            *from = next;
        lyd_unlink_tree(node);
        lyd_insert_sibling(*to, node, to);
    }
}

/* Returns whether a tree has the list entry, or the container with presence, in which a node is. */
static int has_place_for(const struct lyd_node *tree, const struct lyd_node *node)
{
    const struct lyd_node *owner = lyd_parent(node);
    while (owner && lysc_is_np_cont(owner->schema))
        owner = lyd_parent(owner);
    return !owner || counterpart(tree, owner);
}

/* Copies the nodes that other modules add to the bridged ones, because the agent does not send them. */
static void copy_augments(const struct lyd_node *first, struct lyd_node **to)
{
    for (const struct lyd_node *node = first; node; node = node->next) {
        if (!node->schema || (node->flags & LYD_DEFAULT))
            continue;
        if (is_replaced(node->schema->module)) {
            copy_augments(lyd_child(node), to);
            continue;
        }
        if (!has_place_for(*to, node))
            continue;

        struct lyd_node *copy;
        if (lyd_dup_single(node, NULL, LYD_DUP_RECURSIVE | LYD_DUP_WITH_PARENTS | LYD_DUP_WITH_FLAGS, &copy))
            die("out of memory");
        while (lyd_parent(copy))
            copy = lyd_parent(copy);
        if (lyd_merge_tree(to, copy, LYD_MERGE_DESTRUCT | LYD_MERGE_WITH_FLAGS))
            die("out of memory");
    }
}

const struct lyd_node *counterpart(const struct lyd_node *tree, const struct lyd_node *node)
{
    const struct lyd_node *siblings = lyd_parent(node) ? lyd_child(counterpart(tree, lyd_parent(node))) : tree;
    struct lyd_node *found = NULL;
    if (siblings && (node->schema->nodetype & (LYS_LIST | LYS_LEAFLIST)))
        lyd_find_sibling_first(siblings, node, &found);
    else if (siblings)
        lyd_find_sibling_val(siblings, node->schema, NULL, 0, &found);
    return found;
}

int replace_bridged(sr_session_ctx_t *session, struct lyd_node **top)
{
    sr_datastore_t datastore = sr_session_get_ds(session);
    sr_data_t *present = NULL;
    int result = sr_get_data(session, "/*", 0, 0, 0, &present);
    if (result)
        return result;
    read_sums[datastore] = checksum(present, NULL);

    /* Only a replacement of all modules is one transaction, so the others get what they have. */
    struct lyd_node *content = NULL;
    move_nodes(top, &content, 1);
    if (present)
        move_nodes(&present->tree, &content, 0);
    if (present && datastore == SR_DS_RUNNING)
        copy_augments(present->tree, &content);

    result = sr_replace_config(session, NULL, content, callback_ms());
    sr_release_data(present);
    return result;
}

int check_replacement(sr_session_ctx_t *event)
{
    sr_datastore_t datastore = sr_session_get_ds(event);
    sr_data_t *present = NULL;
    int is_unchanged = !read_datastore(datastore, &present) && checksum(present, NULL) == read_sums[datastore];
    sr_release_data(present);
    if (is_unchanged)
        return SR_ERR_OK;

    sr_session_set_error_message(event, BUSY_MESSAGE);
    return SR_ERR_OPERATION_FAILED;
}
