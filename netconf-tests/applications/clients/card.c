/* Does the same as card.py: it owns the port a, amends its changes, replicates state, checks logins
 * and receives events. */
#include <quorate.h>
#include <stdio.h>
#include <string.h>

#define PORT "/box:ports/port[name='a']"

static int amend(quorate_call *call, const quorate_value *before, const quorate_value *after)
{
    (void)before;
    if (quorate_number(after, "speed") == 13) {
        quorate_detail(call, "tag", "invalid-value");
        return quorate_refuse(call, "no such speed");
    }
    quorate_amend(call, PORT "/mtu", NULL, quorate_text(after, "speed"));
    quorate_amend(call, "/box:ports/port[name='b']", "remove", NULL);
    return 0;
}

static int counters(quorate_call *call)
{
    quorate_put_uint64(call, "in", 7);
    return 0;
}

static int password(quorate_call *call)
{
    const quorate_value *login = quorate_parameters(call);
    quorate_group(call, "admin");
    return strcmp(quorate_text(login, "user"), "olga") || strcmp(quorate_text(login, "password"), "secret");
}

static int ended(quorate_call *call)
{
    printf("ended %s\n", quorate_text(quorate_first(quorate_member(quorate_parameters(call), "event")), "username"));
    return fflush(stdout);
}

static int connected(quorate_call *call)
{
    return quorate_push(quorate_agent(call), "/box:health/load", "5");
}

int main(void)
{
    quorate *agent = quorate_open(NULL, "users");
    quorate_configure(agent, &(quorate_settings){.connected = connected});
    quorate_replicated_state(agent, "/box:health/load");
    quorate_amendments(agent, PORT, amend, NULL);
    quorate_provide(agent, PORT "/counters", counters, NULL);
    quorate_logins(agent, password, NULL, NULL);
    quorate_notifications(agent, "/ietf-netconf-notifications:netconf-session-end", ended, NULL);
    return quorate_run(agent);
}
