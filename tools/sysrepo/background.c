/* Work for which no client waits: saving running to startup, and sending data that only sysrepo has. */
#include "bridge.h"

#include <poll.h>
#include <sys/eventfd.h>

enum { SAVE_AFTER_MS = 1000, ADDITIONS_MAX = 1000, SEND_ATTEMPTS = 10, SEND_PAUSE_MS = 200 };

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static long long save_at_ms;
static text_list additions;
static char *import_edits;
static long long import_revision;
static int has_diverged, has_unseen_writes, has_refused_writes, wake_fd;

void save_soon(void)
{
    pthread_mutex_lock(&lock);
    if (!save_at_ms) {
        save_at_ms = now_ms() + SAVE_AFTER_MS;
        eventfd_write(wake_fd, 1);
    }
    pthread_mutex_unlock(&lock);
}

void send_additions(const char *edits)
{
    pthread_mutex_lock(&lock);
    if (additions.count < ADDITIONS_MAX)
        append(&additions, formatted("%s", edits));
    else
        has_diverged = 1;
    eventfd_write(wake_fd, 1);
    pthread_mutex_unlock(&lock);
}

int have_additions_diverged(void)
{
    pthread_mutex_lock(&lock);
    int result = has_diverged;
    has_diverged = 0;
    pthread_mutex_unlock(&lock);
    return result;
}

void send_unseen_writes(const char *edits)
{
    pthread_mutex_lock(&lock);
    has_unseen_writes = 1;
    pthread_mutex_unlock(&lock);
    send_additions(edits);
}

int are_unseen_writes_refused(void)
{
    pthread_mutex_lock(&lock);
    int result = has_refused_writes;
    has_refused_writes = 0;
    pthread_mutex_unlock(&lock);
    return result;
}

void import_soon(const char *edits, long long revision)
{
    pthread_mutex_lock(&lock);
    free(import_edits);
    import_edits = formatted("%s", edits);
    import_revision = revision;
    eventfd_write(wake_fd, 1);
    pthread_mutex_unlock(&lock);
}

/* After a failure, the main thread attaches again, and decides anew. */
static void send_waiting_import(void)
{
    pthread_mutex_lock(&lock);
    char *edits = import_edits;
    long long revision = import_revision;
    import_edits = NULL;
    pthread_mutex_unlock(&lock);

    failure why = {0};
    if (edits && send_import(edits, revision, &why)) {
        say("the agent does not take the first import: %s", why.message);
        pthread_mutex_lock(&lock);
        has_diverged = 1;
        pthread_mutex_unlock(&lock);
        wake_main_thread();
    }
    free(edits);
}

/* This connection is an ordinary user, so that all members apply the additions in the same order. */
static void send_all(quorate *agent, text_list *waiting)
{
    for (size_t i = 0; i < waiting->count; i++) {
        failure why = {0};
        int has_failed, attempts = 0;
        while ((has_failed = send_edits(agent, waiting->texts[i], &why)) && ++attempts < SEND_ATTEMPTS && !is_stopping())
            usleep(SEND_PAUSE_MS * 1000);
        if (has_failed)
            say("the agent does not take data that only sysrepo has: %s", why.message);

        /* Unseen writes may change nothing in the agent. Then no commit ends the wait for them. */
        pthread_mutex_lock(&lock);
        has_diverged |= has_failed || has_unseen_writes;
        has_refused_writes |= has_failed && has_unseen_writes && !is_stopping();
        has_unseen_writes = 0;
        pthread_mutex_unlock(&lock);
        wake_main_thread();
    }
    free_list(waiting);
}

static void *work(void *unused)
{
    quorate *agent = quorate_open(bridge.socket, "sysrepo-additions");
    for (int is_last = 0; !is_last;) {
        eventfd_t count;
        eventfd_read(wake_fd, &count);
        is_last = is_stopping();
        send_waiting_import();

        pthread_mutex_lock(&lock);
        text_list waiting = additions;
        additions = (text_list){0};
        long long left_ms = save_at_ms ? save_at_ms - now_ms() : -1;
        int is_due = save_at_ms && (left_ms <= 0 || is_last);
        if (is_due)
            save_at_ms = 0;
        pthread_mutex_unlock(&lock);

        int has_work = is_due || waiting.count;
        send_all(agent, &waiting);
        if (is_due)
            save_now();

        struct pollfd wanted[] = {{.fd = wake_fd, .events = POLLIN}, {.fd = bridge.stop_fd, .events = POLLIN}};
        poll(wanted, 2, has_work ? 0 : (int)left_ms);
    }
    quorate_close(agent);
    return unused;
}

void start_background(void)
{
    wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (wake_fd < 0)
        die("cannot open an eventfd");
    start_worker(work, NULL);
}
