/* The main thread: follows the changes of the agent, and keeps sysrepo's running equal to its data. */
#include "bridge.h"

#include <string.h>

enum { RETRY_MIN_MS = 100, RETRY_MAX_MS = 30000, CHECK_MS = 100, VOTE_MARGIN_MS = 2000 };

/* True while sysrepo may have other data than the agent. The next change then brings the whole content. */
static int is_behind = 1;
/* The time to attach again, for which the agent sends the whole content, or 0. */
static long long retry_at_ms;
static int retry_ms = RETRY_MIN_MS;
/* True from the start of a job for a prepare until its decision. */
static int is_prepared;
/* At the first start: the modules for which only sysrepo has data, until the agent has them too. */
static text_list unadopted;
static int is_ready, has_had_content;

static void fall_behind(void)
{
    is_behind = 1;
    if (retry_at_ms)
        return;
    retry_at_ms = now_ms() + retry_ms;
    retry_ms = 2 * retry_ms < RETRY_MAX_MS ? 2 * retry_ms : RETRY_MAX_MS;
}

/* Waits while a job runs that has not come to its gate. A write of an application goes first,
 * because it may hold the lock for which the job waits. */
static int await_job(long long until_ms, failure *why)
{
    for (job_stage stage; (stage = stage_of_job()) == JOB_RUNS || stage == JOB_PASSED || is_write_open();) {
        long long left_ms = until_ms - now_ms();
        if (is_write_open() && stage == JOB_AT_GATE)
            break;
        if (is_write_open()) {
            strcpy(why->tag, "in-use");
            return fail(why, BUSY_MESSAGE);
        }
        if (left_ms <= 0)
            return fail(why, "an application of sysrepo has not answered in %d s", bridge.timeout_ms / 1000);
        sleep_main_thread(NULL, (int)left_ms);
    }
    return 0;
}

/* Returns the whole content after a change: that of a first commit, or else that of an open vote. */
static sr_data_t *whole_content(quorate_call *call, const quorate_value *items, failure *why)
{
    int is_first = quorate_true(quorate_parameters(call), "first");
    const quorate_value *after = is_first ? NULL : quorate_get_side(call, "after", NULL);
    if (!is_first && !after) {
        fail(why, "%s", quorate_error(quorate_agent(call)));
        return NULL;
    }

    const struct ly_ctx *context = sr_acquire_context(bridge.sysrepo);
    sr_data_t *whole;
    if (sr_acquire_data(bridge.sysrepo, NULL, &whole))
        die("out of memory");
    if (is_first ? tree_of_items(context, items, &whole->tree, why) : add_members(context, NULL, &whole->tree, after, why)) {
        sr_release_data(whole);
        return NULL;
    }
    add_gate(context, &whole->tree);
    return whole;
}

/* Asks the applications about a change. After success, its job is at the gate. */
static int bring_to_gate(quorate_call *call, const quorate_value *items, failure *why)
{
    long long until_ms = now_ms() + bridge.timeout_ms;
    if (await_job(until_ms, why))
        return 1;

    sr_session_ctx_t *session = start_session(SR_DS_RUNNING);
    set_originator(session, quorate_parameters(call));
    sr_data_t *whole = is_behind ? whole_content(call, items, why) : NULL;
    int result = is_behind || edit_by_items(session, items, why) ? 0 : touch_gate(session, OWN_GATE);
    if (result)
        fail_as_session(why, session, result);
    if (*why->message) {
        sr_session_stop(session);
        return 1;
    }

    start_job(session, whole);
    if (await_job(until_ms, why)) {
        decide_job(0);
        return 1;
    }
    if (stage_of_job() == JOB_AT_GATE)
        return 0;
    if (!result_of_job(why))
        die("sysrepo has stored a change without asking the bridge");
    return 1;
}

/* Lets the job pass its gate, and waits until the applications have applied it. They may write meanwhile. */
static int finish_job(quorate_call *call, const quorate_value *items, failure *why)
{
    /* Each member has the same additions, or similar ones. Those of the client's member count. */
    int is_origin = !strcmp(quorate_text(quorate_parameters(call), "node"), bridge.node);
    const struct lyd_node *diff = is_origin && !is_behind ? hold_diff() : NULL;
    char *additions = diff ? edits_of_diff(diff, items, NULL) : NULL;
    decide_job(1);

    while (stage_of_job() != JOB_NONE) {
        serve_writes(quorate_agent(call), SEND_ONCE);
        sleep_main_thread(NULL, CHECK_MS);
    }
    int has_failed = result_of_job(why);
    if (!has_failed && additions && *additions)
        send_additions(additions);
    free(additions);
    if (has_failed)
        return 1;

    free_list(&unadopted);
    is_behind = 0;
    retry_at_ms = 0;
    retry_ms = RETRY_MIN_MS;
    /* After a crash, startup shows what the bridge has seen. Some applications also read it when they start. */
    save_now();
    return 0;
}

static int abort_change(quorate_call *call, const quorate_value *items)
{
    (void)call, (void)items;
    is_prepared = 0;
    decide_job(0);
    return 0;
}

static int prepare(quorate_call *call, const quorate_value *items)
{
    for (size_t i = 0; i < unadopted.count; i++)
        if (!has_items_of(items, unadopted.texts[i]))
            return quorate_refuse(call, "this would delete the data of %s that only sysrepo has: first import those "
                                        "of quorate-sysrepo export", unadopted.texts[i]);

    failure why = {0};
    decide_job(0);
    is_prepared = !bring_to_gate(call, items, &why);
    if (!is_prepared)
        note_refusal(quorate_text(quorate_parameters(call), "node"));
    return is_prepared ? 0 : refuse_with(call, &why);
}

/* Applies a change on which the applications have not voted. */
static int apply_at_once(quorate_call *call, const quorate_value *items, failure *why)
{
    int is_first = quorate_true(quorate_parameters(call), "first");
    if (is_behind && !is_first)
        return fail(why, "sysrepo lacks an earlier change");
    return bring_to_gate(call, items, why) || finish_job(call, items, why);
}

static int commit(quorate_call *call, const quorate_value *items)
{
    const quorate_value *parameters = quorate_parameters(call);
    int is_first = quorate_true(parameters, "first");
    if (quorate_true(parameters, "own")) {
        count_own_commit(items);
        return is_behind ? quorate_refuse(call, "sysrepo lacks an earlier change") : 0;
    }

    failure why = {0};
    int is_held = is_prepared && quorate_member(parameters, "question") && stage_of_job() == JOB_AT_GATE;
    is_prepared = 0;
    if (!is_held)
        decide_job(0);
    is_behind |= is_first;

    int has_unseen_writes = !has_had_content && rescue_unseen_writes(quorate_agent(call), items);
    has_had_content = 1;
    if (is_first)
        free_list(&unadopted);
    if (is_first && !is_ready && !has_run_before())
        unadopted = adopt_data(items, quorate_number(parameters, "revision"));
    if (is_first && (unadopted.count || has_unseen_writes))
        return 0;

    if (!(is_held ? finish_job(call, items, &why) : apply_at_once(call, items, &why))) {
        if (!is_ready)
            announce_readiness();
        is_ready = 1;
        return 0;
    }

    fall_behind();
    say("sysrepo does not have revision %lld: %s", quorate_number(parameters, "revision"), why.message);
    return refuse_with(call, &why);
}

static quorate *attach(const text_list *paths)
{
    quorate *agent = quorate_open(bridge.socket, "sysrepo");
    quorate_configure(agent, &(quorate_settings){.deadline_ms = bridge.timeout_ms + VOTE_MARGIN_MS});
    quorate_serial(agent);
    quorate_no_retry(agent); /* It attaches again instead. */
    quorate_leftovers(agent, QUORATE_LEFTOVERS_SWEEP); /* The whole content replaces that of sysrepo. */
    quorate_changes(agent, &(quorate_change_callbacks){.prepare = prepare, .commit = commit, .abort = abort_change});
    if (paths->count > PATHS_MAX)
        quorate_follow(agent, "/");
    for (size_t i = 0; paths->count <= PATHS_MAX && i < paths->count; i++)
        quorate_follow(agent, paths->texts[i]);
    return agent;
}

static int time_to_sleep(const quorate *agent)
{
    int timeout_ms = quorate_timeout_ms(agent);
    int has_timer = retry_at_ms || are_writes_unchecked();
    return has_timer && (timeout_ms < 0 || timeout_ms > CHECK_MS) ? CHECK_MS : timeout_ms;
}

int follow_changes(void)
{
    text_list paths = configuration_paths();
    quorate *agent = attach(&paths);
    if (!paths.count)
        announce_readiness();

    int status = 0;
    while (!is_stopping() && !(status = quorate_dispatch(agent) < 0)) {
        note_connection(quorate_fd(agent) >= 0);
        serve_writes(agent, REPEAT_COLLISIONS);
        if (are_unseen_writes_refused())
            report_lost_writes(agent, "the agent has refused writes that sysrepo got without the bridge");
        if (have_writes_diverged() | have_additions_diverged())
            fall_behind();

        if (retry_at_ms && now_ms() >= retry_at_ms && !is_prepared && !is_write_open()) {
            retry_at_ms = 0;
            quorate_close(agent);
            agent = attach(&paths);
        }
        sleep_main_thread(agent, is_write_open() ? 0 : time_to_sleep(agent));
    }
    if (status)
        say("%s", quorate_error(agent));

    quorate_close(agent);
    free_list(&paths);
    decide_job(0);
    await_job(now_ms() + bridge.timeout_ms, &(failure){0});
    return status;
}
