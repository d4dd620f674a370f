/* Passes the writes of applications to the agent.
 *
 * An update callback adds a gate to each write. At the gate, the main thread sends the diff to the
 * agent, and the write fails unless the agent commits it. */
#include "bridge.h"

#include <stdatomic.h>
#include <string.h>

enum {
    /* By default, a writer waits 5 s for a callback. */
    REPEAT_MS = 2000,
    REPEAT_PAUSE_MS = 10,
    /* After this time without a write, the agent has sent the commits of all earlier ones. */
    QUIET_MS = 300
};

typedef struct {
    enum { FREE, WAITS, IS_SENT, IS_ANSWERED, IS_COMMITTED } stage;
    char *edits;
    tally sum;
    failure why;
    long long since_ms;
} gate_state;

static gate_state gates[GATES];
static sr_subscription_ctx_t *subscriptions[GATES];

/* What was sent, less what the agent has committed. */
static tally difference;
static long long last_write_ms;
static int is_unchecked, has_diverged, has_ended;
static atomic_int is_alone;
/* True if the write that is being sent has blocked a change of a member that goes first. */
static int must_give_way;

void note_connection(int is_connected) { is_alone = !is_connected; }

/* An application can write while it applies another write, which still locks its gate. */
static int free_gate(void)
{
    pthread_mutex_lock(&handover.lock);
    int gate = gates[1].stage == IS_COMMITTED && gates[2].stage != IS_COMMITTED ? 2 : 1;
    pthread_mutex_unlock(&handover.lock);
    return gate;
}

static int at_update(sr_session_ctx_t *event, uint32_t id, const char *module, const char *xpath, sr_event_t kind,
                     uint32_t operation, void *data)
{
    (void)id, (void)module, (void)xpath, (void)operation, (void)data;
    if (kind != SR_EV_UPDATE)
        return SR_ERR_OK;

    /* The applications need not hear of a change that is refused already. */
    if (is_own_event(event))
        return is_job_abandoned() ? SR_ERR_OPERATION_FAILED : SR_ERR_OK;
    if (is_alone) {
        sr_session_set_error_message(event, "The Quorate agent does not run, so the configuration cannot change.");
        return SR_ERR_OPERATION_FAILED;
    }
    return touch_gate(event, free_gate());
}

/* A replacement of all modules changes all gates. Only the first one passes it on. */
static int is_first_gate(const struct lyd_node *diff, const gate_state *gate)
{
    for (; diff; diff = diff->next) {
        int other = gate_of(lyd_owner_module(diff));
        if (other > OWN_GATE && &gates[other] < gate)
            return 0;
    }
    return 1;
}

static int await_agent(sr_session_ctx_t *event, gate_state *gate)
{
    const struct lyd_node *diff = sr_get_change_diff(event);
    tally sum = {0};
    char *edits = is_first_gate(diff, gate) ? edits_of_diff(diff, NULL, &sum) : NULL;
    if (!edits || !*edits) {
        free(edits);
        return SR_ERR_OK;
    }

    pthread_mutex_lock(&handover.lock);
    has_diverged |= gate->stage == IS_COMMITTED;
    *gate = (gate_state){.stage = WAITS, .edits = edits, .sum = sum};
    wake_main_thread();
    while (gate->stage != IS_ANSWERED && !has_ended)
        pthread_cond_wait(&handover.changed, &handover.lock);

    failure why = gate->why;
    if (gate->stage != IS_ANSWERED)
        fail(&why, "quorate-sysrepo is stopping");
    *gate = (gate_state){.stage = *why.message ? FREE : IS_COMMITTED, .since_ms = now_ms()};
    wake_main_thread();
    pthread_mutex_unlock(&handover.lock);

    free(edits);
    if (!*why.message)
        return SR_ERR_OK;
    sr_session_set_error_message(event, "The Quorate agent has not confirmed the change: %s", why.message);
    return SR_ERR_OPERATION_FAILED;
}

static int at_gate(sr_session_ctx_t *event, uint32_t id, const char *module, const char *xpath, sr_event_t kind,
                   uint32_t operation, void *data)
{
    (void)id, (void)module, (void)xpath, (void)operation;
    gate_state *gate = data;
    if (is_own_event(event))
        return SR_ERR_OK;
    if (kind == SR_EV_CHANGE)
        return await_agent(event, gate);

    pthread_mutex_lock(&handover.lock);
    has_diverged |= kind == SR_EV_ABORT && gate->stage == IS_COMMITTED;
    gate->stage = FREE;
    wake_main_thread();
    pthread_mutex_unlock(&handover.lock);

    /* The writer waits for this, so a crash of the bridge cannot hide that it has seen the write. */
    save_now();
    return SR_ERR_OK;
}

void subscribe_to_writes(void)
{
    /* Each context of subscriptions has a thread. */
    sr_session_ctx_t *session = start_session(SR_DS_RUNNING);
    for (int gate = OWN_GATE + 1; gate < GATES; gate++) {
        int result = sr_module_change_subscribe(session, gate_module(gate), NULL, at_gate, &gates[gate], 0,
                                                WATCHING, &subscriptions[gate]);
        if (result)
            die("cannot subscribe to %s: %s", gate_module(gate), session_error(session, result));
    }

    text_list modules = configuration_modules();
    for (size_t i = 0; i < modules.count; i++) {
        const char *module = modules.texts[i];
        int result = sr_module_change_subscribe(session, module, NULL, at_update, NULL, FIRST_PRIORITY,
                                                WATCHING | SR_SUBSCR_UPDATE, &subscriptions[OWN_GATE]);
        if (result)
            die("cannot subscribe to %s. Is another quorate-sysrepo running? %s", module, session_error(session, result));
    }
    free_list(&modules);
}

void end_writes(void)
{
    pthread_mutex_lock(&handover.lock);
    has_ended = 1;
    pthread_cond_broadcast(&handover.changed);
    pthread_mutex_unlock(&handover.lock);

    for (int gate = 0; gate < GATES; gate++)
        sr_unsubscribe(subscriptions[gate]);
}

int is_write_open(void)
{
    int is_open = 0;
    pthread_mutex_lock(&handover.lock);
    for (int gate = 0; gate < GATES; gate++)
        is_open |= gates[gate].stage == WAITS || gates[gate].stage == IS_SENT;
    pthread_mutex_unlock(&handover.lock);
    return is_open;
}

void note_refusal(const char *node) { must_give_way |= strcmp(node, bridge.node) < 0; }

/* Returns whether a write was refused only because another change was under way. */
static int is_collision(const failure *why)
{
    return strstr(why->message, BUSY_MESSAGE) || strstr(why->message, "before you change running") ||
           strstr(why->message, "it is making a change of its own");
}

/* Two writes at their gates each hold the lock that the other needs for a vote. One has to fail, but not both. */
static int send_write(quorate *agent, const char *edits, persistence manner, failure *why)
{
    long long until_ms = now_ms() + REPEAT_MS;
    must_give_way = 0;
    while (send_edits(agent, edits, why)) {
        if (manner == SEND_ONCE || !is_collision(why) || must_give_way || now_ms() >= until_ms)
            return 1;

        *why = (failure){0};
        usleep(REPEAT_PAUSE_MS * 1000);
    }
    return 0;
}

void serve_writes(quorate *agent, persistence manner)
{
    pthread_mutex_lock(&handover.lock);
    for (gate_state *gate = gates; gate < gates + GATES; gate++) {
        if (gate->stage != WAITS)
            continue;

        gate->stage = IS_SENT;
        pthread_mutex_unlock(&handover.lock);
        failure why = {0};
        int has_failed = send_write(agent, gate->edits, manner, &why);
        pthread_mutex_lock(&handover.lock);

        if (!has_failed) {
            difference.values += gate->sum.values;
            difference.deletions += gate->sum.deletions;
        }
        last_write_ms = now_ms();
        is_unchecked = 1;
        gate->why = why;
        gate->stage = IS_ANSWERED;
        pthread_cond_broadcast(&handover.changed);
    }
    pthread_mutex_unlock(&handover.lock);
}

void count_own_commit(const quorate_value *items)
{
    tally committed = {0};
    failure ignored;
    const struct ly_ctx *context = sr_acquire_context(bridge.sysrepo);
    EACH(item, items) {
        const struct lysc_node *schema = node_of_item(context, item, &ignored);
        const char *op = quorate_text(item, "op");
        if (schema && !strcmp(op, "deleted"))
            committed.deletions++;
        else if (schema && (schema->nodetype & LYD_NODE_TERM) && strcmp(op, "moved"))
            count_value(&committed, quorate_text(item, "new"));
    }
    sr_release_context(bridge.sysrepo);

    difference.values -= committed.values;
    difference.deletions -= committed.deletions;
    last_write_ms = now_ms();
    is_unchecked = 1;
}

int are_writes_unchecked(void) { return is_unchecked; }

int have_writes_diverged(void)
{
    pthread_mutex_lock(&handover.lock);
    int is_quiet = now_ms() - last_write_ms >= QUIET_MS;
    for (gate_state *gate = gates; gate < gates + GATES; gate++) {
        /* No event comes if the writer has died. */
        if (gate->stage == IS_COMMITTED && now_ms() - gate->since_ms > bridge.timeout_ms) {
            gate->stage = FREE;
            has_diverged = 1;
        }
        is_quiet &= gate->stage == FREE;
    }

    /* The agent reports only the container if all its content is deleted, so it can count fewer deletions. */
    if (is_quiet) {
        has_diverged |= difference.values || difference.deletions < 0;
        difference = (tally){0};
        is_unchecked = 0;
    }
    int result = has_diverged;
    has_diverged = 0;
    pthread_mutex_unlock(&handover.lock);
    return result;
}
