/* The driver for the example in C. It prints each change. */
#include <stdio.h>
#include <string.h>

enum { PORTS_MAX = 8 };

static struct port {
    const char *name;
    int up;
    char text[16];
} ports[PORTS_MAX + 1];

static int port_set(const char *name, int up)
{
    struct port *port = ports;
    while (port->name && strcmp(port->name, name))
        port++;
    if (port == ports + PORTS_MAX)
        return -1;
    snprintf(port->text, sizeof port->text, "%s", name);
    port->name = port->text;
    port->up = up;
    printf("%s %s\n", name, up ? "up" : "down");
    return fflush(stdout);
}
