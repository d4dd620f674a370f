/* The applications in C for tools/bench --applications. Each prints a line when it is in service.
 *
 * usage: bench_application voter NAME | observer NAME PATH [MERGE_MS] | provider NAME ROWS */
#include <quorate.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define ROUTES "/bench-routes:routes/route"

static long rows;

static int announce(quorate_call *call)
{
    static int is_announced;
    (void)call;
    if (!is_announced) {
        is_announced = 1;
        puts("in service");
        fflush(stdout);
    }
    return 0;
}

static int check(quorate_call *call, const quorate_value *before, const quorate_value *after)
{
    (void)before;
    if (!strcmp(quorate_text(after, "next-hop"), "0.0.0.0"))
        return quorate_refuse(call, "a route needs a next hop");
    return announce(call);
}

static int apply(quorate_call *call, const quorate_value *before, const quorate_value *after)
{
    (void)call, (void)before, (void)after;
    return 0;
}

static int ports(quorate_call *call)
{
    for (long number = 0; number < rows; number++) {
        char name[32];
        sprintf(name, "port%ld", number);
        quorate_row(call);
        quorate_put_text(call, "name", name);
        quorate_put_bool(call, "up", 1);
        quorate_put_number(call, "speed", 1000);
        quorate_put_uint64(call, "packets", (unsigned long long)number);
    }
    return 0;
}

int main(int count, char **arguments)
{
    if (count < 3)
        return 2;
    quorate *agent = quorate_open(NULL, arguments[2]);
    if (count == 3) {
        quorate_entries(agent, ROUTES, check, apply, NULL);
    } else if (!strcmp(arguments[1], "observer")) {
        quorate_configure(agent, &(quorate_settings){.applied = announce});
        quorate_merge(agent, count > 4 ? atoi(arguments[4]) : 0);
        if (!strcmp(arguments[3], ROUTES))
            quorate_entries(agent, ROUTES, NULL, apply, NULL);
        else
            quorate_items(agent, arguments[3], NULL, apply, NULL);
    } else {
        rows = atol(arguments[3]);
        quorate_configure(agent, &(quorate_settings){.connected = announce});
        quorate_provide(agent, "/bench-device:ports/port", ports, NULL);
    }
    return quorate_run(agent);
}
