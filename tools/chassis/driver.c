/* The driver of the example chassis. It runs on both control cards, but only the active one programs the
 * line card. That is a Linux network namespace, in which this program runs.
 *
 * Each step can be repeated without a loss of packets, because a new active card applies everything again. */
#define _GNU_SOURCE
#include "chassis.h"

#include <linux/rtnetlink.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#define INTERFACES "/ietf-interfaces:interfaces"
#define ROUTING "/ietf-routing:routing"
#define EACH_LINE(line, text) for (char *rest = (text), *line; (line = strsep(&rest, "\n")) && *line;)

static const char *const ports[] = {"port1", "port2", "port3", NULL};

/* ---- The line card ---- */

/* Runs `ip` without a shell. Its failure fails the call. The caller frees `*output`, if it asks for that. */
__attribute__((format(printf, 3, 4))) static int ip(quorate_call *call, char **output, const char *format, ...)
{
    char line[256], *words[16] = {"ip"}, *rest = line;
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(line, sizeof line, format, arguments);
    va_end(arguments);
    for (int i = 1; i < 15; i++)
        words[i] = strsep(&rest, " ");

    int ends[2], status = -1;
    if (pipe(ends))
        abort();
    pid_t child = fork();
    if (!child) {
        dup2(ends[1], STDOUT_FILENO);
        dup2(ends[1], STDERR_FILENO);
        execvp("ip", words);
        _exit(127);
    }
    close(ends[1]);

    char *text = NULL;
    FILE *printed = fdopen(ends[0], "r");
    if (getdelim(&text, &(size_t){0}, 0, printed) < 0)
        *text = 0;
    fclose(printed);
    if (child > 0)
        waitpid(child, &status, 0);

    int result = status ? quorate_refuse(call, "ip has failed: %.*s", (int)strcspn(text, "\n"), text) : 0;
    if (output && !result)
        *output = text;
    else
        free(text);
    return result;
}

static int set_forwarding(quorate_call *call, const char *port, bool is_on)
{
    char path[64];
    snprintf(path, sizeof path, "/proc/sys/net/ipv4/conf/%s/forwarding", port);
    FILE *file = fopen(path, "w");
    bool has_failed = !file || (fprintf(file, "%d", is_on) < 0) | fclose(file);
    return has_failed ? quorate_refuse(call, "cannot write %s", path) : 0;
}

/* ---- Ports ---- */

static bool is_port(const char *name)
{
    const char *const *port = ports;
    while (*port && strcmp(*port, name))
        port++;
    return *port;
}

static bool has_address(const struct chassis_ipv4 *ipv4, const char *address, unsigned length)
{
    for (size_t i = 0; i < ipv4->address_count; i++)
        if (!strcmp(ipv4->address[i].ip, address) && *ipv4->address[i].prefix_length == length)
            return true;
    return false;
}

static int set_addresses(quorate_call *call, const char *port, const struct chassis_ipv4 *ipv4)
{
    char *present, address[16];
    unsigned length;
    if (ip(call, &present, "-oneline -4 address show dev %s", port))
        return 1;

    int result = 0;
    EACH_LINE(line, present)
        if (sscanf(line, "%*s %*s inet %15[^/]/%u", address, &length) == 2 && !has_address(ipv4, address, length))
            result |= ip(call, NULL, "address delete %s/%u dev %s", address, length, port);
    free(present);

    for (size_t i = 0; i < ipv4->address_count; i++) {
        const struct chassis_ipv4_address *wanted = &ipv4->address[i];
        result |= ip(call, NULL, "address replace %s/%u dev %s", wanted->ip, *wanted->prefix_length, port);
    }
    return result;
}

static int set_port(quorate_call *call, const char *name, const struct chassis_interface *wanted)
{
    static const struct chassis_interface unused = {.queue_length = 1000};
    static const struct chassis_ipv4 no_ipv4;
    const struct chassis_interface *port = wanted ? wanted : &unused;
    const struct chassis_ipv4 *ipv4 = port->ipv4 && port->ipv4->enabled ? port->ipv4 : &no_ipv4;

    return ip(call, NULL, "link set dev %s txqueuelen %u mtu %u %s", name, port->queue_length,
              ipv4->mtu ? *ipv4->mtu : 1500, port->enabled ? "up" : "down") ||
           set_forwarding(call, name, ipv4->forwarding) || set_addresses(call, name, ipv4);
}

static int check_port(quorate_call *call, const struct chassis_interface *before,
                      const struct chassis_interface *after)
{
    if (after && !is_port(after->name))
        return quorate_refuse(call, "the line card has no such port");
    if (after && (after->ipv6 || (after->ipv4 && after->ipv4->neighbor_count)))
        return quorate_refuse(call, "the line card has no IPv6, and no static neighbors");
    return 0;
}

static int apply_port(quorate_call *call, const struct chassis_interface *before,
                      const struct chassis_interface *after)
{
    /* Not every change has been checked: the initial configuration never is. */
    const char *name = (after ? after : before)->name;
    if (!is_port(name))
        return check_port(call, before, after);

    /* The kernel drops the routes of an address that goes away. */
    if (before)
        quorate_lost(quorate_agent(call), ROUTING);
    return set_port(call, name, after);
}

/* ---- Routes ---- */

static int check_route(quorate_call *call, const struct chassis_control_plane_protocol_keys *protocol,
                       const struct chassis_route *before, const struct chassis_route *after)
{
    if (after && (!after->next_hop.next_hop_address || after->next_hop.outgoing_interface))
        return quorate_refuse(call, "a route needs a next-hop-address, and nothing else");
    if (after && strcmp(protocol->name, "main"))
        return quorate_refuse(call, "the static routes must be in the instance main");
    return 0;
}

static int remove_route(quorate_call *call, const char *prefix)
{
    return ip(call, NULL, "route flush exact %s proto static", prefix);
}

static int apply_route(quorate_call *call, const struct chassis_control_plane_protocol_keys *protocol,
                       const struct chassis_route *before, const struct chassis_route *after)
{
    if (!after)
        return remove_route(call, before->destination_prefix);
    return check_route(call, protocol, before, after) ||
           ip(call, NULL, "route replace %s via %s proto static", after->destination_prefix,
              after->next_hop.next_hop_address);
}

/* ---- The sweep: removes what is not configured, whichever card has made it ---- */

static int sweep_routes(quorate_call *call)
{
    chassis_route_all routes;
    char *present = NULL, word[20], prefix[24];
    int result = chassis_route_read(call, &routes) || ip(call, &present, "-4 route show proto static");

    EACH_LINE(line, present) {
        sscanf(line, "%19s", word);
        snprintf(prefix, sizeof prefix, strchr(word, '/') ? "%s" : "%s/32", word);
        if (!strcmp(word, "default"))
            strcpy(prefix, "0.0.0.0/0");

        size_t i = 0;
        while (i < routes.count && strcmp(routes.values[i].destination_prefix, prefix))
            i++;
        if (i == routes.count)
            result |= remove_route(call, prefix);
    }

    free(present);
    chassis_route_free(&routes);
    return result;
}

static int sweep_ports(quorate_call *call)
{
    chassis_interface_all interfaces;
    if (chassis_interface_read(call, &interfaces))
        return 1;

    int result = 0;
    for (const char *const *port = ports; *port; port++) {
        size_t i = 0;
        while (i < interfaces.count && strcmp(interfaces.values[i].name, *port))
            i++;
        if (i == interfaces.count)
            result |= set_port(call, *port, NULL);
    }

    chassis_interface_free(&interfaces);
    return result;
}

static int sweep(quorate_call *call) { return sweep_routes(call) | sweep_ports(call); }

/* ---- The program ---- */

static int show_role(quorate_call *call)
{
    fprintf(stderr, "driver: %s\n", quorate_is_active(quorate_agent(call)) ? "active" : "standby");
    return 0;
}

int main(void)
{
    int links = socket(AF_NETLINK, SOCK_RAW | SOCK_NONBLOCK | SOCK_CLOEXEC, NETLINK_ROUTE);
    struct sockaddr_nl groups = {.nl_family = AF_NETLINK, .nl_groups = RTMGRP_LINK};
    if (bind(links, (struct sockaddr *)&groups, sizeof groups)) {
        perror("driver: cannot watch the ports");
        return 1;
    }

    quorate *agent = quorate_open(NULL, "driver");
    quorate_configure(agent, &(quorate_settings){.wait = 1});
    quorate_active_only(agent, show_role, NULL);
    quorate_sweep(agent, sweep, NULL);
    chassis_interface_follow(agent, &(chassis_interface_callbacks){.validate = check_port, .commit = apply_port});
    chassis_route_follow(agent, &(chassis_route_callbacks){.validate = check_route, .commit = apply_route});

    while (!quorate_dispatch(agent)) {
        struct pollfd wanted[] = {{quorate_fd(agent), POLLIN, 0}, {links, POLLIN, 0}};
        if (poll(wanted, 2, quorate_timeout_ms(agent)) < 0 || !wanted[1].revents)
            continue;

        /* A port has flapped, or the line card has restarted. Either can lose addresses and routes. */
        while (recv(links, NULL, 0, MSG_TRUNC) > 0)
            ;
        if (quorate_is_active(agent)) {
            quorate_lost(agent, INTERFACES);
            quorate_lost(agent, ROUTING);
        }
    }

    fprintf(stderr, "driver: %s\n", quorate_error(agent));
    quorate_close(agent);
    return 1;
}
