/* Does the same as slow.py. But its commit returns, because all callbacks share one thread. */
#define _POSIX_C_SOURCE 200809L
#include <poll.h>
#include <quorate.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

enum { EUROS = 2000000 };

static void talk(quorate_call *call)
{
    static char text[3 * EUROS + 1];
    for (size_t i = 0; i < EUROS; i++)
        memcpy(text + 3 * i, "€", 3);
    quorate_progress(call, text);
    quorate_wait(call, -1, 1);
}

/* Runs a child that writes one byte, and then nothing until it is killed or this process ends. */
static void run_child(quorate_call *call)
{
    int input[2], output[2];
    char byte = 0;
    if (pipe(input) || pipe(output))
        return;
    pid_t child = fork();
    if (!child) {
        close(input[1]);
        _exit(write(output[1], &byte, 1) + read(input[0], &byte, 1) < 0);
    }

    if (child > 0) {
        while (quorate_wait(call, output[0], -1) == QUORATE_READABLE && read(output[0], &byte, 1) > 0)
            ;
        kill(child, SIGKILL);
        waitpid(child, NULL, 0);
    }
    for (int i = 0; i < 2; i++) {
        close(input[i]);
        close(output[i]);
    }
}

/* The operations "later" wait here for an operation "finish". */
static quorate_call *waiting[4];

static int finish(quorate_call *call)
{
    const char *how = quorate_text(quorate_member(quorate_parameters(call), "input"), "how");
    const char *outcome = quorate_cancelled(call) ? "cancelled" : "done";
    *(quorate_call **)quorate_data(call) = NULL;
    printf("%s %s\n", how, outcome);
    quorate_put_text(call, "outcome", outcome);
    quorate_finish(call, 0);
    return 0;
}

static int defer(quorate_call *call)
{
    quorate_call **place = waiting;
    while (*place)
        place++;
    *place = quorate_defer(call, finish, place);
    quorate_progress(*place, "later ü\n");
    return 0;
}

static int work(quorate_call *call)
{
    const char *how = quorate_text(quorate_member(quorate_parameters(call), "input"), "how");
    if (!strcmp(how, "later"))
        return defer(call);
    for (int i = 0; i < 4 && !strcmp(how, "finish"); i++)
        if (waiting[i])
            finish(waiting[i]);

    char line[32];
    snprintf(line, sizeof line, "%s ü\n", how);
    quorate_progress(call, line);

    if (!strcmp(how, "talk"))
        talk(call);
    else if (!strcmp(how, "sleep"))
        quorate_wait(call, -1, 3600 * 1000);
    else if (!strcmp(how, "child"))
        run_child(call);
    while (!strcmp(how, "ask") && !quorate_cancelled(call))
        poll(NULL, 0, 1);

    const char *outcome = quorate_cancelled(call) ? "cancelled" : "done";
    quorate_progress(call, "end\n");
    printf("%s %s\n", how, outcome);
    quorate_put_text(call, "outcome", outcome);
    return 0;
}

static int rows(quorate_call *call)
{
    const quorate_value *after = quorate_member(quorate_parameters(call), "after");
    int has_limit = quorate_member(quorate_parameters(call), "limit") != NULL;
    long long id = after ? quorate_number(after, "id") + 1 : 0;

    /* The library drops the two rows beyond the limit. */
    for (int beyond = 0; has_limit ? beyond < 2 : id < 5; id++) {
        beyond += quorate_is_full(call);
        quorate_row(call);
        quorate_put_number(call, "id", id);
    }
    return 0;
}

static int commit(quorate_call *call, const quorate_value *before, const quorate_value *after)
{
    (void)call;
    (void)before;
    (void)after;
    puts("commit");
    return 0;
}

int main(void)
{
    quorate *agent = quorate_open(NULL, "slow");
    setvbuf(stdout, NULL, _IOLBF, 0);
    quorate_operation(agent, "/slow:work", work, NULL);
    quorate_provide_ordered(agent, "/slow:rows/row", rows, NULL);
    quorate_entries(agent, "/slow:jobs/job", NULL, commit, NULL);
    return quorate_run(agent);
}
