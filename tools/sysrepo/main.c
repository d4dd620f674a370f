/* The arguments, the threads and the end of the program. */
#include "bridge.h"

#include <getopt.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/un.h>

enum { WORKERS_MAX = 64, TIMEOUT_DEFAULT_S = 10, TIMEOUT_MAX_S = 55 };

static const char usage[] =
    "usage: quorate-sysrepo [--socket PATH] [--skip MODULE]... [--import MODULE]... [--timeout SECONDS]\n"
    "       quorate-sysrepo export DIRECTORY\n"
    "\n"
    "Connects the applications of sysrepo to a Quorate agent, in place of netopeer2.\n"
    "\n"
    "  export DIRECTORY   write the agent's settings, models and initial configuration for this\n"
    "                     device into a new directory, and change nothing in sysrepo\n"
    "  --socket PATH      the agent's socket for applications; the default is $QUORATE_SOCKET,\n"
    "                     or /run/quorate/applications.sock\n"
    "  --skip MODULE      leave this module to applications of the agent\n"
    "  --import MODULE    at the first start with this sysrepo, give the agent the data of this\n"
    "                     module if it has none, even if its cluster is not new\n"
    "  --timeout SECONDS  the time that the applications have for a change or a read: 1 to 55; the\n"
    "                     default is 10. An operation has three times as long\n"
    "  --help             print this text\n";

struct bridge bridge = {.timeout_ms = TIMEOUT_DEFAULT_S * 1000};

static pthread_t workers[WORKERS_MAX];
static size_t worker_count;

int is_stopping(void)
{
    struct pollfd wanted = {.fd = bridge.stop_fd, .events = POLLIN};
    return poll(&wanted, 1, 0) > 0;
}

void start_worker(void *(*work)(void *), void *argument)
{
    if (worker_count == WORKERS_MAX || pthread_create(&workers[worker_count++], NULL, work, argument))
        die("cannot start a thread");
}

static void *serve(void *agent)
{
    while (!is_stopping()) {
        if (quorate_dispatch(agent) < 0)
            die("%s; --skip takes a module out of the bridge", quorate_error(agent));

        struct pollfd wanted[] = {{.fd = quorate_fd(agent), .events = POLLIN},
                                  {.fd = bridge.stop_fd, .events = POLLIN}};
        poll(wanted, 2, quorate_timeout_ms(agent));
    }
    quorate_close(agent);
    return NULL;
}

void serve_in_worker(quorate *agent) { start_worker(serve, agent); }

void announce_readiness(void)
{
    static const char ready[] = "READY=1";
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    const char *path = getenv("NOTIFY_SOCKET");
    say("ready");
    if (!path || strlen(path) >= sizeof address.sun_path)
        return;

    strcpy(address.sun_path, path);
    if (*path == '@')
        *address.sun_path = 0;
    int fd = socket(AF_UNIX, SOCK_DGRAM, 0);
    socklen_t length = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + strlen(path));
    sendto(fd, ready, strlen(ready), MSG_NOSIGNAL, (struct sockaddr *)&address, length);
    close(fd);
}

/* Nobody reads the signal, so that each thread sees it. */
static void catch_signals(void)
{
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGTERM);
    sigprocmask(SIG_BLOCK, &signals, NULL);
    signal(SIGPIPE, SIG_IGN);

    bridge.stop_fd = signalfd(-1, &signals, SFD_CLOEXEC);
    if (bridge.stop_fd < 0)
        die("cannot wait for signals");
}

__attribute__((noreturn)) static void misused(void)
{
    fputs(usage, stderr);
    exit(2);
}

static void read_options(int count, char **arguments)
{
    static const struct option options[] = {{"socket", required_argument, NULL, 's'},
                                            {"skip", required_argument, NULL, 'k'},
                                            {"import", required_argument, NULL, 'i'},
                                            {"timeout", required_argument, NULL, 't'},
                                            {"help", no_argument, NULL, 'h'},
                                            {NULL, 0, NULL, 0}};
    for (int option; (option = getopt_long(count, arguments, "h", options, NULL)) != -1;) {
        char *rest;
        long seconds = option == 't' ? strtol(optarg, &rest, 10) : 0;
        if (option == 's') {
            bridge.socket = optarg;
        } else if (option == 'k') {
            append(&bridge.skipped, strdup(optarg));
        } else if (option == 'i') {
            append(&bridge.imported, strdup(optarg));
        } else if (seconds >= 1 && seconds <= TIMEOUT_MAX_S && !*rest) {
            bridge.timeout_ms = (int)seconds * 1000;
        } else if (option == 'h') {
            fputs(usage, stdout);
            exit(0);
        } else {
            misused();
        }
    }
}

static int run(void)
{
    if (!choose_modules())
        return 0;

    install_gates();
    open_handover();
    sr_subscription_ctx_t *own_gate = subscribe_own_gate();
    subscribe_to_writes();
    start_background();
    guard_startup();
    offer_state_and_operations();
    pass_notifications();

    int status = follow_changes();

    kill(getpid(), SIGTERM);
    end_writes();
    end_notifications();
    while (worker_count)
        pthread_join(workers[--worker_count], NULL);
    release_startup();
    sr_unsubscribe(own_gate);
    return status;
}

int main(int count, char **arguments)
{
    read_options(count, arguments);
    int is_export = count - optind == 2 && !strcmp(arguments[optind], "export");
    if (!is_export && optind != count)
        misused();

    /* The threads of sysrepo inherit the blocked signals. */
    if (!is_export)
        catch_signals();

    sr_log_stderr(SR_LL_ERR);
    int result = sr_connect(0, &bridge.sysrepo);
    if (result)
        die("cannot connect to sysrepo: %s", sr_strerror(result));
    sr_log_stderr(SR_LL_NONE);

    int status = is_export ? export_device(arguments[optind + 1]) : run();
    sr_disconnect(bridge.sysrepo);
    return status;
}
