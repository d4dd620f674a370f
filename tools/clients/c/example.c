#include <quorate.h>
#include <string.h>
#include "ports.h" /* the driver of the device: struct port, ports, port_set() */

static int check(quorate_call *call, const quorate_value *before, const quorate_value *after)
{
    if (after && !strcmp(quorate_text(after, "name"), "eth0") && !quorate_true(after, "enabled"))
        return quorate_refuse(call, "eth0 carries the management connection and must stay enabled");
    return 0;
}
static int apply(quorate_call *call, const quorate_value *before, const quorate_value *after)
{
    return port_set(quorate_text(after ? after : before, "name"), after && quorate_true(after, "enabled"));
}
static int state(quorate_call *call)
{
    for (struct port *port = ports; port->name; port++) {
        quorate_row(call);
        quorate_put_text(call, "name", port->name);
        quorate_put_text(call, "oper-status", port->up ? "up" : "down");
    }
    return 0;
}
int main(void)
{
    quorate *agent = quorate_open(NULL, "interfaces");
    quorate_entries(agent, "/ietf-interfaces:interfaces/interface", NULL, apply, &(quorate_options){.validate = check});
    quorate_provide(agent, "/ietf-interfaces:interfaces-state/interface", state, NULL);
    return quorate_run(agent);
}
