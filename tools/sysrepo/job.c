/* Applies one change of the agent to sysrepo, in a thread of its own, and holds it at the gate. */
#include "bridge.h"

#include <poll.h>
#include <string.h>
#include <sys/eventfd.h>

struct handover handover = {.lock = PTHREAD_MUTEX_INITIALIZER};

/* There is at most one job. */
static struct {
    job_stage stage;
    enum { UNDECIDED, TO_PASS, TO_FAIL } decision;
    sr_session_ctx_t *session;
    sr_data_t *whole;
    const struct lyd_node *diff;
    int is_diff_held;
    failure why;
} job;

uint32_t callback_ms(void) { return 3 * (uint32_t)bridge.timeout_ms; }

void open_handover(void)
{
    pthread_condattr_t attributes;
    pthread_condattr_init(&attributes);
    pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
    pthread_cond_init(&handover.changed, &attributes);

    handover.wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (handover.wake_fd < 0)
        die("cannot open an eventfd");
}

void wake_main_thread(void) { eventfd_write(handover.wake_fd, 1); }

void sleep_main_thread(const quorate *agent, int timeout_ms)
{
    struct pollfd wanted[] = {{.fd = handover.wake_fd, .events = POLLIN},
                              {.fd = quorate_fd(agent), .events = POLLIN},
                              {.fd = agent ? bridge.stop_fd : -1, .events = POLLIN}};
    eventfd_t count;
    if (poll(wanted, 3, timeout_ms) > 0 && wanted[0].revents)
        eventfd_read(handover.wake_fd, &count);
}

static int at_own_gate(sr_session_ctx_t *event, uint32_t id, const char *module, const char *xpath, sr_event_t kind,
                       uint32_t operation, void *data)
{
    (void)id, (void)module, (void)xpath, (void)operation, (void)data;
    if (kind != SR_EV_CHANGE || !is_own_event(event))
        return SR_ERR_OK;

    /* It gives up before sysrepo does, so that a job that passes is stored. */
    long long until_ms = now_ms() + callback_ms() - bridge.timeout_ms / 2;
    struct timespec until = {.tv_sec = until_ms / 1000, .tv_nsec = until_ms % 1000 * 1000000};
    if (job.whole && check_replacement(event))
        return SR_ERR_OPERATION_FAILED;

    pthread_mutex_lock(&handover.lock);
    job.stage = JOB_AT_GATE;
    job.diff = sr_get_change_diff(event);
    wake_main_thread();
    for (int is_late = 0; job.is_diff_held || (job.decision == UNDECIDED && !is_late);)
        is_late = pthread_cond_timedwait(&handover.changed, &handover.lock, &until);

    int may_pass = job.decision == TO_PASS;
    job.diff = NULL;
    job.stage = may_pass ? JOB_PASSED : JOB_RUNS;
    job.decision = may_pass ? TO_PASS : TO_FAIL;
    pthread_mutex_unlock(&handover.lock);
    return may_pass ? SR_ERR_OK : SR_ERR_OPERATION_FAILED;
}

sr_subscription_ctx_t *subscribe_own_gate(void)
{
    sr_session_ctx_t *session = start_session(SR_DS_RUNNING);
    sr_subscription_ctx_t *subscription = NULL;
    int result = sr_module_change_subscribe(session, gate_module(OWN_GATE), NULL, at_own_gate, NULL, 0,
                                            WATCHING, &subscription);
    if (result)
        die("cannot subscribe to %s: %s", gate_module(OWN_GATE), session_error(session, result));
    return subscription;
}

static void *run_job(void *unused)
{
    int result =
        job.whole ? replace_bridged(job.session, &job.whole->tree) : sr_apply_changes(job.session, callback_ms());
    failure why = {0};
    if (result)
        fail_as_session(&why, job.session, result);
    sr_release_data(job.whole);
    sr_session_stop(job.session);

    pthread_mutex_lock(&handover.lock);
    job.why = why;
    job.stage = JOB_NONE;
    wake_main_thread();
    pthread_mutex_unlock(&handover.lock);
    return unused;
}

void start_job(sr_session_ctx_t *session, sr_data_t *whole)
{
    pthread_mutex_lock(&handover.lock);
    job.stage = JOB_RUNS;
    job.decision = UNDECIDED;
    job.session = session;
    job.whole = whole;
    pthread_mutex_unlock(&handover.lock);

    pthread_t thread;
    if (pthread_create(&thread, NULL, run_job, NULL))
        die("cannot start a thread");
    pthread_detach(thread);
}

job_stage stage_of_job(void)
{
    pthread_mutex_lock(&handover.lock);
    job_stage stage = job.stage;
    if (stage == JOB_AT_GATE && job.decision != UNDECIDED)
        stage = job.decision == TO_PASS ? JOB_PASSED : JOB_RUNS;
    pthread_mutex_unlock(&handover.lock);
    return stage;
}

const struct lyd_node *hold_diff(void)
{
    pthread_mutex_lock(&handover.lock);
    const struct lyd_node *diff = job.diff;
    job.is_diff_held = diff != NULL;
    pthread_mutex_unlock(&handover.lock);
    return diff;
}

void decide_job(int may_pass)
{
    pthread_mutex_lock(&handover.lock);
    if (job.decision == UNDECIDED)
        job.decision = may_pass ? TO_PASS : TO_FAIL;
    job.is_diff_held = 0;
    pthread_cond_broadcast(&handover.changed);
    pthread_mutex_unlock(&handover.lock);
}

int is_job_abandoned(void)
{
    pthread_mutex_lock(&handover.lock);
    int is_abandoned = job.decision == TO_FAIL;
    pthread_mutex_unlock(&handover.lock);
    return is_abandoned;
}

int result_of_job(failure *why)
{
    pthread_mutex_lock(&handover.lock);
    *why = job.why;
    pthread_mutex_unlock(&handover.lock);
    return *why->message != 0;
}
