/* Converts the structures of generated code from and to RFC 7951. Each recursion is as deep as the
 * generated types. */
#include "quorate_typed.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define EACH_NODE(node, type) for (const quorate_node *node = (type)->nodes; node->name; node++)

/* ---- Numbers of any size ---- */

typedef union {
    uint8_t bits8;
    uint16_t bits16;
    uint32_t bits32;
    uint64_t bits64;
} any_number;

static void store_number(void *place, size_t size, uint64_t number)
{
    any_number any = {.bits64 = number};
    if (size == 1)
        any.bits8 = (uint8_t)number;
    else if (size == 2)
        any.bits16 = (uint16_t)number;
    else if (size == 4)
        any.bits32 = (uint32_t)number;
    memcpy(place, &any, size);
}

static uint64_t load_number(const void *place, size_t size)
{
    any_number any = {.bits64 = 0};
    memcpy(&any, place, size);
    return size == 1 ? any.bits8 : size == 2 ? any.bits16 : size == 4 ? any.bits32 : any.bits64;
}

/* Returns a valid number in units of its last fraction digit, as two's complement. */
static uint64_t parse_number(const char *text, unsigned digits)
{
    const char *point = strchr(text, '.');
    uint64_t units = 0;
    for (const char *at = text; *at; at++)
        if (*at >= '0' && *at <= '9')
            units = 10 * units + (uint64_t)(*at - '0');

    for (size_t given = point ? strlen(point + 1) : 0; given < digits; given++)
        units *= 10;
    return *text == '-' ? -units : units;
}

/* ---- Reading ---- */

/* The memory of the arguments of one callback is a chain of these. */
typedef struct block {
    struct block *next;
    uint64_t content[];
} block;

typedef struct {
    block *blocks;
    bool has_failed;
    bool copies_texts; /* Otherwise, they stay in the message. */
} arena;

static char *allocate(arena *memory, size_t count, size_t size)
{
    bool fits = count <= (SIZE_MAX - sizeof(block)) / size;
    block *added = fits ? calloc(1, sizeof(block) + count * size) : NULL;
    if (!added) {
        memory->has_failed = true;
        return NULL;
    }

    added->next = memory->blocks;
    memory->blocks = added;
    return (char *)added->content;
}

static void free_arena(arena *memory)
{
    for (block *one; (one = memory->blocks); free(one))
        memory->blocks = one->next;
}

static bool has_word(const char *words, const char *word)
{
    size_t length = strlen(word);
    for (const char *at = words; (at = strstr(at, word)); at++)
        if ((at == words || at[-1] == ' ') && (!at[length] || at[length] == ' '))
            return true;
    return false;
}

static void read_text(const quorate_type *type, const char *text, char *value)
{
    if (type->kind == QUORATE_TEXT) {
        memcpy(value, &text, sizeof text);
    } else if (type->kind == QUORATE_BOOLEAN || type->kind == QUORATE_EMPTY) {
        store_number(value, type->size, strcmp(text, "false") != 0);
    } else if (type->kind == QUORATE_NAMES) {
        EACH_NODE(name, type)
            if (!strcmp(name->name, text))
                store_number(value, type->size, (uint64_t)(name - type->nodes) + 1);
    } else if (type->kind == QUORATE_BITS) {
        EACH_NODE(bit, type)
            store_number(value + bit->offset, sizeof(bool), has_word(text, bit->name));
    } else {
        store_number(value, type->size, parse_number(text, type->digits));
    }
}

static void read_member(arena *memory, const quorate_node *node, const quorate_value *json, char *record);

static void read_value(arena *memory, const quorate_type *type, const quorate_value *json, char *value)
{
    if (type->kind == QUORATE_RECORD) {
        EACH_NODE(node, type)
            read_member(memory, node, quorate_member(json, node->name), value);
    } else if (json && memory->copies_texts && type->kind == QUORATE_TEXT) {
        char *copy = allocate(memory, strlen(quorate_text(json, NULL)) + 1, 1);
        if (copy)
            read_text(type, strcpy(copy, quorate_text(json, NULL)), value);
    } else if (json) {
        read_text(type, quorate_text(json, NULL), value);
    }
}

/* Returns a new value, or NULL if there is no JSON. */
static char *read_optional(arena *memory, const quorate_type *type, const quorate_value *json)
{
    char *value = type && json ? allocate(memory, 1, type->size) : NULL;
    if (value)
        read_value(memory, type, json, value);
    return value;
}

static void read_array(arena *memory, const quorate_node *node, const quorate_value *json, char *record)
{
    size_t count = 0;
    for (const quorate_value *one = quorate_first(json); one; one = quorate_next(one))
        count++;

    char *element = count ? allocate(memory, count, node->type->size) : NULL;
    if (!element)
        return;
    memcpy(record + node->offset, &element, sizeof element);
    memcpy(record + node->count_offset, &count, sizeof count);

    for (const quorate_value *one = quorate_first(json); one; one = quorate_next(one)) {
        read_value(memory, node->type, one, element);
        element += node->type->size;
    }
}

static bool is_pointer(const quorate_node *node)
{
    return node->occurrence == QUORATE_OPTIONAL && node->type->kind != QUORATE_TEXT;
}

static void read_member(arena *memory, const quorate_node *node, const quorate_value *json, char *record)
{
    if (node->occurrence == QUORATE_MANY) {
        read_array(memory, node, json, record);
    } else if (is_pointer(node)) {
        char *value = read_optional(memory, node->type, json);
        memcpy(record + node->offset, &value, sizeof value);
    } else if (!json && node->default_text) {
        read_text(node->type, node->default_text, record + node->offset);
    } else {
        read_value(memory, node->type, json, record + node->offset);
    }
}

/* ---- Reading all instances ---- */

typedef struct {
    const quorate_place *place;
    arena memory;
    size_t count;
    char *keys, *values;         /* NULL while the instances are only counted. */
    const quorate_value **above; /* The present entry or container of each step of the path. */
} collector;

static void collect_instance(collector *all, const quorate_value *json)
{
    const quorate_place *place = all->place;
    size_t at = all->count++;
    if (!all->values)
        return;

    read_value(&all->memory, place->content, json, all->values + at * place->content->size);
    if (!all->keys)
        return;
    EACH_NODE(key, place->keys) {
        const quorate_value *entry = all->above[place->key_steps[key - place->keys->nodes]];
        const char *slash = strchr(key->name, '/');
        read_member(&all->memory, key, quorate_member(entry, slash ? slash + 1 : key->name),
                    all->keys + at * place->keys->size);
    }
}

/* Follows the `rest` of the path, which begins with the slash before this step. */
static void collect(collector *all, const quorate_value *parent, const char *rest, unsigned step)
{
    if (!*rest) {
        collect_instance(all, parent);
        return;
    }

    size_t length = strcspn(rest + 1, "/");
    char name[length + 1];
    name[length] = 0;
    const quorate_value *node = quorate_member(parent, memcpy(name, rest + 1, length));

    /* The entries of a list have no names. An empty list is absent. */
    const quorate_value *first = quorate_first(node);
    bool is_list = first && !*quorate_name(first);
    for (const quorate_value *one = is_list ? first : node; one; one = is_list ? quorate_next(one) : NULL) {
        all->above[step] = one;
        collect(all, one, rest + 1 + length, step + 1);
    }
}

int quorate_typed_read(quorate_call *call, const quorate_place *place, quorate_instances *found)
{
    *found = (quorate_instances){0};
    quorate_call *draft = quorate_draft(quorate_agent(call));
    if (!draft)
        return quorate_refuse(call, "the application is out of memory");
    quorate_put_question(draft, call);
    quorate_put_text(draft, "side", "after");
    quorate_put_text(draft, "path", place->path);
    quorate_put_bool(draft, "defaults", true);
    const quorate_value *result = quorate_request_draft(draft, "get");
    if (!result)
        return quorate_refuse(call, "cannot read %s: %s", place->path, quorate_error(quorate_agent(call)));

    const quorate_value *data = quorate_member(result, "data"), *above[strlen(place->path)];
    collector all = {.place = place, .memory = {.copies_texts = true}, .above = above};
    collect(&all, data, place->path, 0);
    all.values = allocate(&all.memory, all.count, place->content->size);
    all.keys = place->keys ? allocate(&all.memory, all.count, place->keys->size) : NULL;
    all.count = 0;
    collect(&all, data, place->path, 0);

    if (all.memory.has_failed) {
        free_arena(&all.memory);
        return quorate_refuse(call, "the application is out of memory");
    }
    *found = (quorate_instances){all.count, all.keys, all.values, all.memory.blocks};
    return 0;
}

void quorate_typed_free(void *memory) { free_arena(&(arena){.blocks = memory}); }

/* ---- Writing ---- */

static const char *pointer_at(const char *place)
{
    const char *pointer;
    memcpy(&pointer, place, sizeof pointer);
    return pointer;
}

const char *quorate_typed_name(const quorate_type *type, uint64_t value)
{
    EACH_NODE(name, type)
        if (--value == 0)
            return name->name;
    return "";
}

static void put_number(quorate_call *call, const char *name, const quorate_type *type, uint64_t bits)
{
    uint64_t sign = type->kind == QUORATE_UINT ? 0 : bits & (UINT64_C(1) << (8 * type->size - 1));
    uint64_t units = sign ? 2 * sign - bits : bits;
    uint64_t one = 1;
    for (unsigned i = 0; i < type->digits; i++)
        one *= 10;

    char text[64];
    int length = sprintf(text, "%s%" PRIu64, sign ? "-" : "", units / one);
    if (type->digits) {
        /* The point replaces a leading 1, which keeps the zeros behind it. */
        sprintf(text + length, "%" PRIu64, one + units % one);
        text[length] = '.';
    }

    if (type->size == 8)
        quorate_put_text(call, name, text);
    else
        quorate_put_json(call, name, text);
}

static void put_bits(quorate_call *call, const char *name, const quorate_type *type, const char *bits)
{
    size_t size = 2;
    EACH_NODE(bit, type)
        size += 1 + strlen(bit->name);

    char text[size];
    memset(text, 0, size);
    EACH_NODE(bit, type)
        if (load_number(bits + bit->offset, sizeof(bool)))
            strcat(strcat(text, " "), bit->name);
    quorate_put_text(call, name, text + 1);
}

static void put_value(quorate_call *call, const char *name, const quorate_type *type, const char *value)
{
    if (!type || !value)
        return;

    if (type->kind == QUORATE_RECORD) {
        quorate_object(call, name);
        quorate_typed_reply(call, type, value);
        quorate_end(call);
    } else if (type->kind == QUORATE_TEXT) {
        quorate_put_text(call, name, pointer_at(value));
    } else if (type->kind == QUORATE_BITS) {
        put_bits(call, name, type, value);
    } else if (type->kind == QUORATE_BOOLEAN) {
        quorate_put_bool(call, name, load_number(value, type->size) != 0);
    } else if (type->kind == QUORATE_EMPTY) {
        quorate_put_json(call, name, load_number(value, type->size) ? "[null]" : NULL);
    } else if (type->kind == QUORATE_NAMES) {
        const char *text = quorate_typed_name(type, load_number(value, type->size));
        if (!*text)
            fprintf(stderr, "quorate: %s is left out, because its enum is 0 (unlisted) or too large\n",
                    name ? name : "a value of a leaf-list");
        quorate_put_text(call, name, *text ? text : NULL);
    } else {
        put_number(call, name, type, load_number(value, type->size));
    }
}

static void put_array(quorate_call *call, const char *name, const quorate_type *type,
                      const char *elements, size_t count)
{
    if (!count)
        return;

    quorate_array(call, name);
    for (size_t i = 0; i < count; i++)
        put_value(call, NULL, type, elements + i * type->size);
    quorate_end(call);
}

void quorate_typed_reply(quorate_call *call, const quorate_type *type, const void *record)
{
    const char *bytes = record;
    EACH_NODE(node, type) {
        const char *member = bytes + node->offset;
        if (node->occurrence == QUORATE_MANY) {
            size_t count = (size_t)load_number(bytes + node->count_offset, sizeof(size_t));
            put_array(call, node->name, node->type, pointer_at(member), count);
        } else {
            put_value(call, node->name, node->type, is_pointer(node) ? pointer_at(member) : member);
        }
    }
}

static void put_keys_and_value(quorate_call *call, const quorate_place *place, const void *keys,
                               const void *states, size_t count)
{
    put_value(call, "keys", place->keys, keys);
    if (place->is_list)
        put_array(call, "value", place->content, states, count);
    else
        put_value(call, "value", place->content, states);
}

void quorate_typed_put(quorate_call *call, const quorate_place *place, const void *keys,
                       const void *state)
{
    if (place->keys || place->is_list)
        quorate_row(call);

    if (place->keys)
        put_keys_and_value(call, place, keys, state, 1);
    else
        quorate_typed_reply(call, place->content, state);
}

int quorate_typed_push(quorate *agent, const quorate_place *place, const void *keys,
                       const void *states, size_t count)
{
    quorate_call *draft = quorate_draft(agent);
    if (!draft)
        return -1;

    quorate_array(draft, "edits");
    quorate_object(draft, NULL);
    quorate_put_text(draft, "path", place->path);
    quorate_put_text(draft, "op", count ? "replace" : "remove");
    put_keys_and_value(draft, place, keys, states, count);
    return quorate_request_draft(draft, "state") ? 0 : -1;
}

int quorate_typed_send(quorate *agent, const quorate_place *place, const void *keys,
                       const void *event, const uint32_t *session)
{
    quorate_call *draft = quorate_draft(agent);
    if (!draft)
        return -1;

    char parent[strlen(place->path) + 1];
    char *name = strrchr(strcpy(parent, place->path), '/');
    *name++ = 0;

    quorate_put_text(draft, "path", parent);
    put_value(draft, "keys", place->keys, keys);
    if (session)
        quorate_put_number(draft, "session", *session);
    quorate_object(draft, "event");
    put_value(draft, name, place->content, event);

    const quorate_value *result = quorate_request_draft(draft, "notify");
    return result ? !session && quorate_member(result, "stored") != NULL : -1;
}

/* ---- The types that the agent checks ---- */

static void put_shape(quorate_call *draft, const char *name, const quorate_type *type);

static void put_shape_of_node(quorate_call *draft, const quorate_node *node)
{
    if (node->occurrence == QUORATE_ALWAYS) {
        put_shape(draft, node->name, node->type);
        return;
    }

    quorate_object(draft, node->name);
    put_shape(draft, node->occurrence == QUORATE_MANY ? "many" : "optional", node->type);
    quorate_end(draft);
}

static void put_shape(quorate_call *draft, const char *name, const quorate_type *type)
{
    static const char *const kinds[] = {"text",    "boolean", "empty", "int",  "uint",
                                        "decimal", "names",   "bits",  "nodes"};
    if (!type)
        return;
    const char *kind = kinds[type->kind];
    if (type->kind <= QUORATE_EMPTY) {
        quorate_put_text(draft, name, kind);
        return;
    }

    quorate_object(draft, name);
    if (type->kind == QUORATE_RECORD) {
        quorate_object(draft, kind);
        EACH_NODE(node, type)
            put_shape_of_node(draft, node);
        quorate_end(draft);
    } else if (type->nodes) {
        quorate_array(draft, kind);
        EACH_NODE(node, type)
            quorate_put_text(draft, NULL, node->name);
        quorate_end(draft);
    } else {
        quorate_put_number(draft, kind, type->digits ? type->digits : 8 * (unsigned)type->size);
    }
    quorate_end(draft);
}

/* ---- Callbacks ---- */

/* The index of a function. Operations and notifications have only the first one. */
enum { VALIDATE, PREPARE, COMMIT, ABORT, FUNCTIONS };

typedef struct {
    const quorate_place *place;
    quorate_function *functions[FUNCTIONS];
    void *data;
} binding;

/* Announces the types of a place, and returns a lasting copy of the binding. */
static binding *bind_place(quorate *agent, const char *part, const binding *bound)
{
    quorate_call *draft = quorate_draft(agent);
    if (draft) {
        quorate_put_text(draft, "path", bound->place->path);
        put_shape(draft, "keys", bound->place->keys);
        put_shape(draft, part, bound->place->content);
        put_shape(draft, "output", bound->place->output);
    }
    return quorate_expect_draft(agent, draft, bound, sizeof *bound);
}

static int invoke(quorate_call *call, int index, const quorate_value *first, const quorate_value *second)
{
    const binding *bound = quorate_data(call);
    const quorate_place *place = bound->place;
    const quorate_value *owner = quorate_entry(call) ? quorate_entry(call) : quorate_parameters(call);

    arena memory = {0};
    const void *data[3];
    data[0] = read_optional(&memory, place->keys, quorate_member(owner, "keys"));
    data[1] = read_optional(&memory, place->content, first);
    data[2] = read_optional(&memory, place->content, second);

    quorate_set_data(call, bound->data);
    int result = memory.has_failed ? quorate_refuse(call, "the application is out of memory")
                                   : place->caller(bound->functions[index], call, data);
    free_arena(&memory);
    return result;
}

static int on_validate(quorate_call *call, const quorate_value *before, const quorate_value *after)
{
    return invoke(call, VALIDATE, before, after);
}

static int on_prepare(quorate_call *call, const quorate_value *before, const quorate_value *after)
{
    return invoke(call, PREPARE, before, after);
}

static int on_commit(quorate_call *call, const quorate_value *before, const quorate_value *after)
{
    return invoke(call, COMMIT, before, after);
}

static int on_abort(quorate_call *call, const quorate_value *before, const quorate_value *after)
{
    return invoke(call, ABORT, before, after);
}

static int on_call(quorate_call *call)
{
    return invoke(call, 0, quorate_member(quorate_parameters(call), "input"), NULL);
}

static int on_event(quorate_call *call)
{
    return invoke(call, 0, quorate_first(quorate_member(quorate_parameters(call), "event")), NULL);
}

void quorate_typed_follow(quorate *agent, const quorate_place *place,
                          quorate_function *const functions[4], void *data)
{
    binding bound = {.place = place, .data = data};
    memcpy(bound.functions, functions, sizeof bound.functions);

    quorate_options options = {
        .validate = functions[VALIDATE] ? on_validate : NULL,
        .abort = functions[ABORT] ? on_abort : NULL,
        .data = bind_place(agent, "configuration", &bound),
    };
    quorate_entries(agent, place->path, functions[PREPARE] ? on_prepare : NULL,
                    functions[COMMIT] ? on_commit : NULL, &options);
}

/* Returns the options of the application, with a binding of `function` as their data. */
static quorate_options bind_function(quorate *agent, const quorate_place *place,
                                     quorate_function *function, const quorate_options *given)
{
    quorate_options options = given ? *given : (quorate_options){0};
    options.data = bind_place(agent, "content", &(binding){place, {function}, options.data});
    return options;
}

void quorate_typed_serve(quorate *agent, const quorate_place *place, quorate_function *function,
                         const quorate_options *options)
{
    quorate_options bound = bind_function(agent, place, function, options);
    quorate_operation(agent, place->path, on_call, &bound);
}

void quorate_typed_receive(quorate *agent, const quorate_place *place, quorate_function *function,
                           const quorate_options *options)
{
    quorate_options bound = bind_function(agent, place, function, options);
    quorate_notifications(agent, place->path, on_event, &bound);
}

void quorate_typed_expect(quorate *agent, const quorate_place *place)
{
    bind_function(agent, place, NULL, NULL);
}
