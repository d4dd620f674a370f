/* Gives the agent odd values, for test_values.py. */
#include <math.h>
#include <quorate.h>
#include <stdio.h>

#define ODD_TEXT "a\x1b\xff\n\\\"nan\\\""

static int report(quorate_call *call)
{
    const double powers[] = {-3.0103, 1e-7, NAN, -NAN, INFINITY, -INFINITY, 1e300};
    for (int i = 0; i < (int)(sizeof powers / sizeof *powers); i++) {
        char json[400];
        snprintf(json, sizeof json, "%F", powers[i]);

        quorate_row(call);
        quorate_put_double(call, "frequency", i + 0.1);
        quorate_object(call, "reading");
        quorate_put_text(call, "text", "a\x1b\xff\"\\");
        quorate_put_double(call, "power", powers[i]);
        quorate_put_json(call, "count", json + (i == 0));
    }
    return 0;
}

static int measure(quorate_call *call)
{
    quorate *agent = quorate_agent(call);
    char json[100];
    snprintf(json, sizeof json, "{\"meter:measured\":\n{\"text\":\"%s\",\"power\":%f}}", ODD_TEXT, -INFINITY);
    if (quorate_notify(agent, NULL, json) < 0 || quorate_push(agent, "/meter:status/text", "\"" ODD_TEXT "\""))
        return quorate_refuse(call, "%s", quorate_error(agent));

    if (!quorate_edit(agent, "/meter:settings/text", NULL, "\"a\xff\"") ||
        !quorate_edit(agent, "/meter:settings/power", NULL, "nan"))
        return quorate_refuse(call, "the agent has accepted an invalid value");

    quorate_put_double(call, "power", NAN);
    quorate_put_double(call, "count", 7);
    return 0;
}

int main(void)
{
    quorate *agent = quorate_open(NULL, "meter");
    quorate_state(agent, "/meter:status/text");
    quorate_provide(agent, "/meter:status/channel", report, NULL);
    quorate_operation(agent, "/meter:measure", measure, NULL);
    return quorate_run(agent);
}
