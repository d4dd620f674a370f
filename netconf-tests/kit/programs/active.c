/* An active-only application. Its hardware is the file $HARDWARE, with a line for each step. */
#define _POSIX_C_SOURCE 200809L
#include "rack.h"

#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

static void note(const char *step, const char *text, long long number)
{
    FILE *file = fopen(getenv("HARDWARE"), "a");
    fprintf(file, "%s %s %s %lld\n", getenv("CARD"), step, text, number);
    fclose(file);
}

static int on_role(quorate_call *call)
{
    note("role", quorate_is_active(quorate_agent(call)) ? "active" : "standby", 0);
    return 0;
}

static int sweep(quorate_call *call)
{
    rack_fan_all fans;
    if (rack_fan_read(call, &fans))
        return 1;

    const quorate_value *request = quorate_parameters(call);
    note("sweep", quorate_text(request, "lineage"), quorate_number(request, "term"));
    for (size_t i = 0; i < fans.count; i++)
        note("keep", fans.keys[i].shelf_name, fans.values[i].name);
    rack_fan_free(&fans);
    return 0;
}

static int check(quorate_call *call, const struct rack_shelf_keys *keys, const struct rack_fan *before,
                 const struct rack_fan *after)
{
    return after && after->max_rpm > 100 ? quorate_refuse(call, "too fast for %s", getenv("CARD")) : 0;
}

static int apply(quorate_call *call, const struct rack_shelf_keys *keys, const struct rack_fan *before,
                 const struct rack_fan *after)
{
    const struct rack_fan *fan = after ? after : before;
    note("begin", keys->shelf_name, fan->name);
    while (!access(getenv("BRAKE"), F_OK))
        poll(NULL, 0, 10);
    note("end", keys->shelf_name, fan->name);
    return 0;
}

int main(void)
{
    quorate *agent = quorate_open(NULL, "rack");
    quorate_configure(agent, &(quorate_settings){.wait = 1, .deadline_ms = atoi(getenv("DEADLINE_MS"))});
    quorate_active_only(agent, on_role, NULL);
    quorate_sweep(agent, sweep, NULL);
    rack_fan_follow(agent, &(rack_fan_callbacks){.validate = check, .commit = apply});
    return quorate_run(agent);
}
