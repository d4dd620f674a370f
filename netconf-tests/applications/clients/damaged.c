/* Plays an agent that damages its messages. The sanitizers judge the library. */
#define _POSIX_C_SOURCE 200809L
#include <assert.h>
#include <quorate.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#define COUNT(array) (sizeof(array) / sizeof *(array))
#define ROUTE(id, description) "{'id':'" id "','metric':-1.5e3,'description':'" description "'}"
#define ENTRY(id, side, description) "{'path':'" id "','keys':{},'" side "':" ROUTE(id, description) "}"
#define CHANGES(entries) "'changes':[{'subscription':0,'entries':[" entries "]}]"

enum { LINES = 12, LINE_BYTES = 2048 };

/* An apostrophe stands for a quotation mark. */
static const char *const messages[] = {
    "{'id':1,'result':{'protocol':3}}",
    "{'id':2,'result':{}}",
    "{'id':3,'result':{'data':{'bench-device:system':{'hostname':'h'}}}}",
    "{'id':4,'error':{'code':3,'message':'no','data':{'tag':'in-use'}}}",
    "{'id':5,'method':'commit','params':{'first':true," CHANGES(ENTRY("1", "after", "\\u00e9\\n")) "}}",
    "{'id':5,'method':'commit','params':{'first':true," CHANGES(ENTRY("1", "after", "fail")) "}}",
    "{'id':6,'method':'commit','params':{'question':7," CHANGES(ENTRY("1", "before", "")) "}}",
    "{'method':'part','params':{'request':5,'method':'commit'," CHANGES(ENTRY("2", "after", "\\ud83d\\ude00")) "}}",
    "{'method':'part','params':{'request':7,'method':'prepare'," CHANGES(ENTRY("2", "after", "look")) "}}",
    "{'id':7,'method':'prepare','params':{" CHANGES(ENTRY("3", "after", "\xc3\xa9")) "}}",
    "{'id':7,'method':'prepare','params':{" CHANGES(ENTRY("4", "after", "refuse")) "}}",
    "{'id':8,'method':'validate','params':{" CHANGES(ENTRY("4", "after", "invalid")) "}}",
    "{'id':9,'method':'commit','params':{'changes':[{'subscription':1,'items':[{'path':'hostname','new':[null]}]}]}}",
    "{'method':'abort','params':{'question':7}}",
    "{'method':'cancel','params':{'question':7}}",
    "{'method':'committed','params':{'question':7}}",
    "{'id':10,'method':'read','params':{'path':'/bench-device:ports/port'}}",
    "{'id':11,'method':'call','params':{'operation':'/bench-device:rename','input':{'hostname':'h'}}}",
    "{'id':12,'method':'other'}",
};
static const char *const pieces[] = {"\"", "\\", "\\u", "\\ud800", "\\u0000", "{", "}", "[", "]", ",", ":",
                                     "\n", "-", "null", "99999999999999999999", "\xf4\x90", "\xe2"};

static size_t below(size_t bound) { return (size_t)rand() % bound; }

/* Damages a line in one place, and returns its new length. */
static size_t damage(char *line, size_t length)
{
    size_t at = below(length + 1), kind = below(5);
    const char *piece = pieces[below(COUNT(pieces))];
    size_t size = kind == 0 ? below(600) : strlen(piece);
    if (kind == 4)
        return at;
    if (kind == 3) {
        line[at] = (char)below(256);
        return length;
    }
    memmove(line + at + size, line + at, length - at);
    if (kind == 0)
        memset(line + at, '[', size);
    else
        memcpy(line + at, piece, size);
    return length + size;
}

static size_t write_session(char *session)
{
    char *line = session;
    for (int number = 0; number < LINES; number++) {
        const char *message = messages[number ? below(COUNT(messages)) : 0];
        size_t length = strlen(message);
        for (size_t i = 0; i < length; i++)
            line[i] = message[i] == '\'' ? '"' : message[i];
        for (size_t times = below(6) ? 0 : 1 + below(2); times; times--)
            length = damage(line, length);
        line[length] = '\n';
        line += length + 1;
    }
    return (size_t)(line - session);
}

void send_damaged_sessions(quorate *(*open_application)(void), long count)
{
    static char session[LINES * LINE_BYTES];
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    int listener = socket(AF_UNIX, SOCK_STREAM, 0);
    strcpy(address.sun_path, getenv("QUORATE_SOCKET"));
    assert(!bind(listener, (struct sockaddr *)&address, sizeof address) && !listen(listener, 1));
    while (count--) {
        quorate *agent = open_application();
        assert(!quorate_dispatch(agent));
        int connection = accept(listener, NULL, NULL);
        size_t length = write_session(session);
        assert(write(connection, session, length) == (ssize_t)length && !shutdown(connection, SHUT_WR));
        while (!quorate_dispatch(agent) && quorate_fd(agent) >= 0)
            ;
        quorate_close(agent);
        close(connection);
    }
}
