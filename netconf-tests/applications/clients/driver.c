/* Drives the bridges or the ports of the module plant. driver.rs describes its hardware. */
#define _POSIX_C_SOURCE 200809L
#include <errno.h>
#include <glob.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "quorate.h"

enum { TEXT = 128 };

static const char *list;
static char path[TEXT];
static int is_bridge;

static const char *place(const quorate_value *entry, char *text)
{
    if (is_bridge)
        snprintf(text, TEXT, "slots/%s", quorate_text(entry, "name"));
    else
        snprintf(text, TEXT, "slots/%s/%s", quorate_text(entry, "bridge"), quorate_text(entry, "slot"));
    return text;
}

static int say(const char *what, quorate_call *call, const quorate_value *before, const quorate_value *after)
{
    const char *previous = strchr(quorate_text(quorate_entry(call), "previous"), '\'');
    printf("%s %s %s", what, !after ? "delete" : before ? "modify" : "create", quorate_text(after ? after : before, "name"));
    if (previous && !strcmp(what, "commit"))
        printf(" behind %.*s", (int)strcspn(previous + 1, "'"), previous + 1);
    printf("\n");
    return fflush(stdout);
}

static int has_fault(const char *fault, const char *name)
{
    char file[TEXT];
    snprintf(file, sizeof file, "%s-%s", fault, name);
    return !access(file, F_OK);
}

static int fails(const char *name)
{
    while (has_fault("hang", list))
        poll(NULL, 0, 20);
    return has_fault("fail", list) || has_fault("fail", name);
}

static int is_owner(const quorate_value *entry)
{
    char text[TEXT], owner[TEXT] = {0};
    return readlink(place(entry, text), owner, sizeof owner - 1) > 0 && !strcmp(owner, quorate_text(entry, "name"));
}

static int apply(quorate_call *call, const quorate_value *before, const quorate_value *after)
{
    char text[TEXT];
    if (fails(quorate_text(after ? after : before, "name")))
        return quorate_refuse(call, "the bus is busy");
    if (before && (is_bridge ? !after : is_owner(before)) && remove(place(before, text)) && errno != ENOENT)
        return quorate_refuse(call, "%s", strerror(errno));
    if (after && is_bridge && mkdir(place(after, text), 0777) && errno != EEXIST)
        return quorate_refuse(call, "%s", strerror(errno));
    if (after && !is_bridge && !is_owner(after) && symlink(quorate_text(after, "name"), place(after, text)))
        return quorate_refuse(call, "%s", strerror(errno));
    return say("commit", call, before, after);
}

int sweep(quorate_call *call)
{
    const quorate_value *data = fails("sweep") ? NULL : quorate_get_side(call, "after", path);
    if (!data)
        return quorate_refuse(call, "the bus is busy");

    glob_t found = {0};
    int result = 0;
    glob(is_bridge ? "slots/*" : "slots/*/*", 0, NULL, &found);
    for (size_t i = 0; i < found.gl_pathc; i++) {
        char text[TEXT];
        const quorate_value *entry = quorate_first(quorate_member(quorate_member(data, "plant:plant"), list));
        while (entry && (strcmp(place(entry, text), found.gl_pathv[i]) || !(is_bridge || is_owner(entry))))
            entry = quorate_next(entry);
        if (!entry && remove(found.gl_pathv[i]))
            result = quorate_refuse(call, "%s", strerror(errno));
    }
    globfree(&found);
    return result;
}

static int prepare(quorate_call *call, const quorate_value *before, const quorate_value *after)
{
    return say("prepare", call, before, after);
}

static int release(quorate_call *call, const quorate_value *before, const quorate_value *after)
{
    return say("abort", call, before, after);
}

static void report_loss(quorate *agent)
{
    char name[TEXT], lost[TEXT] = {0};
    snprintf(name, sizeof name, "lost-%s", list);
    FILE *file = fopen(name, "r");
    if (!file)
        return;
    if (fgets(lost, sizeof lost, file) && !quorate_lost(agent, lost))
        remove(name);
    fclose(file);
}

int main(void)
{
    const char *hardware = getenv("HARDWARE");
    list = getenv("DRIVER");
    if (!list || !hardware || chdir(hardware))
        return 1;
    is_bridge = !strcmp(list, "bridge");
    snprintf(path, sizeof path, "/plant:plant/%s", list);

    quorate *agent = quorate_open(NULL, list);
    quorate_configure(agent, &(quorate_settings){.deadline_ms = 1000});
    if (!is_bridge)
        quorate_after(agent, "bridge");
    quorate_entries(agent, path, getenv("VOTES") ? prepare : NULL, apply, &(quorate_options){.abort = release});
    if (getenv("SEND"))
        quorate_leftovers(agent, QUORATE_LEFTOVERS_SEND);
    else if (!getenv("PLAIN"))
        quorate_sweep(agent, sweep, NULL);
    while (quorate_dispatch(agent) == 0) {
        struct pollfd input = {.fd = quorate_fd(agent), .events = POLLIN};
        poll(&input, 1, quorate_timeout_ms(agent) ? 20 : 0);
        report_loss(agent);
    }
    return quorate_run(agent);
}
