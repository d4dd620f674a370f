/* Handles what sysrepo has got while the bridge did not run, before the data of the agent replace it. */
#include "bridge.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>

enum { KEPT_FILES_MAX = 8 };

/* The first file that this process has kept. */
static char *kept_file;

static char *kept_path(int number) { return formatted("%s/quorate-sysrepo-kept-%d.xml", sr_get_repo_path(), number); }

/* Returns the first free number, or else that of the oldest file. File 1 stays: it can be that of the first start. */
static int next_number(void)
{
    int oldest = 0;
    time_t oldest_time = 0;
    for (int number = 1; number <= KEPT_FILES_MAX; number++) {
        struct stat status;
        char *path = kept_path(number);
        int is_free = lstat(path, &status);
        free(path);
        if (is_free)
            return number;

        if (number > 1 && (!oldest || status.st_mtime < oldest_time)) {
            oldest = number;
            oldest_time = status.st_mtime;
        }
    }
    return oldest;
}

static void write_kept(const char *datastore, const char *xml)
{
    /* The data can have keys and hashes of passwords. */
    char *path = kept_path(next_number());
    unlink(path);
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL, 0600);
    if (fd < 0 || dprintf(fd, "%s", xml) < 0 || fsync(fd) || close(fd)) {
        int reason = errno;
        unlink(path);
        die("cannot keep the %s of sysrepo in %s: %s", datastore, path, strerror(reason));
    }

    say("the %s of sysrepo differs from the agent's data, and is kept in a file. If you miss something, run: "
        "quorate import --merge %s", datastore, path);
    if (kept_file)
        free(path);
    else
        kept_file = path;
}

void report_lost_writes(quorate *agent, const char *cause)
{
    char *message = kept_file ? formatted("%s. They are in %s", cause, kept_file) : formatted("%s", cause);
    quorate_call *parameters = quorate_draft(agent);
    if (!parameters)
        die("out of memory");
    quorate_put_text(parameters, "message", message);

    /* The next start finds the same writes, because nothing has replaced them. */
    if (!quorate_request_draft(parameters, "discarded"))
        die("%s, and no alarm can say so: %s", cause, quorate_error(agent));
    free(message);
}

static struct lyd_node *diff_of(const struct lyd_node *before, const sr_data_t *after)
{
    struct lyd_node *diff = NULL;
    if (lyd_diff_siblings(before, after ? after->tree : NULL, 0, &diff))
        die("cannot compare the data of sysrepo");
    return diff;
}

/* Writes the bridged data to a file, unless they are empty or equal the `items`. Returns whether they differ. */
static int keep(const char *datastore, const sr_data_t *data, const quorate_value *items)
{
    struct lyd_node *of_agent = NULL;
    tree_of_items(sr_acquire_context(bridge.sysrepo), items, &of_agent, &(failure){0});
    struct lyd_node *diff = diff_of(of_agent, data);
    char *edits = edits_of_diff(diff, NULL, NULL);
    char *xml = xml_of(data, is_bridged);
    int differs = *edits != 0;
    if (differs && *xml)
        write_kept(datastore, xml);

    free(xml);
    free(edits);
    lyd_free_all(diff);
    lyd_free_all(of_agent);
    sr_release_context(bridge.sysrepo);
    return differs;
}

/* Returns whether a diff changes a gate. */
static int has_gate(const struct lyd_node *diff)
{
    while (diff && gate_of(lyd_owner_module(diff)) < 0)
        diff = diff->next;
    return diff != NULL;
}

int rescue_unseen_writes(quorate *agent, const quorate_value *items)
{
    sr_data_t *running = NULL;
    sr_data_t *startup = NULL;
    if (read_datastore(SR_DS_RUNNING, &running) || read_datastore(SR_DS_STARTUP, &startup))
        die("cannot read the data of sysrepo");

    struct lyd_node *diff = diff_of(startup ? startup->tree : NULL, running);
    char *edits = edits_of_diff(diff, NULL, NULL);
    int is_startup_known = has_run_before() && is_as_saved(startup);
    int differs = (*edits || !is_startup_known) && keep("running", running, items);
    if (*edits && !is_startup_known)
        keep("startup", startup, items);

    /* Each change that the bridge sees changes a gate. If all of those were saved, it has seen none of the rest. */
    int is_sent = *edits && is_startup_known && !has_gate(diff);
    if (is_sent) {
        say("applications have written to sysrepo without the bridge: the agent gets that now");
        send_unseen_writes(edits);
    } else if (*edits && is_startup_known) {
        say("the bridge has ended in the middle of a change: the agent's data replace running");
    } else if (!is_startup_known && has_run_before()) {
        say("the startup of sysrepo is not what the bridge has saved: the agent's data replace it, and running");
    }
    if (!is_sent && *edits && differs && has_run_before())
        report_lost_writes(agent, "sysrepo may have got writes without the bridge, which it cannot pass on");

    free(edits);
    lyd_free_all(diff);
    sr_release_data(running);
    sr_release_data(startup);
    return is_sent;
}
