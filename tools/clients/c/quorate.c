/* The client library of Quorate. quorate.h explains how to use it. */
#ifndef _POSIX_C_SOURCE
#define _POSIX_C_SOURCE 200809L
#endif
#include "quorate.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

enum {
    DEPTH_MAX = 256,  /* Arrays and objects inside each other. */
    NESTING_MAX = 16, /* Callbacks that wait for a response inside each other. */
    POSTPONED_MAX = 256, /* Operations that wait for the end of another one. */
    LATER_MAX = 256,     /* Calls that quorate_defer has left open. */
    LOST_MAX = 256,      /* Lost paths that no whole content has marked yet. */
    PROGRESS_BYTES = 16 * 1024,
    READ_BYTES = 16 * 1024,
    PART_BYTES = 64 * 1024,
    ERROR_BYTES = 1024,
    VALUE_BYTES_MAX = 4 * 1024 * 1024 - 4096, /* The agent ends a connection at a longer line. */
    NAMED_MAX = 1000, /* The failed paths that one error names, and their bytes. */
    NAMED_BYTES_MAX = 1024 * 1024,
    RETRY_MIN_MS = 20,
    RETRY_MAX_MS = 1000
};
enum { REFUSED = 1, FAILED = 2, UNKNOWN_METHOD = -32601 };
enum { ATTACH_ID = 1, NO_ID = -1 };
enum { COMMITTING = -2 }; /* The question of the prepared entries whose commit has begun. */

/* ---- Writing JSON ---- */

/* A growing text. A failure is remembered, so only its last user checks. */
typedef struct {
    char *bytes;
    size_t length, capacity;
    int failed;
} buffer;

static int reserve(buffer *out, size_t more)
{
    if (!out->failed && out->capacity - out->length <= more) {
        size_t capacity = 2 * out->capacity + more + 128;
        char *bytes = capacity > out->capacity + more ? realloc(out->bytes, capacity) : NULL;
        if (bytes) {
            out->bytes = bytes;
            out->capacity = capacity;
        }
        out->failed = !bytes;
    }
    return !out->failed;
}

static inline void add_bytes(buffer *out, const char *bytes, size_t length)
{
    if (!length || (out->capacity - out->length <= length && !reserve(out, length)))
        return;
    memcpy(out->bytes + out->length, bytes, length);
    out->length += length;
    out->bytes[out->length] = 0;
}

static inline void add(buffer *out, const char *text) { add_bytes(out, text, strlen(text)); }

/* sprintf would take a quarter of the time of a provider. */
static void add_digits(buffer *out, unsigned long long number)
{
    char digits[24], *end = digits + sizeof digits, *first = end;
    do
        *--first = (char)('0' + number % 10);
    while (number /= 10);
    add_bytes(out, first, (size_t)(end - first));
}

static void add_number(buffer *out, long long number)
{
    if (number < 0)
        add(out, "-");
    add_digits(out, number < 0 ? -(unsigned long long)number : (unsigned long long)number);
}

/* Returns the length of the character of several bytes at `at`, or 0 if it is not UTF-8. */
static size_t utf8_length(const unsigned char *at)
{
    size_t length = at[0] < 0xc2 || at[0] > 0xf4 ? 0 : at[0] < 0xe0 ? 2 : at[0] < 0xf0 ? 3 : 4;
    unsigned low = at[0] == 0xe0 ? 0xa0 : at[0] == 0xf0 ? 0x90 : 0x80;
    unsigned high = at[0] == 0xed ? 0x9f : at[0] == 0xf4 ? 0x8f : 0xbf;
    for (size_t i = 1; i < length; i++, low = 0x80, high = 0xbf)
        if (at[i] < low || at[i] > high)
            return 0;
    return length;
}

/* A byte that is not UTF-8 would end the connection. It becomes U+FFFF, which XML forbids. So the
 * agent replaces it in state, and refuses it in keys and configuration. */
static void add_escaped(buffer *out, char byte)
{
    char escape[8];
    unsigned code = (unsigned char)byte;
    add_bytes(out, escape, (size_t)sprintf(escape, "\\u%04x", code < 0x80 ? code : 0xffff));
}

/* Adds the characters of a string up to a quotation mark, a backslash or the end. Returns that place. */
static const char *add_characters(buffer *out, const char *text)
{
    const char *plain = text;
    while (*text && *text != '"' && *text != '\\') {
        unsigned char byte = (unsigned char)*text;
        size_t length = byte >= 0x80 ? utf8_length((const unsigned char *)text) : byte >= ' ';
        if (!length) {
            add_bytes(out, plain, (size_t)(text - plain));
            add_escaped(out, *text);
            plain = ++text;
        }
        text += length;
    }
    add_bytes(out, plain, (size_t)(text - plain));
    return text;
}

static void add_string(buffer *out, const char *text)
{
    add(out, "\"");
    while (*(text = add_characters(out, text)))
        add_escaped(out, *text++);
    add(out, "\"");
}

/* Begins a member, or an element if `name` is NULL. */
static void add_name(buffer *out, const char *name)
{
    char last = out->length ? out->bytes[out->length - 1] : '{';
    if (last != '{' && last != '[' && last != ':')
        add(out, ",");
    if (name) {
        add_string(out, name);
        add(out, ":");
    }
}

static void add_text_if_set(buffer *out, const char *name, const char *text)
{
    if (text) {
        add_name(out, name);
        add_string(out, text);
    }
}

static void add_number_if_set(buffer *out, const char *name, long long number)
{
    if (number) {
        add_name(out, name);
        add_number(out, number);
    }
}

/* Adds the JSON string at `json`, with its own escapes. Returns what follows it. */
static const char *add_json_string(buffer *out, const char *json)
{
    add_bytes(out, json++, 1);
    while (*(json = add_characters(out, json)) == '\\') {
        size_t length = json[1] == '"' || json[1] == '\\' ? 2 : 1;
        add_bytes(out, json, length);
        json += length;
    }
    if (*json)
        add_bytes(out, json++, 1);
    return json;
}

/* If `json` begins with NaN or infinity as printf writes them, adds their string, and returns their length. */
static size_t add_if_not_finite(buffer *out, const char *json)
{
    size_t sign = *json == '-' || *json == '+';
    const char *word = json + sign;
    if ((*word == 'n' || *word == 'N') && !strncasecmp(word + 1, "an", 2)) {
        add(out, "\"NaN\"");
        return sign + 3;
    }
    if ((*word == 'i' || *word == 'I') && !strncasecmp(word + 1, "nf", 2)) {
        add(out, *json == '-' ? "\"-INF\"" : "\"INF\"");
        return sign + (strncasecmp(word + 3, "inity", 5) ? 3 : 8);
    }
    return 0;
}

/* Adds JSON of the application, which may have printed values of the hardware into it. A line break
 * would end the message. */
static void add_json_if_set(buffer *out, const char *name, const char *json)
{
    if (!json)
        return;
    add_name(out, name);
    while (*json) {
        size_t length = add_if_not_finite(out, json);
        if (length) {
            json += length;
        } else if (*json == '"') {
            json = add_json_string(out, json);
        } else {
            add_bytes(out, *json == '\n' ? " " : json, 1);
            json++;
        }
    }
}

/* ---- Reading JSON ---- */

/* The values of a document are one array. Each is followed by the values inside it. */
struct quorate_value {
    const char *name, *text, *source;
    size_t source_length;
    size_t size; /* The number of values in this one, including itself. */
    int is_last;
};

typedef struct document {
    struct document *next;
    quorate_value *values;
    char bytes[]; /* The source, and after it the decoded texts. */
} document;

typedef struct {
    const char *at; /* The source ends with a zero byte, which no rule accepts. */
    char *texts;    /* A decoded text is never longer than its source and one delimiter. */
    buffer values;
} parser;

static int accept_byte(parser *in, char byte)
{
    while (*in->at == ' ' || *in->at == '\t' || *in->at == '\r' || *in->at == '\n')
        in->at++;
    if (*in->at != byte)
        return 0;
    in->at += byte != 0;
    return 1;
}

/* Returns the number in four hexadecimal digits, or 0. */
static unsigned long parse_hex(parser *in)
{
    char digits[5] = {0};
    for (int i = 0; i < 4; i++) {
        if (!*in->at || !strchr("0123456789abcdefABCDEF", *in->at))
            return 0;
        digits[i] = *in->at++;
    }
    return strtoul(digits, NULL, 16);
}

/* Decodes what follows \u. It rejects U+0000, which YANG does not allow (RFC 7950, 9.4). */
static int parse_unicode(parser *in)
{
    static const unsigned char leads[] = {0, 0xc0, 0xe0, 0xf0};
    unsigned long code = parse_hex(in);
    if (code >> 10 == 0xd800 >> 10 && !strncmp(in->at, "\\u", 2)) {
        in->at += 2;
        unsigned long low = parse_hex(in);
        if (low >> 10 != 0xdc00 >> 10)
            return 0;
        code = 0x10000 + ((code & 0x3ff) << 10) + (low & 0x3ff);
    }
    if (!code || (code >= 0xd800 && code <= 0xdfff))
        return 0;
    int more = (code >= 0x80) + (code >= 0x800) + (code >= 0x10000);
    *in->texts++ = (char)(leads[more] | code >> 6 * more);
    while (more--)
        *in->texts++ = (char)(0x80 | (code >> 6 * more & 0x3f));
    return 1;
}

/* Decodes a string after its opening quote. Returns NULL if it is damaged. */
static const char *parse_string(parser *in)
{
    static const char escapes[] = "\"\\/bfnrt", meanings[] = "\"\\/\b\f\n\r\t";
    const char *text = in->texts, *escape;
    for (char byte; (byte = *in->at++) != '"';) {
        if ((unsigned char)byte < ' ')
            return NULL;
        if (byte != '\\')
            *in->texts++ = byte;
        else if ((byte = *in->at++) && (escape = strchr(escapes, byte)))
            *in->texts++ = meanings[escape - escapes];
        else if (byte != 'u' || !parse_unicode(in))
            return NULL;
    }
    *in->texts++ = 0;
    return text;
}

/* Copies a number, true, false or null. */
static const char *parse_word(parser *in)
{
    char *text = in->texts;
    size_t length = strspn(in->at, "+-.0123456789Eaeflnrstu");
    memcpy(text, in->at, length);
    text[length] = 0;
    in->at += length;
    in->texts += length + 1;
    if (!strcmp(text, "null"))
        return "";
    int is_number = length && strspn(text, "+-.0123456789Ee") == length;
    return is_number || !strcmp(text, "true") || !strcmp(text, "false") ? text : NULL;
}

static int parse_value(parser *in, const char *name, int depth);

static int parse_children(parser *in, char end, int depth)
{
    size_t last;
    if (accept_byte(in, end))
        return 1;
    do {
        const char *name = NULL;
        if (end == '}' && !(accept_byte(in, '"') && (name = parse_string(in)) && accept_byte(in, ':')))
            return 0;
        last = in->values.length / sizeof(quorate_value);
        if (!parse_value(in, name, depth + 1))
            return 0;
    } while (accept_byte(in, ','));
    ((quorate_value *)(void *)in->values.bytes)[last].is_last = 1;
    return accept_byte(in, end);
}

static int parse_value(parser *in, const char *name, int depth)
{
    quorate_value value = {.name = name, .text = "", .is_last = !depth};
    size_t start = in->values.length;
    if (depth > DEPTH_MAX || accept_byte(in, 0) || !reserve(&in->values, sizeof value))
        return 0;
    in->values.length += sizeof value;
    value.source = in->at;
    if (accept_byte(in, '{') || accept_byte(in, '[')) {
        if (!parse_children(in, *value.source == '{' ? '}' : ']', depth))
            return 0;
    } else if (!(value.text = accept_byte(in, '"') ? parse_string(in) : parse_word(in))) {
        return 0;
    }
    value.source_length = (size_t)(in->at - value.source);
    value.size = (in->values.length - start) / sizeof value;
    memcpy(in->values.bytes + start, &value, sizeof value);
    return 1;
}

static void free_document(document *parsed)
{
    if (parsed)
        free(parsed->values);
    free(parsed);
}

/* Returns NULL if the source is not JSON, or if memory runs out. */
static document *parse(const char *source, size_t length)
{
    document *parsed = length < (size_t)-1 / 4 ? malloc(sizeof *parsed + 2 * (length + 1)) : NULL;
    if (!parsed)
        return NULL;
    memcpy(parsed->bytes, source, length);
    parsed->bytes[length] = 0;
    parser in = {.at = parsed->bytes, .texts = parsed->bytes + length + 1};
    int is_valid = parse_value(&in, NULL, 0) && accept_byte(&in, 0) && in.at == parsed->bytes + length;
    parsed->next = NULL;
    parsed->values = (quorate_value *)(void *)in.values.bytes;
    if (is_valid)
        return parsed;
    free_document(parsed);
    return NULL;
}

const quorate_value *quorate_first(const quorate_value *value)
{
    return value && value->size > 1 ? value + 1 : NULL;
}

const quorate_value *quorate_next(const quorate_value *value)
{
    return value && !value->is_last ? value + value->size : NULL;
}

#define EACH(child, parent) \
    for (const quorate_value *child = quorate_first(parent); child; child = quorate_next(child))

const char *quorate_name(const quorate_value *member)
{
    return member && member->name ? member->name : "";
}

const quorate_value *quorate_member(const quorate_value *value, const char *name)
{
    if (!name)
        return value;
    EACH(member, value)
        if (member->name && !strcmp(member->name, name))
            return member;
    return NULL;
}

const char *quorate_text(const quorate_value *value, const char *name)
{
    value = quorate_member(value, name);
    return value ? value->text : "";
}

long long quorate_number(const quorate_value *value, const char *name)
{
    return strtoll(quorate_text(value, name), NULL, 10);
}

static int has_text(const quorate_value *value, const char *name, const char *text)
{
    return !strcmp(quorate_text(value, name), text);
}

int quorate_true(const quorate_value *value, const char *name)
{
    return has_text(value, name, "true");
}

static void add_value_if_set(buffer *out, const char *name, const quorate_value *value)
{
    if (value) {
        add_name(out, name);
        add_bytes(out, value->source, value->source_length);
    }
}

/* ---- The state of an application ---- */

/* An entry that the commit callback has applied. If it has only failed, it has no "before". */
typedef struct applied {
    struct applied *next;
    unsigned long long seen_in; /* The last request that contained this entry. */
    /* Each placement by "previous" gets a number. An entry is behind another one as long as its
     * anchor is the placement of that one. */
    unsigned placement, anchor;
    int has_failed;             /* The callback failed for a later version. */
    document *retry;            /* That version, for the next commit. */
    char *deletion;             /* The entry that would delete it, as JSON, after the path. */
    char path[];
} applied;

typedef enum { SUBSCRIPTION, PROVIDER, OPERATION, STATE, REPLICATED, EARLIER, NOTIFICATION, LOGIN, TYPES, SUBSCRIBERS } kind;

typedef struct registration {
    struct registration *next;
    kind kind;
    int has_items, is_ordered;
    int is_followed;    /* Its items are collected for the callbacks of quorate_changes. */
    buffer known_names; /* The names that quorate_field has checked, each as "/name ". */
    unsigned placements;
    unsigned long long deferred_in;  /* The last one in which an entry with a place had to wait. */
    quorate_change *amend, *prepare, *commit;
    quorate_callback *answer, *unsubscribed;
    document *subscribers; /* The parameters of each "subscribed" that has not ended. */
    quorate_options options;
    applied **buckets; /* A hash table by path. */
    size_t bucket_count, applied_count;
    char path[];
} registration;

/* An entry that the prepare callback has accepted. Without a subscription, it is a whole change. */
typedef struct prepared {
    struct prepared *next;
    long long question;
    registration *subscription;
    document *entry;
} prepared;

/* A request of the application that waits for its response. */
typedef struct waiter {
    struct waiter *outer;
    long long id;
    document *response;
} waiter;

struct quorate_call {
    quorate *agent;
    long long id;
    void *data;
    const quorate_value *parameters, *entry;
    registration *subscription; /* That of `entry`. */
    buffer items;               /* The followed items of a change, without the brackets of the array. */
    int code; /* The code of the first error, or 0. */
    char message[ERROR_BYTES];
    buffer details, out;
    enum { NOTHING, VALUE, MEMBERS, ROWS } shape;
    quorate_callback *after_reply;
    buffer closers; /* The closing brackets of the open objects and arrays. */
    quorate_call *outer; /* The read, operation or login inside whose callback this one runs. */
    int is_operation, is_cancelled, has_limit;
    const char *result_name; /* The member of the result with the data of a read, operation or login. */
    int is_moved;            /* quorate_defer has moved the call to the heap. */
    /* Only the moved call has these. `outer` is the next such call. */
    document *own_parameters;
    quorate_callback *cancelled;
    long long rows, limit; /* The rows that have begun, and the most that are sent. */
    size_t kept_length;    /* The length of `out` without the rows beyond the limit. */
};

/* An entry or item of the whole content that waits until the deletions are known. */
typedef struct deferred {
    struct deferred *next;
    registration *subscription;
    char source[];
} deferred;

/* A path that the hardware has lost, with the number of its last report. */
typedef struct loss {
    struct loss *next;
    long long number;
    char path[];
} loss;

/* The progress of the commit that has begun to arrive. */
typedef struct {
    int defers, has_deleted;
    deferred *first_deferred, *last_deferred;
    buffer failed; /* The paths at which it has failed, without the brackets of the array. */
    int failed_count, has_more;
    int has_unnamed_failure; /* A callback has failed that belongs to no path. */
} commit_progress;

/* The role of an active-only application. A paused one has lost its permit, but may get it back. */
typedef enum { NO_ROLE, STANDBY, PAUSED, ACTIVE } member_role;

struct quorate {
    struct sockaddr_un address;
    quorate_settings settings;
    quorate_change_callbacks whole;
    registration *registrations;
    int fd, is_serial, is_broken, was_attached, is_stopped, has_failed;
    int merge_ms, pause_ms, nesting, is_in_change;
    long long retry_at_ms, last_id;
    buffer in;
    size_t consumed, scanned; /* Invariant: there is no line break between these offsets of `in`. */
    document *queue, **queue_end; /* Messages about changes that wait for their turn. */
    document *postponed;          /* Operations that have come during quorate_wait. The oldest is the first. */
    quorate_call *answering;      /* The innermost read, operation or login. */
    quorate_call *later;          /* The calls that wait for quorate_finish. */
    loss *losses;                 /* Those that no whole content has marked yet. */
    long long loss_count;
    document *response;
    waiter *waiters;
    prepared *prepared; /* The newest is the first. */
    quorate_call change; /* The request about a change that has begun to arrive. */
    commit_progress commit;
    unsigned long long change_count;
    const char *retry, *wait; /* JSON, or NULL for the default of the agent. */
    int is_advisory, has_leftovers_policy;
    quorate_leftovers_policy leftovers;
    quorate_callback *sweep;
    void *sweep_data;
    member_role role;      /* The last one that has arrived. Only an ordinary application has none. */
    member_role told_role; /* The last one for which the callback has run. */
    quorate_callback *role_callback;
    void *role_data;
    char instance[64]; /* The name of the memory of applied entries. */
    char error[ERROR_BYTES];
    char name[];
};

QUORATE_PRINTF static void set_error(quorate *agent, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    if (!agent->has_failed)
        vsnprintf(agent->error, sizeof agent->error, format, arguments);
    va_end(arguments);
}

/* Gives up the connection. It is closed when no callback runs any more. */
static void break_connection(quorate *agent, const char *reason)
{
    if (!agent->is_broken)
        set_error(agent, "%s", reason);
    agent->is_broken = 1;
}

static void fail_for_good(quorate *agent, const char *reason)
{
    set_error(agent, "%s", reason);
    agent->has_failed = agent->is_broken = 1;
}

static long long now_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000LL + now.tv_nsec / 1000000;
}

/* ---- The socket ---- */

/* Appends the bytes that have arrived to the input, without waiting. */
static void receive(quorate *agent)
{
    buffer *in = &agent->in;
    if (agent->consumed) {
        memmove(in->bytes, in->bytes + agent->consumed, in->length - agent->consumed);
        in->length -= agent->consumed;
        agent->scanned -= agent->consumed;
        agent->consumed = 0;
    }
    if (!reserve(in, READ_BYTES)) {
        break_connection(agent, "out of memory");
        return;
    }
    ssize_t count = read(agent->fd, in->bytes + in->length, in->capacity - in->length);
    if (count > 0)
        in->length += (size_t)count;
    else if (!count || (errno != EAGAIN && errno != EINTR))
        break_connection(agent, "the agent closed the connection");
}

/* Waits for input, or for one of the other `events`. */
static void await(quorate *agent, short events)
{
    struct pollfd wanted = {.fd = agent->fd, .events = (short)(events | POLLIN)};
    /* A sender leaves the end of the input to the reader, who first handles what came before. */
    if (poll(&wanted, 1, -1) > 0 && (wanted.revents & ~POLLOUT) && !(events && (wanted.revents & POLLHUP)))
        receive(agent);
}

/* Sends and frees a message. It receives meanwhile, so that the two sides cannot block each other. */
static void send_line(quorate *agent, buffer *line)
{
    add(line, "}\n");
    if (line->failed)
        break_connection(agent, "out of memory");
    for (size_t sent = 0; sent < line->length && !agent->is_broken;) {
        ssize_t count = send(agent->fd, line->bytes + sent, line->length - sent, MSG_NOSIGNAL);
        if (count >= 0)
            sent += (size_t)count;
        else if (errno == EAGAIN || errno == EINTR)
            await(agent, POLLOUT);
        else if (errno == EPIPE || errno == ECONNRESET)
            break; /* The input ends, too, but it may still contain revisions. */
        else
            break_connection(agent, strerror(errno));
    }
    free(line->bytes);
}

/* Returns the next complete message of the input, or NULL. */
static document *next_message(quorate *agent)
{
    buffer *in = &agent->in;
    if (agent->is_broken || agent->scanned == in->length)
        return NULL;
    char *start = in->bytes + agent->consumed;
    char *end = memchr(in->bytes + agent->scanned, '\n', in->length - agent->scanned);
    agent->scanned = end ? (size_t)(end + 1 - in->bytes) : in->length;
    if (!end)
        return NULL;
    agent->consumed = agent->scanned;
    document *message = parse(start, (size_t)(end - start));
    if (!message)
        break_connection(agent, "a message of the agent is damaged, or too large for the memory");
    return message;
}

static buffer begin_message(long long id, const char *method)
{
    buffer line = {0};
    add(&line, "{\"jsonrpc\":\"2.0\"");
    if (id != NO_ID) {
        add_name(&line, "id");
        add_number(&line, id);
    }
    add_text_if_set(&line, "method", method);
    return line;
}

/* ---- Answers ---- */

quorate *quorate_agent(const quorate_call *call) { return call->agent; }
void *quorate_data(const quorate_call *call) { return call->data; }
const quorate_value *quorate_parameters(const quorate_call *call) { return call->parameters; }
const quorate_value *quorate_entry(const quorate_call *call) { return call->entry; }

int quorate_refuse(quorate_call *call, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    if (!call->code) {
        call->code = REFUSED;
        vsnprintf(call->message, sizeof call->message, format, arguments);
    }
    va_end(arguments);
    return REFUSED;
}

void quorate_detail(quorate_call *call, const char *name, const char *text)
{
    /* Several callbacks of a commit can fail, and a repeated member would end the connection. */
    char member[32];
    snprintf(member, sizeof member, "\"%s\":", name);
    if (text && strlen(text) <= ERROR_BYTES && !(call->details.length && strstr(call->details.bytes, member)))
        add_text_if_set(&call->details, name, text);
}

static void fail_call(quorate_call *call, int code, const char *reason)
{
    if (!call->code) {
        quorate_refuse(call, "%s", reason);
        call->code = code;
    }
}

/* Records the result of a callback. Returns whether it succeeded. */
static int succeeded(quorate_call *call, int result)
{
    if (result && !call->code) {
        quorate_refuse(call, "a callback of the application returned %d", result);
        call->code = FAILED;
    }
    return !result;
}

static void reset_call(quorate_call *call)
{
    free(call->details.bytes);
    free(call->out.bytes);
    free(call->closers.bytes);
    free(call->items.bytes);
    *call = (quorate_call){.agent = call->agent, .id = NO_ID};
}

void quorate_end(quorate_call *call)
{
    if (call->closers.length)
        add_bytes(&call->out, call->closers.bytes + --call->closers.length, 1);
}

static void end_all(quorate_call *call)
{
    while (call->closers.length)
        quorate_end(call);
    if (call->has_limit && call->rows > call->limit)
        call->out.length = call->kept_length;
    if (call->out.length > VALUE_BYTES_MAX)
        fail_call(call, FAILED, "a result or row is too long for one message");
    if (call->out.failed || call->closers.failed || call->details.failed)
        fail_call(call, FAILED, "the application is out of memory");
}

/* Moves the written data into a message. */
static void add_written(buffer *line, const char *name, quorate_call *call)
{
    if (call->shape == NOTHING)
        return;
    add_name(line, name);
    add(line, call->shape == ROWS ? "[" : call->shape == MEMBERS ? "{" : "");
    add_bytes(line, call->out.bytes, call->out.length);
    add(line, call->shape == ROWS ? "]" : call->shape == MEMBERS ? "}" : "");
    call->out.length = 0;
}

/* Sends the error of a call, or its written data as the member `name` of the result. */
static void respond(quorate_call *call, const char *name)
{
    buffer line = begin_message(call->id, NULL);
    end_all(call);
    if (call->code) {
        add(&line, ",\"error\":{");
        add_number_if_set(&line, "code", call->code);
        add_text_if_set(&line, "message", call->message);
        add(&line, ",\"data\":{");
        add_bytes(&line, call->details.bytes, call->details.failed ? 0 : call->details.length);
        add(&line, "}");
    } else {
        add(&line, ",\"result\":{");
        if (name)
            add_written(&line, name, call);
    }
    add(&line, "}");
    send_line(call->agent, &line);
    reset_call(call);
}

static void begin_value(quorate_call *call, const char *name)
{
    if (call->shape == NOTHING)
        call->shape = name ? MEMBERS : VALUE;
    add_name(&call->out, name);
}

void quorate_object(quorate_call *call, const char *name)
{
    begin_value(call, name);
    add(&call->out, "{");
    add(&call->closers, "}");
}

void quorate_array(quorate_call *call, const char *name)
{
    begin_value(call, name);
    add(&call->out, "[");
    add(&call->closers, "]");
}

int quorate_is_full(const quorate_call *call) { return call->has_limit && call->rows >= call->limit; }

void quorate_row(quorate_call *call)
{
    end_all(call);
    call->shape = ROWS;
    if (call->out.length >= PART_BYTES && !call->code && call->id != NO_ID) {
        buffer line = begin_message(NO_ID, "part");
        add(&line, ",\"params\":{\"response\":");
        add_number(&line, call->id);
        add_written(&line, "data", call);
        add(&line, "}");
        send_line(call->agent, &line);
    }
    call->kept_length = call->out.length;
    call->rows++;
    quorate_object(call, NULL);
}

void quorate_put_text(quorate_call *call, const char *name, const char *text)
{
    if (text) {
        begin_value(call, name);
        add_string(&call->out, text);
    }
}

void quorate_put_number(quorate_call *call, const char *name, long long number)
{
    begin_value(call, name);
    add_number(&call->out, number);
}

void quorate_put_uint64(quorate_call *call, const char *name, unsigned long long number)
{
    begin_value(call, name);
    add(&call->out, "\"");
    add_digits(&call->out, number);
    add(&call->out, "\"");
}

void quorate_put_double(quorate_call *call, const char *name, double number)
{
    /* With 17 digits, 0.1 would become 0.10000000000000001. */
    char text[48];
    for (int digits = 15; digits <= 17; digits++) {
        snprintf(text, sizeof text, "%.*g", digits, number);
        if (strtod(text, NULL) == number)
            break;
    }

    /* The decimal point of the locale can be a comma, or have several bytes. */
    char *point = text + strspn(text, "+-0123456789aefinty");
    if (*point) {
        const char *fraction = point + strcspn(point, "0123456789");
        *point = '.';
        memmove(point + 1, fraction, strlen(fraction) + 1);
    }
    quorate_put_json(call, name, text);
}

void quorate_put_bool(quorate_call *call, const char *name, int value)
{
    begin_value(call, name);
    add(&call->out, value ? "true" : "false");
}

void quorate_put_json(quorate_call *call, const char *name, const char *json)
{
    if (json && call->shape == NOTHING)
        call->shape = name ? MEMBERS : VALUE;
    add_json_if_set(&call->out, name, json);
}

void quorate_put_xml(quorate_call *call, const char *xml) { quorate_put_text(call, NULL, xml); }

static void add_edit(buffer *out, const char *path, const char *op, const char *json)
{
    add_json_if_set(out, NULL, "{");
    add_text_if_set(out, "path", path);
    add_text_if_set(out, "op", op);
    add_json_if_set(out, "value", json);
    add(out, "}");
}

void quorate_amend(quorate_call *call, const char *path, const char *op, const char *json)
{
    call->shape = ROWS;
    add_edit(&call->out, path, op, json);
}

void quorate_group(quorate_call *call, const char *group) { quorate_put_text(call, NULL, group); }

void quorate_after_reply(quorate_call *call, quorate_callback *callback) { call->after_reply = callback; }

void quorate_progress(quorate_call *call, const char *text)
{
    while (text && *text && call->is_operation && !call->is_cancelled && !call->agent->is_broken) {
        /* A piece ends between two characters, which have at most three further bytes. */
        size_t length = strnlen(text, PROGRESS_BYTES);
        for (int i = 0; i < 3 && ((unsigned char)text[length] & 0xc0) == 0x80; i++)
            length--;
        buffer piece = {0};
        add_bytes(&piece, text, length);
        text += length;

        buffer line = begin_message(NO_ID, "progress");
        add(&line, ",\"params\":{\"question\":");
        add_number(&line, call->id);
        add_text_if_set(&line, "text", piece.bytes);
        add(&line, "}");
        line.failed |= piece.failed;
        free(piece.bytes);
        send_line(call->agent, &line);
    }
}

/* Runs a callback that the agent does not wait for. */
static void tell(quorate *agent, quorate_callback *callback, void *data, const quorate_value *parameters)
{
    quorate_call call = {.agent = agent, .id = NO_ID, .data = data, .parameters = parameters};
    if (callback)
        callback(&call);
    reset_call(&call);
}

/* Sends the answer to a read, a call or a login, and runs what waits for the reply to the client. */
static void conclude(quorate_call *call)
{
    quorate_call ended = *call;
    end_all(call);
    if (call->code)
        ended.after_reply = NULL;
    if (call->id == NO_ID)
        reset_call(call);
    else
        respond(call, call->result_name);

    if (ended.after_reply) {
        char question[48];
        snprintf(question, sizeof question, "{\"question\":%lld}", ended.id);
        /* If the agent is gone, so is the client. */
        if (ended.id != NO_ID)
            quorate_request(ended.agent, "await-reply", question);
        tell(ended.agent, ended.after_reply, ended.data, ended.parameters);
    }
}

quorate_call *quorate_defer(quorate_call *call, quorate_callback *cancelled, void *data)
{
    quorate *agent = call->agent;
    if (!call->result_name || call->is_moved || call->own_parameters) {
        fail_call(call, FAILED, "only an operation, a read or a login can be deferred, and only once");
        return NULL;
    }

    int count = 0;
    for (const quorate_call *other = agent->later; other; other = other->outer)
        count++;
    quorate_call *moved = count < LATER_MAX ? malloc(sizeof *moved) : NULL;
    document *parameters = moved && call->parameters ? parse(call->parameters->source, call->parameters->source_length) : NULL;
    if (!parameters) {
        free(moved);
        fail_call(call, FAILED, "the application has no room for another open call");
        return NULL;
    }

    *moved = *call;
    moved->own_parameters = parameters;
    moved->parameters = parameters->values;
    moved->cancelled = cancelled;
    moved->data = data;
    moved->outer = agent->later;
    agent->later = moved;

    call->details = call->out = call->closers = (buffer){0};
    call->is_moved = 1;
    return moved;
}

/* Takes a deferred call out of the list. Returns its parameters, which the caller frees. */
static document *unlist_later(quorate_call *call)
{
    quorate_call **link = &call->agent->later;
    while (*link != call)
        link = &(*link)->outer;
    *link = call->outer;
    return call->own_parameters;
}

void quorate_finish(quorate_call *deferred_call, int result)
{
    if (!deferred_call)
        return;
    document *parameters = unlist_later(deferred_call);
    succeeded(deferred_call, result);
    conclude(deferred_call);
    free_document(parameters);
    free(deferred_call);
}

/* Runs the callback of each deferred call that is cancelled. It may finish any of them. */
static void tell_cancellations(quorate *agent)
{
    for (quorate_call *call = agent->later; call;) {
        quorate_callback *cancelled = call->is_cancelled ? call->cancelled : NULL;
        if (!cancelled) {
            call = call->outer;
            continue;
        }
        call->cancelled = NULL;
        cancelled(call);
        call = agent->later;
    }
}

/* Answers a read, a call or a login. */
static void answer(quorate *agent, const quorate_value *message, kind wanted)
{
    quorate_call call = {.agent = agent, .id = quorate_number(message, "id")};
    call.parameters = quorate_member(message, "params");
    call.shape = wanted == LOGIN ? ROWS : NOTHING;
    call.result_name = wanted == PROVIDER ? "data" : wanted == LOGIN ? "groups" : "output";
    const char *name = wanted == PROVIDER ? "path" : wanted == LOGIN ? "proof" : "operation";
    const char *path = quorate_text(call.parameters, name);
    registration *found = agent->registrations;
    while (found && (found->kind != wanted || strcmp(found->path, path)))
        found = found->next;
    if (!found) {
        fail_call(&call, FAILED, "the application has not registered this path");
    } else if (agent->nesting > NESTING_MAX) {
        fail_call(&call, FAILED, "too many callbacks of the application wait for the agent");
    } else {
        call.data = found->options.data;
        call.is_operation = wanted == OPERATION;
        call.has_limit = found->is_ordered && quorate_member(call.parameters, "limit");
        call.limit = quorate_number(call.parameters, "limit");
        call.outer = agent->answering;
        agent->answering = &call;
        succeeded(&call, found->answer(&call));
        agent->answering = call.outer;
    }
    if (!call.is_moved) {
        conclude(&call);
        return;
    }
    reset_call(&call);
    /* The cancellation may have come while the callback ran. */
    tell_cancellations(agent);
}

/* ---- Applied entries ---- */

static applied **bucket_of(applied **buckets, size_t count, const char *path)
{
    size_t hash = 2166136261u; /* FNV-1a */
    while (*path)
        hash = (hash ^ (unsigned char)*path++) * 16777619u;
    return &buckets[hash % count];
}

/* Returns the link that points to the entry at `path`, or to NULL. */
static applied **find_applied(registration *list, const char *path)
{
    applied **link = bucket_of(list->buckets, list->bucket_count, path);
    while (*link && strcmp((*link)->path, path))
        link = &(*link)->next;
    return link;
}

/* Makes room for one more entry. Returns 0 if memory runs out. */
static int grow_applied(registration *list)
{
    if (list->applied_count < list->bucket_count)
        return 1;
    size_t count = 2 * list->bucket_count + 15;
    applied **buckets = calloc(count, sizeof *buckets);
    if (!buckets)
        return 0;
    for (size_t i = 0; i < list->bucket_count; i++)
        for (applied *entry; (entry = list->buckets[i]);) {
            applied **link = bucket_of(buckets, count, entry->path);
            list->buckets[i] = entry->next;
            entry->next = *link;
            *link = entry;
        }
    free(list->buckets);
    list->buckets = buckets;
    list->bucket_count = count;
    return 1;
}

static void forget_applied(registration *list, applied **link)
{
    applied *entry = *link;
    *link = entry->next;
    list->applied_count--;
    free_document(entry->retry);
    free(entry);
}

/* Returns the record of an entry in this version, or NULL if memory runs out. */
static applied *new_applied(const quorate_value *entry, const quorate_value *version)
{
    const char *path = quorate_text(entry, "path");
    size_t path_size = strlen(path) + 1;
    buffer json = {0};
    add(&json, "{");
    add_text_if_set(&json, "path", path);
    add_value_if_set(&json, "keys", quorate_member(entry, "keys"));
    add_value_if_set(&json, "before", version);
    add(&json, "}");
    applied *record = json.failed ? NULL : calloc(1, sizeof *record + path_size + json.length + 1);
    if (record) {
        memcpy(record->path, path, path_size);
        record->deletion = memcpy(record->path + path_size, json.bytes, json.length);
    }
    free(json.bytes);
    return record;
}

/* ---- Changes ---- */

static int await_turn(quorate *agent);

/* Returns whether a callback may begin. Otherwise, the call has failed. */
static int may_begin(quorate_call *call)
{
    if (call->agent->role == NO_ROLE || await_turn(call->agent))
        return 1;
    fail_call(call, FAILED, "the member is standby");
    return 0;
}

/* Runs a callback for an entry or an item. Returns whether it succeeded. */
static int deliver(quorate_call *call, registration *to, quorate_change *callback,
                   const quorate_value *entry)
{
    if (callback != to->options.abort && !may_begin(call))
        return 0;
    call->data = to->options.data;
    call->subscription = to;
    call->entry = entry;
    return succeeded(call, callback(call, quorate_member(entry, to->has_items ? "old" : "before"),
                                    quorate_member(entry, to->has_items ? "new" : "after")));
}

static int is_deletion(const quorate_value *entry)
{
    if (!quorate_member(entry, "op"))
        return !quorate_member(entry, "after");
    return has_text(entry, "op", "deleted") || (has_text(entry, "op", "default") && !quorate_member(entry, "new"));
}

/* Runs the commit callback for an entry or item, and names its path if it fails. */
static int commit_with(quorate_call *call, registration *to, const quorate_value *entry,
                       const quorate_value *before, const quorate_value *after)
{
    if (!may_begin(call))
        return 0;

    /* Each failure has its own message, but the first one is that of the commit. */
    char first_message[ERROR_BYTES];
    int first_code = call->code;
    if (first_code)
        memcpy(first_message, call->message, sizeof first_message);
    call->code = 0;
    call->data = to->options.data;
    call->subscription = to;
    call->entry = entry;
    int is_applied = succeeded(call, to->commit(call, before, after));

    commit_progress *commit = &call->agent->commit;
    int is_new = to->has_items ? has_text(entry, "op", "created") : !before;
    if (call->code && (commit->failed_count >= NAMED_MAX || commit->failed.length >= NAMED_BYTES_MAX)) {
        commit->has_more = 1;
    } else if (call->code) {
        commit->failed_count++;
        add_json_if_set(&commit->failed, NULL, "{");
        add_text_if_set(&commit->failed, "path", quorate_text(entry, "path"));
        add_text_if_set(&commit->failed, "change", is_deletion(entry) ? "delete" : is_new ? "create" : "modify");
        add_text_if_set(&commit->failed, "message", call->message);
        add(&commit->failed, "}");
    }

    if (first_code) {
        call->code = first_code;
        memcpy(call->message, first_message, sizeof first_message);
    }
    return is_applied;
}

/* Ends the prepare of an entry for which the commit callback is not needed. */
static void release_entry(quorate *agent, registration *list, const char *path)
{
    for (const prepared *record = agent->prepared; record; record = record->next) {
        if (record->question != COMMITTING || record->subscription != list ||
            !has_text(record->entry->values, "path", path))
            continue;
        quorate_call call = {.agent = agent, .id = NO_ID};
        deliver(&call, list, list->options.abort, record->entry->values);
        reset_call(&call);
    }
}

/* Runs the commit callback for an entry, with the applied version as the one before. */
static int deliver_again(quorate_call *call, registration *list, const applied *known,
                         const quorate_value *entry)
{
    document *deletion = parse(known->deletion, strlen(known->deletion));
    if (!deletion) {
        fail_for_good(call->agent, "out of memory");
        return 0;
    }
    const quorate_value *before = quorate_member(deletion->values, "before");
    const quorate_value *after = quorate_member(entry, "after");
    /* An earlier process may have applied an entry that has always failed in this one. */
    if (!before && !after && call->agent->leftovers == QUORATE_LEFTOVERS_SEND)
        before = quorate_member(entry, "before");
    int is_applied = 1;
    if (before || after)
        is_applied = commit_with(call, list, entry ? entry : deletion->values, before, after);
    else
        release_entry(call->agent, list, known->path);
    free_document(deletion);
    return is_applied;
}

/* Compares two values. The members of an object can have any order. */
static int are_equal(const quorate_value *a, const quorate_value *b)
{
    if (!a || !b || a->size != b->size || *a->source != *b->source || strcmp(a->text, b->text))
        return 0;
    const quorate_value *other = quorate_first(b);
    EACH(child, a) {
        if (!are_equal(child, child->name ? quorate_member(b, child->name) : other))
            return 0;
        other = quorate_next(other);
    }
    return 1;
}

static int has_version(const applied *known, const quorate_value *version)
{
    document *deletion = parse(known->deletion, strlen(known->deletion));
    int is_equal = deletion && are_equal(quorate_member(deletion->values, "before"), version);
    free_document(deletion);
    return is_equal;
}

/* Keeps an entry for which the commit callback has failed, until it comes again. */
static void note_failure(quorate *agent, applied *known, const char *entry, size_t length)
{
    free_document(known->retry);
    known->has_failed = 1;
    known->seen_in = agent->change_count;
    if (!(known->retry = parse(entry, length)))
        fail_for_good(agent, "out of memory");
}

/* Returns the placement of the entry before this one, or 0. */
static unsigned anchor_of(registration *list, const quorate_value *entry)
{
    const quorate_value *previous = quorate_member(entry, "previous");
    const applied *neighbour = previous ? *find_applied(list, previous->text) : NULL;
    return neighbour ? neighbour->placement : 0;
}

/* Returns whether an entry of the whole content needs no call. */
static int has_applied(registration *list, const applied *known, const quorate_value *entry)
{
    unsigned anchor = anchor_of(list, entry);
    return known && !known->has_failed && (!anchor || anchor == known->anchor) &&
           has_version(known, quorate_member(entry, "after"));
}

/* Runs the commit callback, unless it has applied the same entry before. */
static void commit_entry(quorate_call *call, registration *list, const quorate_value *entry)
{
    const quorate_value *before = quorate_member(entry, "before"), *after = quorate_member(entry, "after");
    applied *record = NULL;
    if (!grow_applied(list) || (after && !(record = new_applied(entry, after)))) {
        fail_for_good(call->agent, "out of memory");
        return;
    }
    applied **link = find_applied(list, quorate_text(entry, "path")), *known = *link;
    const quorate_value *previous = quorate_member(entry, "previous");
    unsigned anchor = anchor_of(list, entry);
    int is_applied, is_same = record && !before && has_applied(list, known, entry);
    if (record && previous && !is_same) {
        record->placement = ++list->placements;
        record->anchor = anchor;
    } else if (record && known) {
        record->placement = known->placement;
        record->anchor = known->anchor;
    }
    if (known && (known->has_failed || (record && !before)))
        is_applied = is_same || deliver_again(call, list, known, entry);
    else
        is_applied = !(after || before) || commit_with(call, list, entry, before, after);
    if (!is_applied) {
        free(record);
        /* The retry of a deletion needs the version before. */
        record = known ? NULL : new_applied(entry, after ? NULL : before);
        applied *failed = known ? known : record;
        if (failed)
            note_failure(call->agent, failed, entry->source, entry->source_length);
        else
            fail_for_good(call->agent, "out of memory");
    } else if (known) {
        forget_applied(list, link);
    }
    if (record) {
        record->seen_in = call->agent->change_count;
        record->next = *link;
        *link = record;
        list->applied_count++;
    }
}

/* Commits an entry or item that the agent has sent. An entry gets the place that it has failed to get. */
static void commit_sent(quorate_call *call, registration *list, const quorate_value *entry)
{
    if (list->has_items) {
        commit_with(call, list, entry, quorate_member(entry, "old"), quorate_member(entry, "new"));
        return;
    }

    const applied *known = list->bucket_count ? *find_applied(list, quorate_text(entry, "path")) : NULL;
    const quorate_value *place = known && known->retry ? quorate_member(known->retry->values, "previous") : NULL;
    if (!place || is_deletion(entry) || quorate_member(entry, "previous")) {
        commit_entry(call, list, entry);
        return;
    }

    buffer json = {0};
    add_bytes(&json, entry->source, entry->source_length - 1);
    add_value_if_set(&json, "previous", place);
    add_value_if_set(&json, "moved", quorate_member(known->retry->values, "moved"));
    add(&json, "}");
    document *placed = json.failed ? NULL : parse(json.bytes, json.length);
    free(json.bytes);
    if (placed)
        commit_entry(call, list, placed->values);
    else
        fail_for_good(call->agent, "out of memory");
    free_document(placed);
}

/* Deletes the entries that the whole content lacks. */
static void delete_unseen(quorate_call *call, registration *list)
{
    for (size_t i = 0; i < list->bucket_count; i++)
        for (applied **link = &list->buckets[i], *known; (known = *link);) {
            int is_seen = known->seen_in == call->agent->change_count;
            if (!is_seen && deliver_again(call, list, known, NULL)) {
                forget_applied(list, link);
                continue;
            }
            if (!is_seen)
                note_failure(call->agent, known, known->deletion, strlen(known->deletion));
            link = &known->next;
        }
}

/* Deletes the entries that the whole content lacks, in the later subscriptions first. */
static void delete_backwards(quorate_call *call, registration *list)
{
    if (!list)
        return;
    delete_backwards(call, list->next);
    delete_unseen(call, list);
}

/* Runs a callback of a commit that belongs to no entry. */
static void commit_unnamed(quorate_call *call, quorate_callback *callback, void *data)
{
    int code = call->code;
    call->data = data;
    call->subscription = NULL;
    call->entry = NULL;
    if (callback && (!may_begin(call) || !succeeded(call, callback(call)) || call->code != code))
        call->agent->commit.has_unnamed_failure = 1;
}

/* Does all that must precede the first entry or item that is no deletion. */
static void end_deletions(quorate_call *call)
{
    quorate *agent = call->agent;
    if (agent->commit.has_deleted)
        return;
    agent->commit.has_deleted = 1;
    if (!quorate_true(call->parameters, "first"))
        return;

    delete_backwards(call, agent->registrations);
    if (!quorate_true(call->parameters, "stale"))
        commit_unnamed(call, agent->sweep, agent->sweep_data);
}

/* Keeps an entry or item of the whole content for its end, unless it needs no call. */
static void defer(quorate *agent, registration *list, const quorate_value *entry)
{
    applied *known = list->bucket_count ? *find_applied(list, quorate_text(entry, "path")) : NULL;
    if (known)
        known->seen_in = agent->change_count;
    if (known && list->deferred_in != agent->change_count && has_applied(list, known, entry))
        return;
    if (quorate_member(entry, "previous"))
        list->deferred_in = agent->change_count;

    deferred *one = calloc(1, sizeof *one + entry->source_length + 1);
    if (!one) {
        fail_for_good(agent, "out of memory");
        return;
    }
    one->subscription = list;
    memcpy(one->source, entry->source, entry->source_length);
    *(agent->commit.last_deferred ? &agent->commit.last_deferred->next : &agent->commit.first_deferred) = one;
    agent->commit.last_deferred = one;
}

static void take_entry(quorate_call *call, registration *list, const quorate_value *entry)
{
    if (list->bucket_count && quorate_true(entry, "lost")) {
        applied **link = find_applied(list, quorate_text(entry, "path"));
        if (*link)
            forget_applied(list, link);
    }

    if (is_deletion(entry)) {
        commit_sent(call, list, entry);
    } else if (call->agent->commit.defers) {
        defer(call->agent, list, entry);
    } else {
        end_deletions(call);
        commit_sent(call, list, entry);
    }
}

static void begin_commit(quorate *agent, const quorate_value *parameters)
{
    for (prepared *record = agent->prepared; record; record = record->next)
        if (record->question == quorate_number(parameters, "question"))
            record->question = COMMITTING;
    /* Only the end of the whole content shows which of the known entries are deleted. */
    for (const registration *one = agent->registrations; one; one = one->next)
        agent->commit.defers |= one->applied_count && quorate_true(parameters, "first");
}

/* Applies the entries that have waited for the end of the commit. */
static void complete_commit(quorate_call *call)
{
    quorate *agent = call->agent;
    end_deletions(call);
    for (const deferred *one = agent->commit.first_deferred; one && !agent->has_failed; one = one->next) {
        document *entry = parse(one->source, strlen(one->source));
        if (entry)
            commit_sent(call, one->subscription, entry->values);
        else
            fail_for_good(agent, "out of memory");
        free_document(entry);
    }
}

static void prepare_entry(quorate_call *call, registration *to, const quorate_value *entry)
{
    if (!to->options.abort) {
        deliver(call, to, to->prepare, entry);
        return;
    }
    prepared *record = malloc(sizeof *record);
    document *copy = parse(entry->source, entry->source_length);
    if (!record || !copy) {
        fail_call(call, FAILED, "the application is out of memory");
    } else if (deliver(call, to, to->prepare, entry)) {
        *record = (prepared){call->agent->prepared, call->id, to, copy};
        call->agent->prepared = record;
        return;
    }
    free(record);
    free_document(copy);
}

typedef enum { COMMITTED, ABORTED } outcome;

static void end_prepared(quorate *agent, long long question, outcome how)
{
    for (prepared **link = &agent->prepared, *record; (record = *link);) {
        if (record->question != question) {
            link = &record->next;
            continue;
        }
        *link = record->next;
        if (how == ABORTED) {
            quorate_call call = {.agent = agent, .id = NO_ID};
            registration *to = record->subscription;
            call.data = agent->whole.data;
            if (to)
                deliver(&call, to, to->options.abort, record->entry->values);
            else
                agent->whole.abort(&call, record->entry->values);
            reset_call(&call);
        }
        free_document(record->entry);
        free(record);
    }
}

/* Ends a commit, whether or not it is complete. */
static void end_commit(quorate *agent)
{
    end_prepared(agent, COMMITTING, COMMITTED);
    for (deferred *one; (one = agent->commit.first_deferred); free(one))
        agent->commit.first_deferred = one->next;
    free(agent->commit.failed.bytes);
    agent->commit = (commit_progress){0};
}

static registration *registration_at(quorate *agent, kind wanted, long long index)
{
    registration *found = agent->registrations;
    for (long long at = 0; found; found = found->next)
        if (found->kind == wanted && at++ == index)
            break;
    return found;
}

/* Processes the changes in a part, or in the request itself. */
static void handle_part(quorate *agent, long long id, const char *phase,
                        const quorate_value *parameters)
{
    quorate_call *call = &agent->change;
    int is_commit = !strcmp(phase, "commit"), is_prepare = !strcmp(phase, "prepare");
    if (id != call->id) {
        reset_call(call);
        call->id = id;
        agent->change_count++;
        end_commit(agent);
        if (is_commit)
            begin_commit(agent, parameters);
    }
    call->parameters = parameters;
    EACH(change, quorate_member(parameters, "changes")) {
        registration *to = registration_at(agent, SUBSCRIPTION, quorate_number(change, "subscription"));
        if (!to)
            continue;
        EACH(entry, quorate_member(change, to->has_items ? "items" : "entries")) {
            if (to->is_followed)
                add_value_if_set(&call->items, NULL, entry);
            else if (is_commit && to->commit)
                take_entry(call, to, entry);
            else if (is_prepare && to->prepare && !call->code)
                prepare_entry(call, to, entry);
            else if (!strcmp(phase, "validate") && to->options.validate && !call->code)
                deliver(call, to, to->options.validate, entry);
            else if (!strcmp(phase, "amend") && to->amend && !call->code)
                deliver(call, to, to->amend, entry);

            /* Only the first path counts. */
            if (call->code == REFUSED && !is_commit)
                quorate_detail(call, "path", quorate_text(entry, "path"));
        }
    }
}

/* Returns the collected items as an array, or NULL if memory runs out. */
static document *collected_items(const quorate_call *call)
{
    buffer array = {0};
    add(&array, "[");
    add_bytes(&array, call->items.bytes, call->items.length);
    add(&array, "]");

    document *items = array.failed || call->items.failed ? NULL : parse(array.bytes, array.length);
    free(array.bytes);
    return items;
}

/* Runs the callback of quorate_changes for a phase. */
static void deliver_whole(quorate_call *call, const char *phase)
{
    quorate *agent = call->agent;
    int is_commit = !strcmp(phase, "commit"), is_prepare = !strcmp(phase, "prepare");
    quorate_whole_change *callback = is_commit                    ? agent->whole.commit
                                     : is_prepare                 ? agent->whole.prepare
                                     : !strcmp(phase, "validate") ? agent->whole.validate
                                                                  : NULL;
    int is_concerned = call->items.length || call->items.failed || quorate_true(call->parameters, "first");
    if (!callback || !is_concerned || (call->code && !is_commit) || !may_begin(call))
        return;

    document *items = collected_items(call);
    prepared *record = malloc(sizeof *record);
    call->data = agent->whole.data;
    call->subscription = NULL;
    call->entry = NULL;
    int code = call->code;
    if (!items || !record)
        fail_call(call, FAILED, "the application is out of memory");
    int is_done = items && record && succeeded(call, callback(call, items->values));
    agent->commit.has_unnamed_failure |= !is_done || call->code != code;
    if (is_done && is_prepare && agent->whole.abort) {
        *record = (prepared){agent->prepared, call->id, NULL, items};
        agent->prepared = record;
        return;
    }
    free(record);
    free_document(items);
}

/* Ends the reports of losses whose numbers are in this range. */
static void end_losses(quorate *agent, long long first, long long last)
{
    for (loss **link = &agent->losses, *one; (one = *link);) {
        if (one->number < first || one->number > last) {
            link = &one->next;
            continue;
        }
        *link = one->next;
        free(one);
    }
}

/* Writes the report of the losses from a number on. */
static void add_losses(buffer *out, const char *name, const quorate *agent, long long first)
{
    add_json_if_set(out, name, "{");
    add_json_if_set(out, "paths", "[");
    for (const loss *one = agent->losses; one; one = one->next)
        if (one->number >= first)
            add_text_if_set(out, NULL, one->path);
    add(out, "]");
    add_number_if_set(out, "number", agent->loss_count);
    add(out, "}");
}

static void finish_change(quorate *agent, const char *phase)
{
    quorate_call *call = &agent->change;
    int is_commit = !strcmp(phase, "commit");
    if (is_commit && !agent->has_failed)
        complete_commit(call);
    deliver_whole(call, phase);
    if (is_commit)
        commit_unnamed(call, agent->settings.applied, agent->settings.data);

    const commit_progress *commit = &agent->commit;
    if (commit->failed_count && !commit->has_unnamed_failure && !commit->failed.failed) {
        add_json_if_set(&call->details, "failed", "[");
        add_bytes(&call->details, commit->failed.bytes, commit->failed.length);
        add(&call->details, "]");
        add_json_if_set(&call->details, "more", commit->has_more ? "true" : NULL);
    }
    end_commit(agent);
    end_losses(agent, 1, quorate_number(call->parameters, "lost"));
    if (call->code)
        end_prepared(agent, call->id, ABORTED);
    respond(call, strcmp(phase, "amend") ? NULL : "edits");
}

static void handle_notification(quorate *agent, const quorate_value *parameters)
{
    EACH(index, quorate_member(parameters, "matches")) {
        registration *to = registration_at(agent, NOTIFICATION, quorate_number(index, NULL));
        if (to)
            tell(agent, to->answer, to->options.data, parameters);
    }
}

static void add_subscriber(quorate *agent, registration *to, const quorate_value *parameters)
{
    document *subscriber = parse(parameters->source, parameters->source_length);
    if (!subscriber) {
        break_connection(agent, "out of memory");
        return;
    }

    subscriber->next = to->subscribers;
    to->subscribers = subscriber;
    tell(agent, to->answer, to->options.data, parameters);
}

/* Ends the subscription with this number, or all for NO_ID. */
static void end_subscribers(quorate *agent, registration *of, long long number)
{
    for (document **link = &of->subscribers, *one; (one = *link);) {
        if (number != NO_ID && number != quorate_number(one->values, "subscription")) {
            link = &one->next;
            continue;
        }
        *link = one->next;
        tell(agent, of->unsubscribed, of->options.data, one->values);
        free_document(one);
    }
}

static void handle_subscriber(quorate *agent, const char *method, const quorate_value *parameters)
{
    EACH(index, quorate_member(parameters, "matches")) {
        registration *to = registration_at(agent, SUBSCRIBERS, quorate_number(index, NULL));
        if (to && !strcmp(method, "subscribed"))
            add_subscriber(agent, to, parameters);
        else if (to)
            end_subscribers(agent, to, quorate_number(parameters, "subscription"));
    }
}

/* Drops all that has begun or is applied, because another member goes on. */
static void forget_hardware(quorate *agent)
{
    end_commit(agent);
    while (agent->prepared)
        end_prepared(agent, agent->prepared->question, ABORTED);
    reset_call(&agent->change);

    for (registration *one = agent->registrations; one; one = one->next)
        for (size_t i = 0; i < one->bucket_count; i++)
            while (one->buckets[i])
                forget_applied(one, &one->buckets[i]);
}

static member_role role_in(const quorate_value *parameters)
{
    return has_text(parameters, "role", "active") ? ACTIVE : has_text(parameters, "role", "paused") ? PAUSED : STANDBY;
}

/* Handles the news of a role in its turn. Without parameters, the connection has ended. */
static void follow_role(quorate *agent, const quorate_value *parameters)
{
    member_role role = role_in(parameters) == STANDBY ? STANDBY : ACTIVE;
    if (role == STANDBY)
        forget_hardware(agent);
    if (role == agent->told_role || (role == ACTIVE && !await_turn(agent)))
        return;

    /* The callback asks for the role. If the first one is outdated already, the next message follows. */
    if (role == STANDBY && quorate_is_active(agent))
        return;
    agent->told_role = role;
    tell(agent, agent->role_callback, agent->role_data, parameters);
}

static void handle_change(quorate *agent, const quorate_value *message)
{
    const quorate_value *parameters = quorate_member(message, "params");
    const char *method = quorate_text(message, "method");
    long long question = quorate_number(parameters, "question");
    if (!strcmp(method, "part")) {
        handle_part(agent, quorate_number(parameters, "request"), quorate_text(parameters, "method"),
                    parameters);
    } else if (!strcmp(method, "validate") || !strcmp(method, "prepare") || !strcmp(method, "commit") ||
               !strcmp(method, "amend")) {
        handle_part(agent, quorate_number(message, "id"), method, parameters);
        finish_change(agent, method);
    } else if (!strcmp(method, "abort")) {
        end_prepared(agent, question, ABORTED);
    } else if (!strcmp(method, "committed")) {
        end_prepared(agent, question, COMMITTED);
    } else if (!strcmp(method, "role")) {
        follow_role(agent, parameters);
    } else if (!strcmp(method, "sync")) {
        quorate_call call = {.agent = agent, .id = quorate_number(message, "id")};
        respond(&call, NULL);
    } else if (!strcmp(method, "notification")) {
        handle_notification(agent, parameters);
    } else if (!strcmp(method, "subscribed") || !strcmp(method, "unsubscribed")) {
        handle_subscriber(agent, method, parameters);
    } else if (!strcmp(method, "invalid")) {
        fprintf(stderr, "quorate: the state of %s is incomplete: %s\n", quorate_text(parameters, "path"),
                quorate_text(parameters, "message"));
    } else if (quorate_member(message, "id")) {
        quorate_call call = {.agent = agent, .id = quorate_number(message, "id")};
        fail_call(&call, UNKNOWN_METHOD, "unknown method");
        respond(&call, NULL);
    }
}

/* ---- Connecting ---- */

static void add_registrations(buffer *line, const quorate *agent, const char *name, kind wanted)
{
    add_json_if_set(line, name, "[");
    for (const registration *one = agent->registrations; one; one = one->next) {
        if (one->kind != wanted)
            continue;
        if (wanted == TYPES) {
            add_json_if_set(line, NULL, one->path);
            continue;
        }
        if (wanted == STATE || wanted == REPLICATED || wanted == EARLIER || wanted == NOTIFICATION ||
            wanted == SUBSCRIBERS) {
            add_text_if_set(line, NULL, one->path);
            continue;
        }
        add_json_if_set(line, NULL, "{");
        add_text_if_set(line, "path", one->path);
        if (wanted == SUBSCRIPTION)
            add_text_if_set(line, "form", one->has_items ? "items" : "entries");
        add_number_if_set(line, "deadline-ms", one->options.deadline_ms);
        add_number_if_set(line, "cache-ms", one->options.cache_ms);
        add_json_if_set(line, "ordered", one->is_ordered ? "true" : NULL);
        add(line, "}");
    }
    add(line, "]");
}

static void send_attach(quorate *agent)
{
    const char *amend = NULL, *validate = NULL, *prepare = NULL, *commit = NULL;
    for (const registration *one = agent->registrations; one; one = one->next) {
        amend = one->amend ? "amend" : amend;
        validate = one->options.validate || (one->is_followed && agent->whole.validate) ? "validate" : validate;
        prepare = one->prepare || (one->is_followed && agent->whole.prepare) ? "prepare" : prepare;
        commit = one->commit || (one->is_followed && agent->whole.commit) ? "commit" : commit;
    }
    buffer line = begin_message(agent->last_id = ATTACH_ID, "attach");
    add(&line, ",\"params\":{\"protocol\":3,\"pipeline\":true");
    static const char *const leftovers[] = {"report", "send", "sweep", "none"};
    add_text_if_set(&line, "leftovers", agent->has_leftovers_policy ? leftovers[agent->leftovers] : NULL);
    add_text_if_set(&line, "instance", agent->instance);
    if (agent->losses)
        add_losses(&line, "lost", agent, 1);
    add_json_if_set(&line, "retry", agent->retry);
    add_text_if_set(&line, "application", agent->name);
    add_number_if_set(&line, "priority", agent->settings.priority);
    add_number_if_set(&line, "deadline-ms", agent->settings.deadline_ms);
    add_number_if_set(&line, "linger-ms", agent->settings.linger_ms);
    add_number_if_set(&line, "merge-ms", agent->merge_ms);
    add_json_if_set(&line, "wait", agent->settings.wait ? "true" : agent->wait);
    add_json_if_set(&line, "advisory", agent->is_advisory ? "true" : NULL);
    add_json_if_set(&line, "serial", agent->is_serial ? "true" : NULL);
    add(&line, ",\"phases\":[");
    add_text_if_set(&line, NULL, amend);
    add_text_if_set(&line, NULL, validate);
    add_text_if_set(&line, NULL, prepare);
    add_text_if_set(&line, NULL, commit);
    add_text_if_set(&line, NULL, agent->role == NO_ROLE ? NULL : "active-only");
    add(&line, "]");
    add_registrations(&line, agent, "subscriptions", SUBSCRIPTION);
    add_registrations(&line, agent, "providers", PROVIDER);
    add_registrations(&line, agent, "operations", OPERATION);
    add_registrations(&line, agent, "states", STATE);
    add_registrations(&line, agent, "replicated-states", REPLICATED);
    add_registrations(&line, agent, "after", EARLIER);
    add_registrations(&line, agent, "notifications", NOTIFICATION);
    if (registration_at(agent, SUBSCRIBERS, 0))
        add_registrations(&line, agent, "subscribers", SUBSCRIBERS);
    if (registration_at(agent, TYPES, 0))
        add_registrations(&line, agent, "types", TYPES);
    add_json_if_set(&line, "logins", registration_at(agent, LOGIN, 0) ? "true" : NULL);
    add(&line, "}");
    send_line(agent, &line);
}

static void handle_attached(quorate *agent, const quorate_value *response)
{
    const quorate_value *error = quorate_member(response, "error");
    const quorate_value *data = quorate_member(error, "data");
    if (error) {
        set_error(agent, "the agent refused %s: %s", agent->name, quorate_text(error, "message"));
        agent->is_broken = 1;
        /* The agent may not have noticed yet that the previous connection with this name is closed. */
        int may_be_closed = agent->was_attached || agent->pause_ms < RETRY_MAX_MS;
        agent->has_failed |= !has_text(data, "tag", "resource-denied") &&
                             !(has_text(data, "tag", "in-use") && may_be_closed);
        return;
    }
    if (quorate_number(quorate_member(response, "result"), "protocol") != 3) {
        fail_for_good(agent, "the agent is too old for this library, which needs 0.1.8 or later");
        return;
    }
    agent->was_attached = 1;
    agent->pause_ms = RETRY_MIN_MS;
    if (agent->settings.connected && agent->nesting <= NESTING_MAX) {
        quorate_call call = {.agent = agent, .id = NO_ID, .data = agent->settings.data};
        call.parameters = quorate_member(response, "result");
        agent->settings.connected(&call);
        reset_call(&call);
    }
}

/* Closes the connection, which aborts the prepared changes. Only call it outside of callbacks. */
static void disconnect(quorate *agent)
{
    if (agent->fd >= 0)
        close(agent->fd);
    agent->fd = -1;
    agent->is_broken = 1;
    agent->nesting++;
    end_commit(agent);
    while (agent->prepared)
        end_prepared(agent, agent->prepared->question, ABORTED);
    for (registration *one = agent->registrations; one; one = one->next)
        end_subscribers(agent, one, NO_ID);
    if (agent->role != NO_ROLE)
        agent->role = STANDBY;
    if (agent->told_role == ACTIVE)
        follow_role(agent, NULL);
    /* Their ids mean nothing on the next connection. */
    for (quorate_call *call = agent->later; call; call = call->outer) {
        call->id = NO_ID;
        call->is_cancelled = 1;
    }
    tell_cancellations(agent);
    agent->nesting--;
    for (document *message; (message = agent->queue); free_document(message))
        agent->queue = message->next;
    for (document *message; (message = agent->postponed); free_document(message))
        agent->postponed = message->next;
    reset_call(&agent->change);
    free(agent->in.bytes);
    agent->in = (buffer){0};
    agent->consumed = agent->scanned = 0;
    agent->retry_at_ms = now_ms() + agent->pause_ms;
    agent->pause_ms = 2 * agent->pause_ms < RETRY_MAX_MS ? 2 * agent->pause_ms : RETRY_MAX_MS;
}

static void try_connect(quorate *agent)
{
    disconnect(agent);
    if (agent->has_failed)
        return;
    agent->is_broken = 0;
    agent->fd = socket(AF_UNIX, SOCK_STREAM, 0);
    if (agent->fd >= 0 && fcntl(agent->fd, F_SETFD, FD_CLOEXEC) >= 0 &&
        fcntl(agent->fd, F_SETFL, O_NONBLOCK) >= 0 &&
        !connect(agent->fd, (struct sockaddr *)&agent->address, sizeof agent->address)) {
        send_attach(agent);
        return;
    }
    break_connection(agent, strerror(errno));
    if (agent->fd >= 0)
        close(agent->fd);
    agent->fd = -1;
}

/* ---- Dispatching ---- */

/* An operation inside another one would keep that one from noticing its cancellation. */
typedef enum { RUN_OPERATIONS, POSTPONE_OPERATIONS } operation_policy;

/* Answers an operation whose callback does not run, and frees its message. */
static void reject_operation(quorate *agent, document *message, const char *reason)
{
    quorate_call call = {.agent = agent, .id = quorate_number(message->values, "id")};
    fail_call(&call, FAILED, reason);
    respond(&call, NULL);
    free_document(message);
}

static void postpone(quorate *agent, document *message)
{
    int count = 0;
    document **link = &agent->postponed;
    for (; *link; link = &(*link)->next)
        count++;

    if (count < POSTPONED_MAX)
        *link = message;
    else
        reject_operation(agent, message, "too many operations wait for the application");
}

static void handle_cancel(quorate *agent, long long question)
{
    for (quorate_call *call = agent->answering; call; call = call->outer)
        call->is_cancelled |= call->id == question;
    for (quorate_call *call = agent->later; call; call = call->outer)
        call->is_cancelled |= call->id == question;
    tell_cancellations(agent);

    document **link = &agent->postponed;
    while (*link && quorate_number((*link)->values, "id") != question)
        link = &(*link)->next;
    document *message = *link;
    if (message) {
        *link = message->next;
        reject_operation(agent, message, "the request was cancelled");
    }
}

/* Takes a message: answers it, or keeps it for a waiter or in a queue. */
static void sort_message(quorate *agent, document *message, operation_policy policy)
{
    const quorate_value *root = message->values;
    if (has_text(root, "method", "read")) {
        answer(agent, root, PROVIDER);
    } else if (has_text(root, "method", "cancel")) {
        handle_cancel(agent, quorate_number(quorate_member(root, "params"), "question"));
    } else if (has_text(root, "method", "call") && policy == POSTPONE_OPERATIONS) {
        postpone(agent, message);
        return;
    } else if (has_text(root, "method", "call")) {
        answer(agent, root, OPERATION);
    } else if (has_text(root, "method", "login")) {
        answer(agent, root, LOGIN);
    } else if (quorate_member(root, "method")) {
        if (has_text(root, "method", "role"))
            agent->role = role_in(quorate_member(root, "params"));
        *(agent->queue ? agent->queue_end : &agent->queue) = message;
        agent->queue_end = &message->next;
        return;
    } else if (quorate_number(root, "id") == ATTACH_ID) {
        handle_attached(agent, root);
    } else if (has_text(root, "id", "")) {
        /* The agent says why it closes the connection. */
        break_connection(agent, quorate_text(quorate_member(root, "error"), "message"));
    } else {
        for (waiter *one = agent->waiters; one; one = one->outer)
            if (one->id == quorate_number(root, "id") && !one->response) {
                one->response = message;
                return;
            }
    }
    free_document(message);
}

/* Handles one message. Returns 0 if there is none. Callbacks for changes never run inside each
 * other, so that the application sees the changes in their order. */
static int step(quorate *agent, operation_policy policy)
{
    document *message;
    agent->nesting++;
    if (!agent->is_broken && !agent->is_in_change && (message = agent->queue)) {
        agent->queue = message->next;
        agent->is_in_change = 1;
        handle_change(agent, message->values);
        agent->is_in_change = 0;
        free_document(message);
    } else if (!agent->is_broken && policy == RUN_OPERATIONS && (message = agent->postponed)) {
        agent->postponed = message->next;
        sort_message(agent, message, policy);
    } else if ((message = next_message(agent))) {
        sort_message(agent, message, policy);
    }
    agent->nesting--;
    return message != NULL;
}

/* Takes in all that has arrived, and waits while the role is paused. Returns whether it is active. */
static int await_turn(quorate *agent)
{
    if (!agent->is_broken)
        receive(agent);
    for (;;) {
        while (step(agent, RUN_OPERATIONS))
            ;
        if (agent->is_broken || agent->role != PAUSED)
            return quorate_is_active(agent);
        await(agent, 0);
    }
}

int quorate_is_active(const quorate *agent)
{
    return agent && (agent->role == NO_ROLE || (agent->role == ACTIVE && !agent->is_broken));
}

quorate_wait_result quorate_wait(quorate_call *call, int fd, int timeout_ms)
{
    quorate *agent = call->agent;
    long long end_ms = now_ms() + timeout_ms;
    int is_readable = 0, is_late = 0;
    for (;;) {
        while (!call->is_cancelled && step(agent, POSTPONE_OPERATIONS))
            ;
        if (call->is_cancelled || agent->is_broken)
            return QUORATE_CANCELLED;
        if (is_readable || is_late)
            return is_readable ? QUORATE_READABLE : QUORATE_TIMEOUT;

        long long left_ms = end_ms - now_ms();
        struct pollfd wanted[] = {{.fd = agent->fd, .events = POLLIN}, {.fd = fd, .events = POLLIN}};
        int count = poll(wanted, 2, timeout_ms < 0 ? -1 : left_ms > 0 ? (int)left_ms : 0);
        if (count > 0 && wanted[0].revents)
            receive(agent);
        is_readable = count > 0 && wanted[1].revents;
        is_late = timeout_ms >= 0 && now_ms() >= end_ms;
    }
}

int quorate_cancelled(quorate_call *call)
{
    return call->own_parameters ? call->is_cancelled : quorate_wait(call, -1, 0) == QUORATE_CANCELLED;
}

int quorate_fd(const quorate *agent) { return agent ? agent->fd : -1; }

int quorate_timeout_ms(const quorate *agent)
{
    if (!agent || agent->has_failed)
        return 0;
    if (agent->fd >= 0)
        return agent->is_broken || agent->queue || agent->postponed || agent->scanned < agent->in.length ? 0 : -1;
    long long left_ms = agent->retry_at_ms - now_ms();
    return left_ms > 0 ? (int)left_ms : 0;
}

int quorate_dispatch(quorate *agent)
{
    if (!agent || agent->nesting)
        return -1;
    if (agent->fd < 0 && now_ms() >= agent->retry_at_ms)
        try_connect(agent);
    if (!agent->is_broken && agent->scanned == agent->in.length)
        receive(agent);
    while (step(agent, RUN_OPERATIONS))
        ;
    if (agent->is_broken && agent->fd >= 0)
        disconnect(agent);
    return agent->has_failed ? -1 : 0;
}

const char *quorate_error(const quorate *agent) { return agent ? agent->error : "out of memory"; }

void quorate_stop(quorate *agent) { agent->is_stopped = 1; }

int quorate_run(quorate *agent)
{
    int is_reported = 0, has_failed;
    while (!(has_failed = quorate_dispatch(agent) < 0) && !agent->is_stopped) {
        struct pollfd wanted = {.fd = agent->fd, .events = POLLIN};
        if (agent->fd < 0 && !is_reported)
            fprintf(stderr, "quorate: waiting for the agent at %s: %s\n", agent->address.sun_path,
                    agent->error);
        is_reported = agent->fd < 0;
        poll(&wanted, 1, quorate_timeout_ms(agent));
    }
    if (has_failed)
        fprintf(stderr, "quorate: %s\n", quorate_error(agent));
    quorate_close(agent);
    return has_failed;
}

/* ---- Requests ---- */

/* Handles the rest of the input if the agent has closed the connection, for example for a restart. */
static void notice_end(quorate *agent)
{
    struct pollfd wanted = {.fd = agent->fd};
    while (!agent->is_broken && poll(&wanted, 1, 0) > 0)
        if (!step(agent, RUN_OPERATIONS))
            receive(agent);
}

/* Sends a request, and frees its parameters. */
static const quorate_value *request(quorate *agent, const char *method, buffer *parameters)
{
    if (agent && !agent->nesting)
        notice_end(agent);
    if (agent && agent->is_broken && !agent->nesting)
        try_connect(agent);
    int is_too_long = parameters->length > VALUE_BYTES_MAX;
    if (agent && is_too_long)
        set_error(agent, "the request is too long for one message");
    if (!agent || agent->is_broken || is_too_long) {
        free(parameters->bytes);
        return NULL;
    }
    waiter self = {agent->waiters, ++agent->last_id, NULL};
    buffer line = begin_message(self.id, method);
    add(&line, ",\"params\":");
    add_bytes(&line, parameters->bytes, parameters->length);
    line.failed |= parameters->failed;
    free(parameters->bytes);
    send_line(agent, &line);
    agent->waiters = &self;
    while (!self.response && !agent->is_broken)
        if (!step(agent, RUN_OPERATIONS) && !agent->is_broken)
            await(agent, 0);
    agent->waiters = self.outer;
    free_document(agent->response);
    agent->response = self.response;
    if (!self.response)
        return NULL;
    const quorate_value *result = quorate_member(self.response->values, "result");
    if (!result)
        set_error(agent, "%s", quorate_text(quorate_member(self.response->values, "error"), "message"));
    return result;
}

const quorate_value *quorate_request(quorate *agent, const char *method, const char *json)
{
    buffer parameters = {0};
    add_json_if_set(&parameters, NULL, json ? json : "{}");
    return request(agent, method, &parameters);
}

static const quorate_value *get_data(quorate *agent, const char *datastore, const char *path, int defaults)
{
    buffer parameters = {0};
    add(&parameters, defaults ? "{\"defaults\":true" : "{");
    add_text_if_set(&parameters, "datastore", datastore);
    add_text_if_set(&parameters, "path", path);
    add(&parameters, "}");
    return quorate_member(request(agent, "get", &parameters), "data");
}

const quorate_value *quorate_get(quorate *agent, const char *datastore, const char *path)
{
    return get_data(agent, datastore, path, 0);
}

const quorate_value *quorate_get_with_defaults(quorate *agent, const char *datastore, const char *path)
{
    return get_data(agent, datastore, path, 1);
}

const quorate_value *quorate_get_side(quorate_call *call, const char *side, const char *path)
{
    buffer parameters = {0};
    add(&parameters, "{\"question\":");
    add_number(&parameters, call->id);
    add_text_if_set(&parameters, "side", side);
    add_text_if_set(&parameters, "path", path);
    add(&parameters, "}");
    return quorate_member(request(call->agent, "get", &parameters), "data");
}

static const quorate_value *send_edit(quorate *agent, const char *method, const char *path,
                                      const char *op, const char *json)
{
    buffer parameters = {0};
    add(&parameters, "{\"edits\":[");
    add_edit(&parameters, path, op, json);
    add(&parameters, "]}");
    return request(agent, method, &parameters);
}

int quorate_edit(quorate *agent, const char *path, const char *op, const char *json)
{
    return send_edit(agent, "edit", path, op, json) ? 0 : -1;
}

int quorate_edit_unsaved(quorate *agent, const char *path, const char *op, const char *json)
{
    buffer parameters = {0};
    add(&parameters, "{\"save\":false,\"edits\":[");
    add_edit(&parameters, path, op, json);
    add(&parameters, "]}");
    return request(agent, "edit", &parameters) ? 0 : -1;
}

int quorate_initialize(quorate *agent, const char *path, const char *json)
{
    const quorate_value *result = send_edit(agent, "initialize", path, NULL, json);
    return result ? quorate_true(result, "written") : -1;
}

int quorate_notify(quorate *agent, const char *path, const char *json)
{
    buffer parameters = {0};
    add(&parameters, "{");
    add_text_if_set(&parameters, "path", path);
    add_json_if_set(&parameters, "event", json);
    add(&parameters, "}");
    const quorate_value *result = request(agent, "notify", &parameters);
    return result ? quorate_member(result, "stored") != NULL : -1;
}

int quorate_notify_session(quorate *agent, long long session, const char *path, const char *json)
{
    buffer parameters = {0};
    add(&parameters, "{\"session\":");
    add_number(&parameters, session);
    add_text_if_set(&parameters, "path", path);
    add_json_if_set(&parameters, "event", json);
    add(&parameters, "}");
    return request(agent, "notify", &parameters) ? 0 : -1;
}

const quorate_value *quorate_call_home(quorate *agent, const char *json_targets)
{
    buffer parameters = {0};
    add(&parameters, "{");
    add_json_if_set(&parameters, "targets", json_targets);
    add(&parameters, "}");
    return quorate_member(request(agent, "call-home", &parameters), "targets");
}

int quorate_withdraw(quorate *agent, const char *application)
{
    buffer parameters = {0};
    add(&parameters, "{");
    add_text_if_set(&parameters, "application", application);
    add(&parameters, "}");
    return request(agent, "withdraw", &parameters) ? 0 : -1;
}

int quorate_push(quorate *agent, const char *path, const char *json)
{
    return send_edit(agent, "state", path, json ? "replace" : "remove", json) ? 0 : -1;
}

/* Calls a request with a text in place of its JSON. */
static int send_xml(quorate *agent, int (*sender)(quorate *, const char *, const char *), const char *path,
                    const char *xml)
{
    buffer json = {0};
    add_string(&json, xml);
    if (agent && json.failed)
        set_error(agent, "out of memory");

    int result = json.failed ? -1 : sender(agent, path, json.bytes);
    free(json.bytes);
    return result;
}

int quorate_notify_xml(quorate *agent, const char *path, const char *xml)
{
    return send_xml(agent, quorate_notify, path, xml);
}

int quorate_push_xml(quorate *agent, const char *path, const char *xml)
{
    return xml ? send_xml(agent, quorate_push, path, xml) : quorate_push(agent, path, NULL);
}

/* Notes a lost path under the newest number. Returns 0 if memory runs out. */
static int note_loss(quorate *agent, const char *path)
{
    loss *added = malloc(sizeof *added + strlen(path) + 1);
    if (!added)
        return 0;
    strcpy(added->path, path);
    added->number = ++agent->loss_count;
    added->next = agent->losses;
    agent->losses = added;
    return 1;
}

int quorate_lost(quorate *agent, const char *path)
{
    if (!agent)
        return -1;
    int count = 0;
    for (const loss *one = agent->losses; one; one = one->next)
        count++;

    /* The root stands for too many paths. */
    long long last = agent->loss_count;
    if ((count >= LOST_MAX && !note_loss(agent, "/")) || !note_loss(agent, path)) {
        set_error(agent, "out of memory");
        return -1;
    }
    if (count >= LOST_MAX)
        end_losses(agent, 1, last);

    /* Without a connection, the next attach has the path. */
    long long number = agent->loss_count;
    if (agent->is_broken)
        return 0;
    buffer parameters = {0};
    add_losses(&parameters, NULL, agent, number);
    if (request(agent, "lost", &parameters) || agent->is_broken)
        return 0;
    end_losses(agent, number, number);
    return -1;
}

int quorate_has_node(quorate *agent, const char *path)
{
    buffer parameters = {0};
    add(&parameters, "{");
    add_text_if_set(&parameters, "path", path);
    add(&parameters, "}");
    const quorate_value *result = request(agent, "has-node", &parameters);
    return result ? quorate_true(result, "exists") : -1;
}

/* Returns the value at a path such as "config/mtu". Each name may have the name of its module. */
static const quorate_value *value_at(const quorate_value *value, const char *path)
{
    size_t length = strcspn(path, "/"), module = strcspn(path, ":/");
    EACH(member, value) {
        const char *name = quorate_name(member);
        size_t skipped = module < length && !strchr(name, ':') ? module + 1 : 0;
        if (strlen(name) == length - skipped && !strncmp(name, path + skipped, length - skipped))
            return path[length] ? value_at(member, path + length + 1) : member;
    }
    return NULL;
}

const quorate_value *quorate_field(quorate_call *call, const quorate_value *entry, const char *name)
{
    const quorate_value *member = value_at(entry, name);
    registration *list = call->subscription;
    int is_entry = !strcmp(quorate_name(entry), "before") || !strcmp(quorate_name(entry), "after");
    if (member || !list || !is_entry)
        return member;

    buffer path = {0};
    add(&path, list->path);
    size_t own_step = path.length;
    add(&path, "/");
    add(&path, name);
    add(&path, " ");
    int is_known = path.failed || (list->known_names.length && strstr(list->known_names.bytes, path.bytes + own_step));
    if (!is_known) {
        path.bytes[path.length - 1] = 0;
        int exists = quorate_has_node(call->agent, path.bytes);
        if (exists == 1) {
            add(&list->known_names, path.bytes + own_step);
            add(&list->known_names, " ");
        } else if (!exists && !call->code) {
            quorate_refuse(call, "the application reads %s, which the models do not have", path.bytes);
            call->code = FAILED;
        }
    }
    free(path.bytes);
    return NULL;
}

const quorate_value *quorate_invoke(quorate *agent, const char *path, const char *json_input)
{
    buffer parameters = {0};
    add(&parameters, "{");
    add_text_if_set(&parameters, "path", path);
    add_json_if_set(&parameters, "input", json_input);
    add(&parameters, "}");
    return request(agent, "call", &parameters);
}

/* ---- Registration ---- */

quorate *quorate_open(const char *socket, const char *name)
{
    quorate *agent = calloc(1, sizeof *agent + strlen(name) + 1);
    if (!agent)
        return NULL;
    strcpy(agent->name, name);
    agent->fd = -1;
    agent->is_broken = 1;
    agent->pause_ms = RETRY_MIN_MS;
    agent->change = (quorate_call){.agent = agent, .id = NO_ID};
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    snprintf(agent->instance, sizeof agent->instance, "%lx-%llx-%lx", (unsigned long)getpid(),
             (unsigned long long)now.tv_sec, (unsigned long)now.tv_nsec);
    agent->address.sun_family = AF_UNIX;
    if (!socket)
        socket = getenv("QUORATE_SOCKET");
    if (!socket || !*socket)
        socket = "/run/quorate/applications.sock";
    if (strlen(socket) < sizeof agent->address.sun_path)
        strcpy(agent->address.sun_path, socket);
    else
        fail_for_good(agent, "the path of the socket is too long");
    return agent;
}

void quorate_configure(quorate *agent, const quorate_settings *settings)
{
    if (agent)
        agent->settings = *settings;
}

void quorate_close(quorate *agent)
{
    if (!agent)
        return;
    disconnect(agent);
    end_losses(agent, 1, agent->loss_count);
    for (quorate_call *call; (call = agent->later); free(call)) {
        free_document(unlist_later(call));
        reset_call(call);
    }
    for (registration *one; (one = agent->registrations); free(one)) {
        agent->registrations = one->next;
        for (size_t i = 0; i < one->bucket_count; i++)
            while (one->buckets[i])
                forget_applied(one, &one->buckets[i]);
        if (one->kind == TYPES)
            free(one->options.data);
        free(one->buckets);
        free(one->known_names.bytes);
    }
    free_document(agent->response);
    free(agent);
}

/* Appends a registration. The position of a subscription is its index in the protocol. */
static void enrol(quorate *agent, const char *path, const registration *model,
                  const quorate_options *options)
{
    if (!agent)
        return;
    registration *added = agent->last_id ? NULL : malloc(sizeof *added + strlen(path) + 1);
    if (!added) {
        fail_for_good(agent, agent->last_id ? "a callback was registered after the first connect"
                                            : "out of memory");
        return;
    }
    *added = *model;
    strcpy(added->path, path);
    if (options)
        added->options = *options;
    registration **link = &agent->registrations;
    while (*link)
        link = &(*link)->next;
    *link = added;
}

void quorate_entries(quorate *agent, const char *path, quorate_change *prepare,
                     quorate_change *commit, const quorate_options *options)
{
    registration model = {.kind = SUBSCRIPTION, .prepare = prepare, .commit = commit};
    enrol(agent, path, &model, options);
}

void quorate_items(quorate *agent, const char *path, quorate_change *prepare,
                   quorate_change *commit, const quorate_options *options)
{
    registration model = {.kind = SUBSCRIPTION, .has_items = 1, .prepare = prepare, .commit = commit};
    enrol(agent, path, &model, options);
}

void quorate_changes(quorate *agent, const quorate_change_callbacks *callbacks)
{
    if (agent)
        agent->whole = *callbacks;
}

void quorate_follow(quorate *agent, const char *path)
{
    enrol(agent, path, &(registration){.kind = SUBSCRIPTION, .has_items = 1, .is_followed = 1}, NULL);
}

void quorate_serial(quorate *agent)
{
    if (agent)
        agent->is_serial = 1;
}

void quorate_retry(quorate *agent)
{
    if (agent)
        agent->retry = "true";
}

void quorate_no_retry(quorate *agent)
{
    if (agent)
        agent->retry = "false";
}

void quorate_no_wait(quorate *agent)
{
    if (agent)
        agent->wait = "false";
}

void quorate_advisory(quorate *agent)
{
    if (agent)
        agent->is_advisory = 1;
}

void quorate_leftovers(quorate *agent, quorate_leftovers_policy policy)
{
    if (!agent || (unsigned)policy > QUORATE_LEFTOVERS_NONE)
        return;
    agent->leftovers = policy;
    agent->has_leftovers_policy = 1;
}

void quorate_sweep(quorate *agent, quorate_callback *sweep, const quorate_options *options)
{
    if (!agent)
        return;
    agent->sweep = sweep;
    agent->sweep_data = options ? options->data : NULL;
    quorate_leftovers(agent, QUORATE_LEFTOVERS_SWEEP);
}

void quorate_active_only(quorate *agent, quorate_callback *role, const quorate_options *options)
{
    if (!agent)
        return;
    agent->role = STANDBY;
    agent->role_callback = role;
    agent->role_data = options ? options->data : NULL;
}

void quorate_provide(quorate *agent, const char *path, quorate_callback *read,
                     const quorate_options *options)
{
    enrol(agent, path, &(registration){.kind = PROVIDER, .answer = read}, options);
}

void quorate_provide_ordered(quorate *agent, const char *path, quorate_callback *read,
                             const quorate_options *options)
{
    enrol(agent, path, &(registration){.kind = PROVIDER, .is_ordered = 1, .answer = read}, options);
}

void quorate_operation(quorate *agent, const char *path, quorate_callback *run,
                       const quorate_options *options)
{
    enrol(agent, path, &(registration){.kind = OPERATION, .answer = run}, options);
}

void quorate_state(quorate *agent, const char *path)
{
    enrol(agent, path, &(registration){.kind = STATE}, NULL);
}

void quorate_replicated_state(quorate *agent, const char *path)
{
    enrol(agent, path, &(registration){.kind = REPLICATED}, NULL);
}

void quorate_after(quorate *agent, const char *application)
{
    enrol(agent, application, &(registration){.kind = EARLIER}, NULL);
}

void quorate_merge(quorate *agent, int merge_ms)
{
    if (agent)
        agent->merge_ms = merge_ms;
}

void quorate_amendments(quorate *agent, const char *path, quorate_change *amend,
                        const quorate_options *options)
{
    enrol(agent, path, &(registration){.kind = SUBSCRIPTION, .amend = amend}, options);
}

void quorate_notifications(quorate *agent, const char *wanted, quorate_callback *callback,
                           const quorate_options *options)
{
    enrol(agent, wanted, &(registration){.kind = NOTIFICATION, .answer = callback}, options);
}

void quorate_subscribers(quorate *agent, const char *wanted, quorate_callback *subscribed,
                         quorate_callback *unsubscribed, const quorate_options *options)
{
    registration model = {.kind = SUBSCRIBERS, .answer = subscribed, .unsubscribed = unsubscribed};
    enrol(agent, wanted, &model, options);
}

void quorate_logins(quorate *agent, quorate_callback *password, quorate_callback *key,
                    const quorate_options *options)
{
    if (password)
        enrol(agent, "password", &(registration){.kind = LOGIN, .answer = password}, options);
    if (key)
        enrol(agent, "key", &(registration){.kind = LOGIN, .answer = key}, options);
}

/* ---- For quorate_typed.c ---- */

void quorate_set_data(quorate_call *call, void *data) { call->data = data; }

void quorate_put_question(quorate_call *draft, const quorate_call *call)
{
    quorate_put_number(draft, "question", call->id);
}

quorate_call *quorate_draft(quorate *agent)
{
    quorate_call *draft = agent ? calloc(1, sizeof *draft) : NULL;
    if (draft) {
        draft->agent = agent;
        quorate_object(draft, NULL);
    } else if (agent) {
        set_error(agent, "out of memory");
    }
    return draft;
}

/* Frees a draft, and returns its text. */
static buffer finish_draft(quorate_call *draft)
{
    end_all(draft);
    buffer json = draft->out;
    json.failed |= draft->closers.failed;

    draft->out = (buffer){0};
    reset_call(draft);
    free(draft);
    return json;
}

const quorate_value *quorate_request_draft(quorate_call *draft, const char *method)
{
    quorate *agent = draft->agent;
    buffer json = finish_draft(draft);
    return request(agent, method, &json);
}

void *quorate_expect_draft(quorate *agent, quorate_call *draft, const void *kept, size_t size)
{
    if (!agent)
        return NULL;
    buffer json = draft ? finish_draft(draft) : (buffer){.failed = 1};
    quorate_options options = {.data = malloc(size)};

    if (json.failed || !options.data)
        fail_for_good(agent, "out of memory");
    else if (!agent->has_failed)
        enrol(agent, json.bytes, &(registration){.kind = TYPES}, &options);
    free(json.bytes);

    if (!agent->has_failed)
        return memcpy(options.data, kept, size);
    free(options.data);
    return NULL;
}
