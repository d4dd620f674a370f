/* Prints a default value and whom it has overtaken, and ends. installed.py does the same. */
#include <quorate.h>
#include <stdio.h>

static int commit(quorate_call *call, const quorate_value *before, const quorate_value *after)
{
    const quorate_value *overtaken = quorate_member(quorate_parameters(call), "overtaken");
    const quorate_value *read = quorate_get_with_defaults(quorate_agent(call), NULL, "/switch:link");
    printf("%d %d %s\n", quorate_true(after, "auto"), quorate_true(quorate_member(read, "switch:link"), "auto"),
           quorate_text(quorate_first(overtaken), NULL));
    quorate_stop(quorate_agent(call));
    return before != NULL;
}

int main(void)
{
    quorate *agent = quorate_open(NULL, "c");
    quorate_configure(agent, &(quorate_settings){.deadline_ms = 2});
    quorate_after(agent, "absent");
    quorate_entries(agent, "/switch:link", NULL, commit, NULL);
    return quorate_run(agent);
}
