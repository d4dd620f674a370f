/* Follows whole changes, as code for sysrepo does. A second connection is idle between its requests. */
#include <stdio.h>
#include <string.h>

#include "quorate.h"

static quorate *sender;

static int count_items(const quorate_value *items, const char *value)
{
    int count = 0;
    for (const quorate_value *item = quorate_first(items); item; item = quorate_next(item))
        count += !strcmp(quorate_text(item, "new"), value);
    return count;
}

static int prepare(quorate_call *call, const quorate_value *items)
{
    printf("prepare %d\n", count_items(items, "100"));
    return count_items(items, "13") ? quorate_refuse(call, "unlucky") : 0;
}

static int abort_change(quorate_call *call, const quorate_value *items)
{
    (void)call;
    printf("abort %d\n", count_items(items, "100"));
    return 0;
}

static int commit(quorate_call *call, const quorate_value *items)
{
    if (quorate_notify_xml(sender, NULL, "<opened><door>front</door></opened>") < 0)
        return quorate_refuse(call, "%s", quorate_error(sender));
    printf("commit %d\n", count_items(items, "100"));
    return 0;
}

static int check(quorate_call *call, const quorate_value *before, const quorate_value *after)
{
    (void)before;
    int has_speed = quorate_field(call, after, "speed") != NULL;
    return has_speed && quorate_number(after, "speed") == 7 && quorate_field(call, after, "sped");
}

static int health(quorate_call *call)
{
    quorate_put_xml(call, "<health><load>3</load></health>");
    return 0;
}

int main(void)
{
    quorate *agent = quorate_open(NULL, "whole");
    sender = quorate_open(NULL, "sender");
    setvbuf(stdout, NULL, _IOLBF, 0);
    quorate_serial(agent);
    quorate_follow(agent, "/box:ports");
    quorate_changes(agent, &(quorate_change_callbacks){.prepare = prepare, .commit = commit, .abort = abort_change});
    quorate_entries(agent, "/box:ports/port", check, NULL, NULL);
    quorate_provide(agent, "/box:health", health, NULL);
    return quorate_run(agent);
}
