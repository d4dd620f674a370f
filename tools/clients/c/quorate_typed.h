/* The base of the code that `quorate models generate` writes. Compile quorate_typed.c with it.
 * Applications call the generated functions, and need nothing of this file. */
#ifndef QUORATE_TYPED_H
#define QUORATE_TYPED_H

#include "quorate.h"

#include <stdbool.h>
#include <stdint.h>

typedef struct quorate_node quorate_node;

typedef enum {
    QUORATE_TEXT,
    QUORATE_BOOLEAN,
    QUORATE_EMPTY,
    QUORATE_INT,
    QUORATE_UINT,
    QUORATE_DECIMAL,
    QUORATE_NAMES,
    QUORATE_BITS,
    QUORATE_RECORD
} quorate_kind;

/* Describes a type of C. */
typedef struct {
    quorate_kind kind;
    size_t size;
    unsigned digits; /* The fraction digits of a decimal. */
    /* The members, the bits, or the names from the value 1 on. The last element has no name. */
    const quorate_node *nodes;
} quorate_type;

#define QUORATE_SCALAR(kind, type, digits) &(const quorate_type){kind, sizeof(type), digits, NULL}

/* A member is the value itself, a pointer to it, or a pointer to an array. A text is a pointer anyway. */
typedef enum { QUORATE_ALWAYS, QUORATE_OPTIONAL, QUORATE_MANY } quorate_occurrence;

struct quorate_node {
    const char *name;
    const quorate_type *type;
    quorate_occurrence occurrence;
    size_t offset, count_offset;
    const char *default_text;
};

/* A callback of the application, of any type. Only its caller knows that type. */
typedef void quorate_function(void);
typedef int quorate_caller(quorate_function *function, quorate_call *call, const void *const *data);

/* A node for which an application can register. `data` of the caller has its keys, and then its
 * content, or the contents before and after a change. */
typedef struct {
    const char *path;
    const quorate_type *keys, *content, *output;
    bool is_list;
    quorate_caller *caller;
    const unsigned *key_steps; /* For each key, the step of the path with its list. The first one is 0. */
} quorate_place;

/* The functions are for validate, prepare, commit and abort. */
void quorate_typed_follow(quorate *agent, const quorate_place *place,
                          quorate_function *const functions[4], void *data);
void quorate_typed_serve(quorate *agent, const quorate_place *place, quorate_function *function,
                         const quorate_options *options);
void quorate_typed_receive(quorate *agent, const quorate_place *place, quorate_function *function,
                           const quorate_options *options);
void quorate_typed_expect(quorate *agent, const quorate_place *place);

/* The instances of a place. Both arrays have `count` elements. */
typedef struct {
    size_t count;
    const void *keys, *values;
    void *memory;
} quorate_instances;

int quorate_typed_read(quorate_call *call, const quorate_place *place, quorate_instances *all);
void quorate_typed_free(void *memory);

void quorate_typed_reply(quorate_call *call, const quorate_type *type, const void *record);
void quorate_typed_put(quorate_call *call, const quorate_place *place, const void *keys,
                       const void *state);
int quorate_typed_push(quorate *agent, const quorate_place *place, const void *keys,
                       const void *states, size_t count);
int quorate_typed_send(quorate *agent, const quorate_place *place, const void *keys,
                       const void *event, const uint32_t *session);
const char *quorate_typed_name(const quorate_type *type, uint64_t value);

#endif
