#include "rack.h"

static int report(quorate_call *call)
{
    rack_shelf_learned_put(call, &(struct rack_shelf_learned){.name = "found", .spare = "found"});
    return 0;
}

int main(void)
{
    quorate *agent = quorate_open(NULL, "rack");
    rack_shelf_learned_provide(agent, report, NULL);
    return quorate_run(agent);
}
