/* Connects device software to a Quorate agent. Compile quorate.c with your program; it needs only
 * C99 and POSIX.
 *
 * Call quorate_open, register callbacks, and call quorate_run. The library starts no thread, and
 * only one thread at a time may use an agent. Callbacks run one after the other, so a slow provider
 * delays votes: give it a quorate_open and a thread of its own.
 *
 * Data follow RFC 7951, so numbers of 64 bits and decimals are texts. The JSON that you pass can also
 * have the nan and inf of printf, and any bytes in its strings. The agent replaces the characters that XML
 * forbids and bytes that are not UTF-8 in state, notifications and output, and refuses
 * them in keys and configuration. */
#ifndef QUORATE_H
#define QUORATE_H

#include <stddef.h>

#ifdef __cplusplus
extern "C" {
#endif

#ifdef __GNUC__
#define QUORATE_PRINTF __attribute__((format(printf, 2, 3)))
#else
#define QUORATE_PRINTF
#endif

typedef struct quorate quorate;             /* The connection to the agent. */
typedef struct quorate_call quorate_call;   /* A request of the agent, during its callback. */
typedef struct quorate_value quorate_value; /* A JSON value. */

/* Callbacks return 0, or the result of quorate_refuse. Any other number reports a failure. Their
 * arguments are valid until they return. */
typedef int quorate_callback(quorate_call *call);
/* `before` is NULL for something new, and `after` is NULL for something deleted. */
typedef int quorate_change(quorate_call *call, const quorate_value *before,
                           const quorate_value *after);

/* ---- Registration. Complete it before the first request, quorate_run or quorate_dispatch. ----
 *
 * The library copies all arguments. If memory runs out, quorate_run and quorate_dispatch fail, so
 * there is nothing to check here. Members that are 0 or NULL select the default. All paths can
 * have keys: /chassis:cards/card[slot='1']/port. */

typedef struct {
    int priority;    /* Participants with a lower number are asked first. */
    int deadline_ms; /* The time for an answer about a change. */
    int wait;        /* The ok of a client waits for the commit callbacks in any case: see quorate_no_wait. */
    int linger_ms;   /* The time by which pushed state outlives the connection. */
    /* Runs after each connect. Push the whole state here, because the agent has lost it. */
    quorate_callback *connected;
    /* Runs after the last entry or item of each commit. The member "first" of quorate_parameters
     * is true if the agent has sent the whole content. */
    quorate_callback *applied;
    void *data; /* The result of quorate_data in these two callbacks. */
} quorate_settings;

typedef struct {
    quorate_change *validate; /* Checks a change, and reserves nothing. */
    quorate_change *abort;    /* Undoes one successful call of `prepare`. */
    int deadline_ms;          /* The time for the answer of a provider or an operation. */
    int cache_ms;             /* The time for which the agent reuses the answer of a provider. */
    void *data;               /* The result of quorate_data. */
} quorate_options;

/* `items` is an array with all items of a change, in their order. Each has "path", "op", "old", "new"
 * and perhaps "previous". */
typedef int quorate_whole_change(quorate_call *call, const quorate_value *items);

typedef struct {
    quorate_whole_change *validate, *prepare, *commit;
    quorate_whole_change *abort; /* Undoes one successful call of `prepare`. */
    void *data;                  /* The result of quorate_data. */
} quorate_change_callbacks;

/* Creates the application `name`, and does not connect yet. The default `socket` is
 * $QUORATE_SOCKET, or else /run/quorate/applications.sock. */
quorate *quorate_open(const char *socket, const char *name);
void quorate_configure(quorate *agent, const quorate_settings *settings);
/* Aborts the prepared changes and frees everything. Do not call it from a callback. */
void quorate_close(quorate *agent);

/* Subscribes to the list or container at `path`. The callbacks run once for each instance that differs.
 *
 * `prepare` checks a change and reserves what `commit` needs. Without quorate_serial, several changes
 * can be prepared at once. Each ends with `commit` or `abort`. `commit` applies a durable change; its failure
 * raises an alarm. At first, it gets the whole content. After a reconnect, it gets the entries that
 * differ from those that it has applied, and those for which it failed. Entries that may have moved
 * come again, with "previous". An entry that has failed comes again with each repair and with its next
 * change, and its `before` is the last applied version. Deletions come first, in the reverse order of
 * the subscriptions. */
void quorate_entries(quorate *agent, const char *path, quorate_change *prepare,
                     quorate_change *commit, const quorate_options *options);
/* Subscribes to each node below `path`. The callbacks get its old and new value, and quorate_entry
 * has its "path" and "op". Items are not remembered: after a reconnect, all of them come again. */
void quorate_items(quorate *agent, const char *path, quorate_change *prepare,
                   quorate_change *commit, const quorate_options *options);
/* Sets callbacks that run once for a whole change, with its items below all paths of quorate_follow.
 * They run after those for entries and items. After each connect, `commit` gets the whole content,
 * and the member "first" of quorate_parameters is true. */
void quorate_changes(quorate *agent, const quorate_change_callbacks *callbacks);
void quorate_follow(quorate *agent, const char *path);
/* Lets no ok wait for the commit callbacks, as for a program that only logs changes. */
void quorate_no_wait(quorate *agent);
/* Lets changes go on without the vote of this program while it is away. By default, they are refused. */
void quorate_advisory(quorate *agent);
/* After a failed commit, the agent sends the whole content periodically until it is applied. A program with
 * items gets it six times, unless it calls quorate_retry. After quorate_no_retry, it comes only on demand. */
void quorate_retry(quorate *agent);
void quorate_no_retry(quorate *agent);
/* Says what becomes of the nodes that were deleted while the program did not run. By default, `commit` gets each
 * deletion once, perhaps also of a node that the device never had, and an alarm names those that fail. */
typedef enum {
    QUORATE_LEFTOVERS_REPORT, /* Only the alarm names them. */
    QUORATE_LEFTOVERS_SEND,   /* `commit` gets their deletions until they succeed. */
    QUORATE_LEFTOVERS_SWEEP,  /* The program removes them with each whole content that is not stale. */
    QUORATE_LEFTOVERS_NONE    /* The device is empty whenever the program starts. */
} quorate_leftovers_policy;
void quorate_leftovers(quorate *agent, quorate_leftovers_policy policy);
/* Lets `sweep` remove all that this program has created, and that is not configured. It runs with each
 * whole content that is not stale, before anything is created. quorate_get_side reads that content. */
void quorate_sweep(quorate *agent, quorate_callback *sweep, const quorate_options *options);
/* Lets the callbacks for changes run only on the active member, for hardware that the members share. It
 * needs quorate_sweep. `role` can be NULL. It runs with the first role and with each change: see
 * quorate_is_active. Without the agent, the program is standby. Whenever it becomes active, the sweep and all
 * entries follow. "lineage" and "term" in quorate_parameters let hardware refuse an earlier leader. */
void quorate_active_only(quorate *agent, quorate_callback *role, const quorate_options *options);
/* Returns whether the program may program the hardware, as of the last dispatch or callback. */
int quorate_is_active(const quorate *agent);
/* Lets no change be prepared before the last one has ended with a commit or an abort. */
void quorate_serial(quorate *agent);
/* Lets `amend` add edits to each change of the list or container at `path`, with quorate_amend. */
void quorate_amendments(quorate *agent, const char *path, quorate_change *amend,
                        const quorate_options *options);
/* Receives the notifications at or below a path, or of a stream or module. quorate_parameters has
 * the "event", its "time", and the "path" around it. */
void quorate_notifications(quorate *agent, const char *wanted, quorate_callback *receive,
                           const quorate_options *options);
/* Learns who can get these notifications, and who leaves. quorate_parameters has a number "subscription",
 * and "session", "user", "groups" and "stream". When the connection ends, all subscribers leave. Those
 * that are still there come again with the next one. */
void quorate_subscribers(quorate *agent, const char *wanted, quorate_callback *subscribed,
                         quorate_callback *unsubscribed, const quorate_options *options);
/* Checks logins, if the setting `logins` of the agent names this application. quorate_parameters has
 * the "user", and the "password" or the "key" ("ssh-ed25519 AAAA..."). The result 0 admits the user:
 * see quorate_group. A callback that is NULL admits nobody. */
void quorate_logins(quorate *agent, quorate_callback *password, quorate_callback *key,
                    const quorate_options *options);
/* Provides the state at `path`. If it is inside lists and lacks their keys, each row has "keys" and
 * "value". */
void quorate_provide(quorate *agent, const char *path, quorate_callback *read,
                     const quorate_options *options);
/* Provides a list that the agent can read in pieces. `read` writes the rows in the order of their keys,
 * until quorate_is_full. If quorate_parameters has the object "after", it begins behind these keys. */
void quorate_provide_ordered(quorate *agent, const char *path, quorate_callback *read,
                             const quorate_options *options);
/* Answers an RPC or action. quorate_parameters has its "input", and the "keys" of an action. One that
 * takes time uses quorate_progress, and quorate_defer or quorate_wait. */
void quorate_operation(quorate *agent, const char *path, quorate_callback *run,
                       const quorate_options *options);
/* Announces that quorate_push will be used below `path`. */
void quorate_state(quorate *agent, const char *path);
/* Does the same for state that all members of the cluster hold. quorate_push then returns when a
 * majority has it. */
void quorate_replicated_state(quorate *agent, const char *path);
/* Lets another application apply each commit before this one gets it. */
void quorate_after(quorate *agent, const char *application);
/* Lets an application that only commits get the changes of `merge_ms` as one. */
void quorate_merge(quorate *agent, int merge_ms);

/* ---- Running ---- */

/* Serves the agent, and connects again whenever that is necessary. Returns 0 after quorate_stop.
 * If the agent does not accept this application, prints the reason and returns 1. Calls
 * quorate_close in both cases. */
int quorate_run(quorate *agent);
/* Ends quorate_run. Call it from a callback. */
void quorate_stop(quorate *agent);

/* For an event loop of your own: wait until quorate_fd is readable or quorate_timeout_ms has
 * passed, and call quorate_dispatch. Ask for both before each wait; -1 means "none", as for poll.
 * quorate_dispatch returns -1 if the application cannot continue; see quorate_error. */
int quorate_fd(const quorate *agent);
int quorate_timeout_ms(const quorate *agent);
int quorate_dispatch(quorate *agent);
/* Returns the reason of the last failure. */
const char *quorate_error(const quorate *agent);

/* ---- Inside a callback ---- */

quorate *quorate_agent(const quorate_call *call);
void *quorate_data(const quorate_call *call);
/* Returns the parameters of the agent's request, such as "user". */
const quorate_value *quorate_parameters(const quorate_call *call);
/* Returns the changed entry with "path", "keys" and "moved", or the item with "path" and "op".
 * In a list that the user orders, "previous" is the path of the entry before it. */
const quorate_value *quorate_entry(const quorate_call *call);
/* Reads a node of `before` or `after` of an entry, such as "mtu" or "config/mtu". If the model has no
 * such node, the callback fails with a message that says so. Each missing name needs one request. */
const quorate_value *quorate_field(quorate_call *call, const quorate_value *entry, const char *name);
/* Sets the message for the client. Return the result from the callback. */
int quorate_refuse(quorate_call *call, const char *format, ...) QUORATE_PRINTF;
/* Adds "tag", "app-tag" or "path" to the refusal. */
void quorate_detail(quorate_call *call, const char *name, const char *text);
/* Adds an edit to the change, in a callback of quorate_amendments. The default `op` is merge. */
void quorate_amend(quorate_call *call, const char *path, const char *op, const char *json);
/* Lets `callback` run when the reply to this operation has left, unless the operation fails. */
void quorate_after_reply(quorate_call *call, quorate_callback *callback);
/* Shows text of an operation in the CLI and on the web page at once. It needs its own line breaks, and
 * whole characters of UTF-8. Other clients get only the output. */
void quorate_progress(quorate_call *call, const char *text);
/* Waits until `fd` is readable or at its end, `timeout_ms` has passed, or nobody waits for the answer any
 * more: after Ctrl-C, the deadline, or the end of the session or connection. -1 means "none", as for poll.
 * Other callbacks run meanwhile, as during a request. But further operations wait for the end of this one. */
typedef enum { QUORATE_TIMEOUT, QUORATE_READABLE, QUORATE_CANCELLED } quorate_wait_result;
quorate_wait_result quorate_wait(quorate_call *call, int fd, int timeout_ms);
/* Returns whether quorate_wait, without any time, reports a cancellation. For a deferred call, it only
 * returns whether that has happened. */
int quorate_cancelled(quorate_call *call);
/* Lets the answer to an operation, a read or a login come later, from your own event loop. Other requests
 * are served meanwhile. Return 0 from the callback, and from now on use the result in place of `call`: it
 * has the parameters and the output so far, and stays valid until quorate_finish or quorate_close.
 *
 * If nobody waits for the answer any more, `cancelled` runs once, unless it is NULL. The call still needs
 * quorate_finish, there or later. quorate_data of the result is `data`. If 256 calls are deferred, or memory
 * runs out, this fails `call` and returns NULL. */
quorate_call *quorate_defer(quorate_call *call, quorate_callback *cancelled, void *data);
/* Sends the answer to a deferred call, and frees it. `result` is what a callback would return. */
void quorate_finish(quorate_call *deferred_call, int result);
/* Returns whether a provider has begun as many rows as the "limit" of its read. Further ones are dropped. */
int quorate_is_full(const quorate_call *call);
/* Puts the user of a login into a group of the access rules. */
void quorate_group(quorate_call *call, const char *group);

/* These functions write the state of a provider, or the output of an operation.
 *
 * For a list, begin each entry with quorate_row; the library sends the entries as they come. For a
 * container or an output, just put the members. `name` is NULL for the elements of an array, and
 * for the value of a provider of a leaf. quorate_end closes an object or an array. */
void quorate_row(quorate_call *call);
void quorate_put_text(quorate_call *call, const char *name, const char *text);
void quorate_put_number(quorate_call *call, const char *name, long long number); /* to 32 bits */
void quorate_put_uint64(quorate_call *call, const char *name, unsigned long long number);
/* The agent rounds the number to the digits of its type. For NaN and infinity, it leaves the leaf out. */
void quorate_put_double(quorate_call *call, const char *name, double number);
void quorate_put_bool(quorate_call *call, const char *name, int value);
void quorate_put_json(quorate_call *call, const char *name, const char *json);
/* Writes the whole state of a provider of a container or list as XML: the elements of that node. */
void quorate_put_xml(quorate_call *call, const char *xml);
void quorate_object(quorate_call *call, const char *name);
void quorate_array(quorate_call *call, const char *name);
void quorate_end(quorate_call *call);

/* ---- Values ----
 *
 * These functions accept NULL as a value. They read the member `name` of an object, or the value
 * itself if `name` is NULL. If it is missing, they return NULL, "" or 0. */

const quorate_value *quorate_member(const quorate_value *value, const char *name);
const char *quorate_text(const quorate_value *value, const char *name);
long long quorate_number(const quorate_value *value, const char *name);
int quorate_true(const quorate_value *value, const char *name);
/* Iterate over the elements of an array, or the members of an object. */
const quorate_value *quorate_first(const quorate_value *value);
const quorate_value *quorate_next(const quorate_value *value);
const char *quorate_name(const quorate_value *member);

/* ---- Requests ----
 *
 * They wait for the response, also inside a callback, and other callbacks may run meanwhile. A
 * result is valid until the next request or dispatch. A failure returns NULL or -1; see
 * quorate_error. An edit may have taken place although the connection was lost. */

/* Returns the data at `path` as an object from the root. The default datastore is running. */
const quorate_value *quorate_get(quorate *agent, const char *datastore, const char *path);
/* Does the same, and adds the default values in use. */
const quorate_value *quorate_get_with_defaults(quorate *agent, const char *datastore, const char *path);
/* Reads the configuration "before" or "after" the change that `call` votes on or commits. */
const quorate_value *quorate_get_side(quorate_call *call, const char *side, const char *path);
/* Edits running. The default `op` is merge. The agent rejects this during a vote. */
int quorate_edit(quorate *agent, const char *path, const char *op, const char *json);
/* Does the same, but startup stays as it is. */
int quorate_edit_unsaved(quorate *agent, const char *path, const char *op, const char *json);
/* Offers the first configuration of the cluster, before NETCONF opens. Returns 1 if it is written,
 * and 0 if the cluster has a configuration already. */
int quorate_initialize(quorate *agent, const char *path, const char *json);
/* Sends a notification such as {"module:name":{...}}. `path` is the node that contains it, or NULL.
 * Returns 1 if it was sent, but may be missing in a replay. */
int quorate_notify(quorate *agent, const char *path, const char *json);
/* Sends it only to one session, and does not store it. Returns 0 if it is sent. */
int quorate_notify_session(quorate *agent, long long session, const char *path, const char *json);
/* Replaces this application's targets by an array such as [{"address":"192.0.2.1"}], unless that is NULL.
 * Returns an array with their status. */
const quorate_value *quorate_call_home(quorate *agent, const char *json_targets);
/* Lets changes pass a validator of this member until it attaches again, as for the process of a pulled card.
 * NULL stands for this program, which should then end. Returns 0 after success. */
int quorate_withdraw(quorate *agent, const char *application);
/* Replaces the state at `path`. NULL removes it. */
int quorate_push(quorate *agent, const char *path, const char *json);
/* These do the same with the element of the notification, or with the elements of the container or
 * list at `path`. A leaf takes only its value. */
int quorate_notify_xml(quorate *agent, const char *path, const char *xml);
int quorate_push_xml(quorate *agent, const char *path, const char *xml);
/* Says that the hardware has lost what is below `path`, which can lack keys. Soon, `commit` gets those
 * entries again, without `before`. While the agent is away, that happens after the next connect.
 * Returns -1 only for a wrong path, or if memory runs out. */
int quorate_lost(quorate *agent, const char *path);
/* Returns 1 if the models have a node at `path`, and 0 if they do not. The path needs no keys. */
int quorate_has_node(quorate *agent, const char *path);
/* Calls an RPC or action. The result has the member "output", if there is any. */
const quorate_value *quorate_invoke(quorate *agent, const char *path, const char *json_input);
/* Sends any request, and returns its result. */
const quorate_value *quorate_request(quorate *agent, const char *method, const char *json);

/* ---- For quorate_typed.c ---- */

/* Returns a call on which quorate_put_text and its like write the members of an object, or NULL if
 * memory runs out. One of the next two functions must use the object, and frees the call. */
quorate_call *quorate_draft(quorate *agent);
const quorate_value *quorate_request_draft(quorate_call *draft, const char *method);
/* Adds the object to the "types" that the agent checks at each connect. Returns a copy of `kept`, which
 * lives as long as the application, or NULL if memory runs out. `draft` can be NULL. */
void *quorate_expect_draft(quorate *agent, quorate_call *draft, const void *kept, size_t size);
/* Writes the member "question", with which a request refers to the change of `call`. */
void quorate_put_question(quorate_call *draft, const quorate_call *call);
/* Sets the result of quorate_data. */
void quorate_set_data(quorate_call *call, void *data);

#ifdef __cplusplus
}
#endif
#endif
