/* The application of tools/bench --breadth. It ends when its hook has got the first content.
 *
 * usage: bench_first_content SOCKET PATH entries|items|whole */
#include <quorate.h>
#include <stdio.h>
#include <string.h>

static quorate *agent;
static long received;

static int count_one(quorate_call *call, const quorate_value *before, const quorate_value *after)
{
    (void)call, (void)before, (void)after;
    received++;
    return 0;
}

static int count_all(quorate_call *call, const quorate_value *items)
{
    (void)call;
    for (const quorate_value *item = quorate_first(items); item; item = quorate_next(item))
        received++;
    return 0;
}

static int stop(quorate_call *call)
{
    (void)call;
    quorate_stop(agent);
    return 0;
}

int main(int count, char **arguments)
{
    if (count != 4)
        return 2;
    const char *path = arguments[2], *form = arguments[3];

    agent = quorate_open(arguments[1], "first-content");
    quorate_configure(agent, &(quorate_settings){.applied = stop});
    quorate_no_wait(agent);
    if (!strcmp(form, "entries")) {
        quorate_entries(agent, path, NULL, count_one, NULL);
    } else if (!strcmp(form, "items")) {
        quorate_items(agent, path, NULL, count_one, NULL);
    } else {
        quorate_changes(agent, &(quorate_change_callbacks){.commit = count_all});
        quorate_follow(agent, path);
    }

    int status = quorate_run(agent);
    printf("%ld\n", received);
    return status;
}
