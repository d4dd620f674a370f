/* Does the same as ordered.py. */
#include "table.h"

static int report(quorate_call *call)
{
    const quorate_value *after = quorate_member(quorate_parameters(call), "after");
    uint64_t number = after ? (uint64_t)quorate_number(after, "number") + 1 : 0;
    for (; !quorate_is_full(call); number++)
        table_route_put(call, &(struct table_route){.number = number, .metric = &(uint8_t){7}});
    return 0;
}

int main(void)
{
    quorate *agent = quorate_open(NULL, "table");
    quorate_provide_ordered(agent, "/table:route", report, NULL);
    return quorate_run(agent);
}
