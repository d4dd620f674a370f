/* The bridge between a Quorate agent and sysrepo. src/docs/design/sysrepo.md explains how it works. */
#ifndef BRIDGE_H
#define BRIDGE_H

#include <pthread.h>
#include <stdio.h>
#include <sysrepo.h>

#include "quorate.h"

#define EACH(child, parent) \
    for (const quorate_value *child = quorate_first(parent); child; child = quorate_next(child))

/* The bridges of other members, also of other releases, recognize a collision by this text. */
#define BUSY_MESSAGE "an application of sysrepo is changing the configuration: try again"

enum {
    /* It is unusual, because sysrepo refuses two update callbacks of a module with the same priority. */
    FIRST_PRIORITY = 830830830,
    /* The options of each subscription to changes. Without the diff of all modules, sysrepo reuses the diff
     * in its shared memory for SR_EV_DONE, although the next writer may have overwritten it. */
    WATCHING = SR_SUBSCR_PASSIVE | SR_SUBSCR_CHANGE_ALL_MODULES,
    PATHS_MAX = 256, /* The agent's limit for one connection. */
    MESSAGE_BYTES = 1024
};

/* ---- support.c ---- */

typedef struct {
    char **texts;
    size_t count;
} text_list;

/* A text that grows as it is written to `out`. */
typedef struct {
    FILE *out;
    char *bytes;
    size_t length;
} growing_text;

__attribute__((format(printf, 1, 2))) void say(const char *format, ...);
__attribute__((format(printf, 1, 2), noreturn)) void die(const char *format, ...);
/* Returns a new text. Like all functions here, it ends the program if memory runs out. */
__attribute__((format(printf, 1, 2))) char *formatted(const char *format, ...);
void begin_text(growing_text *text);
char *end_text(growing_text *text);
/* Appends a text, and takes it over. */
void append(text_list *list, char *text);
int contains(const text_list *list, const char *text);
void free_list(text_list *list);
long long now_ms(void);
/* Waits until sysrepo gives one. */
sr_session_ctx_t *start_session(sr_datastore_t datastore);
/* Returns the first message about the last failure of a session. */
const char *session_error(sr_session_ctx_t *session, int result);

/* ---- main.c ---- */

/* These do not change once the threads run. */
extern struct bridge {
    sr_conn_ctx_t *sysrepo;
    const char *socket; /* NULL for the default. */
    int timeout_ms;     /* The time that the applications have for a change. */
    text_list skipped;  /* The modules that the user has taken out. */
    text_list imported; /* The modules that the user wants imported at the first start. */
    text_list modules;  /* The modules that are bridged. */
    char *node;         /* The name of this member. */
    int stop_fd;        /* It becomes readable when the program is to end. */
} bridge;

int is_stopping(void);
/* Runs `work` in a thread, for which the program waits at its end. */
void start_worker(void *(*work)(void *), void *argument);
/* Serves a connection in a thread of its own, and takes it over. */
void serve_in_worker(quorate *agent);
/* Tells systemd that the applications can start. */
void announce_readiness(void);

/* ---- modules.c ---- */

/* Returns whether a module is part of sysrepo, of netopeer2 or of the protocol. */
int is_of_server(const char *module);
int is_bridged(const struct lys_module *module);
/* Returns whether all steps of a path are in bridged modules. */
int is_bridged_path(const char *path);
/* Waits for the agent, and fills `modules` and `node`. Returns 0 if the program is to end. */
int choose_modules(void);
/* Returns sysrepo's YANG library, and in `first` the first entry of its list of modules. */
sr_data_t *read_library(sr_session_ctx_t *operational, const struct lyd_node **first);
const char *child_text(const struct lyd_node *parent, const char *name);
/* Returns the paths of the top-level nodes with bridged configuration. */
text_list configuration_paths(void);
/* Returns the modules of those nodes. */
text_list configuration_modules(void);

/* ---- trees.c: from the agent's data to libyang's ---- */

/* Why something has failed. Empty texts are unknown. */
typedef struct {
    char message[MESSAGE_BYTES], tag[64], app_tag[256], path[MESSAGE_BYTES];
} failure;

/* These return 0, or fill `why`. */
__attribute__((format(printf, 2, 3))) int fail(failure *why, const char *format, ...);
int fail_as_session(failure *why, sr_session_ctx_t *session, int result);
int refuse_with(quorate_call *call, const failure *why);
/* Adds the members of an object below `parent`. If that is NULL, they are added beside `*top`. */
int add_members(const struct ly_ctx *context, struct lyd_node *parent, struct lyd_node **top,
                const quorate_value *object, failure *why);
/* Returns the schema node of an item, or NULL if the item needs no action. */
const struct lysc_node *node_of_item(const struct ly_ctx *context, const quorate_value *item, failure *why);
/* Makes a tree of the items of the whole content. */
int tree_of_items(const struct ly_ctx *context, const quorate_value *items, struct lyd_node **top,
                  failure *why);
/* Adds the items of a change to the edit of a session. */
int edit_by_items(sr_session_ctx_t *session, const quorate_value *items, failure *why);
/* Appends `[name='value']`. */
void print_predicate(FILE *out, const char *name, const char *value);
/* Returns the length of a path without the predicates of its last step. */
size_t length_without_predicates(const char *path);

/* ---- json.c: from libyang's data to the agent's ---- */

/* A summary of edits, to notice that the agent has committed something else. */
typedef struct {
    unsigned long long values; /* The sum of the hashes of the written values. */
    long deletions;
} tally;

typedef enum {
    EXPLICIT, /* All nodes except defaults. */
    OBSERVED  /* State, and configuration that does not come from running. */
} selection;

void count_value(tally *sum, const char *value);
const char *metadata(const struct lyd_node *node, const char *module, const char *name);
int is_selected(const struct lyd_node *node, selection wanted);
void print_string(FILE *out, const char *text);
/* Prints one instance, or the members of one without braces. `sum` can be NULL. */
void print_value(FILE *out, const struct lyd_node *node, selection wanted, tally *sum);
void print_members(FILE *out, const struct lyd_node *node, selection wanted, tally *sum);

/* ---- edits.c ---- */

/* Returns the elements of `edits` for a diff of sysrepo, without brackets. What the `known` items
 * explain is left out; they can be NULL. */
char *edits_of_diff(const struct lyd_node *diff, const quorate_value *known, tally *sum);
/* Returns those that write the data of a tree. */
char *edits_of_data(const struct lyd_node *first);
/* Returns 0, or fills `why`. */
int send_edits(quorate *agent, const char *edits, failure *why);

/* ---- gates.c ---- */

/* Gate 0 holds the agent's changes. The others hold the writes of applications. */
enum { OWN_GATE = 0, GATES = 3 };

void install_gates(void);
const char *gate_module(int gate);
/* Returns the gate that is this module, or -1. */
int gate_of(const struct lys_module *module);
/* Lets the edit of a session, or a tree, change a gate. */
int touch_gate(sr_session_ctx_t *session, int gate);
void add_gate(const struct ly_ctx *context, struct lyd_node **top);
/* Returns whether the bridge has ever written to this sysrepo. */
int has_run_before(void);
/* Marks a session as that of the bridge, for the `user` and `session` in `parameters`. */
void set_originator(sr_session_ctx_t *session, const quorate_value *parameters);
int is_own_event(sr_session_ctx_t *event);

/* ---- job.c: one change of sysrepo's running ---- */

typedef enum { JOB_NONE, JOB_RUNS, JOB_AT_GATE, JOB_PASSED } job_stage;

/* Protects the job and the writes. Their threads wait on `changed`, and the main thread on wake_fd. */
extern struct handover {
    pthread_mutex_t lock;
    pthread_cond_t changed;
    int wake_fd;
} handover;

/* The time for each callback. The gate needs more than the applications, because it waits for other members. */
uint32_t callback_ms(void);
void open_handover(void);
void wake_main_thread(void);
/* Waits for wake_main_thread, for the agent if it is not NULL, or for the time. */
void sleep_main_thread(const quorate *agent, int timeout_ms);
sr_subscription_ctx_t *subscribe_own_gate(void);
/* Applies the edit of a session, or the `whole` bridged content if it is not NULL. Takes both over. */
void start_job(sr_session_ctx_t *session, sr_data_t *whole);
job_stage stage_of_job(void);
/* Returns the diff of a job that is at its gate. It stays valid until the decision. */
const struct lyd_node *hold_diff(void);
void decide_job(int may_pass);
int is_job_abandoned(void);
/* Returns 0 if the last job has succeeded, or fills `why`. */
int result_of_job(failure *why);

/* ---- datastores.c ---- */

typedef int module_filter(const struct lys_module *module);

int read_datastore(sr_datastore_t datastore, sr_data_t **data);
/* Returns whether a module is bridged, or a gate. */
int is_replaced(const struct lys_module *module);
/* These take the top-level nodes of some modules, or of all if the filter is NULL. */
char *xml_of(const sr_data_t *data, module_filter *is_wanted);
unsigned long long checksum(const sr_data_t *data, module_filter *is_wanted);
/* Returns the node of `tree` that has the path of `node`, or NULL. */
const struct lyd_node *counterpart(const struct lyd_node *tree, const struct lyd_node *node);
/* Replaces the bridged part of a datastore, and takes `*top` over. */
int replace_bridged(sr_session_ctx_t *session, struct lyd_node **top);
/* Fails the change of replace_bridged if it would undo a write that came before it had the locks. */
int check_replacement(sr_session_ctx_t *event);

/* ---- startup.c ---- */

void guard_startup(void);
void release_startup(void);
void save_now(void);
/* Returns 0 if somebody has changed the bridged part of startup since the bridge saved it. */
int is_as_saved(const sr_data_t *startup);

/* ---- unseen.c ---- */

/* Keeps the data that the bridge has not seen in files, unless the agent has them in its `items`. Sends
 * the agent what applications have written, and returns whether there is any. */
int rescue_unseen_writes(quorate *agent, const quorate_value *items);
/* Raises an alarm for writes that the data of the agent are about to replace. */
void report_lost_writes(quorate *agent, const char *cause);

/* ---- adoption.c ---- */

int has_items_of(const quorate_value *items, const char *module);
/* Starts the first import, if the agent's whole content at a revision allows it. Returns its modules. */
text_list adopt_data(const quorate_value *items, long long revision);
/* Sends edits only if running still has that revision. Returns 0, or fills `why`. */
int send_import(const char *edits, long long revision, failure *why);

/* ---- writes.c: the writes of applications ---- */

void subscribe_to_writes(void);
void end_writes(void);
/* Without the agent, a write is refused before the applications hear of it. */
void note_connection(int is_connected);
/* Returns whether an application holds a lock of sysrepo, and waits for the agent. */
int is_write_open(void);
/* During a commit, the bridge answers no vote, so a repeated write would only block the other members. */
typedef enum { SEND_ONCE, REPEAT_COLLISIONS } persistence;
/* Passes the waiting writes to the agent. */
void serve_writes(quorate *agent, persistence manner);
/* Notes that the bridge has refused a change that was made on this node. */
void note_refusal(const char *node);
/* Notes the items of a commit that the agent has made for a write. */
void count_own_commit(const quorate_value *items);
/* Returns 1 once if the writes have left sysrepo with other data than the agent. */
int have_writes_diverged(void);
/* Returns whether have_writes_diverged must be asked again soon. */
int are_writes_unchecked(void);

/* ---- changes.c ---- */

/* Follows the agent until the program is to end. Returns the exit status. */
int follow_changes(void);

/* ---- background.c ---- */

void start_background(void);
void save_soon(void);
void import_soon(const char *edits, long long revision);
/* Sends the agent what applications have written while the bridge did not run. */
void send_unseen_writes(const char *edits);
/* Returns 1 once if the agent has not taken them. */
int are_unseen_writes_refused(void);
/* Sends edits to the agent as a change like any other. */
void send_additions(const char *edits);
/* Returns 1 once if sysrepo may have other data than the agent after such a change. */
int have_additions_diverged(void);

/* ---- device.c, events.c, subscribers.c, export.c ---- */

void offer_state_and_operations(void);
void pass_notifications(void);
void end_notifications(void);
/* Lets this connection tell the applications of each new subscription. */
void pass_subscriptions(quorate *agent);
int export_device(const char *directory);

#endif
